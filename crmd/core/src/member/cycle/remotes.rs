//! What the connections say about remote nodes, and how the document shows one that has never been admitted (safety.md, 46).

use crate::{history, state::Replicated, status::Statuses};
use cib::{Element, fencing::Action};
use protocol::{
    fencing::FenceRecord,
    ids::NodeName,
    standing::{Standing, standing_marks},
};
use std::collections::{BTreeMap, BTreeSet};

/// Borrowed state from which this node answers questions about remote nodes and their connection resources.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Remotes<'a> {
    pub(crate) log: &'a Replicated,
    pub(crate) statuses: Statuses<'a>,
    /// The remote and guest nodes that have a connection resource. For a guest node, the value is the id of its virtual machine resource.
    pub(crate) connected: &'a BTreeMap<NodeName, Option<String>>,
}

/// Whether a member is a remote node that has joined, but has never been admitted. Nobody knows what runs there.
pub(crate) fn is_unseen(log: &Replicated, node: &str) -> bool {
    log.is_remote(node)
        && log
            .members
            .get(node)
            .is_some_and(|member| member.admitted.is_none())
}

/// The histories of a node's connection on the members that may be running it.
fn connections<'a>(remotes: Remotes<'a>, node: &'a str) -> impl Iterator<Item = &'a Element> {
    let hosts = remotes
        .log
        .full_members()
        .iter()
        .filter(|(_, host)| host.is_active());
    hosts.filter_map(move |(host, _)| remotes.statuses.of(host)?.resources.get(node))
}

/// Whether a remote node's connection runs on a member, or is being started there.
pub(crate) fn is_connected(remotes: Remotes<'_>, node: &str) -> bool {
    let is_coming =
        |entry: &Element| matches!(entry.attr("operation"), Some("start" | "migrate_from"));
    connections(remotes, node).any(|found| {
        scheduler::history::is_running(found) || history::pending(found).any(is_coming)
    })
}

impl<'a> Remotes<'a> {
    /// The resource that a guest runs in. Once that is deleted, the history of the guest's connection names it.
    pub(crate) fn machine_of(self, node: &'a str) -> Option<&'a str> {
        match self.connected.get(node) {
            Some(machine) => machine.as_deref(),
            None if self.log.is_remote(node) => {
                connections(self, node).find_map(|found| found.attr(history::MACHINE))
            }
            None => None,
        }
    }
}

/// The `<node_state>` of a connected node that has never been admitted, or has been removed. Without one, the scheduler has the
/// node fenced unless its connection starts.
pub(crate) fn state_of_unseen(remotes: Remotes<'_>, node: &str) -> Option<Element> {
    let log = remotes.log;
    if log.members.contains_key(node) && !is_unseen(log, node) {
        return None;
    }
    let has_started = |found: &Element| {
        let is_success = |entry: &Element| {
            entry.attr("rc-code") == Some("0") && entry.attr("op-status") == Some("0")
        };
        scheduler::history::is_running(found)
            && !found.children().any(history::is_last_failure)
            && found.children().all(is_success)
    };
    // A start succeeds only for a node that is admitted, and a node is removed only if it runs nothing.
    if !log.members.contains_key(node) && connections(remotes, node).any(has_started) {
        return Some(offline(node));
    }
    let has_ended_it = |record: &&FenceRecord| {
        *record.target == *node
            && Action::of(&record.action).fences()
            && matches!(record.result, Some(Ok(grade)) if grade.frees_resources())
    };
    let record = log.fencing.iter().rev().find(has_ended_it)?;
    Some(state(node).with_attr("node_fenced", record.at_s.max(1).to_string()))
}

/// The states of the nodes that are no members, and whose connections are deleted but still have a history. Without one, such a
/// node would count as online while its connection runs, and everything would wait for its probes.
pub(crate) fn states_of_removed(remotes: Remotes<'_>) -> impl Iterator<Item = Element> {
    let hosts = remotes.log.full_members().keys();
    let statuses = hosts
        .filter(|_| remotes.log.remote_ids > 0)
        .filter_map(|host| remotes.statuses.of(host));
    let histories = statuses.flat_map(|status| status.resources.values());
    let nodes = histories
        .filter(|found| cib::remote::is_connection(found))
        .filter_map(Element::id);
    let is_gone = |node: &&str| {
        !remotes.log.members.contains_key(*node) && !remotes.connected.contains_key(*node)
    };
    BTreeSet::from_iter(nodes.filter(is_gone))
        .into_iter()
        .map(offline)
}

fn state(node: &str) -> Element {
    Element::new("node_state")
        .with_attr("id", node)
        .with_attr("uname", node)
        .with_attr("remote_node", "true")
}

fn offline(node: &str) -> Element {
    let marks = standing_marks(Standing::Offline).chain([(scheduler::HAS_HEARTBEAT, "true")]);
    marks.fold(state(node), |state, (name, value)| {
        state.with_attr(name, value)
    })
}

/// Whether a machine that has never been admitted may be running resources, so that even the last member has a node to fence.
pub(crate) fn any_is_unaccounted(remotes: Remotes<'_>) -> bool {
    let mut without_machine = remotes
        .connected
        .iter()
        .filter(|(_, machine)| machine.is_none());
    without_machine.any(|(node, _)| {
        let is_known = remotes.log.members.contains_key(node) && !is_unseen(remotes.log, node);
        !is_known && state_of_unseen(remotes, node).is_none()
    })
}
