//! Collects the figures from the daemon's parts at a scrape and gives them their names.

use super::{
    Sources,
    outages::Outages,
    text::{Kind, Text},
};
use crate::{
    alerts::Count,
    events::Event,
    links::{FailedCalls, LinkState},
    raft_control::RaftFigures,
};
use crmd_core::metrics::Figures;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
};
use tokio::{sync::oneshot, task::spawn_blocking};

/// The labels of counters. Every series exists from the start, because Prometheus sees no increase in one that begins at 1.
const OPERATIONS: [&str; 10] = [
    "start",
    "stop",
    "monitor",
    "promote",
    "demote",
    "notify",
    "reload",
    "reload-agent",
    "migrate_to",
    "migrate_from",
];
const OPERATION_RESULTS: [&str; 4] = ["ok", "failed", "timed-out", "cancelled"];
const FENCING_ACTIONS: [&str; 3] = ["reboot", "off", "on"];
const FENCING_RESULTS: [&str; 3] = ["confirmed", "unconfirmed", "failed"];

/// Returns all current figures; `None` if the daemon is stopping.
pub(super) async fn all(sources: &Sources) -> Option<String> {
    let (reply, answer) = oneshot::channel();
    sources.events.send(Event::Figures { reply }).ok()?;
    let figures = answer.await.ok()?;
    let mut text = Text::default();
    build(&mut text);
    members(&mut text, &figures);
    resources(&mut text, &figures);
    work(&mut text, &figures);
    fencing(&mut text, &figures);
    let document = sources.published.borrow().document.clone();
    super::copies::add(&mut text, &document);
    let now_s = jiff::Timestamp::now().as_second();
    let outages = spawn_blocking(move || Outages::of(&document, now_s));
    self::outages(&mut text, &figures, &outages.await.ok()?);
    if let Some(raft) = sources.raft.figures() {
        log(&mut text, &raft);
    }
    text.histogram(
        "systole_commit_duration_seconds",
        "Time from proposing a change on this node as the coordinator until a majority has it on disk.",
        sources.raft.latency(),
    );
    storage(&mut text, &figures);
    links(&mut text, &sources.links.states());
    failed_calls(&mut text, sources.links.failed_calls());
    let mut counts = sources.alerts.counts();
    for alert in configured_alerts(&sources.published.borrow().document) {
        counts.entry(alert.to_owned()).or_default();
    }
    alerts(&mut text, &counts);
    Some(text.finish())
}

fn configured_alerts(document: &cib::Element) -> impl Iterator<Item = &str> {
    let section = document
        .child("configuration")
        .and_then(|c| c.child("alerts"));
    section
        .into_iter()
        .flat_map(cib::Element::children)
        .filter_map(cib::Element::id)
}

/// Adds a zero for each pair of an action and a result that has not occurred.
fn with_zeros<T: Clone + Default>(
    counts: &BTreeMap<(String, &'static str), T>,
    actions: &[&str],
    results: &[&'static str],
) -> BTreeMap<(String, &'static str), T> {
    let mut all = counts.clone();
    for action in actions {
        for result in results {
            all.entry(((*action).to_owned(), result)).or_default();
        }
    }
    all
}

fn failed_calls(text: &mut Text, counts: &FailedCalls) {
    text.figure(
        "systole_failed_calls_total",
        Kind::Counter,
        "Number of Raft's calls to other members that got no answer.",
    );
    for (reason, count) in [("error", &counts.errors), ("timeout", &counts.timeouts)] {
        text.sample(&[("reason", reason)], count.load(Ordering::Relaxed));
    }
}

fn build(text: &mut Text) {
    text.figure(
        "systole_build_info",
        Kind::Gauge,
        "Version of the daemon; always 1.",
    )
    .sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
}

fn members(text: &mut Text, figures: &Figures) {
    let view = &figures.view;
    text.figure(
        "systole_member",
        Kind::Gauge,
        "Members in the state this node sees them in (online, joining, daemon-down, lost, off, left, unknown); always 1.",
    );
    for member in &view.members {
        text.sample(&[("node", &member.node), ("state", &member.state)], 1);
    }
    text.figure(
        "systole_member_silence_seconds",
        Kind::Gauge,
        "Time since this node last heard a member.",
    );
    for member in view.members.iter().filter(|m| *m.node != *view.node) {
        #[allow(clippy::cast_precision_loss)] // milliseconds of a silence
        let silent_s = member.silent_ms as f64 / 1000.0;
        text.sample(&[("node", &member.node)], silent_s);
    }
    text.figure(
        "systole_member_losses_total",
        Kind::Counter,
        "Number of times this node lost a member since its daemon started.",
    )
    .sample(&[], figures.losses);
    text.figure(
        "systole_quorate",
        Kind::Gauge,
        "Whether this node has quorum.",
    )
    .sample(&[], u8::from(view.quorate));
    text.figure(
        "systole_coordinates",
        Kind::Gauge,
        "Whether this node is the coordinator (DC).",
    )
    .sample(&[], u8::from(figures.coordinates));
    text.figure(
        "systole_coordinator",
        Kind::Gauge,
        "The coordinator (DC) that this node follows; always 1, absent if there is none.",
    );
    if let Some(node) = &view.coordinator {
        text.sample(&[("node", node)], 1);
    }
}

fn resources(text: &mut Text, figures: &Figures) {
    text.figure(
        "systole_resources",
        Kind::Gauge,
        "Resources by node and state (started, promoted, stopped, pending), according to their operation history.",
    );
    for ((node, state), count) in &figures.resources {
        text.sample(&[("node", node), ("state", state)], count);
    }
    text.figure(
        "systole_fail_count",
        Kind::Gauge,
        "Failures of a resource on a node; 1000000 is INFINITY.",
    );
    for ((node, resource), count) in &figures.fail_counts {
        text.sample(&[("node", node), ("resource", resource)], count);
    }
}

fn work(text: &mut Text, figures: &Figures) {
    let operations = with_zeros(&figures.operations, &OPERATIONS, &OPERATION_RESULTS);
    text.figure(
        "systole_operations_total",
        Kind::Counter,
        "Resource operations executed on this node since its daemon started, by result (ok, failed, timed-out, cancelled).",
    );
    for ((operation, result), executions) in &operations {
        let labels = [("operation", operation.as_str()), ("result", result)];
        text.sample(&labels, executions.count);
    }
    text.figure(
        "systole_operation_duration_seconds",
        Kind::Summary,
        "Duration of resource operations on this node, by result.",
    );
    for ((operation, result), executions) in &operations {
        let labels = [("operation", operation.as_str()), ("result", result)];
        #[allow(clippy::cast_precision_loss)] // milliseconds of work
        let total_s = executions.total_ms as f64 / 1000.0;
        text.summary(&labels, executions.count, total_s);
    }
    text.figure(
        "systole_transitions_total",
        Kind::Counter,
        "Non-empty transitions that this node started as the coordinator.",
    )
    .sample(&[], figures.transitions);
    text.figure(
        "systole_transition_steps_total",
        Kind::Counter,
        "Steps in those transitions.",
    )
    .sample(&[], figures.steps);
}

fn fencing(text: &mut Text, figures: &Figures) {
    text.figure(
        "systole_fencing_total",
        Kind::Counter,
        "Cluster-wide fencing operations since this daemon started, by action and result (confirmed, unconfirmed, failed).",
    );
    for ((action, result), count) in
        &with_zeros(&figures.fencing, &FENCING_ACTIONS, &FENCING_RESULTS)
    {
        text.sample(&[("action", action), ("result", result)], count);
    }
    text.figure(
        "systole_fencing_pending",
        Kind::Gauge,
        "Fencing operations in progress.",
    )
    .sample(&[], figures.fencing_pending);
}

fn outages(text: &mut Text, figures: &Figures, outages: &Outages) {
    let view = &figures.view;
    text.figure(
        "systole_fencing_paused",
        Kind::Gauge,
        "Whether a pause keeps a node from being fenced.",
    );
    for member in view.members.iter().filter(|m| !m.witness) {
        let mut nodes = view.pauses.iter().map(|pause| pause.node.as_ref());
        let is_paused = nodes.any(|node| node.is_none_or(|node| *node == member.node));
        text.sample(&[("node", &member.node)], u8::from(is_paused));
    }
    text.figure(
        "systole_fence_device_paused",
        Kind::Gauge,
        "Whether a fence device is out of service.",
    );
    for (device, is_paused) in &outages.devices {
        text.sample(&[("device", device)], u8::from(*is_paused));
    }
    text.figure(
        "systole_fence_device_barred",
        Kind::Gauge,
        "Fence devices that are not used for a node, because their success would not prove it down; always 1, and reported by the coordinator.",
    );
    for member in &view.members {
        for device in BTreeSet::from_iter(view.barred_devices(&member.node)) {
            text.sample(&[("node", &member.node), ("device", device)], 1);
        }
    }
    text.figure(
        "systole_resource_down",
        Kind::Gauge,
        "Whether a resource that is not disabled runs on no online node, or a promotable clone is promoted on none; absent without quorum.",
    );
    for (resource, is_down) in outages.resources.iter().filter(|_| view.quorate) {
        text.sample(&[("resource", resource)], u8::from(*is_down));
    }
}

fn log(text: &mut Text, raft: &RaftFigures) {
    text.figure("systole_raft_term", Kind::Gauge, "Current Raft term.")
        .sample(&[], raft.term);
    text.figure(
        "systole_raft_last_index",
        Kind::Gauge,
        "Last index in this node's log.",
    )
    .sample(&[], raft.last_index);
    text.figure(
        "systole_raft_applied_index",
        Kind::Gauge,
        "Last index this node has applied.",
    )
    .sample(&[], raft.applied_index);
    text.figure(
        "systole_raft_snapshot_index",
        Kind::Gauge,
        "Last index in this node's newest snapshot.",
    )
    .sample(&[], raft.snapshot_index);
}

fn storage(text: &mut Text, figures: &Figures) {
    text.figure(
        "systole_storage_failing",
        Kind::Gauge,
        "Whether the disk with the Raft log is currently failing or stalled.",
    )
    .sample(&[], u8::from(figures.storage_failing));
    text.figure(
        "systole_storage_stalls_total",
        Kind::Counter,
        "Number of times the disk with the Raft log stalled or failed since the daemon started.",
    )
    .sample(&[], figures.storage_troubles);
}

fn links(text: &mut Text, states: &[LinkState]) {
    let label = |state: &LinkState| (state.link.to_string(), state.peer.clone());
    text.figure(
        "systole_link_up",
        Kind::Gauge,
        "Whether heartbeats over a link to a member are acknowledged.",
    );
    for state in states {
        let (link, peer) = label(state);
        text.sample(&[("peer", &peer), ("link", &link)], u8::from(state.up));
    }
    text.figure(
        "systole_link_losses_total",
        Kind::Counter,
        "Number of times a link to a member was lost since it was set up.",
    );
    for state in states {
        let (link, peer) = label(state);
        text.sample(&[("peer", &peer), ("link", &link)], state.losses);
    }
}

fn alerts(text: &mut Text, counts: &BTreeMap<String, Count>) {
    text.figure(
        "systole_alerts_total",
        Kind::Counter,
        "Alert agent calls started on this node since its daemon started, by alert.",
    );
    for (alert, count) in counts {
        text.sample(&[("alert", alert)], count.called);
    }
    text.figure(
        "systole_alerts_failed_total",
        Kind::Counter,
        "Alert agent calls that could not be run or failed (failed), or were killed at their time-out (timed-out).",
    );
    for (alert, count) in counts {
        text.sample(&[("alert", alert), ("reason", "failed")], count.failed);
        text.sample(
            &[("alert", alert), ("reason", "timed-out")],
            count.timed_out,
        );
    }
    text.figure(
        "systole_alerts_dropped_total",
        Kind::Counter,
        "Alert agent calls dropped because too many for the same alert were waiting.",
    );
    for (alert, count) in counts {
        text.sample(&[("alert", alert)], count.dropped);
    }
}

#[cfg(test)]
mod tests;
