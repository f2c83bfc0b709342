//! What the agent remembers from one operation to the next, until the node boots.

use super::{bind::Bind, config::Login};
use crate::{hang::Activity, listening::Addresses, scratch::Remembered};
use process::remains::Process;
use replication::Nodes;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::IpAddr};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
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
    /// The server was started with a log.
    pub(super) is_from_log: bool,
    /// The log on the disk is this server's, although it may not be whole yet.
    pub(super) writes_log: bool,
    /// The agent has given the server other settings for its log than its file may have.
    pub(super) is_overridden: bool,
    /// The other resource or process whose log has the same name.
    pub(super) log_rival: Option<String>,
    /// Why the server does not put every write on its disk.
    pub(super) log_failure: Option<String>,
    /// The snapshot is known to have keys.
    pub(super) has_saved_keys: bool,
    /// The last record whose primary the server has followed.
    pub(super) followed_record: Option<String>,
    /// Whether the server admits clients without a password.
    pub(super) is_open: Option<bool>,
    /// It refuses the login with which it follows its primary.
    pub(super) refuses_replicas: bool,
    /// It had no password, and has got that of the last primary.
    pub(super) has_borrowed_password: bool,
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
    /// The server whose socket has a second name among the agent's files.
    pub(super) socket_of: Option<Process>,
    /// Where the server's owner wants it to listen, while the relay listens there in its place.
    pub(super) bind: Option<Bind>,
    /// Clients may still have connections from before that.
    pub(super) has_bypasses: bool,
    /// Why the server cannot be put behind the relay.
    pub(super) relay_failure: Option<String>,
    /// The replicas that the answers of a primary behind the relay wait for. It is saved before the relay is told.
    pub(super) awaited: Option<Nodes>,
    /// The replicas that are about to be stopped, and since when that is known.
    pub(super) stopping: BTreeMap<String, u64>,
    /// The addresses that follow the primary, and those of each node.
    pub(super) served_at: Vec<IpAddr>,
    pub(super) hosts: BTreeMap<String, Vec<IpAddr>>,
    /// The addresses for which the name of each node stands, and when they were looked up.
    pub(super) named: BTreeMap<String, Vec<IpAddr>>,
    pub(super) named_ms: u64,
    /// In what the replica's numbers of keys have differed from the primary's, and how many copies in a row were replaced for that.
    pub(super) miscount: Option<String>,
    pub(super) futile_copies: u32,
    /// The replication id that the server has until it has replaced data that differed, and in what that data differed.
    pub(super) abandoned: Option<String>,
    pub(super) divergence: Option<String>,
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
