//! Messages between the cores of two members.

use crate::{generation::Position, journal::JournalRecord};
use protocol::{
    action::AgentAction,
    fencing::Grade,
    ids::{Incarnation, Life, NodeName, RaftId, RequestId, Stamp, Term},
    request::{Request, Response},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Message {
    /// A heartbeat, which a node sends at regular intervals over every link.
    #[serde(alias = "Heartbeat")]
    Beat(Beat),
    /// Changes in the sender's own status.
    StatusDelta {
        /// Stamp before the changes; a receiver with a different one requests the full status with `StatusPull`.
        from: Stamp,
        /// Stamp after them.
        to: Stamp,
        /// The changes (`Resource` and `Attribute` records).
        changes: Vec<JournalRecord>,
    },
    /// The sender's complete own status.
    StatusFull(NodeStatus),
    /// Requests the receiver's complete status.
    StatusPull,
    /// Sent by a new coordinator (safety.md, 8), or by one that gave up orders: adopt the term, drop orders that have
    /// not started, and answer.
    Ask {
        /// The coordinator's term.
        term: Term,
        /// The number of its next order: orders with lower numbers that have not started are void, even if they arrive
        /// later.
        next_order: u64,
    },
    /// Answer to `Ask`.
    Answer {
        /// The term in the question.
        term: Term,
        /// The complete status; operations in progress are marked pending.
        status: NodeStatus,
    },
    /// Sent along with an answer: the last known status of a lost member. A coordinator whose daemon was restarted has
    /// never received it. From a coordinator: the status of a member that the receiver does not hear.
    StatusOf {
        /// That member.
        node: NodeName,
        /// Its status.
        status: NodeStatus,
    },
    /// An order from the coordinator.
    Order {
        /// The coordinator's term; executors refuse terms older than the highest they have seen.
        term: Term,
        /// The life of the node that the order is meant for.
        life: Life,
        /// The order.
        order: Order,
    },
    /// An order was refused, or will have no result.
    OrderRefused {
        /// Term of the refused order.
        term: Term,
        /// Number of the order.
        number: u64,
        /// Why.
        reason: String,
    },
    /// An order was received and will be executed, or already was. Until this arrives, the coordinator resends the
    /// order.
    OrderTaken {
        /// Term of the order.
        term: Term,
        /// Number of the order.
        number: u64,
    },
    /// An order other than `Run` has been executed; the result of a `Run` is in the history.
    OrderDone {
        /// Term of the order.
        term: Term,
        /// Number of the order.
        number: u64,
        /// The executor's status at that point. The order counts as done once the coordinator holds this status or a
        /// later one.
        stamp: Stamp,
    },
    /// A request forwarded to the coordinator; resent unchanged to a new coordinator.
    Forward {
        /// Identifies the answer; chosen by the sender.
        id: u64,
        /// Lets the coordinator recognise a retry.
        request_id: RequestId,
        /// The request.
        request: Request,
    },
    /// Answer to `Forward`.
    ForwardReply {
        /// The id in the request.
        id: u64,
        /// The answer.
        response: Response,
    },
    /// The sender does not trust its copy of the replicated state and requests the receiver's.
    StatePull,
    /// Answer to `StatePull`: what [`crate::Node::snapshot`] returns.
    State {
        /// The state.
        snapshot: String,
    },
    /// The sender's daemon is restarting (planned) and will be back within this many milliseconds.
    Restarting {
        /// Time limit.
        back_in_ms: u64,
    },
    /// To the other voters of a half without a quorum: a node of the other half is down (safety.md, 16).
    Down(Proof),
    /// When has the receiver last heard this node (safety.md, 24)?
    WhenHeard {
        /// The node.
        node: NodeName,
    },
    /// Answer to `WhenHeard`.
    LastHeard {
        /// The node.
        node: NodeName,
        /// The life that the sender has heard.
        life_number: u64,
        /// How long ago; the highest number if the node no longer counts as up there.
        silent_ms: u64,
    },
    /// Where the sender stands, for members without a quorum or of another generation.
    Position(Box<Position>),
}

impl Message {
    /// Whether this message is a heartbeat. The networking code uses this to send heartbeats before all other
    /// queued messages.
    #[must_use]
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, Self::Beat(_))
    }
}

/// The heartbeat that a node sends to every other member at regular intervals, to show that it is alive.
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
    /// The sender's machine, if it knows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineId>,
}

/// Stays the same across the boots of a machine, and differs if its disk boots on another (safety.md, 1).
pub type MachineId = u64;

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

/// The status that a node publishes about itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's Raft id. Stamps begin again when a node joins again, so they compare only under one id (safety.md, 2).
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
    /// In an answer: the `next_order` of the question.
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
