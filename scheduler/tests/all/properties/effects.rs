//! Returns the status after a transition, as the daemons would leave it.
//!
//! `scheduler::simulate` records results as `crm_simulate` does. It leaves out what executors and the coordinator do besides,
//! without which the same actions would be scheduled for ever.

use cib::Element;
use scheduler::{
    base_name,
    graph::{Action, ActionKind, Graph},
    history,
};

/// Carries out a graph, in which every action succeeds.
pub(super) fn carry_out(cib: &Element, graph: &Graph, now_s: i64) -> Element {
    let mut cib = cib.clone();
    let graph = &with_reloads_as_recorded(&cib, graph);
    drop_pending(cib.child_or_insert("status"));
    for_each_action(&mut cib, graph, forget);
    let mut cib = scheduler::simulate(&cib, graph, now_s).cib;
    for_each_action(&mut cib, graph, |state, action| {
        change_node(state, action, now_s)
    });
    cib
}

fn with_reloads_as_recorded(cib: &Element, graph: &Graph) -> Graph {
    let mut graph = graph.clone();
    let actions = graph
        .synapses
        .iter_mut()
        .flat_map(|synapse| &mut synapse.actions);
    for action in actions.filter(|action| action.operation.starts_with("reload")) {
        let states = cib.child("status").into_iter().flat_map(Element::children);
        let mut inside = states
            .filter(|state| state.id() == action.node_uuid.as_deref())
            .flat_map(Element::descendants);
        let promoted =
            inside.any(|history| is_history_of(history, action) && history::is_promoted(history));
        action.operation = history::recorded_as(&action.operation, promoted).to_owned();
    }
    graph
}

/// No operation stays pending for ever.
fn drop_pending(element: &mut Element) {
    element.retain_children(|entry| {
        ["op-status", "call-id"]
            .iter()
            .all(|name| entry.attr(name) != Some("-1"))
    });
    element.children_mut().for_each(drop_pending);
}

fn is_history_of(history: &Element, action: &Action) -> bool {
    let names = history
        .id()
        .map(|id| [id, base_name(id)])
        .unwrap_or_default();
    action
        .resource
        .as_ref()
        .is_some_and(|resource| names.contains(&&*resource.id))
}

/// Calls `effect` with every action and the `<node_state>` of its node.
fn for_each_action(cib: &mut Element, graph: &Graph, effect: impl Fn(&mut Element, &Action)) {
    for state in cib.child_or_insert("status").children_mut() {
        for action in graph.synapses.iter().flat_map(|synapse| &synapse.actions) {
            if action.kind != ActionKind::Pseudo && action.node_uuid.as_deref() == state.id() {
                effect(state, action);
            }
        }
    }
}

/// Removes the entries of a history that an action ends.
fn forget(state: &mut Element, action: &Action) {
    let Some(resource) = &action.resource else {
        return;
    };
    let is_own = |history: &Element| is_history_of(history, action);
    let histories = state
        .child_or_insert("lrm")
        .child_or_insert("lrm_resources");
    if action.operation == "delete" {
        return histories.retain_children(|history| !is_own(history));
    }
    let interval = history::interval_ms(action).to_string();
    let is_ended = |entry: &Element| {
        let is_monitor = entry.attr("interval") != Some("0");
        let is_migration = entry.attr("migrate_source").is_some();
        match action.operation.as_str() {
            "clear_failcount" => history::tells_of_failure(entry),
            _ if history::is_last_failure(entry) => false,
            "cancel" | "monitor" => is_monitor && entry.attr("interval") == Some(&interval),
            "start" | "stop" | "promote" | "demote" => !is_migration,
            "migrate_to" => is_monitor,
            _ => false,
        }
    };
    for history in histories.children_mut().filter(|history| is_own(history)) {
        history.retain_children(|entry| !is_ended(entry));
    }
    histories.retain_children(|history| !is_own(history) || history.children().next().is_some());
    // Old versions of Pacemaker recorded anonymous instances with their numbers.
    if let Some(history) = histories.children_mut().find(|history| is_own(history)) {
        history.set_attr("id", &resource.id);
    }
}

/// Records that a node has shut down or was unfenced.
fn change_node(state: &mut Element, action: &Action, now_s: i64) {
    if action.operation == "do_shutdown" {
        for (name, value) in [
            ("in_ccm", "false"),
            ("crmd", "offline"),
            ("join", "down"),
            ("expected", "down"),
        ] {
            state.set_attr(name, value);
        }
        state.retain_children(|child| child.name() != "transient_attributes");
    } else if action.operation == "stonith" && action.fencing() == "on" {
        let meta = |name: &str| action.attributes.get(name).cloned().unwrap_or_default();
        let attributes = state
            .child_or_insert("transient_attributes")
            .child_or_insert("instance_attributes");
        for (name, value) in [
            ("#node-unfenced", now_s.to_string()),
            ("#digests-all", meta("CRM_meta_digests_all")),
            ("#digests-secure", meta("CRM_meta_digests_secure")),
        ] {
            attributes.retain_children(|pair| pair.attr("name") != Some(name));
            attributes.push(
                Element::new("nvpair")
                    .with_attr("name", name)
                    .with_attr("value", value),
            );
        }
    }
}
