//! A node's view of itself and the cluster, for people and tests.

use crate::{
    ids::{Index, NodeName, Term},
    level::Level,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the daemon at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// This node.
    pub node: String,
    /// Program version.
    pub version: String,
    /// The coordinator it obeys.
    pub coordinator: Option<NodeName>,
    /// Term.
    pub term: Term,
    /// Whether it holds a lease from a quorum.
    pub quorate: bool,
    /// It has a quorum and a disk that works, so it learns within moments what the cluster commits.
    #[serde(default)]
    pub keeps_up: bool,
    /// It coordinates a majority, but a change of the voters that has begun needs a node that is lost.
    #[serde(default)]
    pub cannot_commit: bool,
    /// Last applied index of the log.
    pub applied: Index,
    /// Digest of the configuration.
    pub digest: String,
    /// Coordinator only: the last transition is complete and nothing is left to do.
    pub idle: bool,
    /// Without a quorum: how this node can get one.
    #[serde(default)]
    pub alone: Option<Alone>,
    /// What an operator's takeover would do here; `None`: there is nothing to take over.
    #[serde(default)]
    pub takeover: Option<TakeoverView>,
    /// No other node is left that could run resources or be fenced: it decides as if fencing were switched off.
    #[serde(default)]
    pub is_last: bool,
    /// Fencing is enabled, and a node with a watchdog counts as reset after a while.
    #[serde(default)]
    pub relies_on_watchdogs: bool,
    /// The fencing pauses in effect.
    #[serde(default)]
    pub pauses: Vec<PauseView>,
    /// Nodes that cannot be asked, with the resources that they may have been told to start. Those start nowhere else.
    #[serde(default)]
    pub doubts: BTreeMap<NodeName, BTreeSet<String>>,
    /// Fencing that the cluster has decided and that has not ended: the target of each intent.
    #[serde(default)]
    pub intents: BTreeMap<String, NodeName>,
    /// What this node, and those that it hears, cannot mend by themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub concerns: Vec<Concern>,
    /// The cluster's feature level; `None` in the oldest records.
    #[serde(default)]
    pub feature_level: Option<u32>,
    /// The stall tolerance that this node uses, in milliseconds; `None`: it has a fixed failure time-out.
    #[serde(default)]
    pub stall_tolerance_ms: Option<u64>,
    /// Whether `lost-voter-policy=continue` is in force; `None` in old records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continues_without_voters: Option<bool>,
    /// The position of each member in the node list of `corosync-cmapctl`; empty in old records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub positions: BTreeMap<NodeName, u64>,
    /// All members.
    pub members: Vec<MemberView>,
    /// What the members report beside the CIB. `None` on a remote node, and for a caller that is neither root nor the daemon's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reports: Option<crate::reports::Reports>,
}

/// The private attribute, without [`crate::request::PRIVATE`], in which a daemon names the secrets that its node lacks.
pub const MISSING_SECRETS: &str = "systole-missing-secrets";

/// The private attribute, likewise, that a daemon sets while `last-man-standing` is false.
pub const PLAIN_MAJORITY: &str = "systole-plain-majority";

/// The private attribute, likewise, in which such a daemon says that the cluster is still a pair, although it has more members.
pub const KEEPS_VOTES: &str = "systole-keeps-votes";

/// The private attribute, likewise, in which the coordinator lists the [`Wait`]s in JSON.
pub const WAITS: &str = "systole-waits";

/// Resources that the cluster is going to start, stop or move, and what it waits for first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// What they wait for.
    pub awaited: Awaited,
    /// Their names, without instance numbers.
    pub resources: BTreeSet<String>,
}

/// What an action waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Awaited {
    /// The end of an operation.
    Operation {
        /// Its name, such as `start`.
        operation: String,
        /// Its resource, without an instance number.
        resource: String,
        /// Where it runs.
        node: String,
    },
    /// The end of a fencing or an unfencing.
    Fencing {
        /// Its target.
        node: String,
    },
    /// A node that has yet to say what it runs, or to be proven down.
    Node {
        /// Its name.
        node: String,
    },
    /// The end of any other operation, because as many are in progress as the limits allow.
    Limit {
        /// Where the action is to run.
        node: String,
    },
    /// The end of a clean-up.
    CleanUp,
    /// Something that only a later version knows.
    #[serde(other)]
    Unknown,
}

/// The kind of the [`Concern`] of a node that runs with other addresses than the log has for it.
pub const ADDRESSES_WAIT: &str = "addresses";

/// The kind of a [`Concern`] that ends when a person confirms that its node is down.
pub const ABSENT: &str = "absent";

/// The kind of a concern about a promotion or a ticket that is held back.
pub const STALE_DATA: &str = "stale-data";

/// The kind of a [`Concern`] about a fence device that may control another machine.
pub const WIRING: &str = "wiring";

/// The kind of a [`Concern`] about a member that does not trust its copy of the configuration.
pub const QUARANTINE: &str = "quarantine";

/// The kind of the [`Concern`] of a node that is no member where the cluster goes on. The tools then show nothing else that it knows.
pub const REJECTED: &str = "rejected";

/// Something that the cluster cannot mend by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Concern {
    /// A word for programs; docs/reference/alerts.md lists them.
    pub kind: String,
    /// The node concerned; if there is no such node, the one that reports it.
    pub node: NodeName,
    /// What is wrong, as a sentence without its full stop.
    pub what: String,
    /// What to do about it.
    pub next: String,
    /// Only the daemon knows of it: neither the document nor the rest of the view shows it.
    pub is_hidden: bool,
    /// The fence device that is no longer fired at the node, if that is the concern.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub barred_device: Option<String>,
}

impl NodeView {
    /// The cluster's feature level, or the highest that this program knows.
    #[must_use]
    pub fn level(&self) -> Level {
        let known = |number| Level::try_from(number).unwrap_or(Level::SUPPORTED);
        self.feature_level.map_or(Level::ONE, known)
    }

    /// The fence devices that are no longer fired at a node, because it outlived their success.
    pub fn barred_devices(&self, node: &str) -> impl Iterator<Item = &str> {
        let own = self.concerns.iter().filter(move |c| *c.node == *node);
        own.filter_map(|c| c.barred_device.as_deref())
    }
}

/// A fencing pause in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseView {
    /// The node that is not fenced; `None`: all nodes.
    pub node: Option<NodeName>,
    /// Remaining time in milliseconds.
    pub left_ms: u64,
    /// When it began, in seconds since the epoch.
    pub since_s: i64,
    /// Reason given.
    pub reason: String,
    /// Who requested it.
    pub origin: String,
    /// Fencing requests are refused during the pause.
    pub refuses: bool,
    /// Nodes that will be fenced when it ends, on request.
    pub held: Vec<NodeName>,
}

/// How a node without a quorum gets one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Alone {
    /// It, or another node of its half, fences the other voters in this many milliseconds, then takes over.
    FencesIn(u64),
    /// Nothing proves that the other voters are down; an operator must confirm it.
    ForPerson,
    /// It has booted since it was last a member, or is less than half of the voters: the missing nodes may have
    /// continued without it.
    ForOthers,
    /// A member that it knows no longer accepts it as one: that member's cluster continues without this node.
    Disowned,
}

/// What an operator's takeover would do at this moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TakeoverView {
    /// It would be refused, for this reason.
    Refused(String),
    /// These members would be declared down and removed.
    Removes(Vec<NodeName>),
}

/// With fencing switched off: how long the resources of a lost node wait before they start elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Waits {
    /// This many milliseconds more; by then the node must have stopped them.
    ForMs(u64),
    /// Until an operator confirms that the node is down: the resources are, or may be, still running there.
    ForPerson,
}

/// A node that the cluster has fenced again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceLoop {
    /// How often within the last hour.
    pub times: usize,
    /// For how many milliseconds more it gets no resources.
    pub waits_ms: u64,
}

/// One member as seen from a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MemberView {
    /// Name.
    pub node: NodeName,
    /// Its Raft id; a new machine under the same name has a different one.
    #[serde(default)]
    pub raft_id: crate::ids::RaftId,
    /// `joining`, `online`, `daemon-down`, `lost`, `off`, `left`.
    pub state: String,
    /// Number of its current (or last) life.
    pub life: u64,
    /// The current run of its daemon.
    pub incarnation: u64,
    /// Its disk accepts no more writes.
    #[serde(default)]
    pub storage_failing: bool,
    /// Members that others hear but this one does not: a network path between them is broken.
    #[serde(default)]
    pub unheard: Vec<String>,
    /// Milliseconds since it was last heard.
    pub silent_ms: u64,
    /// It is lost, fencing is switched off, and its resources have not been started elsewhere yet.
    #[serde(default)]
    pub waits: Option<Waits>,
    /// A device or an operator says that it is off, although without a quorum the log cannot say so yet.
    #[serde(default)]
    pub known_off: bool,
    /// Its fence devices used to report whether it has power, but no longer answer this node.
    #[serde(default)]
    pub devices_silent: bool,
    /// It counts for a quorum.
    #[serde(default)]
    pub votes: bool,
    /// It votes but runs no resources.
    #[serde(default)]
    pub witness: bool,
    /// It has a watchdog: this many milliseconds after it was last heard, it runs nothing any more.
    #[serde(default)]
    pub watchdog_ms: Option<u64>,
    /// The cluster keeps fencing it.
    #[serde(default)]
    pub fence_loop: Option<FenceLoop>,
    /// The longest that its present devices have taken to fence it, in milliseconds; `None`: they never have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence_time_ms: Option<u64>,
    /// For this many milliseconds more than usual it may be silent, because heartbeats have been late.
    #[serde(default)]
    pub slack_ms: u64,
    /// The highest feature level that its program supports; `None` while it is not heard.
    #[serde(default)]
    pub supports: Option<u32>,
    /// Its stalls of the last hour that this node has ridden out: the last, and the longest ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<Stall>,
    /// One address per link.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// Its ports.
    #[serde(default)]
    pub ports: crate::member::Ports,
}

impl MemberView {
    /// Whether it is a remote or guest node.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        cib::remote::is_id(self.raft_id)
    }

    /// Whether the node is up and part of the cluster.
    #[must_use]
    pub fn is_here(&self) -> bool {
        matches!(self.state.as_str(), "online" | "joining" | "daemon-down")
    }
}

/// A node, or the network to it, stood still for less time than would have made it lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// For how many milliseconds.
    pub ms: u64,
    /// The stall tolerance at the time.
    pub allowed_ms: u64,
    /// When it ended, by the monotonic clock of the node that saw it.
    pub ended_ms: u64,
    /// How many milliseconds ago that was.
    pub ago_ms: u64,
}

/// The words that follow the node's name: "stalled 4.1 s of 6 s allowed".
impl std::fmt::Display for Stall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let (took, allowed) = (seconds(self.ms), seconds(self.allowed_ms));
        write!(f, "stalled {took:.1} s of {allowed} s allowed")
    }
}
