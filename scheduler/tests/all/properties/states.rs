//! Follows the resources through a graph, and finds an action that meets its resource in a state in which it fails or does harm.

use scheduler::{
    base_name,
    graph::{Action, ActionKind, Graph},
    history,
    view::{Kind, Role, View},
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Stopped,
    Running,
    Promoted,
    /// It has failed, an operation is pending, or it is active twice. Any action may be needed.
    Uncertain,
}

/// The states by resource and node. What is missing is stopped.
type States<'a> = BTreeMap<(&'a str, &'a str), State>;

/// Of the actions that are free to start, these operations go first, or last. One of the two shows a missing input.
const PRECEDENCE: [&str; 8] = [
    "monitor",
    "promote",
    "reload-agent",
    "migrate_from",
    "start",
    "migrate_to",
    "stop",
    "demote",
];

/// Plays the graph in two opposite orders that its inputs allow.
pub(super) fn check(view: &View, graph: &Graph) -> Result<(), String> {
    let mut synapses: Vec<_> = graph.synapses.iter().collect();
    synapses.sort_by_key(|synapse| {
        PRECEDENCE
            .iter()
            .position(|name| *name == synapse.actions[0].operation)
    });
    for mut waiting in [synapses.clone(), synapses.into_iter().rev().collect()] {
        let (mut states, mut done) = (states(view), BTreeSet::new());
        while !waiting.is_empty() {
            let free = waiting
                .iter()
                .position(|synapse| synapse.inputs.iter().all(|input| done.contains(input)));
            for action in &waiting.remove(free.ok_or("actions wait for ever")?).actions {
                apply(&mut states, action).map_err(|state| {
                    format!("{} meets a resource that is {state}", action.label())
                })?;
                done.insert(action.id);
            }
        }
    }
    Ok(())
}

fn states(view: &View) -> States<'_> {
    let mut states = States::new();
    for resource in view.resources.iter().filter(|r| r.kind == Kind::Primitive) {
        let mut failures = view
            .failures
            .iter()
            .filter(|failure| view.resources[failure.resource].id == resource.id);
        let has_failed =
            resource.failed || failures.any(|failure| failure.task.starts_with("migrate"));
        let state = match resource.role {
            _ if has_failed || resource.is_pending || resource.running_on.len() > 1 => {
                State::Uncertain
            }
            Role::Promoted => State::Promoted,
            _ => State::Running,
        };
        let name = if resource.unique {
            &resource.id
        } else {
            base_name(&resource.id)
        };
        let nodes = resource.running_on.iter().map(|node| &view.nodes[*node]);
        for node in nodes.filter(|node| node.online && !node.unclean) {
            states
                .entry((name, &node.name))
                .and_modify(|twice| *twice = State::Uncertain)
                .or_insert(state);
        }
    }
    states
}

/// Changes the state that an action acts on, or returns that state if the action does not fit it.
fn apply<'a>(states: &mut States<'a>, action: &'a Action) -> Result<(), String> {
    use State::{Promoted, Running, Stopped, Uncertain};
    let (ActionKind::Resource, Some(resource), Some(node)) =
        (action.kind, &action.resource, &action.node)
    else {
        return Ok(());
    };
    let is_anonymous = action
        .attributes
        .get("CRM_meta_globally_unique")
        .is_some_and(|unique| unique == "false");
    if action.operation == "start" && !is_anonymous {
        let is_rival = |((name, other), state): &(&(&str, &str), &State)| {
            *name == resource.id && other != node && **state != Stopped
        };
        if let Some(((_, other), _)) = states.iter().find(is_rival) {
            return Err(format!("active on {other}"));
        }
    }
    let state = states.entry((&resource.id, node)).or_insert(Stopped);
    let (fitting, next): (&[State], State) = match action.operation.as_str() {
        "start" | "migrate_from" => (&[Stopped], Running),
        // Stopping what is stopped must succeed, and is the last step of a migration.
        "stop" => (&[Stopped, Running], Stopped),
        "migrate_to" => (&[Running], Stopped),
        // An ordering may repeat a promotion, which agents must accept.
        "promote" => (&[Running, Promoted], Promoted),
        "demote" => (&[Promoted], Running),
        "reload" | "reload-agent" => (&[Running, Promoted], *state),
        "monitor" if history::interval_ms(action) > 0 => match history::target_rc(action) {
            7 => (&[Stopped], *state),
            8 => (&[Promoted], *state),
            _ => (&[Running], *state),
        },
        _ => return Ok(()),
    };
    if *state != Uncertain && !fitting.contains(state) {
        return Err(format!("{state:?}"));
    }
    *state = next;
    Ok(())
}
