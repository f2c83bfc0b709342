//! The parts of the [messages](crate::v2::Message) between the cores of two members.

pub use super::compat::released::Message;

use crate::{
    command::AgentAction,
    entry::Grade,
    ids::{Incarnation, Life, NodeName, RaftId, Stamp, Term},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What proves that a node is down, before the log can say so.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Proof {
    /// The node.
    pub node: NodeName,
    /// Its lives up to this one have ended.
    pub life_number: u64,
    /// The fencing operation; empty if the node was only reported down.
    pub intent: String,
    /// How certain it is.
    pub grade: Grade,
    /// The device or person that says so.
    pub device: String,
    /// The node that asked.
    pub by: NodeName,
}

/// A heartbeat as earlier releases published it. Adding a field would break programs that use it, so new fields go into
/// [`crate::v2::Beat`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Beat {
    /// Highest term the sender obeys.
    pub term: Term,
    /// The node that the sender regards as coordinator.
    pub coordinator: Option<NodeName>,
    /// The sender's life and incarnation, and the sequence number of its status.
    pub stamp: Stamp,
    /// The members that the sender hears (safety.md, 4).
    pub heard: BTreeSet<NodeName>,
    /// The sender's monotonic clock when this was sent.
    pub sent_ms: u64,
    /// The `sent_ms` of the last heartbeat that the sender got from the receiver.
    pub echo_ms: Option<u64>,
    /// From a coordinator: how much longer its quorum is assured. A member's lease starts at the *sending* time of the
    /// heartbeat that `echo_ms` names (safety.md, 25).
    pub lease_ms: u64,
    /// Load of the host, as a fraction of its cores.
    pub load: f64,
    /// The sender's disk accepts no more writes; it should not lead (safety.md, 5).
    #[serde(default)]
    pub storage_failing: bool,
}

/// The status that a node publishes about itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's Raft id. Stamps begin again when a node joins again, so they compare only under one id (safety.md, 2).
    /// Older versions do not send it.
    #[serde(default)]
    pub member: Option<RaftId>,
    /// Orders the statuses of this node.
    pub stamp: Stamp,
    /// `<lrm_resource>` elements in XML, by resource name.
    pub resources: BTreeMap<String, String>,
    /// Transient attributes.
    pub attributes: BTreeMap<String, String>,
    /// Live migrations away from this node, by resource name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moves: BTreeMap<String, AgentAction>,
    /// In an answer: the `next_order` of the question. Members running earlier versions omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub void_below: Option<u64>,
}

/// An order for an executor (safety.md, 13: self-contained).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    /// Order number; increases within a term.
    pub number: u64,
    /// `action:transition:target-rc:uuid`.
    pub transition_key: String,
    /// The order itself.
    pub kind: OrderKind,
}

/// Kinds of orders.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum OrderKind {
    /// Run an operation and record its result; a recurring one repeats until cancelled.
    Run {
        /// The action, with parameters and time-out.
        action: AgentAction,
        /// The expected exit code.
        target_rc: i32,
        /// Attributes for the history entry that only the coordinator knows, such as digests.
        record: BTreeMap<String, String>,
    },
    /// Stop a recurring operation.
    CancelRecurring {
        /// Resource.
        resource: String,
        /// Operation.
        operation: String,
        /// Its interval.
        interval_ms: u64,
    },
    /// Erase the history of a resource.
    Forget {
        /// Resource.
        resource: String,
    },
    /// Erase the last failure of a resource, and nothing else.
    ForgetFailure {
        /// Resource.
        resource: String,
    },
    /// Set or delete a transient attribute of this node.
    SetAttribute {
        /// Name.
        name: String,
        /// New value; `None` deletes the attribute.
        value: Option<String>,
    },
    /// Leave the cluster and exit: the coordinator has committed that everything there is stopped.
    Leave,
}

/// The current life and incarnation of a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerIdentity {
    /// The host's boot.
    pub life: Life,
    /// The daemon's run.
    pub incarnation: Incarnation,
}
