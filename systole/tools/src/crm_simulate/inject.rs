//! Applies the synthetic events of the command line to the input, before the scheduler runs.

use cib::{Element, options::cluster, value};
use scheduler::{Failing, updated, view::View};

use super::options::Options;
use client::Failure;
use diagnosis::what_if::status::{
    NodeChange, TicketChange, change_node, change_ticket, operation, parse_operation,
};

/// A change of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Injected {
    /// Quorum or watchdog: name and value.
    Setting(&'static str, String),
    /// A change of a node's state.
    Node(NodeChange, String),
    /// A change of a ticket.
    Ticket(TicketChange, String),
    /// The result of an operation, as given on the command line.
    Operation(String),
}

/// Applies all synthetic events. `None` if there are none; quorum and watchdog alone do not count.
///
/// # Errors
/// An operation is malformed, or its resource or node does not exist.
pub(super) fn all(
    options: &Options,
    cib: &mut Element,
    view: &View,
    now_s: i64,
) -> Result<Option<Vec<Injected>>, Failure> {
    let nodes = options.node_up.len() + options.node_down.len() + options.node_fail.len();
    if nodes + options.tickets.len() + options.op_inject.len() == 0 {
        return Ok(None);
    }
    let mut done = Vec::new();
    for (name, value) in [("quorum", &options.quorum), ("watchdog", &options.watchdog)] {
        if let Some(value) = value {
            set(cib, name, value);
            done.push(Injected::Setting(name, value.clone()));
        }
    }
    for (change, names) in [
        (NodeChange::Up, &options.node_up),
        (NodeChange::Down, &options.node_down),
        (NodeChange::Fail, &options.node_fail),
    ] {
        for name in names {
            change_node(cib, change, name);
            done.push(Injected::Node(change, name.clone()));
        }
    }
    for (change, name) in &options.tickets {
        change_ticket(cib, *change, name, now_s);
        done.push(Injected::Ticket(*change, name.clone()));
    }
    for text in &options.op_inject {
        let spec = parse_operation(text)?;
        operation(cib, view, &spec, now_s)?;
        done.push(Injected::Operation(text.clone()));
    }
    Ok(Some(done))
}

/// Returns the operations that are to fail.
///
/// # Errors
/// An operation is malformed.
pub(super) fn failing(specs: &[String]) -> Result<Vec<Failing>, Failure> {
    specs.iter().map(|text| parse_operation(text)).collect()
}

fn set(cib: &mut Element, name: &str, value: &str) {
    match name {
        "quorum" => {
            let has = value::boolean(value) == Some(true);
            cib.set_attr("have-quorum", if has { "1" } else { "0" });
        }
        _ => {
            let config = cib
                .child_or_insert("configuration")
                .child_or_insert("crm_config");
            let set = config.child_or_insert("cluster_property_set");
            if set.id().is_none() {
                set.set_attr("id", cib::options::BOOTSTRAP);
            }
            set.retain_children(|pair| pair.attr("name") != Some(cluster::HAVE_WATCHDOG.name));
            let pair = Element::nvpair(
                "cib-bootstrap-options-have-watchdog",
                cluster::HAVE_WATCHDOG.name,
                value,
            );
            set.push(pair);
        }
    }
    updated(cib);
}
