//! Names, lives, terms and other identifiers used in messages, orders and the log.

use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

/// A member's name: the `uname` of its `<node>` and the name in its certificate.
pub type NodeName = Arc<str>;

/// A member's id in the Raft log. Never reused (safety.md, 17).
pub type RaftId = u64;

/// Raft term of a coordinator. Its orders carry it, and executors refuse those of older terms.
pub type Term = u64;

/// Index in the Raft log.
pub type Index = u64;

/// One boot of a host's kernel. Ordered: a later boot of the same node has a higher number.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Life {
    /// The node's persistent boot counter.
    pub number: u64,
    /// Unique boot id. A higher number with the same id does not mean that the host has booted.
    pub id: String,
}

impl fmt::Display for Life {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number)
    }
}

/// One run of a daemon within a life, counted from 1.
pub type Incarnation = u64;

/// Orders the status updates that one node publishes (safety.md, 2).
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// The node's life.
    pub life: Life,
    /// The run of its daemon.
    pub incarnation: Incarnation,
    /// Number of changes published in this incarnation.
    pub sequence: u64,
}

/// Identifies a request so that a retry is recognised (safety.md, 11).
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The node where the request entered the cluster.
    pub node: String,
    /// Life and incarnation of that daemon and its counter, or a unique string from the caller.
    pub unique: String,
}

/// The time, passed in with every input: a monotonic clock that counts through suspend (`CLOCK_BOOTTIME`), and the wall
/// clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Now {
    /// Milliseconds of the monotonic clock.
    pub mono_ms: u64,
    /// Seconds since the epoch.
    pub wall_s: i64,
}
