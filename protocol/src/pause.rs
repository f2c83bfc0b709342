//! Fencing pauses as recorded in the log: fencing is disabled for a while (safety.md, 26).

use crate::ids::{NodeName, Term};
use serde::{Deserialize, Serialize};

/// A period in which the cluster fences no node, or not this one. A node that would have to be fenced stays unclean.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// The node that is not fenced; `None`: all nodes.
    pub node: Option<NodeName>,
    /// Reason given.
    pub reason: String,
    /// Who requested it.
    pub origin: String,
    /// Refuse fencing requests during the pause; otherwise they are carried out when it ends.
    pub refuses: bool,
    /// When it began, in seconds since the epoch.
    pub since_s: i64,
    /// Remaining time.
    pub remaining: Remaining,
    /// Fencing requests by people and programs that wait for the end of the pause.
    pub held: Vec<Held>,
}

impl Pause {
    /// Whether this pause keeps the node from being fenced.
    pub fn covers(&self, node: &str) -> bool {
        self.node.as_ref().is_none_or(|n| **n == *node)
    }
}

/// The remaining time of a pause. It is committed again and again, so that a restart neither loses nor extends the
/// pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remaining {
    /// In milliseconds.
    pub ms: u64,
    /// When this was calculated, in seconds since the epoch.
    pub at_s: i64,
    /// Term of the coordinator that calculated it.
    pub term: Term,
}

impl Remaining {
    /// The remaining time when this is read. Under the same coordinator it was written a moment ago. Otherwise its age
    /// is taken from the wall clock; a clock that was set back does not extend the pause.
    pub fn left_ms(self, term: Term, wall_s: i64) -> u64 {
        let age_s = match term == self.term {
            true => 0,
            false => u64::try_from(wall_s - self.at_s).unwrap_or(0),
        };
        self.ms.saturating_sub(age_s.saturating_mul(1_000))
    }
}

/// A fencing request that was made during a pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// Target node.
    pub target: NodeName,
    /// The life it applies to: a node that has booted since no longer needs it.
    pub life_number: u64,
    /// `reboot` or `off`.
    pub action: String,
    /// Who requested it.
    pub origin: String,
}

/// A change to a pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PauseChange {
    /// It starts, replacing an existing pause for the same node.
    Begins(Pause),
    /// Its remaining time.
    Remains(Remaining),
    /// A fencing request that will be carried out when it ends.
    Holds(Held),
    /// The request that it holds against this node is cancelled.
    Drops(NodeName),
    /// It has ended.
    Ends {
        /// Who ended it, or that it expired.
        origin: String,
        /// When, in seconds since the epoch.
        at_s: i64,
    },
}

/// An event in the history of a pause, for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseEvent {
    /// The pause.
    pub pause: String,
    /// When, in seconds since the epoch.
    pub at_s: i64,
    /// The node concerned; `None`: all nodes.
    pub node: Option<NodeName>,
    /// Who did it, or that it expired.
    pub origin: String,
    /// Reason given for the pause.
    pub reason: String,
    /// What happened.
    pub kind: PauseEventKind,
}

/// Kinds of events in the history of a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PauseEventKind {
    /// It started.
    Began {
        /// Duration in milliseconds.
        for_ms: u64,
    },
    /// Its end was changed.
    Changed {
        /// New remaining time in milliseconds.
        for_ms: u64,
    },
    /// Fencing was enabled again.
    Ended,
}
