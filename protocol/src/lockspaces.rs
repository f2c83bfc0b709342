//! The members of the kernel's lockspaces, and what crmd and `dlm_controld` tell each other about them (safety.md, 49 to 52).
//!
//! A lockspace holds the locks of one shared file system or volume group. Each node's `dlm_controld` describes what its kernel wants and
//! has done in a [`Report`]. crmd publishes the report in the node's status, and the coordinator commits the [`Change`]s that follow from
//! it. Each crmd then gives its `dlm_controld` a [`View`] of the log. Both messages describe a whole state, so either may be lost or
//! repeated.

use crate::{
    ids::{Index, Life, NodeName},
    wire::{End, Tunnels},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The number by which the kernels know a node. It is the node's Raft id, which is never used again.
pub type NodeId = u32;

/// Numbers what one `dlm_controld` does within one boot. It only grows.
pub type Serial = u64;

/// A place in the log. A lockspace's epoch is the place of the entry that last changed its members, or made them recover again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch {
    /// The generation of the log.
    pub generation: u64,
    /// The index of the entry.
    pub index: Index,
}

/// A lockspace, as the log has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lockspace {
    /// The number by which the kernels know the lockspace. It is never 0.
    pub id: u32,
    /// The present epoch.
    pub epoch: Epoch,
    /// The nodes that may hold locks. A lost node stays among them until it is proven down.
    pub members: BTreeMap<NodeName, Member>,
}

impl Lockspace {
    /// Returns the members that have not yet stopped for the present epoch. No member starts until there are none.
    pub fn awaited(&self) -> impl Iterator<Item = &NodeName> {
        let members = self.members.iter();
        members.filter_map(|(node, member)| member.stop.is_none().then_some(node))
    }
}

/// A node in a lockspace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its number.
    pub id: NodeId,
    /// The boot in which it has joined.
    pub life: Life,
    /// The IP address on which its kernel listens.
    pub address: String,
    /// When it has joined. This tells one mount from the next one in the same boot.
    pub instance: Serial,
    /// The stop with which it has entered the present epoch, once that is committed.
    pub stop: Option<Serial>,
}

/// What a node does in a lockspace. The log ignores a change that a later one has overtaken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The node joins.
    Joined {
        /// See [`Member::address`].
        address: String,
        /// See [`Member::instance`].
        instance: Serial,
    },
    /// The node has given up all its locks, and leaves.
    Departed {
        /// The serial of the report that no longer lists the lockspace.
        serial: Serial,
    },
    /// The node's kernel has stopped the lockspace. A node's second stop in one epoch begins a new epoch.
    Stopped(Stop),
}

/// One stop of a lockspace on one node. The kernel grants no lock until the next start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    /// The epoch for whose members the node is prepared.
    pub epoch: Epoch,
    /// Tells this stop from the node's other ones.
    pub serial: Serial,
}

/// What `dlm_controld` tells the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// A later report has a higher serial.
    pub serial: Serial,
    /// See [`Member::address`].
    pub address: String,
    /// The lockspaces of which the node wants to be a member.
    pub spaces: BTreeMap<String, Presence>,
    /// What the node cannot mend by itself.
    pub troubles: Troubles,
    /// Its end of the tunnels, while the daemon is wanted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<End>,
}

/// A node's part in one lockspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presence {
    /// See [`Member::instance`].
    pub instance: Serial,
    /// The node's latest stop.
    pub stop: Option<Stop>,
}

/// What blocks the locks of a node, apart from a missing member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Troubles {
    /// The GFS2 file systems that have withdrawn, because they have met damage or a failed write.
    pub withdrawn: BTreeSet<String>,
    /// The members that this node's kernel cannot reach.
    pub unreachable: BTreeSet<NodeName>,
    /// The members whose `dlm_controld` this node needs for `fcntl` locks, and does not hear.
    pub unheard: BTreeSet<NodeName>,
}

/// What crmd tells its `dlm_controld`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct View {
    /// The last entry that this node has applied.
    pub position: Epoch,
    /// This node's boot.
    pub life: Life,
    /// Why this node may join no lockspace, with what to do about that.
    pub refusal: Option<String>,
    /// The cluster goes on without this node, so other nodes may have been given its locks.
    pub is_expelled: bool,
    /// The lockspaces by name.
    pub spaces: BTreeMap<String, Lockspace>,
    /// The boot id of each node that is admitted, or may still hold locks.
    pub living: BTreeMap<NodeId, String>,
    /// The tunnels between the nodes that are present, once the feature level allows them.
    pub tunnels: Option<Tunnels>,
}

/// The TCP port on which the kernels connect to each other. Never probe it, because a call can displace a kernel's connection.
pub const KERNEL_PORT: u16 = 21064;

/// The TCP port on which the daemons `dlm_controld` exchange `fcntl` locks.
pub const PLOCK_PORT: u16 = 21065;

/// Returns whether a fence agent that leaves its node running takes the node's access to its disks away. Other such agents cut the network,
/// or are unknown, so their success releases no lock.
#[must_use]
pub fn cuts_storage(agent: &str) -> bool {
    matches!(
        agent,
        "fence_scsi" | "fence_mpath" | "fence_brocade" | "fence_cisco_mds" | "fence_sanbox2"
    )
}
