//! What a node without a quorum stops, and how long that may take (safety.md, 27).

use crate::action::without_instance;
use scheduler::{
    Decision, NoQuorum,
    graph::{Action, ActionKind},
};
use std::collections::BTreeSet;

/// Whether an action stops a resource on this node.
pub fn is_stop(action: &Action, node: &str) -> bool {
    action.kind == ActionKind::Resource
        && action.operation == "stop"
        && action.node.as_deref() == Some(node)
}

/// How long an action may take on a node without a quorum: it executes only its own stops and demotes.
pub fn stop_ms(action: &Action, node: &str) -> u64 {
    let demote = action.operation == "demote" && action.node.as_deref() == Some(node);
    if !is_stop(action, node) && !demote {
        return 0;
    }
    let timeout = action.attributes.get("CRM_meta_timeout");
    timeout.and_then(|t| t.parse().ok()).unwrap_or(0)
}

/// Whether a node that is alone would leave any of the `running` resources running. `decision`: what the scheduler
/// decided for that case.
pub fn leaves_running(
    policy: NoQuorum,
    decision: &Decision,
    node: &str,
    running: &BTreeSet<&str>,
) -> bool {
    let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
    let stops = actions.filter(|a| is_stop(a, node));
    let stopped = stops.filter_map(|a| Some(without_instance(&a.resource.as_ref()?.id)));
    let left_alone = decision.left_alone.iter().any(|(at, _)| at == node);
    match policy {
        NoQuorum::Freeze | NoQuorum::Ignore => true,
        // Unpromoted instances may keep running.
        NoQuorum::Demote => left_alone,
        NoQuorum::Stop | NoQuorum::Fence => left_alone || !running.is_subset(&stopped.collect()),
    }
}
