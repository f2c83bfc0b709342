//! Log entries: facts that must not be lost, already evaluated (safety.md, 11).

use crate::{generation::Continuation, message::MachineId, tolerance::Tolerance};
use cib::fencing::Action;
use protocol::{
    confirmation::Confirmation,
    fencing::Grade,
    ids::{Index, Life, NodeName, RaftId, RequestId},
    level::Level,
    member::{Keys, Member},
    pause::PauseChange,
    record::Record,
    unfenced::Ground,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::Sum,
};

/// One committed fact.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Entry {
    /// No content: a leader's first entry.
    Blank,
    /// Configuration changes, as one evaluated patch.
    Cib {
        /// Ids of the requests it contains, so that a retry is answered without being done twice.
        requests: Vec<RequestId>,
        /// The patch in XML (Pacemaker's `<diff format="2">`), or the whole `<cib>` that ends a quarantine of all members.
        patch: String,
        /// Digest of the resulting configuration; a member that computes another one is quarantined.
        digest: String,
        /// Who changed what.
        #[serde(default)]
        records: Vec<Record>,
        /// Who made the changes, as `USER/TOOL`.
        origin: String,
    },
    /// A node became a member.
    #[serde(alias = "MemberJoined")]
    MemberAdded(Member),
    /// A node was permanently removed.
    MemberRemoved {
        /// The node.
        node: NodeName,
    },
    /// The node is admitted in this life: resources may be placed on it.
    Admitted {
        /// The node.
        node: NodeName,
        /// Its current boot.
        life: Life,
    },
    /// The node left cleanly: everything is stopped, or recorded as detached.
    Left {
        /// The node.
        node: NodeName,
        /// The life in which it left.
        life: Life,
        /// Resources deliberately left running there (maintenance). They must not start anywhere else.
        detached: Vec<String>,
    },
    /// A fencing attempt is about to start (safety.md, 23).
    FenceIntent {
        /// Unique id.
        intent: String,
        /// Target node.
        target: NodeName,
        /// The last life to end.
        life_number: u64,
        /// `reboot`, `off`, `on`.
        action: String,
        /// When it counts as failed, in seconds since the epoch.
        deadline_s: i64,
        /// Who requested it.
        origin: String,
    },
    /// The outcome of fencing. A confirmation that frees resources also erases the target's status up to `life_number`
    /// for good (safety.md, 2 and 9).
    FenceResult {
        /// The intent, or a new id if an operator confirmed that the node is down.
        intent: String,
        /// Target node.
        target: NodeName,
        /// Lives up to this one are proven to have ended.
        life_number: u64,
        /// How certain it is that the node is down, or why fencing failed.
        result: Result<Grade, String>,
        /// The device that did it, or the person who says so.
        device: String,
        /// The node whose fencing daemon ran it.
        by: Option<NodeName>,
        /// Seconds since the epoch.
        at_s: i64,
        /// What a success has shown. `None`: that follows from the devices as they are configured at this point of the log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        proven: Option<Confirmation>,
        /// A person's takeover has declared the target down, and the next entry removes it (safety.md, 21).
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_takeover: bool,
    },
    /// A fencing operation was cancelled before it started because it is no longer needed.
    FenceCalledOff {
        /// Its intent.
        intent: String,
        /// Target node.
        target: NodeName,
        /// Why.
        reason: String,
    },
    /// An operator has acknowledged past fencing: it is no longer shown.
    FencingSeen {
        /// The target node; `None`: all nodes.
        target: Option<NodeName>,
        /// Applies to fencing up to this time, in seconds since the epoch.
        at_s: i64,
    },
    /// Fencing is disabled for a while, or enabled again (safety.md, 26).
    FencingPause {
        /// Id of the request that started the pause.
        pause: String,
        /// The change to it.
        change: PauseChange,
    },
    /// With an even number of voters: which half fences at once if they lose each other (safety.md, 19).
    Preferred {
        /// The preferred node.
        node: NodeName,
        /// The longest that a device has taken so far to fence a node, in milliseconds; the other node waits longer
        /// than that.
        slowest_ms: u64,
        /// With more than two voters, what each runs. Then `node` decides only between halves that run as much.
        #[serde(default)]
        worth: BTreeMap<NodeName, Worth>,
    },
    /// On which machine a node runs (safety.md, 1), and whether that has a running watchdog (25).
    #[serde(rename = "Watchdog")]
    Host {
        /// The node.
        node: NodeName,
        /// The life in which it is admitted.
        life_number: u64,
        /// This long after it was last heard, it runs nothing any more, in milliseconds.
        within_ms: Option<u64>,
        /// Its machine. `None` leaves the record as it is.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        machine: Option<MachineId>,
    },
    /// A join token was created; only its digest is stored.
    TokenMade {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
        /// Seconds since the epoch.
        expires_s: i64,
    },
    /// A join token was used. From now on, a node that presents this name must hold this key.
    TokenUsed {
        /// SHA-256 of the secret, hexadecimal; empty if an existing member only reports its key.
        digest: String,
        /// The node that used it.
        node: NodeName,
        /// SHA-256 of the public key in its certificate, hexadecimal; empty if unknown.
        #[serde(default)]
        key: String,
        /// The Raft id that the node gets.
        #[serde(default)]
        raft_id: RaftId,
        /// The node votes but runs no resources.
        #[serde(default)]
        witness: bool,
    },
    /// A join token ends earlier than it would have: it was used, or cancelled.
    TokenEnds {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
        /// When, in seconds since the epoch; `None`: at once, whatever any clock says.
        at_s: Option<i64>,
    },
    /// A step in the renewal of a member's key. It has no effect unless the member's keys are `from`.
    KeysChanged {
        /// The member.
        node: NodeName,
        /// Its keys before.
        from: Keys,
        /// Its keys afterwards.
        to: Keys,
    },
    /// An addition to the history.
    Recorded {
        /// Id of the request, so that a retry adds nothing.
        request: RequestId,
        /// Who did what.
        record: Record,
    },
    /// Every member supports this feature level, and the cluster uses it from now on (safety.md, 30).
    FeatureLevel {
        /// The level.
        level: Level,
    },
    /// A step of the stall tolerance (safety.md, 31).
    Tolerance {
        /// The index of the step before it, or 0. If another has come between them, this one is void.
        after: Index,
        /// The new times.
        tolerance: Tolerance,
    },
    /// A fence device does not control its node (safety.md, 24).
    Miswired(Miswiring),
    /// A node was fenced in this time (safety.md, 19).
    FenceTook(FenceTime),
    /// A member's addresses or ports have changed (safety.md, 32). The entry is ignored if the member has been removed meanwhile.
    #[serde(alias = "MemberReaddressed")]
    MemberMoved(Member),
    /// A generation begins (safety.md, 33).
    Continued(Continuation),
    /// Constraints keep stale data from being promoted in this generation (safety.md, 36).
    PromotionsHeld,
    /// A node runs an sbd daemon, or no longer (safety.md, 40).
    Sbd {
        /// The node.
        node: NodeName,
        /// The life in which it is admitted.
        life_number: u64,
        /// The daemon.
        daemon: Option<SbdDaemon>,
    },
    /// A reboot has switched its target off, and has yet to switch it on. This comes just before its result (safety.md, 23).
    RebootOpened {
        /// The intent of the reboot.
        intent: String,
        /// Target node.
        target: NodeName,
        /// The life that it has ended.
        life_number: u64,
        /// Who requested it.
        origin: String,
        /// Seconds since the epoch.
        at_s: i64,
    },
    /// A reboot has switched its target on, or no longer needs to.
    RebootEnded {
        /// The intent of the reboot.
        intent: String,
        /// Target node.
        target: NodeName,
        /// Why.
        reason: String,
    },
    /// A node that a takeover has removed is no longer expected back (safety.md, 21).
    TakeoverForgotten {
        /// The node.
        node: NodeName,
    },
    /// The cluster assumes that the resources of a lost node have stopped, although nothing proves that the node is down (safety.md, 27).
    /// They may now start on other nodes.
    UnprovenTakeover {
        /// The lost node whose resources are taken over.
        node: NodeName,
        /// The life (boot) in which the lost node was admitted to the cluster. The entry is ignored if the node is no longer admitted in
        /// that life.
        life: Life,
        /// The reason why the takeover is allowed without proof that the node is down.
        ground: Ground,
    },
    /// A node joins, leaves or has stopped a lockspace of the kernel's lock manager (safety.md, 49).
    Lockspace {
        /// The name of the lockspace.
        name: String,
        /// The node.
        node: NodeName,
        /// The life in which the node has reported this. The entry is ignored if the node is no longer admitted in that life.
        life: Life,
        /// What the node does.
        change: protocol::lockspaces::Change,
    },
    /// From now on, the kernels' lock managers talk only through WireGuard (safety.md, 57).
    LocksEncrypted,
}

impl Entry {
    /// What this entry adds to the history.
    pub(crate) fn records(&self) -> &[Record] {
        match self {
            Self::Cib { records, .. } => records,
            Self::Recorded { record, .. } => std::slice::from_ref(record),
            _ => &[],
        }
    }
}

/// The log line for a node that is about to be fenced or switched on.
pub(crate) fn intent_line(target: &str, action: Action, origin: &str) -> String {
    match action {
        Action::On => format!("{target}: requesting 'on' from its fence devices, for {origin}"),
        _ => format!("fencing {target} ({action}), requested by {origin}"),
    }
}

/// A daemon that resets its host when it reads a message on a shared disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SbdDaemon {
    pub(crate) disks: BTreeSet<String>,
    pub(crate) message_wait_ms: u64,
}

impl SbdDaemon {
    /// `message_wait_ms`: the time after which a message on these disks has been obeyed.
    pub fn new(disks: impl IntoIterator<Item = String>, message_wait_ms: u64) -> Self {
        Self {
            disks: disks.into_iter().collect(),
            message_wait_ms,
        }
    }
}

/// A device has reported success, and its target has kept running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miswiring {
    /// The node that it should have fenced.
    pub target: NodeName,
    /// Id of the device.
    pub device: String,
    /// Digest of the device's parameters. With others it gets another chance.
    pub setup: String,
    /// This holds only for that life of the target; `None`: for all.
    pub in_life: Option<u64>,
}

/// How long it took to fence a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceTime {
    /// The node.
    pub target: NodeName,
    /// Digest of the parameters of all fence devices. With others the time is unknown.
    pub setup: String,
    /// From the command until the node was off, in milliseconds.
    pub took_ms: u64,
}

/// What runs on a node or in a half. Priorities count first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Worth {
    /// The sum of the resources' priorities.
    pub priority: i64,
    /// The number of resources, without fence devices.
    pub resources: usize,
}

impl Sum for Worth {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            priority: sum.priority.saturating_add(one.priority),
            resources: sum.resources.saturating_add(one.resources),
        })
    }
}
