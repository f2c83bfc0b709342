//! Secret parameters (`cibsecret`): gets the files that this node has missed from the other members, and passes the values to
//! fence devices.

use super::keep;
use crate::{
    configuration::Latest,
    machine::{Abilities, BoxFuture, Call, CallResult, Plugin, Route},
    peers::Peers,
};
use cib::routes::{Attempt, Outcome};
use cib::{secrets::Secret, store::reveal};
use proto::fencing::{FetchRequest, fencing_client::FencingClient};
use std::{
    borrow::Cow,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use stonithd_plugins::fault::Fault;
use tokio::time::timeout;
use tonic::transport::Channel;
use transport::log::Throttle;

/// Time for another member to send a file, and the pause before a missing one is asked for again.
const PATIENCE: Duration = Duration::from_secs(1);

/// The pause between two looks for files that somebody has deleted or damaged.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Sees to it, for ever, that this node has every secret that the configuration refers to.
pub(crate) async fn follow(dir: PathBuf, latest: Latest, peers: Peers) {
    let log = Throttle::default();
    loop {
        let mut is_complete = true;
        for secret in cib::secrets::referenced(&latest.get()) {
            if let Err(reason) = fetch(&dir, &secret, &peers).await {
                log.warn(&format!(
                    "the secret {} is not on this node: {reason}; retrying",
                    secret.reference()
                ));
                is_complete = false;
            }
        }
        let pause = if is_complete { LOOK_AGAIN } else { PATIENCE };
        let _ = timeout(pause, latest.changed()).await;
    }
}

async fn fetch(dir: &Path, secret: &Secret, peers: &Peers) -> Result<(), Fault> {
    let is_right =
        |content: &[u8]| str::from_utf8(content).is_ok_and(|text| secret.open(text).is_some());
    let name = secret.file();
    if std::fs::read(dir.join(&name)).is_ok_and(|content| is_right(&content)) {
        return Ok(());
    }
    let ask = |mut client: FencingClient<Channel>| {
        let name = name.clone();
        async move { client.fetch(FetchRequest { name }).await }
    };
    let answers = peers.each(peers.nodes(), PATIENCE, ask).await.into_iter();
    let mut contents = answers.filter_map(|(_, answer)| Some(answer.ok()?.content));
    let content = contents.find(|content| is_right(content));
    let content = content.ok_or_else(|| Fault::passing("no member that answers has it"))?;
    keep(dir, &name, &content).map(drop)
}

/// Passes calls on with the secrets in place of their references.
#[derive(Debug)]
pub(crate) struct Revealing {
    pub(crate) plugin: Arc<dyn Plugin>,
    pub(crate) dir: PathBuf,
}

impl Revealing {
    /// Returns the call with its secrets, and a function that removes them from a text.
    fn revealed<'a>(
        &self,
        call: &'a Call,
    ) -> Result<(Cow<'a, Call>, impl Fn(String) -> String + use<>), Fault> {
        let revealed = reveal(&self.dir, &call.device, &call.parameters);
        let mut call = Cow::Borrowed(call);
        if let Some(revealed) = &revealed {
            if let Some(missing) = &revealed.missing {
                return Err(Fault::passing(missing));
            }
            call.to_mut().parameters.clone_from(&revealed.parameters);
        }
        let hidden = move |mut text: String| {
            revealed.iter().for_each(|r| r.hide_in(&mut text));
            text
        };
        Ok((call, hidden))
    }
}

impl Plugin for Revealing {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let (call, hidden) = match self.revealed(call) {
                Ok(revealed) => revealed,
                Err(fault) => return CallResult::Failed(fault.into()),
            };
            match self.plugin.call(&call).await {
                CallResult::Failed(reason) => CallResult::Failed(hidden(reason)),
                other => other,
            }
        })
    }

    fn describe<'a>(&'a self, kind: &'a str) -> BoxFuture<'a, Option<Abilities>> {
        self.plugin.describe(kind)
    }

    fn machine<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let (call, _) = self.revealed(call).ok()?;
            self.plugin.machine(&call).await
        })
    }

    fn route<'a>(
        &'a self,
        call: &'a Call,
        route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move {
            let (call, hidden) = self.revealed(call)?;
            self.plugin.route(&call, route).await.map_err(hidden)
        })
    }

    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let (call, hidden) = match self.revealed(call) {
                Ok(revealed) => revealed,
                Err(fault) => return Outcome::of(Err(fault.into())),
            };
            let mut outcome = self.plugin.try_route(&call, attempt).await;
            outcome.problem = outcome.problem.map(hidden);
            outcome
        })
    }
}
