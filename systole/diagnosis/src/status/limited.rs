//! The report for a user from whom access control lists hide a part of the cluster, or who asks on a remote node. It must never take what is hidden for missing.

use super::{Problem, problem};
use cib::Element;
use client::source::Source;
use protocol::view::NodeView;
use std::collections::BTreeSet;

/// The document without the histories of hidden resources, which the scheduler would take for deleted ones.
pub(super) fn without_hidden(document: &Element) -> Element {
    fn prune(parent: &mut Element, shown: &BTreeSet<&str>) {
        parent.retain_children(|e| {
            e.name() != "lrm_resource"
                || e.id()
                    .is_some_and(|id| shown.contains(scheduler::base_name(id)))
        });
        parent.children_mut().for_each(|child| prune(child, shown));
    }
    let primitives = document.descendants().filter(|e| e.name() == "primitive");
    let mut rest = document.clone();
    prune(
        rest.child_or_insert("status"),
        &primitives.filter_map(Element::id).collect(),
    );
    rest
}

/// Whether the report is limited. It holds for the document that was read last.
pub(super) fn applies(source: &Source, live: Option<&NodeView>) -> bool {
    source.is_partial() || live.is_some_and(is_remote)
}

pub(super) fn is_remote(live: &NodeView) -> bool {
    let mut members = live.members.iter();
    members.any(|member| *member.node == *live.node && member.is_remote())
}

pub(super) fn note(live: Option<&NodeView>) -> Problem {
    if live.is_some_and(is_remote) {
        return problem(
            "This is a remote node, which can judge neither fencing nor the loss of a node.",
            "for the whole report, ask on a full member",
        );
    }
    problem(
        "Access control lists hide a part of the cluster from you. Hidden resources are left out, and neither fencing nor the loss \
         of a node is judged.",
        "for the whole report, ask as root",
    )
}
