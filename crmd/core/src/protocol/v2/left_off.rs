//! The report that a fencing daemon makes when it has switched a node off for a reboot, but cannot switch the node on again.

use serde::{Deserialize, Serialize};

/// Why a node that a reboot has switched off is still off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeftOff {
    /// The life that was ended. The report is outdated once the node has another.
    pub life_number: u64,
    /// Another attempt will follow.
    pub is_retried: bool,
    /// Why the last attempt failed.
    pub reason: String,
}

impl LeftOff {
    /// Describes a failure.
    #[must_use]
    pub fn new(life_number: u64, is_retried: bool, reason: String) -> Self {
        Self {
            life_number,
            is_retried,
            reason,
        }
    }

    /// Puts it into words for people.
    #[must_use]
    pub fn describe(&self, node: &str) -> String {
        let next = match self.is_retried {
            true => "The cluster keeps trying for ten minutes.",
            false => "The cluster has given up.",
        };
        let reason = &self.reason;
        format!("{node} was fenced, but could not be switched on again: {reason}. {next}")
    }
}
