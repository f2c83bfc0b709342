//! Believes that a resource is stopped or demoted only if no process of an earlier operation can undo that (safety.md, 38).

use crate::{journal::Journal, remains::Remains};
use futures::future::join_all;
use ocf_runner::{Action, OcfCode, Outcome, Status};
use process::remains::Process;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The pause between two looks at processes that have to end.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// By how much a repetition may exceed the time-out, which was chosen for one run. The coordinator waits for twice that (`cluster-delay`).
const REPETITION: Duration = Duration::from_secs(30);

/// Records what an operation has left behind, if anything.
pub(super) async fn record(remains: Remains, journal: &Journal) {
    let processes = remains.processes().await;
    if processes.is_empty() {
        return;
    }
    tracing::warn!(
        "{}: {} has left processes behind ({}); the resource does not count as stopped until they have ended",
        remains.resource,
        remains.operation,
        ids(&processes)
    );
    if let Err(error) = journal.append_remains(remains) {
        tracing::warn!(%error, "cannot record these processes; a restarted daemon will not know of them");
    }
}

/// Returns whether an operation may have left its work half done.
pub(super) fn is_incomplete(action: &Action, outcome: &Outcome) -> bool {
    let is_answer = action.operation == "monitor" || outcome.rc == OcfCode::Success.number();
    outcome.status != Status::Done || !is_answer
}

/// Runs an action with `attempt`, and repeats it until no earlier process can have overtaken its answer.
/// The agent comes first, because it ends a service in good order, and may free a process that hangs.
pub(super) async fn run<F: Future<Output = Outcome>>(
    action: &Action,
    journal: &Journal,
    grace: Duration,
    attempt: impl Fn(Action) -> F,
) -> Outcome {
    let is_verified = matches!(&*action.operation, "stop" | "demote" | "monitor");
    if !is_verified || action.interval_ms > 0 {
        return attempt(action.clone()).await;
    }
    let began = Instant::now();
    let time_left = || match action.timeout_ms {
        0 => Duration::MAX,
        ms => Duration::from_millis(ms).saturating_sub(began.elapsed()),
    };
    let mut next = action.clone();
    loop {
        let earlier = Earlier::find(&action.resource, journal).await;
        let mut outcome = attempt(next.clone()).await;
        let processes = earlier.against(action, &outcome);
        if processes.is_empty() {
            return outcome;
        }
        let ending = end(&action.operation, &processes, grace);
        let have_ended = timeout(time_left(), ending).await == Ok(true);
        if !have_ended || time_left().is_zero() {
            outcome.rc = OcfCode::ErrGeneric.number();
            outcome.exec_ms = began.elapsed().as_millis() as u64;
            outcome.reason = format!(
                "processes of an earlier operation ({}) have not ended, and may still change the resource",
                ids(&processes)
            );
            return outcome;
        }
        if action.timeout_ms > 0 {
            next.timeout_ms = action
                .timeout_ms
                .min((time_left() + REPETITION).as_millis() as u64);
        }
    }
}

/// The processes of a resource's earlier operations that were alive when an attempt began.
#[derive(Default)]
struct Earlier {
    all: BTreeSet<Process>,
    /// Only those of a promotion that have outlived SIGKILL. Any other may be the service, which a demotion leaves running.
    promoting: BTreeSet<Process>,
}

impl Earlier {
    async fn find(resource: &str, journal: &Journal) -> Self {
        let mut earlier = Self::default();
        for remains in journal.remains_of(resource) {
            let processes = remains.processes().await;
            if processes.is_empty() {
                journal.forget_remains(&remains);
            }
            earlier.all.extend(processes);
            if remains.operation == "promote" {
                earlier.promoting.extend(remains.survivors());
            }
        }
        earlier
    }

    /// Returns the processes that could make this answer untrue.
    fn against(self, action: &Action, outcome: &Outcome) -> BTreeSet<Process> {
        let is = |code: OcfCode| outcome.status == Status::Done && outcome.rc == code.number();
        match action.operation.as_str() {
            _ if is(OcfCode::NotRunning) => self.all,
            "stop" if is(OcfCode::Success) => self.all,
            "monitor" if scheduler::history::cannot_run(outcome.rc) => self.all,
            _ if is(OcfCode::Success) => self.promoting,
            _ => BTreeSet::new(),
        }
    }
}

/// Returns whether the processes have ended. A stop kills them and waits, a demotion waits, and a probe only looks.
async fn end(operation: &str, processes: &BTreeSet<Process>, grace: Duration) -> bool {
    if operation == "stop" {
        join_all(processes.iter().map(|process| process.kill(grace))).await;
    }
    while processes.iter().any(|process| process.is_alive()) {
        if operation == "monitor" {
            return false;
        }
        sleep(LOOK_AGAIN).await;
    }
    true
}

fn ids(processes: &BTreeSet<Process>) -> String {
    let ids: Vec<String> = processes.iter().map(|p| p.id().to_string()).collect();
    ids.join(", ")
}
