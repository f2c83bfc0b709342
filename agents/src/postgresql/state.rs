//! What the agent remembers from one operation to the next, until the node boots.

use super::rules::{
    copy::Remedy,
    replay::Watch,
    synchronous::{ReplayWaits, Waits},
};
pub(super) use crate::scratch::{now_ms, read, write};
use crate::{
    call::Call,
    listening::Addresses,
    replicated::stall::Stall,
    scratch::{self, Remembered},
};
use process::remains::Process;
use replication::new_copy::Attempts;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    Stopped,
    /// The instance is started, but has no server, because its copy cannot run yet.
    Idle,
    /// The server should be running.
    Running,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    pub(super) phase: Phase,
    /// The server has died here, and has not been of use since.
    pub(super) has_crashed: bool,
    /// The server has left the last question unanswered.
    pub(super) is_silent: bool,
    /// The server was told to become the primary, which it may do at any moment.
    pub(super) is_promoting: bool,
    /// The standby has had all that a primary had since the instance was started, so its data has not been replaced with older data.
    pub(super) has_followed: bool,
    /// When the primary was demoted, until the writers' addresses have left this node.
    pub(super) demoted_ms: Option<u64>,
    pub(super) waits: Waits,
    pub(super) replay_waits: ReplayWaits,
    /// What is known of a standby's replay. It outlasts a stop, but not a repair.
    pub(super) replay: Watch,
    /// When the limit of the slots was last worked out.
    pub(super) bounded_ms: Option<u64>,
    /// The position of a standby that does not stream, and since when it has been there.
    pub(super) stalled: Option<(u64, u64)>,
    pub(super) repair: Option<Repair>,
    /// The copy was rewound, and has not streamed since.
    pub(super) is_on_trial: bool,
    #[serde(flatten)]
    pub(super) attempts: Attempts,
    /// Why the server has not started as a primary, and when. The start that follows fails for that reason, which bars the node. It
    /// would otherwise succeed without starting a server, and the promotion would be tried without end.
    pub(super) failed_start: Option<(String, u64)>,
    /// The position of a stopped primary's control file, and one that its log was found to reach.
    pub(super) log_reaches: Option<(u64, u64)>,
    pub(super) stall: Stall,
    /// When the standbys were last told how far the archive is.
    pub(super) archived_ms: Option<u64>,
    /// The first file of a former primary that could not be archived, and whether the archive may have it nevertheless.
    pub(super) gap: Option<(String, bool)>,
    /// How much of the log a standby had received when its primary first said that it is behind, and when that was.
    pub(super) starved: Option<(u64, u64)>,
    pub(super) addresses: Addresses,
    /// The primary has acknowledged commits without its standbys, and these have yet to leave the record for that.
    pub(super) has_weak_commits: bool,
    /// The primary has run without `full_page_writes` since its last checkpoint.
    pub(super) needs_checkpoint: bool,
    /// The server has run without `fsync` since the boot, and its disk has not been flushed yet. It outlasts a stop.
    pub(super) is_unflushed: bool,
    /// The copy was found to lack no file since the instance was started or repaired.
    pub(super) has_all_files: bool,
    /// A file that a standby without a primary lacks.
    pub(super) missing_file: Option<String>,
    /// Why the copy was last found damaged.
    pub(super) last_damage: Option<String>,
}

/// A rewind or a new copy that is under way in the background.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Repair {
    pub(super) remedy: Remedy,
    /// How to connect to the primary, without any secret.
    pub(super) connection: String,
    /// The primary's host and port, if that connection leads to the tunnel.
    #[serde(default)]
    pub(super) behind_tunnel: Option<(String, u16)>,
    pub(super) slot: String,
    /// The system identifier that a new copy must have.
    pub(super) system: u64,
    /// The folder in which the primary has its log, if that is not in its data directory.
    #[serde(default)]
    pub(super) log_place: Option<PathBuf>,
    /// The leader of the process group that does the work.
    pub(super) worker: Process,
}

impl Remembered for State {
    const AGENT: &str = "postgresql";
}

pub(super) type Locked = scratch::Locked<State>;

/// One of this resource's files.
pub(super) fn file(call: &Call, ending: &str) -> PathBuf {
    scratch::file::<State>(call, ending)
}
