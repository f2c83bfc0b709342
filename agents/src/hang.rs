//! Reads what the kernel knows about the work of a server that does not answer.

use host::proc::Entry;
use process::remains::Process;
use serde::{Deserialize, Serialize};

/// The parameter with the time after which a server that neither answers nor does anything counts as hung.
pub const TIMEOUT: &str = "hang_timeout";

/// Its usual value in seconds.
pub const USUAL_TIMEOUT_S: u64 = replication::hang::USUAL_TIMEOUT_MS / 1_000;

/// What the kernel says about the work of a process's main thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Activity {
    pid: i32,
    /// It has a processor, or waits for one.
    is_runnable: bool,
    /// How often it has given up a processor.
    switches: u64,
}

impl Activity {
    pub(crate) fn of(pid: i32) -> Option<Self> {
        let status = Entry::of(pid).status()?;
        Some(Self::new(pid, status.state, status.switches))
    }

    /// Returns the current scheduling state and the number of context switches of every thread of these processes.
    pub(crate) fn read_for_all_threads(processes: &[Process]) -> Vec<Self> {
        let threads = processes.iter().flat_map(|it| Entry::of(it.id()).threads());
        threads.filter_map(|it| Self::of(it.pid())).collect()
    }

    /// Returns the same for the threads of a process that the kernel holds, as it does while they wait for a disk.
    pub(crate) fn of_held_threads(pid: i32) -> Vec<Self> {
        let threads = Entry::of(pid).threads();
        let held =
            threads.filter_map(|it| Some((it.pid(), it.status().filter(|it| it.state == 'D')?)));
        held.map(|(id, it)| Self::new(id, it.state, it.switches))
            .collect()
    }

    pub(crate) fn is_runnable(&self) -> bool {
        self.is_runnable
    }

    /// `state` is the letter by which the kernel shows it.
    pub(crate) fn new(pid: i32, state: char, switches: u64) -> Self {
        Self {
            pid,
            is_runnable: state == 'R',
            switches,
        }
    }

    /// Whether a process has done nothing between two looks. One that is only short of processor time does not count.
    pub(crate) fn stands_still(before: Option<Self>, now: Option<Self>) -> bool {
        before == now && now.is_some_and(|it| !it.is_runnable)
    }
}

/// Returns whether a process is suspended, either by a signal such as SIGSTOP or by a debugger.
pub(crate) fn is_process_suspended(pid: i32) -> bool {
    Entry::of(pid).stat().is_some_and(|it| it.is_suspended())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn activity(state: &str, switches: u64) -> Option<Activity> {
        Some(Activity::new(1, state.chars().next()?, switches))
    }

    #[test]
    fn only_a_process_that_does_nothing_stands_still() {
        let still =
            |state, later| Activity::stands_still(activity(state, 5), activity(state, later));
        assert!(still("T (stopped)", 5) && still("S (sleeping)", 5) && still("D (disk sleep)", 5));
        assert!(!still("D (disk sleep)", 6), "it reads its data");
        assert!(
            !still("R (running)", 5),
            "it computes, or waits for a processor"
        );
        assert!(!Activity::stands_still(None, None), "it has ended");
    }
}
