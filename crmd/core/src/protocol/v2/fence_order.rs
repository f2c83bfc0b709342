//! The fence order: crmd's instruction to the fencing daemon on the same node to switch a target node off or on, or to reboot it.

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
    /// The reason for the order, such as a lost node, a failed resource or an administrator's request.
    pub purpose: Purpose,
    /// If this order switches a node on to complete a reboot that is recorded in the log, the id (`intent`) of that reboot. Otherwise
    /// `None`.
    pub ends_reboot: Option<String>,
}

/// The fields of [`FenceOrder`] that [`crate::command::FenceOrder`], the type of earlier releases, lacks.
///
/// [`Command::Fence`](super::Command::Fence) and the call to the fencing daemon must keep the old type for compatibility, so they carry
/// these fields in a separate value. A daemon of release 0.6.0 sends none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FenceOrderExtraFields {
    pub(crate) purpose: Option<Purpose>,
    pub(crate) ends_reboot: Option<String>,
}

impl FenceOrder {
    pub(crate) fn action(&self) -> Action {
        Action::of(&self.action)
    }

    /// Whether an administrator or an external program requested this fencing, as opposed to the cluster deciding on it.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.purpose == Purpose::Request
    }
}
