//! The settings with which a server loses writes or locks, and which its node could not correct. Each node reports its own.

use serde::{Deserialize, Serialize};

/// One entry of the list in a node's private attribute [`ocf_runner::UNSAFE_SETTINGS`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnsafeSetting {
    /// The id of the primitive.
    pub resource: String,
    /// The setting, and what it can cost.
    pub what: String,
    /// How to correct it.
    pub next: String,
}
