//! `--list-operations`: shows the operation history.

use super::state::State;
use cib::Element;
use client::{Failure, codes, nodes, output::Output};
use scheduler::view::ResourceIndex;
use std::collections::BTreeMap;

/// Prints the operations of a resource, on a node, or all. `active`: only those of resources that are active there.
///
/// # Errors
/// The node is unknown.
pub(super) fn tell(
    state: &State,
    resource: Option<&str>,
    node: Option<&str>,
    active: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let node = match node {
        None => None,
        Some(name) => Some(
            nodes::find_by_any(&state.document, name)
                .ok_or_else(|| Failure::no_such(nodes::not_found(&state.document, name)))?,
        ),
    };
    let states = state
        .document
        .child("status")
        .into_iter()
        .flat_map(|s| s.children_named("node_state"))
        .filter(|s| {
            node.as_ref()
                .is_none_or(|n| s.id() == Some(&n.id) || s.attr("uname") == Some(&n.name))
        });
    let place = resource.and_then(|name| state.find(name).ok());
    let common = place.map(|place| state.constrained_id(place));
    let wanted: Vec<&str> = resource.into_iter().chain(common.as_deref()).collect();
    let instances = Instances::of(state);
    let mut list = Element::new("operations");
    for node_state in states {
        let host = node_state.attr("uname").unwrap_or_default();
        let histories = node_state
            .descendants()
            .filter(|e| e.name() == "lrm_resource");
        for history in histories.filter(|h| wanted.is_empty() || is_of(h, &wanted)) {
            let mut operations = in_order(history);
            if active {
                operations = since_start(operations);
            }
            let id = history.id().unwrap_or_default();
            let place = instances.find(id, host);
            for operation in operations {
                one(state, id, place, operation, host, output, &mut list);
            }
        }
    }
    if !list.is_empty() {
        output.element(list);
    }
    Ok(())
}

fn is_of(history: &Element, names: &[&str]) -> bool {
    let id = history.id().unwrap_or_default();
    let base = id.rsplit_once(':').map_or(id, |(base, _)| base);
    names.contains(&id) || names.contains(&base)
}

/// Returns the operations of the current activity: from the last start on or, if no start is recorded, from the first
/// sign that it runs. Empty if it was stopped after that.
fn since_start(operations: Vec<&Element>) -> Vec<&Element> {
    let (mut start, mut stop, mut seen) = (None, None, None);
    for (at, operation) in operations.iter().enumerate() {
        let rc = operation.attr("rc-code").unwrap_or_default();
        match operation.attr("operation").unwrap_or_default() {
            "stop" if operation.attr("op-status") == Some("0") => stop = Some(at),
            "start" | "migrate_from" => start = Some(at),
            "promote" | "demote" => seen = Some(at),
            "monitor" if seen.is_none() && matches!(rc, "0" | "8") => seen = Some(at),
            _ => {}
        }
    }
    let start = start.or(seen);
    if stop.is_some() && start < stop {
        return Vec::new();
    }
    operations.into_iter().skip(start.unwrap_or(0)).collect()
}

/// Sorts operations by call number; pending ones come last.
fn in_order(history: &Element) -> Vec<&Element> {
    let mut operations: Vec<&Element> = history.children_named("lrm_rsc_op").collect();
    let call = |op: &&Element| {
        let number: Option<i64> = op.attr("call-id").and_then(|c| c.parse().ok());
        number.filter(|n| *n >= 0).unwrap_or(i64::MAX)
    };
    operations.sort_by_key(call);
    operations
}

fn one(
    state: &State,
    id: &str,
    place: Option<ResourceIndex>,
    operation: &Element,
    host: &str,
    output: &mut Output,
    list: &mut Element,
) {
    let attr = |name: &str| operation.attr(name).unwrap_or_default();
    let resource = place.and_then(|p| state.resource(p));
    let head = place.map_or_else(
        || format!("{id}\t(removed):\t "),
        |place| diagnosis::view::resource_line(&state.view, place),
    );
    let key = operation
        .attr("operation_key")
        .or(operation.id())
        .unwrap_or_default();
    let mut details = vec![
        format!("node={host}"),
        format!("call={}", attr("call-id")),
        format!("rc={}", attr("rc-code")),
    ];
    if let Some(at_s) = operation
        .attr("last-rc-change")
        .and_then(|t| t.parse().ok())
    {
        details.push(format!("last-rc-change='{}'", moment(at_s)));
    }
    if let Some(ms) = operation.attr("exec-time") {
        details.push(format!("exec={ms}ms"));
    }
    let status = status(attr("op-status"), attr("rc-code"));
    output.line(&format!("{head}: {key} ({}): {status}", details.join(", ")));
    let mut element = Element::new("operation")
        .with_attr("op", key)
        .with_attr("node", host)
        .with_attr("call", attr("call-id"))
        .with_attr("rc", attr("rc-code"))
        .with_attr("status", status);
    if let Some(r) = resource {
        element.set_attr("rsc", &r.id);
        element.set_attr("agent", &r.agent);
    }
    list.push(element);
}

/// Finds the resources that histories belong to.
struct Instances<'s> {
    state: &'s State,
    /// The first instance that is active on a node, by its common name and the name of the node.
    active: BTreeMap<(String, &'s str), ResourceIndex>,
}

impl<'s> Instances<'s> {
    fn of(state: &'s State) -> Self {
        let mut active = BTreeMap::new();
        for (at, resource) in state.view.resources.indexed() {
            for node in resource
                .running_on
                .iter()
                .filter_map(|n| state.view.nodes.get(*n))
            {
                let key = (state.constrained_id(at), node.name.as_str());
                active.entry(key).or_insert(at);
            }
        }
        Self { state, active }
    }

    /// Returns the instance on that node, or any.
    fn find(&self, id: &str, host: &'s str) -> Option<ResourceIndex> {
        let any = self.state.any(id)?;
        let here = self.active.get(&(self.state.constrained_id(any), host));
        Some(here.copied().unwrap_or(any))
    }
}

/// Formats a time as `Sun Nov 22 20:22:53 2020`, in UTC.
fn moment(at_s: i64) -> String {
    let at = jiff::Timestamp::from_second(at_s).unwrap_or_default();
    let at = at.to_zoned_datetime(jiff::tz::TimeZone::UTC);
    at.strftime("%a %b %e %H:%M:%S %Y").to_string()
}

/// Returns how an execution ended, in Pacemaker's words.
fn status(status: &str, rc: &str) -> &'static str {
    match (status, rc) {
        ("-1", _) | (_, "193") => "Pending",
        ("0", _) => "Done",
        ("1", _) => "Cancelled",
        ("2", _) => "Timed Out",
        ("3", _) => "Not Supported",
        ("5", _) => "Not installed (hard)",
        ("6", _) => "Not connected",
        ("7", _) => "Not installed",
        ("12", _) => "Invalid",
        _ => "Error",
    }
}

/// Returns Pacemaker's description of an agent's exit code.
pub(super) fn agent_code(rc: i32) -> &'static str {
    let code = u8::try_from(rc).ok();
    let known = codes::EXIT.iter().find(|(c, ..)| Some(*c) == code);
    match rc {
        0 => "OK",
        1 => "Error",
        _ => known.map_or("Unknown exit status", |(.., text)| text),
    }
}
