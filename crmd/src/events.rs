//! What the parts of the daemon send to the driver, the one task that owns the core, and what it publishes to them.

use cib::Element;
use crmd_core::{
    Successor,
    command::{ExecId, RunId},
    input::{ClientId, Input},
    metrics::Figures,
};
use protocol::{
    request::{Request, Response},
    view::NodeView,
};
use scheduler::Decision;
use tokio::sync::{mpsc, oneshot, watch};

/// An event for the driver.
#[derive(Debug)]
pub(crate) enum Event {
    /// An input to pass to the core unchanged.
    Input(Input),
    /// A request from a local caller.
    Client {
        /// The caller's number, counted by [`crate::calls::Calls`].
        client: ClientId,
        /// The request.
        request: Request,
        /// Where the answer goes.
        reply: oneshot::Sender<Response>,
    },
    /// The scheduler's decision.
    Decided {
        /// The scheduler run.
        run: RunId,
        /// Its decision.
        decision: Box<Decision>,
        /// The causes of that decision.
        causes: scheduler::Causes,
        /// The scheduler's input, if there is something to do.
        input: Option<Element>,
    },
    /// The error output of an agent; its outcome follows.
    Complaint {
        /// The execution.
        exec: ExecId,
        /// The last lines.
        lines: Vec<String>,
    },
    /// The processes that an agent's stop had left, and that have been ended; its outcome follows.
    ProcessesEnded {
        /// The execution.
        exec: ExecId,
        /// Their names and ids.
        processes: Vec<String>,
    },
    /// The caller stopped waiting.
    ClientGone {
        /// Who.
        client: ClientId,
    },
    /// A machine asks to take a member's place.
    Successor {
        /// What is known about it.
        successor: Successor,
        /// Where the answer goes.
        reply: oneshot::Sender<Result<(), String>>,
    },
    /// Asks whether this node may join the other side of a takeover.
    MayRejoin {
        /// Where the answer goes.
        reply: oneshot::Sender<Result<(), String>>,
    },
    /// Asks for the replicated state at this point of the queue.
    Snapshot {
        /// Where it goes.
        reply: oneshot::Sender<Vec<u8>>,
    },
    /// Asks for the node's state as people and tests see it.
    View {
        /// Where it goes.
        reply: oneshot::Sender<NodeView>,
    },
    /// Asks for the parameters that this node's agents still need.
    ParametersInUse {
        /// Where they go.
        reply: oneshot::Sender<std::collections::BTreeSet<(String, String)>>,
    },
    /// Asks for the numbers that metrics show.
    Figures {
        /// Where it goes.
        reply: oneshot::Sender<Figures>,
    },
    /// All entries from before this start have been replayed, so the member list is current.
    Recovered,
    /// Stop the daemon; resources keep running.
    Stop(Ending),
}

/// Why the daemon stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It was asked to (SIGTERM). Resources keep running, the other members are told that it will be back, and
    /// the next start takes the resources over.
    Asked,
    /// The core said so: all resources are stopped and the node has left the cluster.
    Left(String),
    /// A fatal error; the supervisor restarts it.
    Broken(String),
}

/// The sending end of the queue.
pub(crate) type Events = mpsc::UnboundedSender<Event>;
/// The receiving end of the queue.
pub(crate) type EventQueue = mpsc::UnboundedReceiver<Event>;

/// The document that tools read.
pub(crate) type Published = watch::Receiver<Snapshot>;

/// The document after a change.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    /// Configuration and status.
    pub(crate) document: Element,
    /// Counts changes of the configuration.
    pub(crate) configuration: u64,
    /// Counts all changes.
    pub(crate) change: u64,
}
