//! The heartbeat message, by which a node shows the other members that it is alive.

use crate::ids::{NodeName, Stamp, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The heartbeat that a node sends to every other member at regular intervals, to show that it is alive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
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
