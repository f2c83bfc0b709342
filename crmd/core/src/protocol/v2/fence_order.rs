//! The order that crmd gives to the fencing daemon of its node.

use crate::ids::{NodeName, Term};
use cib::fencing::{Action, Purpose};
use serde::{Deserialize, Serialize};

/// A fencing operation to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FenceOrder {
    /// Committed intent.
    pub intent: String,
    /// Target node.
    pub target: NodeName,
    /// The last life to end; the node must not be shot in a newer one.
    pub life_number: u64,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// Overall time-out.
    pub timeout_ms: u64,
    /// Delay before the first attempt.
    pub delay_ms: u64,
    /// Ignore the delays configured on the device: which node fires first was settled another way.
    pub at_once: bool,
    /// The coordinator's term.
    pub term: Term,
    /// Who requested it, for the history.
    pub origin: String,
    /// Why the order is given.
    pub purpose: Purpose,
    /// The intent of the reboot whose target this order switches on again, if the log has that reboot.
    pub ends_reboot: Option<String>,
}

/// The fields that [`FenceOrder`] has in addition to the released [`crate::command::FenceOrder`].
///
/// [`Command::Fence`](super::Command::Fence) and the call to the fencing daemon were released with the earlier type, so these fields
/// travel beside it. A daemon of release 0.6.0 sends none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderExtension {
    pub(crate) purpose: Option<Purpose>,
    pub(crate) ends_reboot: Option<String>,
}

impl FenceOrder {
    pub(crate) fn action(&self) -> Action {
        Action::of(&self.action)
    }

    /// Whether a person or a program has asked for the fencing, and not the cluster itself.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.purpose == Purpose::Request
    }
}
