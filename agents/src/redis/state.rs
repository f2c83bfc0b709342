//! What the agent remembers from one operation to the next, until the node boots.

use super::config::Login;
use crate::{hang::Activity, listening::Addresses, scratch::Remembered};
use process::remains::Process;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    /// The server, in case its pid file gets lost.
    pub(super) process: Option<Process>,
    /// The agent has not started it, so it lacks the agent's socket.
    pub(super) is_adopted: bool,
    /// Whether the last monitor found a Redis Sentinel connected to the server.
    pub(super) has_sentinel: bool,
    /// The login that has worked last.
    pub(super) login: Option<Login>,
    /// The run id of a server that has been the record's primary.
    pub(super) served: Option<String>,
    /// The run id of a server that has followed the record's primary.
    pub(super) followed: Option<String>,
    /// The server has had keys as a replica.
    pub(super) has_had_keys: bool,
    /// The server is to have a log, but has only had a snapshot to load.
    pub(super) is_from_snapshot: bool,
    /// Since when writes have got no answer from a primary that answers otherwise.
    pub(super) paused_ms: Option<u64>,
    /// Since when the node of a primary has been cut off from the network of its clients.
    pub(super) unplugged_ms: Option<u64>,
    /// It was demoted for that reason, and could not pass on its last writes. They are lost, as in any failover.
    pub(super) has_yielded: bool,
    /// When it was promoted.
    pub(super) promoted_ms: Option<u64>,
    /// The last record in which it was the primary.
    pub(super) led: Option<String>,
    /// When the data files were last written before the server's start.
    pub(super) written_ms: u64,
    /// Since when a replica believes that it follows, but is not in the record.
    pub(super) unrecorded_ms: Option<u64>,
    /// It is forgotten when the server answers.
    pub(super) silence: Option<Silence>,
    pub(super) addresses: Addresses,
}

/// What an earlier action has found out about a silent server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Silence {
    pub(super) activity: Option<Activity>,
    /// Another copy was current when the server fell silent. Its link breaks later, but it misses no write by that.
    pub(super) has_heir: bool,
}

impl Remembered for State {
    const AGENT: &str = "redis";
}
