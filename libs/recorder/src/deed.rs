//! What people and programs have done, as far as readers act on it.

use serde::{Deserialize, Serialize};

/// What a [`Record`](protocol::record::Record) says has been done. The replicated log has room only for its
/// [words](Self::lines).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Deed {
    /// Somebody asked to stop the node of the record.
    StopRequest,
    /// Somebody asked the cluster to forget the history of resources.
    Cleanup {
        /// Only where they have failed.
        failed_only: bool,
        /// `None`: all resources.
        resource: Option<String>,
        /// `None`: all nodes.
        node: Option<String>,
    },
    /// A drill has reached this stage. The text describes its fault, and so names the drill.
    Drill(DrillStage, String),
    /// Another node took these resources over, in a drill that passed.
    Proved(Vec<String>),
    /// A drill that failed has put the failover of these resources in doubt.
    Withdrawn(Vec<String>),
}

/// How far a drill has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrillStage {
    /// The fault is about to be caused.
    Began,
    /// Every expectation held.
    Passed,
    /// Some did not.
    Failed,
    /// The command was ended, and the fault with it.
    Interrupted,
    /// What a drill had left was removed later.
    Abandoned,
}
