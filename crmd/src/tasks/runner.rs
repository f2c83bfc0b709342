//! Performs tasks on this node, each in a process of this executable: the work may be slow, and may outlast the daemon.

use super::trials::Requests;
use crate::{calls::ending, events::Snapshot, local_server::Client};
use cib::marks::ROLLING;
use process::{End, Program};
use prost::Message as _;
use proto::tasks::{Nothing, Outcome, Task, outcome, task::Kind};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use tonic::Status;
use transport::{lock, log::Throttle};

/// How long the process of a task may take.
pub(super) const LIMIT: Duration = Duration::from_secs(30);

/// The largest answer.
pub(super) const ANSWER_BYTES: usize = 16 * 1024 * 1024;

/// The number of inventories that are taken at a time. Users who may only read can ask for them.
const INVENTORIES: usize = 2;

/// The pause between two checks for the worker of a rolling maintenance.
const WORKER_CHECK: Duration = Duration::from_secs(1);

/// Clones share the limit on inventories.
#[derive(Clone, Debug)]
pub(crate) struct TaskRunner {
    /// `systole node`, with its environment.
    program: Program,
    inventories: Arc<Semaphore>,
    /// Without it, this node makes no trials.
    trials: Option<Requests>,
}

impl TaskRunner {
    /// The processes find the same programs as the agents of this runner.
    pub(crate) fn new(agents: &ocf_runner::Runner) -> Self {
        let program = Program::new("/proc/self/exe")
            .arg("node")
            .directory("/")
            .clear_env()
            .env("LC_ALL", "C");
        let variables = agents.common_environment().into_iter();
        Self {
            program: variables.fold(program, |program, (name, value)| program.env(name, value)),
            inventories: Arc::new(Semaphore::new(INVENTORIES)),
            trials: None,
        }
    }

    pub(super) fn with_trials(self, requests: Requests) -> Self {
        let trials = Some(requests);
        Self { trials, ..self }
    }

    /// Performs a task that has been authorised.
    pub(crate) async fn perform(&self, task: Task) -> Result<Outcome, Status> {
        let turn = match &task.kind {
            None => return Err(Status::unimplemented("this version does not know the task")),
            Some(Kind::Inventory(_)) => self.inventories.clone().acquire_owned().await.ok(),
            Some(Kind::Trial(_)) => {
                let trials = self.trials.as_ref();
                let trials =
                    trials.ok_or_else(|| Status::unimplemented("this node makes no trials"))?;
                return trials.next().await.map(outcome_of).ok_or_else(ending);
            }
            Some(_) => None,
        };
        let program = self.program.clone().arg("task").stdin(task.encode_to_vec());
        // The turn lasts as long as the process, also if the caller hangs up.
        let running = process::spawn(async move {
            let _turn = turn;
            output_of(program.deadline(LIMIT).capture_bytes(ANSWER_BYTES)).await
        });
        running.await.map(outcome_of).map_err(|_| ending())
    }

    pub(super) async fn try_now(&self) -> Result<String, String> {
        let kind = Some(Kind::Trial(Nothing {}));
        let program = self.program.clone().arg("task");
        let program = program.stdin(Task { kind }.encode_to_vec());
        output_of(program.deadline(LIMIT).capture_bytes(ANSWER_BYTES)).await
    }

    /// Runs `systole node WORDS…` for the daemon itself, and returns its output.
    pub(crate) async fn run(&self, words: &[&str], input: String) -> Result<String, String> {
        self.run_within(LIMIT, words, input).await
    }

    /// The same with another time limit.
    pub(crate) async fn run_within(
        &self,
        limit: Duration,
        words: &[&str],
        input: String,
    ) -> Result<String, String> {
        let program = self.program.clone().args(words).stdin(input);
        output_of(program.deadline(limit)).await
    }

    /// Keeps this node's worker running while there is a rolling maintenance, also after a reboot. The worker holds `lock_file`.
    pub(crate) async fn keep_worker(self, lock_file: PathBuf, client: Client) {
        let (mut published, log) = (client.published.clone(), Throttle::default());
        while published.wait_for(has_plan).await.is_ok() {
            // While the log is replayed, the document may show a plan that ended long ago.
            let is_current = client.view().await.is_ok_and(|view| view.keeps_up);
            if is_current && matches!(lock::holder(&lock_file), Ok(None)) {
                let worker = self.program.clone().arg("worker");
                if let Err(reason) = output_of(worker).await {
                    log.warn(&format!("the worker of the rolling maintenance has failed, and is started again: {reason}"));
                }
            }
            sleep(WORKER_CHECK).await;
        }
    }
}

fn outcome_of(output: Result<String, String>) -> Outcome {
    let kind = output.map_or_else(outcome::Kind::Failed, outcome::Kind::Done);
    Outcome { kind: Some(kind) }
}

fn has_plan(snapshot: &Snapshot) -> bool {
    let configuration = snapshot.document.child("configuration");
    let options = configuration.and_then(|all| all.child("crm_config"));
    options.is_some_and(|sets| sets.children().any(|set| set.id() == Some(ROLLING)))
}

async fn output_of(program: Program) -> Result<String, String> {
    let began = Instant::now();
    let ended = program.run().await.map_err(|error| error.to_string())?;
    match ended.end {
        End::Exited(0) => Ok(ended.stdout.text().to_string()),
        End::Exited(_) => {
            let said = ended.stderr.text();
            Err(said.trim().trim_start_matches("systole node: ").to_owned())
        }
        End::Signalled(signal) => Err(format!("its process was killed by signal {signal}")),
        End::TimedOut | End::Cancelled => {
            Err(format!("it took more than {} s", began.elapsed().as_secs()))
        }
    }
}
