//! The state of the parts of some resources, for commands that wait for them to start or stop.

use client::time;
use diagnosis::view::in_service;
use scheduler::view::{Resource, ResourceIndex, View};
use std::time::Duration;

/// The time between two looks at the cluster.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);

/// A copy's problem that lasts this long will not end by itself.
pub(crate) const LASTING: Duration = Duration::from_secs(8);

/// This node learns a moment after the coordinator what has happened, so one look is not enough to give up.
pub(crate) const IDLE_LOOKS: u32 = 5;

/// The primitives, and instances of them, that belong to these resources.
pub(crate) fn of<'v>(view: &'v View, ids: &[String]) -> Vec<&'v Resource> {
    let primitives = places(view, ids).flat_map(|top| view.primitives(top));
    primitives.filter_map(|at| view.resources.get(at)).collect()
}

/// The failed operations of these resources, each in a line of its own.
pub(crate) fn failures(view: &View, ids: &[String]) -> String {
    let lines = failed_operations(view, ids).into_iter();
    lines.map(|line| format!("\n  {line}")).collect()
}

pub(crate) fn failed_operations(view: &View, ids: &[String]) -> Vec<String> {
    failed_operations_on(view, ids, None)
}

pub(crate) fn all_failed_operations(view: &View) -> Vec<String> {
    failed_operations(view, &tops(view))
}

/// The ids of the resources that are not part of another.
pub(crate) fn tops(view: &View) -> Vec<String> {
    let tops = view.top.iter().filter_map(|top| view.resources.get(*top));
    tops.map(|top| top.id.clone()).collect()
}

/// The failed operations of these resources on one node, or on all.
pub(crate) fn failed_operations_on(view: &View, ids: &[String], on: Option<&str>) -> Vec<String> {
    let tops: Vec<ResourceIndex> = places(view, ids).collect();
    let ours = view
        .failures
        .iter()
        .filter(|f| tops.contains(&view.top_of(f.resource)));
    let lines = ours.filter_map(|f| {
        let (resource, node) = (view.resources.get(f.resource)?, view.nodes.get(f.node)?);
        if on.is_some_and(|on| !on.eq_ignore_ascii_case(&node.name)) {
            return None;
        }
        let why = diagnosis::view::outcome(f.rc, f.reason.as_deref());
        Some(format!(
            "{} of {} failed on {}: {why}",
            f.task, resource.name, node.name
        ))
    });
    lines.collect()
}

pub(crate) fn places(view: &View, ids: &[String]) -> impl Iterator<Item = ResourceIndex> {
    ids.iter().filter_map(|id| view.find(id))
}

/// An operation in progress on one of these resources, in words.
pub(crate) fn doing(view: &View, tops: impl Iterator<Item = ResourceIndex>) -> Option<String> {
    let mut parts = tops.flat_map(|top| view.primitives(top));
    parts.find_map(|at| {
        let change = in_service::changes(view, at, time::now_s()).pop()?;
        let name = &view.resources.get(at)?.name;
        Some(format!("{name} is {} on {}", change.doing, change.node))
    })
}
