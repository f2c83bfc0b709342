//! What the agent remembers from one operation to the next, until the node boots.

use super::rules::{acknowledgers::Wait, backlog::Backlog, gtid::Position, prepared::Differences};
use crate::{listening::Addresses, replicated::stall::Stall, scratch::Remembered};
use process::remains::Process;
use replication::{Nodes, new_copy::Attempts};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// The cluster has started the instance. It may still have no server, because its copy cannot run yet.
    pub(super) is_started: bool,
    /// The server that should be running.
    pub(super) process: Option<Process>,
    /// What is known about that run of the server.
    pub(super) run: Run,
    /// The server has died or hung here, and has not been of use since. This outlasts a stop.
    pub(super) has_crashed: bool,
    /// The server could not drop its unfinished commits, so its next start keeps them.
    pub(super) cannot_truncate: bool,
    /// The last operation could not do all that the copy needed.
    pub(super) has_failed_to_tend: bool,
    /// Why the last promotion could not use this copy, and when. This outlasts a stop.
    pub(super) failed_promotion: Option<(String, u64)>,
    /// The process that fetches a new copy for this node.
    pub(super) fetcher: Option<Process>,
    /// The process by which a primary sends new copies.
    pub(super) sender: Option<Process>,
    #[serde(flatten)]
    pub(super) attempts: Attempts,
    pub(super) addresses: Addresses,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Run {
    /// The server has not answered yet. Its recovery from a crash may take long.
    pub(super) is_starting: bool,
    /// The server was started so that it drops its unfinished commits.
    pub(super) truncates: bool,
    /// The server has left the last question unanswered.
    pub(super) is_silent: bool,
    /// Why the server refuses new connections, while the agent works through one that it has kept.
    pub(super) lack_of_room: Option<String>,
    pub(super) has_account: bool,
    pub(super) account_failure: Option<String>,
    /// The server has run with a setting under which it does not sync, and its logs have not been synced since.
    pub(super) is_unsynced: bool,
    /// The unsafe settings that the running server cannot change, each with words for the status.
    pub(super) unrestored: BTreeMap<String, String>,
    pub(super) backlog: Option<Backlog>,
    /// When the copy could last have been promoted.
    pub(super) current_at_ms: Option<u64>,
    /// It is present while the server is the primary.
    pub(super) leading: Option<Leading>,
    /// It is present while the server receives from a primary.
    pub(super) connection: Option<Connection>,
    /// The `server_id` of the last primary with which the prepared XA transactions were compared, and what is left of the differences.
    pub(super) prepared: Option<(String, Differences)>,
    /// The same for the tables.
    pub(super) tables: Option<(String, Differences)>,
    /// The end of the relay log that the server is replaying after a restart.
    pub(super) replay_end: Option<Position>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Leading {
    /// The server's count of commits without an acknowledgement, as it was before the standbys were recorded.
    pub(super) unacknowledged: Option<u64>,
    pub(super) wait: Option<Wait>,
    pub(super) stall: Stall,
    /// The options by which the server leaves writes out of its binary log, once the server has told them.
    pub(super) filters: Option<Vec<String>>,
    /// The acknowledgers that have no report, the record's serial at which that was first seen, and when.
    pub(super) absent: Option<(Nodes, u64, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Connection {
    /// The `server_id` of the primary, as the record writes it.
    pub(super) primary: String,
    pub(super) acknowledges: bool,
    /// The server has had another `server_id` since it connected.
    pub(super) is_renamed: bool,
    /// What had arrived from the primary at the last look, heartbeats included, and when that last changed.
    pub(super) heard: String,
    pub(super) heard_ms: u64,
}

impl Remembered for State {
    const AGENT: &str = "mariadb";
}
