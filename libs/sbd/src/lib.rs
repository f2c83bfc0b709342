//! What Systole reads of `sbd`, the daemon that resets its host when it finds a message on a shared disk.
//!
//! Must never write to a disk, and never wait for one without a time limit.

pub mod daemon;
pub mod disk;
mod probe;
pub mod settings;

pub use probe::{Listener, Probe};

/// A file in the node's run directory. It exists from the start of crmd until the node has left the cluster. For so long the
/// other nodes may count on sbd, and it must keep running.
pub const NEEDED_FILE: &str = "sbd.needed";

/// A file in the node's run directory, with a line for each disk that the running sbd was started with. Its processes show only
/// the disks that answer.
pub const DISKS_FILE: &str = "sbd.disks";

/// Where sbd usually writes the id of its main process.
pub const PID_FILE: &str = "/run/sbd.pid";
