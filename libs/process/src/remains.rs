//! Finds and ends the processes that outlive a run of a program, including those that have left its process group.

use crate::{Group, MARK_VARIABLE, supervise::PidFd};
use host::proc::{self, Entry, Stat};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// One process. It is never confused with a later one that has the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Process {
    pid: i32,
    start_time: u64,
}

impl Process {
    /// Returns the living process with this id.
    pub fn with_id(pid: i32) -> Option<Self> {
        Entry::of(pid).stat().filter(|s| !s.is_dead()).map(Self::of)
    }

    /// Returns its id.
    pub fn id(self) -> i32 {
        self.pid
    }

    /// Returns whether any of its threads still exists.
    pub fn is_alive(self) -> bool {
        Self::with_id(self.pid) == Some(self)
    }

    /// Waits until it has ended. On a kernel that cannot tell that, this never returns for one that is alive.
    pub async fn ended(self) {
        match (PidFd::open(self.pid), self.is_alive()) {
            (_, false) => {}
            (Ok(handle), true) => handle.ended().await,
            (Err(_), true) => std::future::pending().await,
        }
    }

    /// Returns the file in which an agent names the server of a resource for the daemon, as JSON.
    pub fn file_for(scratch_dir: &Path, resource: &str) -> PathBuf {
        scratch_dir.join(format!("{resource}.process"))
    }

    /// Sends SIGTERM, and SIGKILL if the process is still alive after `grace`. It may outlive that too.
    pub async fn kill(self, grace: Duration) {
        // The id may have been reused before it was opened.
        let Some(handle) = PidFd::open(self.pid).ok().filter(|_| self.is_alive()) else {
            return;
        };
        handle.signal(Signal::TERM);
        if tokio::time::timeout(grace, handle.ended()).await.is_err() {
            handle.signal(Signal::KILL);
        }
    }

    fn of(stat: Stat) -> Self {
        Self {
            pid: stat.pid,
            start_time: stat.start_time,
        }
    }
}

/// Returns the living processes that carry the mark of this run, in whatever group or session.
///
/// This reads the memory of other processes, and blocks for as long as one of them hangs with its memory locked.
pub fn marked(run: &Group) -> Vec<Process> {
    proc::living()
        .filter(|s| !s.is_kernel_thread && s.start_time >= run.start_time)
        .filter(|s| Entry::of(s.pid).has_variable(MARK_VARIABLE, &run.mark))
        .map(Process::of)
        .collect()
}
