//! A check with the parameter `attribute`: it only tells the cluster whether it passes on this node, and location rules do the rest.
//!
//! It is cloned, and never fails, so nothing is restarted because of it.

use super::{Check, FAILING, PASSING, START_PAUSE, settings};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
};
use cib::Element;
use client::time;
use ocf_runner::OcfCode;
use scheduler::base_name;
use std::time::Duration;

pub(super) fn start(check: &Check<'_>, attribute: &str) -> Result<(), Failure> {
    let passes = check.passes_in_a_row(START_PAUSE).is_ok();
    check.note(if passes { PASSING } else { FAILING })?;
    // If the cluster does not answer now, the next monitor tells it.
    let _ = publish(check.call, attribute, passes);
    Ok(())
}

pub(super) fn monitor(
    check: &Check<'_>,
    attribute: &str,
    was_failing: bool,
    interval: Duration,
) -> Result<(), Failure> {
    let why = match was_failing {
        true => check.passes_in_a_row(interval).err(),
        false => check.fails_in_a_row(interval),
    };
    if was_failing != why.is_some() {
        check.note(if why.is_none() { PASSING } else { FAILING })?;
    }
    let degraded = |text: String| Failure::new(OcfCode::Degraded, text);
    publish(check.call, attribute, why.is_none())
        .map_err(|text| degraded(format!("cannot set {attribute}: {text}")))?;
    let is_quiet = check
        .call
        .parameter(settings::QUIET)
        .and_then(cib::value::boolean);
    match why.filter(|_| is_quiet != Some(true)) {
        Some(why) => Err(degraded(format!("{attribute} is 0; {why}"))),
        None => Ok(()),
    }
}

/// Deletes the attribute, unless the check starts again at once: a change of its parameters must not move what follows it.
pub(super) fn stop(call: &Call, attribute: &str) {
    // If this fails, the attribute ends when the node leaves the cluster.
    let _ = Cluster::connect(call).and_then(|mut cluster| {
        match would_start(cluster.document()?, &call.id, &cluster.me) {
            true => Ok(()),
            false => cluster.set(attribute, None),
        }
    });
}

/// Whether the cluster would start a primitive on this node if it ran nowhere.
fn would_start(mut document: Element, id: &str, node: &str) -> bool {
    forget(document.child_or_insert("status"), id);
    let synapses = scheduler::schedule(&document, time::now_s()).graph.synapses;
    let mut actions = synapses.into_iter().flat_map(|synapse| synapse.actions);
    actions.any(|it| {
        it.operation == "start"
            && it.node.as_deref() == Some(node)
            && it.resource.is_some_and(|it| base_name(&it.id) == id)
    })
}

/// Removes the histories of a primitive, in which the stop that is under way would hide the start.
fn forget(parent: &mut Element, id: &str) {
    parent.retain_children(|it| it.name() != "lrm_resource" || it.id().map(base_name) != Some(id));
    parent.children_mut().for_each(|child| forget(child, id));
}

fn publish(call: &Call, attribute: &str, passes: bool) -> Result<(), String> {
    Cluster::connect(call)?.set(attribute, Some(if passes { "1" } else { "0" }))
}
