//! `--why`: shows what keeps resources from running or from being managed.

use super::state::State;
use cib::{Element, options::resource};
use client::{Failure, nodes, output::Output};
use diagnosis::view::{Lookup, in_service};
use scheduler::{
    Options, Reading,
    view::{Kind, NodeIndex, Resource, ResourceIndex, Role},
};

/// The settings that work against a resource.
#[derive(Debug, Default)]
struct Check {
    id: String,
    remain_stopped: bool,
    not_promoted: bool,
    unmanaged: bool,
    locked_to: Option<String>,
    /// The `node-health-strategy`, if the node in question is not healthy enough for it.
    unhealthy: Option<String>,
}

/// Prints the reasons for one resource, for everything on a node, or for all resources. `live`: the source is a
/// cluster; for a file, programs expect exactly Pacemaker's wording.
///
/// # Errors
/// The resource or the node is unknown.
pub(super) fn why(
    state: &State,
    resource: Option<&str>,
    node: Option<&str>,
    live: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let node = node.map(|name| node_place(state, name)).transpose()?;
    let lookup = Lookup::of(&state.view);
    let mut reading = Reading::of(&state.document, state.now_s);
    let strategy = Options::of(&state.document, state.now_s).health_strategy;
    let mut check = |place, node| check(state, &mut reading, strategy, place, node);
    let mut reason = Element::new("reason");
    match (resource, node) {
        (Some(name), Some(node)) => {
            let place = state.find(name)?;
            let id = id_of(state, place);
            let here = serves_on(state, place, node);
            let host = node_name(state, node);
            let not = if here { "" } else { "not " };
            output.line(&match unknown_on(state, place).contains(&node) {
                true => unknown(&id, &host),
                false => format!("Resource {id} is {not}running on host {host}"),
            });
            match here {
                true => reason.set_attr("running_on", host),
                false => reason.set_attr("running", "false"),
            }
            reason.push(check(place, Some(node)).tell(output));
        }
        (Some(name), None) => {
            let place = state.find(name)?;
            let running = tell_running(state, &lookup, place, output);
            reason.set_attr("running", running.to_string());
            reason.push(check(place, None).tell(output));
        }
        (None, Some(node)) => {
            let host = node_name(state, node);
            let mut resources = Element::new("resources");
            for place in running_on(state, node) {
                let id = id_of(state, place);
                let is_known = !live || !unknown_on(state, place).contains(&node);
                output.line(&match is_known {
                    true => format!("Resource {id} is running on host {host}"),
                    false => unknown(&id, &host),
                });
                let element = Element::new("resource")
                    .with_attr("id", id)
                    .with_attr("running", is_known.to_string())
                    .with_attr("host", &host);
                resources.push(element.with_child(check(place, Some(node)).tell(output)));
            }
            reason.push(resources);
        }
        (None, None) => {
            let mut resources = Element::new("resources");
            for place in state.view.top.clone() {
                let running = tell_running(state, &lookup, place, output);
                let element = Element::new("resource")
                    .with_attr("id", id_of(state, place))
                    .with_attr("running", running.to_string());
                resources.push(element.with_child(check(place, None).tell(output)));
            }
            reason.push(resources);
        }
    }
    output.element(reason);
    Ok(())
}

fn node_place(state: &State, name: &str) -> Result<NodeIndex, Failure> {
    let known = nodes::find_by_any(&state.document, name);
    let name = known.map_or_else(|| name.to_owned(), |n| n.name);
    let place = state.view.nodes.find(|n| n.name == name);
    place.ok_or_else(|| Failure::no_such(nodes::not_found(&state.document, &name)))
}

fn node_name(state: &State, node: NodeIndex) -> String {
    let node = state.view.nodes.get(node);
    node.map(|n| n.name.clone()).unwrap_or_default()
}

fn id_of(state: &State, place: ResourceIndex) -> String {
    let resource = state.resource(place);
    resource.map(|r| r.id.clone()).unwrap_or_default()
}

/// Returns the primitives on a node, as its history names them.
fn running_on(state: &State, node: NodeIndex) -> Vec<ResourceIndex> {
    let node = state.view.nodes.get(node);
    node.map(|n| n.running.clone()).unwrap_or_default()
}

fn tell_running(state: &State, lookup: &Lookup, place: ResourceIndex, output: &mut Output) -> bool {
    let running = in_service::serves(&state.view, place);
    let id = id_of(state, place);
    let lost = unknown_on(state, place);
    output.line(&match lost.first() {
        _ if running && lookup.is_as_last_seen(place) => {
            format!(
                "Resource {id} was running when last checked: it is in maintenance and not monitored"
            )
        }
        _ if running => format!("Resource {id} is running"),
        Some(node) => unknown(&id, &node_name(state, *node)),
        None => format!("Resource {id} is not running"),
    });
    running
}

fn serves_on(state: &State, place: ResourceIndex, node: NodeIndex) -> bool {
    let name = node_name(state, node);
    let parts = state.view.primitives(place).into_iter();
    let mut parts = parts.filter_map(|part| state.resource(part));
    parts.any(|part| in_service::serves_on(&state.view, part).any(|at| at.name == name))
}

/// Returns nodes that are offline but may still run the resource.
fn unknown_on(state: &State, place: ResourceIndex) -> Vec<NodeIndex> {
    let is_gone = |at: &NodeIndex| state.view.nodes.get(*at).is_some_and(|n| !n.online);
    let places = state.view.locations(place).into_iter();
    places.filter(is_gone).collect()
}

fn unknown(id: &str, host: &str) -> String {
    format!(
        "Resource {id} was running on host {host}, which is offline: it may still be running there"
    )
}

/// Returns the settings that work against a resource or its parents; on one node, if given.
fn check(
    state: &State,
    reading: &mut Reading,
    health_strategy: &str,
    place: ResourceIndex,
    node: Option<NodeIndex>,
) -> Check {
    let named = state.view.top_of(place);
    let mut found = Check {
        id: state.constrained_id(named),
        ..Check::default()
    };
    // Only include what was configured; resources that are unmanaged for other reasons are reported elsewhere.
    let mut meta = |at| {
        reading
            .values(&id_of(state, at), None)
            .unwrap_or_default()
            .meta
    };
    found.unmanaged = !resource::IS_MANAGED.is_on(&meta(place));
    let tolerant = resource::ALLOW_UNHEALTHY_NODES.is_on(&meta(named));
    let sick = node.and_then(|at| state.view.nodes.get(at));
    let sick = sick.is_some_and(|n| n.health_counts && n.health < 0);
    if sick && !tolerant {
        found.unhealthy = Some(health_strategy.to_owned());
    }
    let mut at = Some(place);
    while let Some(r) = at.and_then(|at| state.resource(at)) {
        found.add(r);
        found.locked_to = found.locked_to.or_else(|| {
            let node = state.view.nodes.get(r.locked_to?)?;
            Some(node.name.clone())
        });
        at = r.parent;
    }
    found
}

impl Check {
    fn add(&mut self, r: &Resource) {
        let target = r.target_role.as_deref().and_then(Role::parse);
        self.remain_stopped |= target == Some(Role::Stopped);
        self.not_promoted |=
            r.kind == Kind::Clone && r.promotable && target == Some(Role::Unpromoted);
    }

    fn tell(&self, output: &mut Output) -> Element {
        let id = &self.id;
        let mut element = Element::new("check").with_attr("id", id);
        if self.remain_stopped {
            output.line(&format!(
                "Configuration specifies '{id}' should remain stopped"
            ));
            element.set_attr("remain_stopped", "true");
        }
        if self.not_promoted {
            output.line(&format!(
                "Configuration specifies '{id}' should not be promoted"
            ));
            element.set_attr("promotable", "false");
        }
        if self.unmanaged {
            output.line(&format!(
                "Configuration prevents cluster from stopping or starting unmanaged '{id}'"
            ));
            element.set_attr("unmanaged", "true");
        }
        if let Some(node) = &self.locked_to {
            output.line(&format!("'{id}' is locked to node {node} due to shutdown"));
            element.set_attr("locked-to-hostname", node);
        }
        if let Some(strategy) = &self.unhealthy {
            output.line(&format!(
                "'{id}' cannot run on unhealthy nodes due to node-health-strategy='{strategy}'"
            ));
            element.set_attr("unhealthy", "true");
        }
        element
    }
}
