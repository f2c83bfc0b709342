//! Orders to fence a node, and what has come of them.

use crate::{
    cause::Cause,
    confirmation::Confirmation,
    devices::Devices,
    ids::{NodeName, Term},
};
use cib::fencing::{Action, Purpose};
use serde::{Deserialize, Serialize};

/// A fencing operation to execute. A [call](crate::calls::ToFencer::fence) carries its last two fields beside the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    #[serde(skip)]
    pub purpose: Purpose,
    /// If this order switches a node on to complete a reboot that is recorded in the log, the id (`intent`) of that reboot. Otherwise
    /// `None`.
    #[serde(skip)]
    pub ends_reboot: Option<String>,
}

impl FenceOrder {
    /// The action as a value.
    #[must_use]
    pub fn action(&self) -> Action {
        Action::of(&self.action)
    }

    /// Whether an administrator or an external program requested this fencing, as opposed to the cluster deciding on it.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.purpose == Purpose::Request
    }
}

/// How certain it is that a node is down. safety.md, 24 lists what each grade permits. People are shown a
/// [`Confirmation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    /// The device reported "off" when queried afterwards. If it only guards access, the node may still be running.
    VerifiedOff,
    /// The node came back in a new life.
    NewLife,
    /// The device only accepted the command; see `AcknowledgedTrusted` for devices declared trusted.
    Acknowledged,
    /// As above, but the configuration declares the device trusted.
    AcknowledgedTrusted,
    /// The node's watchdog must have reset it by now.
    WatchdogElapsed,
    /// The node was only asked to shut down (ssh).
    Asked,
    /// An operator confirmed it.
    Human,
}

impl Grade {
    /// Whether the node's resources may be started elsewhere (safety.md, 24). The result was committed, so there is a
    /// quorum.
    pub fn frees_resources(self) -> bool {
        match self {
            Self::VerifiedOff
            | Self::NewLife
            | Self::AcknowledgedTrusted
            | Self::WatchdogElapsed
            | Self::Human => true,
            Self::Acknowledged | Self::Asked => false,
        }
    }

    /// Whether a node without a majority may lead alone after it (safety.md, 24).
    pub fn frees_leadership(self) -> bool {
        matches!(self, Self::VerifiedOff | Self::Human)
    }
}

/// One fencing operation, past or in progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FenceRecord {
    /// Its intent.
    pub intent: String,
    /// Target node.
    pub target: NodeName,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// Who requested it.
    pub origin: String,
    /// `None` while in progress.
    pub result: Option<Result<Grade, String>>,
    /// The device that did it.
    pub device: String,
    /// The node whose fencing daemon ran it.
    pub by: Option<NodeName>,
    /// When it ended, or its deadline while in progress, in seconds since the epoch.
    pub at_s: i64,
    /// What it showed when it succeeded. Only answers say that: the replicated state keeps it beside its records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Confirmation>,
}

impl FenceRecord {
    /// What it shows if these devices have done it. `None` unless it has succeeded.
    #[must_use]
    pub fn judged_by(&self, devices: &Devices) -> Option<Confirmation> {
        let grade = *self.result.as_ref()?.as_ref().ok()?;
        Some(Confirmation::by(
            grade,
            self.action(),
            &self.device,
            devices,
        ))
    }

    /// The action as a value.
    #[must_use]
    pub fn action(&self) -> Action {
        Action::of(&self.action)
    }

    /// Why the node was fenced.
    #[must_use]
    pub fn cause(&self) -> Cause {
        Cause::of(&self.intent, &self.target, &self.origin)
    }
}

/// Why a node that a reboot has switched off is still off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOff {
    /// The life that was ended. The report is outdated once the node has another.
    pub life_number: u64,
    /// Another attempt will follow.
    pub is_retried: bool,
    /// Why the last attempt failed.
    pub reason: String,
}

impl LeftOff {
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
