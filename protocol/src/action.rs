//! An action of a resource agent, as an executor receives it, and what its failure counts.

use scheduler::graph::{Action, Graph};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Time-out for operations if the graph gives none.
const DEFAULT_TIMEOUT_MS: u64 = 20_000;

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
    pub fn with_operation(&self, operation: &str, timeout_ms: u64) -> Self {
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

/// The agent action for a transition action.
pub fn agent_action(action: &Action) -> Option<AgentAction> {
    let resource = action.resource.as_ref()?;
    let number = |name: &str| {
        action
            .attributes
            .get(name)
            .and_then(|v| v.parse::<u64>().ok())
    };
    Some(AgentAction {
        resource: resource.id.clone(),
        class: resource.class.clone(),
        provider: resource.provider.clone(),
        kind: resource.kind.clone(),
        operation: action.operation.clone(),
        interval_ms: number("CRM_meta_interval").unwrap_or(0),
        timeout_ms: number("CRM_meta_timeout").unwrap_or(DEFAULT_TIMEOUT_MS),
        parameters: {
            let given = action.attributes.iter();
            let given = given.filter(|(name, _)| *name != "CRM_meta_op_target_rc");
            given.map(|(n, v)| (n.clone(), v.clone())).collect()
        },
    })
}

/// Value of [`fail_offset`] for a failure that is not counted.
pub const UNCOUNTED: &str = "0";

/// Whether failures of an operation count at all. After a failed migration the resource is stopped and started: that shows
/// whether it can run there.
pub fn is_counted(operation: &str) -> bool {
    !["notify", "migrate_to", "migrate_from"].contains(&operation)
}

/// Returns what a failure of this action adds to the fail count: `1`, `INFINITY` or [`UNCOUNTED`].
pub fn fail_offset<'g>(graph: &'g Graph, action: &Action) -> &'g str {
    let on_fail = action.attributes.get("CRM_meta_on_fail");
    let ignored = on_fail.is_some_and(|v| v == "ignore");
    let operation = action.operation.as_str();
    match operation {
        _ if !is_counted(operation) => UNCOUNTED,
        // A probe only looks for what is there.
        "monitor" if scheduler::history::interval_ms(action) == 0 => UNCOUNTED,
        "start" | "stop" if ignored => UNCOUNTED,
        "start" | "reload-agent" => &graph.failed_start_offset,
        "stop" => &graph.failed_stop_offset,
        _ => "1",
    }
}

/// A resource's name without its instance number.
pub fn without_instance(resource: &str) -> &str {
    resource.split(':').next().unwrap_or(resource)
}
