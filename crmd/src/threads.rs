//! The daemon's pools of threads. What decides shares no thread with tools, alerts, name look-ups or files.
//!
//! The Raft log, the flight recorder and the daemon's log have one thread each, which they start themselves. Other files are
//! written by the runtime's blocking threads.

use process::threads::ThreadPool;
use std::io;

/// The core, while it works on a large input.
pub(crate) static CORE: ThreadPool = ThreadPool::new("core", 1);

/// The coordinator's scheduler run, and a member's own about the loss of its quorum.
pub(crate) static SCHEDULER: ThreadPool = ThreadPool::new("scheduler", 2);

/// Answers to tools: one for users under access control lists and for the record, and one for the rest.
pub(crate) static TOOLS: ThreadPool = ThreadPool::new("tools", 2);

/// Starts alert agents. A daemon keeps one of these threads for good, and a test runs many daemons in one process.
pub(crate) static ALERTS: ThreadPool = ThreadPool::new("alerts", 512);

/// Tries whether the host can start processes. On a busy host that takes too long for the thread that sends heartbeats.
pub(crate) static SHORTAGE: ThreadPool = ThreadPool::new("shortage", 1);

/// Searches for the processes that an operation has left behind.
pub(crate) static PROCESSES: ThreadPool = ThreadPool::new("processes", 4);

/// Searches for servers that are in no control group of their resource. That reads pid files, whose disk may hang.
pub(crate) static SERVERS: ThreadPool = ThreadPool::new("servers", 4);

/// Starts every thread that the daemon cannot do without.
pub(crate) fn reserve() -> io::Result<()> {
    CORE.reserve(1)?;
    SCHEDULER.reserve(2)?;
    TOOLS.reserve(2)?;
    ALERTS.reserve(1)?;
    SHORTAGE.reserve(1)?;
    PROCESSES.reserve(1)?;
    SERVERS.reserve(1)?;
    transport::local::reserve_threads()
}
