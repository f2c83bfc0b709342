//! The failures on record: what the cluster would be without them, and which of them a command has had to recover from.
//!
//! Such a failure bars the service from its node. A repetition of the command would therefore not fail again: it would stop the
//! service as predicted. So the recovery leaves a note, which is void once the failure is cleared.

use crate::{configuration as config, instances};
use cib::Element;
use client::{Failure, nodes, output::print_error, source::Source, time};
use scheduler::view::{ResourceIndex, View};
use std::collections::BTreeSet;

/// A transient node attribute: the time of the node's last failure when a service was brought back from there.
const RECOVERED: &str = "#recovered-from";

/// Notes the failures since the document `before` as recovered from, or warns that this user cannot.
pub(crate) fn note_recovery(source: &mut Source, before: &Element) {
    if note(source, &View::of(before, time::now_s())).is_err() {
        print_error(
            "warning: until the failure is cleaned up, repeating this command may stop the service",
        );
    }
}

fn note(source: &mut Source, before: &View) -> Result<(), Failure> {
    let view = View::of(&source.document()?, time::now_s());
    let failed: BTreeSet<String> = instances::new_failures(before, &view)
        .into_keys()
        .map(|(_, node)| node)
        .collect();
    failed.iter().try_for_each(|node| {
        let last_s = times_s(&view, node).max();
        config::set_transient(source, node, RECOVERED, last_s.map(|s| s.to_string()))
    })
}

/// The nodes that still have a failure that was recovered from.
pub(crate) fn nodes_recovered_from(document: &Element, view: &View) -> BTreeSet<String> {
    let noted = nodes::all(document).into_iter().filter(|node| {
        nodes::transient_attributes(document, node)
            .iter()
            .any(|(name, noted)| {
                name == RECOVERED && times_s(view, &node.name).any(|s| s.to_string() == *noted)
            })
    });
    noted.map(|node| node.name).collect()
}

/// The document without the failures of some resources on some nodes, if the probes find each resource as it is known now.
pub(crate) fn without(
    document: &Element,
    view: &View,
    is_meant: impl Fn(ResourceIndex, &str) -> bool,
) -> Element {
    let (serving, mut after) = (instances::of(view), document.clone());
    for failure in &view.failures {
        let name = scheduler::base_name(&view.resources[failure.resource].id);
        let node = &view.nodes[failure.node].name;
        if !is_meant(failure.resource, node) {
            continue;
        }
        let serves = serving.contains_key(&(name.to_owned(), node.clone()));
        let count = format!("fail-count-{name}#");
        let goes = |e: &Element| match e.name() {
            "lrm_resource" => !serves && e.id() == Some(name),
            "lrm_rsc_op" => e.id() == Some(&failure.id),
            _ => e.attr("name").is_some_and(|name| name.starts_with(&count)),
        };
        let states = after.child_or_insert("status").children_mut();
        states
            .filter(|state| state.attr("uname") == Some(node))
            .for_each(|state| config::prune(state, &goes));
    }
    after
}

fn times_s(view: &View, node: &str) -> impl Iterator<Item = i64> {
    let there = view
        .failures
        .iter()
        .filter(move |failure| view.nodes[failure.node].name == node);
    there.filter_map(|failure| failure.last_change_s)
}
