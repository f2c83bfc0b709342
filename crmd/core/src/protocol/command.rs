//! The parts of a core's [commands](crate::v2::Command).

pub use super::compat::released::{Command, Takeover};

use crate::{
    cause::Cause,
    electorate::Majority,
    ids::{NodeName, RaftId, Term},
};
use cib::options::Setting;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies one execution of an agent action on this node; unique within the node's life.
pub type ExecId = u64;
/// Identifies a proposal; unique within this incarnation.
pub type ProposalId = u64;
/// Identifies a run of the scheduler.
pub type RunId = u64;

/// Progress of a transition that has at least one action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has started: keep the scheduler input it was made from.
    Begins {
        /// Transition number in this coordinator's term.
        transition: u64,
        /// The scheduler run that produced it.
        run: RunId,
        /// The series of files its input is kept in.
        series: Series,
    },
    /// It has ended.
    Over {
        /// Transition number.
        transition: u64,
        /// Number of actions that succeeded.
        done: usize,
        /// Number of actions that failed.
        failed: usize,
        /// Number of actions that never started.
        left: usize,
    },
}

/// A series of kept scheduler inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    /// Prefix of the file names: `pe-input`, `pe-warn`.
    pub name: &'static str,
    /// Maximum number of files to keep; `None`: no limit.
    pub most: Option<u32>,
}

impl Series {
    /// The series that an option (`pe-input-series-max`) limits, with the limit from these option values.
    #[must_use]
    pub fn bounded_by(option: &Setting, values: &BTreeMap<String, String>) -> Self {
        Self {
            name: option.name.trim_end_matches("-series-max"),
            most: u32::try_from(option.number(values)).ok(),
        }
    }
}

/// Whether this voter and those `with` it are at least half of the set.
pub(crate) fn is_half(own: RaftId, with: &BTreeSet<RaftId>, voters: &BTreeSet<RaftId>) -> bool {
    voters.contains(&own)
        && Majority::of(voters.len()).is_blocked_by(1 + with.intersection(voters).count())
}

/// What a coordinator logs when it never got the result of an action.
pub const NO_RESULT: &str = "timed out waiting for the result; recalculating";

/// A self-contained agent action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentAction {
    /// Resource (instance) name, as in `OCF_RESOURCE_INSTANCE`.
    pub resource: String,
    /// `ocf`, `systemd`, `lsb`, `service`.
    pub class: String,
    /// OCF provider.
    pub provider: Option<String>,
    /// Agent type.
    pub kind: String,
    /// `start`, `stop`, `monitor`, `promote`, `demote`, `notify`, `migrate_to`, `migrate_from`, `reload-agent`, …
    pub operation: String,
    /// 0 for one-off actions.
    pub interval_ms: u64,
    /// Time-out.
    pub timeout_ms: u64,
    /// Instance parameters and the `CRM_meta_*` attributes, as in the transition graph.
    pub parameters: BTreeMap<String, String>,
}

/// The attributes of an order that describe its resource and not its operation. Agents rely on them: one that finds no
/// `promoted_max` may report a running database as stopped.
const ABOUT_THE_RESOURCE: [&str; 10] = [
    "crm_feature_set",
    "CRM_meta_clone",
    "CRM_meta_clone_max",
    "CRM_meta_clone_node_max",
    "CRM_meta_globally_unique",
    "CRM_meta_notify",
    "CRM_meta_promoted_max",
    "CRM_meta_promoted_node_max",
    "CRM_meta_master_max",
    "CRM_meta_master_node_max",
];

impl AgentAction {
    /// The target node, if this is a half of a live migration.
    #[must_use]
    pub fn migrates_to(&self) -> Option<&str> {
        let target = self.parameters.get("CRM_meta_migrate_target");
        target.map(String::as_str)
    }

    /// Returns another operation on the same resource, for a node that has to act without an order.
    pub(crate) fn with_operation(&self, operation: &str, timeout_ms: u64) -> Self {
        let mut action = Self {
            operation: operation.to_owned(),
            interval_ms: 0,
            timeout_ms,
            ..self.clone()
        };
        let stays =
            |name: &str| !scheduler::digest::is_meta(name) || ABOUT_THE_RESOURCE.contains(&name);
        action.parameters.retain(|name, _| stays(name));
        action
    }

    /// Returns this operation with the agent and the parameters of `other`, but with its own `CRM_meta_*` attributes.
    #[must_use]
    pub fn with_identity_of(&self, other: &Self) -> Self {
        let is_meta = |name: &String| scheduler::digest::is_meta(name);
        let own = other.parameters.iter().filter(|(name, _)| !is_meta(name));
        let meta = self.parameters.iter().filter(|(name, _)| is_meta(name));
        let pair = |(name, value): (&String, &String)| (name.clone(), value.clone());
        Self {
            class: other.class.clone(),
            provider: other.provider.clone(),
            kind: other.kind.clone(),
            parameters: own.chain(meta).map(pair).collect(),
            ..self.clone()
        }
    }
}

/// A fence order as earlier releases published it. Adding a field would break programs that use it, so new fields go into
/// [`crate::v2::FenceOrder`].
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
}

impl FenceOrder {
    /// Whether a person or a program has asked for it, and not the cluster itself.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        Cause::of(&self.intent, &self.target, &self.origin) == Cause::Request
    }
}

/// Severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    /// For developers.
    Debug,
    /// A normal event or decision.
    Info,
    /// Something to look at.
    Warning,
    /// Something is wrong.
    Error,
}

/// A call of one alert agent, self-contained except for the time: the shell adds `CRM_alert_timestamp`,
/// `CRM_alert_timestamp_epoch` and `CRM_alert_timestamp_usec`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// Id of the `<alert>`, for the log.
    pub alert: String,
    /// Path of the agent.
    pub path: String,
    /// Time-out.
    pub timeout_ms: u64,
    /// Format of `CRM_alert_timestamp`, as `date` understands it.
    pub timestamp_format: String,
    /// The agent's parameters and the `CRM_alert_*` variables.
    pub environment: BTreeMap<String, String>,
}
