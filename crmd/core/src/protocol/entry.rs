//! Log entries: facts that must not be lost, already evaluated (safety.md, 11).

use crate::{
    cause::Cause,
    generation::Continuation,
    ids::{Index, Life, NodeName, RaftId, RequestId},
    level::Level,
    pause::PauseChange,
    record::Record,
    tolerance::Tolerance,
};
use cib::fencing::Action;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::Sum,
};

/// The log line for a node that is about to be fenced or switched on.
pub(crate) fn intent_line(target: &str, action: Action, origin: &str) -> String {
    match action {
        Action::On => format!("{target}: requesting 'on' from its fence devices, for {origin}"),
        _ => format!("fencing {target} ({action}), requested by {origin}"),
    }
}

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
    /// A fencing attempt is about to start (safety.md, 23). From feature level 5 on, the "on" that ends a reboot has such an entry
    /// too, just before the result of that reboot.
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
        /// The device that did it.
        device: String,
        /// The node whose fencing daemon ran it.
        by: Option<NodeName>,
        /// Seconds since the epoch.
        at_s: i64,
    },
    /// A fencing operation was cancelled before it started because it is no longer needed, or the "on" that ends a reboot is settled.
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
    /// A node has a running watchdog, or no longer (safety.md, 25).
    Watchdog {
        /// The node.
        node: NodeName,
        /// The life in which it is admitted.
        life_number: u64,
        /// This long after it was last heard, it runs nothing any more, in milliseconds.
        within_ms: Option<u64>,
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
    /// A step of the stall tolerance (safety.md, 31). From feature level 2 on.
    Tolerance {
        /// The index of the step before it, or 0. If another has come between them, this one is void.
        after: Index,
        /// The new times.
        tolerance: Tolerance,
    },
    /// A fence device does not control its node (safety.md, 24). From feature level 2.
    Miswired(Miswiring),
    /// A node was fenced in this time (safety.md, 19). From feature level 2.
    FenceTook(FenceTime),
    /// A member has other addresses or ports (safety.md, 32). Void if it was removed meanwhile. From feature level 2.
    MemberMoved(Member),
    /// A generation begins (safety.md, 33). From feature level 3.
    Continued(Continuation),
    /// Constraints keep stale data from being promoted in this generation (safety.md, 36). From feature level 3.
    PromotionsHeld,
    /// A node runs an sbd daemon, or no longer (safety.md, 40). From feature level 3.
    Sbd {
        /// The node.
        node: NodeName,
        /// The life in which it is admitted.
        life_number: u64,
        /// The daemon.
        daemon: Option<SbdDaemon>,
    },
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

/// The keys by which a member is recognised: SHA-256 of public keys, hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// The key that it uses.
    pub key: String,
    /// During a renewal: first its next key, then its previous one.
    pub other: Option<String>,
    /// How often its key has been renewed.
    pub generation: u64,
}

/// A member as recorded in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Name.
    pub node: NodeName,
    /// Raft id, never reused.
    pub raft_id: RaftId,
    /// One address per link, without a port.
    pub addresses: Vec<String>,
    /// Ports of crmd, stonithd, the join service and the supervisor.
    pub ports: Ports,
}

impl Member {
    /// Its addresses, and its ports unless they are the usual ones, for people.
    pub(crate) fn place(&self) -> String {
        let (addresses, ports) = (self.addresses.join(", "), self.ports);
        match ports == Ports::default() {
            true => addresses,
            false => format!(
                "{addresses} (ports {}, {}, {}, {})",
                ports.crmd, ports.stonithd, ports.join, ports.witness
            ),
        }
    }
}

/// TCP ports of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports {
    /// crmd, mutual TLS.
    pub crmd: u16,
    /// stonithd, mutual TLS.
    pub stonithd: u16,
    /// Joining nodes.
    pub join: u16,
    /// The supervisor's witness port.
    pub witness: u16,
}

impl Default for Ports {
    fn default() -> Self {
        Self {
            crmd: 5560,
            stonithd: 5561,
            join: 5562,
            witness: 5563,
        }
    }
}

/// How certain it is that a node is down. safety.md, 24 lists what each grade permits. People are shown a
/// [`Confirmation`](crate::confirmation::Confirmation).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    /// The device reported "off" when queried afterwards. If it only guards access, the node may still be running.
    VerifiedOff,
    /// The node came back in a new life.
    NewLife,
    /// The device only accepted the command; see `AcknowledgedTrusted` for devices declared trusted.
    Acknowledged,
    /// As above, but the configuration declares the device trusted.
    AcknowledgedTrusted,
    /// The node's watchdog must have reset it by now.
    WatchdogElapsed,
    /// The node was only asked to shut down (ssh).
    Asked,
    /// An operator confirmed it.
    Human,
}

impl Grade {
    /// Whether the node's resources may be started elsewhere (safety.md, 24). The result was committed, so there is a
    /// quorum.
    pub fn frees_resources(self) -> bool {
        match self {
            Self::VerifiedOff
            | Self::NewLife
            | Self::AcknowledgedTrusted
            | Self::WatchdogElapsed
            | Self::Human => true,
            Self::Acknowledged | Self::Asked => false,
        }
    }

    /// Whether a node without a majority may lead alone after it (safety.md, 24).
    pub fn frees_leadership(self) -> bool {
        matches!(self, Self::VerifiedOff | Self::Human)
    }
}

/// One fencing operation, past or in progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FenceRecord {
    /// Its intent.
    pub intent: String,
    /// Target node.
    pub target: NodeName,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// Who requested it.
    pub origin: String,
    /// `None` while in progress.
    pub result: Option<Result<Grade, String>>,
    /// The device that did it.
    pub device: String,
    /// The node whose fencing daemon ran it.
    pub by: Option<NodeName>,
    /// When it ended, or its deadline while in progress, in seconds since the epoch.
    pub at_s: i64,
}

impl FenceRecord {
    pub(crate) fn action(&self) -> Action {
        Action::of(&self.action)
    }

    pub(crate) fn cause(&self) -> Cause {
        Cause::of(&self.intent, &self.target, &self.origin)
    }
}
