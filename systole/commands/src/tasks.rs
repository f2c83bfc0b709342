//! Asks for work on nodes. This node's daemon authorises and records a task before any node gets it.

use client::{
    Failure,
    daemon::DaemonError,
    exit,
    source::{Source, of_daemon},
};
use proto::tasks::{Nothing, Task, outcome, task::Kind};
use std::collections::BTreeMap;
use tonic::Code;

/// What became of a task on each node.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    /// The answers.
    pub(crate) done: BTreeMap<String, String>,
    /// The reasons.
    pub(crate) failed: BTreeMap<String, String>,
}

/// Has a task performed on these nodes.
///
/// # Errors
/// The daemon has refused it, and no node has done anything.
pub(crate) fn request(
    source: &mut Source,
    kind: Kind,
    nodes: &[String],
) -> Result<Outcomes, Failure> {
    let mut all = Outcomes::default();
    let reply = match source.live()?.dispatch(Task { kind: Some(kind) }, nodes) {
        Err(DaemonError::Status(status)) if status.code() == Code::FailedPrecondition => {
            return Err(Failure::new(exit::QUORUM, status.message()));
        }
        reply => reply.map_err(of_daemon)?,
    };
    for (node, outcome) in BTreeMap::from_iter(reply.outcomes) {
        match outcome.kind {
            Some(outcome::Kind::Done(answer)) => drop(all.done.insert(node, answer)),
            Some(outcome::Kind::Failed(reason)) => drop(all.failed.insert(node, reason)),
            Some(outcome::Kind::Unsupported(_)) | None => drop(all.failed.insert(
                node,
                "its version of Systole does not know this task".to_owned(),
            )),
        }
    }
    Ok(all)
}

/// Checks that all these nodes take tasks. It changes nothing.
///
/// # Errors
/// This user may not request work on nodes, or one of them does not answer.
pub(crate) fn check_ready(source: &mut Source, nodes: &[String]) -> Result<(), Failure> {
    request(source, Kind::Ready(Nothing {}), nodes)?.check("nothing was begun")
}

impl Outcomes {
    /// Fails with these words if the task has failed on any node.
    pub(crate) fn check(&self, consequence: &str) -> Result<(), Failure> {
        self.failed
            .first_key_value()
            .map_or(Ok(()), |(node, reason)| {
                let text = format!("{consequence}, because of {node}: {reason}");
                Err(Failure::new(exit::UNSATISFIED, text))
            })
    }
}
