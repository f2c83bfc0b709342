//! Has this node try what it would need in its next role, at regular times and on request, and publishes the obstacles. A process of this
//! executable does the work.
//!
//! There is one trial at a time, and a rest after each. So tools that ask without a pause cost a third of a processor at most.

use super::TaskRunner;
use crate::{local_server::Client, own_attribute::OwnAttribute};
use ocf_runner::OBSTACLES;
use protocol::ids::NodeName;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

/// The time from the start of the daemon to the first trial. The node has joined and probed its resources by then.
const FIRST: Duration = Duration::from_secs(60);
/// The time between two trials if the last has found no obstacle, and if it has found one.
const SELDOM: Duration = Duration::from_secs(300);
const SOON: Duration = Duration::from_secs(60);
/// The most requests that wait for the next trial.
const WAITING: usize = 64;

type Answer = Result<String, String>;

/// Asks for trials.
#[derive(Clone, Debug)]
pub(super) struct Requests(mpsc::Sender<oneshot::Sender<Answer>>);

impl Requests {
    /// Returns the answer of a trial that begins after this call, or `None` if the daemon is ending.
    pub(super) async fn next(&self) -> Option<Answer> {
        let (sender, answer) = oneshot::channel();
        self.0.send(sender).await.ok()?;
        answer.await.ok()
    }
}

/// Begins the trials. Returns a runner that passes its requests to them.
pub(crate) fn keep_trying(
    own: NodeName,
    runner: TaskRunner,
    client: Client,
) -> (TaskRunner, JoinHandle<()>) {
    let (sender, mut requests) = mpsc::channel(WAITING);
    let passing = runner.clone().with_trials(Requests(sender));
    let trying = async move {
        let (mut attribute, mut pause) = (OwnAttribute::new(own, OBSTACLES), FIRST);
        let mut waiting = Vec::new();
        while timeout(pause, requests.recv_many(&mut waiting, WAITING)).await != Ok(0) {
            let began = Instant::now();
            let answer = runner.try_now().await;
            let rest = 2 * began.elapsed();
            for caller in waiting.drain(..) {
                // The caller may have given up.
                let _ = caller.send(answer.clone());
            }
            let found = obstacles(&answer);
            let is_published = attribute.publish(&client, found.as_ref()).await;
            pause = match is_published && found.is_none() {
                true => SELDOM,
                false => SOON,
            };
            sleep(rest).await;
        }
    };
    (passing, process::spawn(trying))
}

/// Returns the part of an answer that is published. The rest describes the node, and is too large for an attribute.
fn obstacles(answer: &Answer) -> Option<String> {
    let part = match answer {
        Ok(text) => {
            let mut trial: Value = serde_json::from_str(text).ok()?;
            json!({ "obstacles": trial.get_mut("obstacles")?.take() })
        }
        Err(reason) => json!({ "failure": reason }),
    };
    Some(part.to_string())
}
