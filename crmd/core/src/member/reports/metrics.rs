//! Metrics: what a node's core counts, and the numbers it reports on request.
//!
//! Counting costs one addition per event; everything else is calculated only on request.

use crate::{
    entry::Entry,
    history,
    member::{Facts, Local},
};
use cib::Element;
use protocol::{ids::NodeName, view::NodeView};
use std::collections::BTreeMap;

/// Totals for one kind of operation with one result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Executions {
    /// Number of executions.
    pub count: u64,
    /// Their total duration in milliseconds.
    pub total_ms: u64,
}

/// Executions by operation and result (`ok`, `failed`, `timed-out`, `cancelled`).
pub type Operations = BTreeMap<(String, &'static str), Executions>;

/// Counters since the daemon started.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Counters {
    fencing: BTreeMap<(String, &'static str), u64>,
    pub(crate) transitions: u64,
    pub(crate) steps: u64,
    pub(crate) losses: u64,
    pub(crate) storage_troubles: u64,
}

/// The metrics of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Figures {
    /// State of the node and the members.
    pub view: NodeView,
    /// Whether it is the coordinator.
    pub coordinates: bool,
    /// The disk that holds the log currently accepts no writes.
    pub storage_failing: bool,
    /// Resources by node and state (`started`, `promoted`, `stopped`, `pending`), as their histories say.
    pub resources: BTreeMap<(NodeName, &'static str), u64>,
    /// Failures by node and resource; 1,000,000 is INFINITY.
    pub fail_counts: BTreeMap<(NodeName, String), u64>,
    /// Executions on this node since its daemon began.
    pub operations: Operations,
    /// Fencing operations of the whole cluster that have ended since this daemon started, by action and result
    /// (`confirmed`, `unconfirmed`, `failed`).
    pub fencing: BTreeMap<(String, &'static str), u64>,
    /// Number of fencing operations in progress.
    pub fencing_pending: usize,
    /// Non-empty transitions that this node started as coordinator.
    pub transitions: u64,
    /// Number of actions in them.
    pub steps: u64,
    /// How often this node saw a member get lost.
    pub losses: u64,
    /// How often the disk that holds the log failed.
    pub storage_troubles: u64,
}

/// The numeric value of INFINITY in fail counts.
const INFINITY: u64 = 1_000_000;

impl Counters {
    /// Counts a fencing operation that has ended.
    pub(crate) fn fenced(&mut self, action: &str, entry: &Entry) {
        let Entry::FenceResult { result, .. } = entry else {
            return;
        };
        let result = match result {
            Ok(grade) if grade.frees_resources() => "confirmed",
            Ok(_) => "unconfirmed",
            Err(_) => "failed",
        };
        let key = (action.to_owned(), result);
        *self.fencing.entry(key).or_default() += 1;
    }
}

/// The state of a resource according to its history.
fn state_of(history: &Element) -> &'static str {
    if history::is_pending(history) {
        return "pending";
    }
    if !scheduler::history::is_running(history) {
        return "stopped";
    }
    match scheduler::history::is_promoted(history) {
        true => "promoted",
        false => "started",
    }
}

impl Local {
    /// The node's metrics, calculated now.
    pub(crate) fn figures(&self, view: NodeView) -> Figures {
        let counters = &self.counters;
        Figures {
            view,
            coordinates: self.facts.leads.is_some(),
            storage_failing: self.facts.storage_trouble.is_some(),
            resources: resources_by_state(&self.facts),
            fail_counts: all_fail_counts(&self.facts),
            operations: self.facts.executor.operations().clone(),
            fencing: counters.fencing.clone(),
            fencing_pending: self.facts.state.intents.len(),
            transitions: counters.transitions,
            steps: counters.steps,
            losses: counters.losses,
            storage_troubles: counters.storage_troubles,
        }
    }
}

fn resources_by_state(facts: &Facts) -> BTreeMap<(NodeName, &'static str), u64> {
    let mut counts = BTreeMap::new();
    for name in facts.state.members.keys() {
        let resources = facts.status_of(name).map(|k| k.resources.values());
        for history in resources.into_iter().flatten() {
            *counts.entry((name.clone(), state_of(history))).or_default() += 1;
        }
    }
    counts
}

fn all_fail_counts(facts: &Facts) -> BTreeMap<(NodeName, String), u64> {
    let mut counts = BTreeMap::new();
    for name in facts.state.members.keys() {
        let attributes = facts.status_of(name).map(|k| k.attributes.iter());
        for (attribute, value) in attributes.into_iter().flatten() {
            let Some(rest) = attribute.strip_prefix("fail-count-") else {
                continue;
            };
            let resource = rest.split('#').next().unwrap_or(rest).to_owned();
            let count: &mut u64 = counts.entry((name.clone(), resource)).or_default();
            let more = value.parse().unwrap_or(INFINITY);
            *count = count.saturating_add(more).min(INFINITY);
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_operation_says_what_a_resource_does() {
        let cases = [
            (&[("start", 0, 0)][..], "started"),
            (&[("start", 0, 0), ("promote", 0, 0)], "promoted"),
            (&[("promote", 0, 0), ("demote", 0, 0)], "started"),
            (&[("monitor", 8, 0)], "promoted"),
            (&[("monitor", 7, 0)], "stopped"),
            (&[("start", 0, 0), ("stop", 0, 0)], "stopped"),
            (&[("start", 193, -1)], "pending"),
        ];
        for (operations, expected) in cases {
            let mut history = Element::new("lrm_resource");
            for (call, (operation, rc, status)) in operations.iter().enumerate() {
                history.push(
                    Element::new("lrm_rsc_op")
                        .with_attr("id", format!("r_{call}"))
                        .with_attr("operation", operation)
                        .with_attr("call-id", call.to_string())
                        .with_attr("rc-code", rc.to_string())
                        .with_attr("op-status", status.to_string()),
                );
            }
            assert_eq!(state_of(&history), expected, "{operations:?}");
        }
    }
}
