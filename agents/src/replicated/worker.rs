//! Runs work that may take hours, such as fetching a new copy, in a process of its own. Monitors report on it, and a stop ends it.

use super::Driver;
use crate::{
    call::Call,
    programs::{self, in_seconds},
    scratch::Remembered as _,
};
use process::remains::Process;
use protocol::copies::{Report, State};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use std::process::Command;

/// Runs an action of the driver's [`Driver::work`] in the background, with the parameters of this call.
pub(crate) fn spawn<D: Driver>(call: &Call, action: &str) -> Result<Process, String> {
    spawn_of(D::State::AGENT, call, action)
}

/// The same for an action of any agent.
pub(crate) fn spawn_of(agent: &str, call: &Call, action: &str) -> Result<Process, String> {
    let mut worker = Command::new("/proc/self/exe");
    // With the mark, the worker would be taken for a part of the operation that has started it.
    worker
        .envs(call.variables())
        .env_remove(process::MARK_VARIABLE);
    let child = programs::in_background(&mut worker, agent, action).spawn();
    let child = child.map_err(|error| format!("cannot start the action {action}: {error}"))?;
    Process::with_id(child.id().cast_signed())
        .ok_or_else(|| format!("the action {action} has ended at once"))
}

/// Whether the caller is this worker. A worker does nothing unless the operation that has started it has also recorded it.
pub(crate) fn is_caller(worker: Process) -> bool {
    worker.id().cast_unsigned() == std::process::id()
}

/// Ends a worker and what it has started.
pub(crate) fn cancel(worker: Option<Process>) {
    let is_unique = |it: &Process| Process::with_id(it.id()).is_none_or(|now| now == *it);
    let Some(group) = worker
        .filter(is_unique)
        .and_then(|it| Pid::from_raw(it.id()))
    else {
        return;
    };
    // The group may be gone.
    let _ = kill_process_group(group, Signal::KILL);
    // A worker that has ended stays in its group until the resident process has reaped it.
    let has_ended = || host::proc::living().all(|it| it.group != group.as_raw_pid());
    programs::wait(in_seconds(2), || {
        test_kill_process_group(group).is_err() || has_ended()
    });
}

/// The report on a new copy of which so much has arrived.
pub(crate) fn copying(percent: Option<u8>) -> Report {
    let mut report = Report::of(State::Copying);
    report.percent = percent;
    report
}
