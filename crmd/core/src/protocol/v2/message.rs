//! Messages between the cores of two members.

use super::{Beat, Request, Response};
use crate::{
    generation::Position,
    ids::{Life, NodeName, RequestId, Stamp, Term},
    journal::JournalRecord,
    message::{self, NodeStatus, Order, Proof},
};
use serde::{Deserialize, Serialize};

/// One message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Message {
    /// A heartbeat in the older format, which members of every release can read. The receiver converts it to [`Self::Heartbeat`].
    Beat(message::Beat),
    /// Changes in the sender's own status.
    #[non_exhaustive]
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
    #[non_exhaustive]
    Ask {
        /// The coordinator's term.
        term: Term,
        /// The number of its next order: orders with lower numbers that have not started are void, even if they arrive
        /// later.
        next_order: u64,
    },
    /// Answer to `Ask`.
    #[non_exhaustive]
    Answer {
        /// The term in the question.
        term: Term,
        /// The complete status; operations in progress are marked pending.
        status: NodeStatus,
    },
    /// Sent along with an answer: the last known status of a lost member. A coordinator whose daemon was restarted has
    /// never received it. From a coordinator: the status of a member that the receiver does not hear.
    #[non_exhaustive]
    StatusOf {
        /// That member.
        node: NodeName,
        /// Its status.
        status: NodeStatus,
    },
    /// An order from the coordinator.
    #[non_exhaustive]
    Order {
        /// The coordinator's term; executors refuse terms older than the highest they have seen.
        term: Term,
        /// The life of the node that the order is meant for.
        life: Life,
        /// The order.
        order: Order,
    },
    /// An order was refused, or will have no result.
    #[non_exhaustive]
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
    #[non_exhaustive]
    OrderTaken {
        /// Term of the order.
        term: Term,
        /// Number of the order.
        number: u64,
    },
    /// An order other than `Run` has been executed; the result of a `Run` is in the history.
    #[non_exhaustive]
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
    #[non_exhaustive]
    Forward {
        /// Identifies the answer; chosen by the sender.
        id: u64,
        /// Lets the coordinator recognise a retry.
        request_id: RequestId,
        /// The request.
        request: Request,
    },
    /// Answer to `Forward`.
    #[non_exhaustive]
    ForwardReply {
        /// The id in the request.
        id: u64,
        /// The answer.
        response: Response,
    },
    /// The sender does not trust its copy of the replicated state and requests the receiver's.
    StatePull,
    /// Answer to `StatePull`: what [`crate::Node::snapshot`] returns.
    #[non_exhaustive]
    State {
        /// The state.
        snapshot: String,
    },
    /// The sender's daemon is restarting (planned) and will be back within this many milliseconds.
    #[non_exhaustive]
    Restarting {
        /// Time limit.
        back_in_ms: u64,
    },
    /// To the other voters of a half without a quorum: a node of the other half is down (safety.md, 16).
    Down(Proof),
    /// When has the receiver last heard this node (safety.md, 24)? From feature level 2.
    #[non_exhaustive]
    WhenHeard {
        /// The node.
        node: NodeName,
    },
    /// Answer to `WhenHeard`.
    #[non_exhaustive]
    LastHeard {
        /// The node.
        node: NodeName,
        /// The life that the sender has heard.
        life_number: u64,
        /// How long ago; the highest number if the node no longer counts as up there.
        silent_ms: u64,
    },
    /// Where the sender stands, for members without a quorum or of another generation. From feature level 3.
    Position(Box<Position>),
    /// A heartbeat, which a node sends at regular intervals over every link. Only members that support feature level 7 can read this
    /// variant, so it is still sent as [`Self::Beat`].
    Heartbeat(Beat),
}

impl Message {
    /// Whether this message is a heartbeat, in the old or the new format. The networking code uses this to send heartbeats before all other
    /// queued messages.
    #[must_use]
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, Self::Beat(_) | Self::Heartbeat(_))
    }
}
