//! What a fencing has shown about its node (safety.md, 24 and 39).

use serde::{Deserialize, Serialize};
use std::fmt;

/// The successor of [`Grade`](crate::entry::Grade), which does not tell a node that is off from one that has only lost its
/// access. Decisions go by the grade, because the same may follow from both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Confirmation {
    /// The machine was switched off, reset or seen to have crashed, and a device has verified that.
    VerifiedOff,
    /// The agent of a [delegated](cib::fencing::Mode::Delegated) device has reported that it switched the machine off or reset it.
    ReportedByAgent,
    /// A device has verified that the node has lost its storage or its network. The node may still be running.
    CutOff,
    /// A device has given the node its storage or its network back.
    AccessRestored,
    /// The node came back in a new life.
    NewLife,
    /// The device only accepted the command.
    Acknowledged,
    /// The device only accepted the command, but the configuration declares it trusted.
    AcknowledgedTrusted,
    /// The node's watchdog must have reset it by now.
    WatchdogElapsed,
    /// The node was only asked to shut down (ssh).
    Asked,
    /// An operator confirmed that the node is down.
    Human,
}

impl Confirmation {
    /// Whether it is about the node's access, and says nothing about its power.
    #[must_use]
    pub fn is_of_access(self) -> bool {
        matches!(self, Self::CutOff | Self::AccessRestored)
    }
}

/// For people.
impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::VerifiedOff => "verified off",
            Self::ReportedByAgent => "as its agent reports",
            Self::CutOff => "cut off from its storage or network, not switched off",
            Self::AccessRestored => "access given back",
            Self::NewLife => "came back with a new life",
            Self::Acknowledged => "acknowledged by the device only",
            Self::AcknowledgedTrusted => "acknowledged by a trusted device",
            Self::WatchdogElapsed => "its watchdog has reset it",
            Self::Asked => "asked only",
            Self::Human => "a person said so",
        })
    }
}
