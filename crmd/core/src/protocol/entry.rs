//! The parts of [log entries](crate::v2::Entry).

pub use super::compat::released::Entry;

use crate::{
    cause::Cause,
    ids::{NodeName, RaftId},
};
use cib::fencing::Action;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, iter::Sum};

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

/// A cluster member's name, Raft id and addresses, as the replicated state stores them. Earlier releases published this type, so new fields
/// go into [`crate::v2::Member`] instead.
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
