//! The work that is unfinished when a decision is made, and who sees it through (safety.md, 8).
//!
//! The scheduler cannot know how an operation will end, so the actions that depend on it are withheld ([`scheduler::Waits`]). It plans
//! them again once the operation and its notifications are over.

use crate::{
    broken::{self, Breakage},
    executor::REPLICA_STOP,
    history,
    lead::Lead,
    member::Facts,
    transition::Load,
};
use cib::Element;
use protocol::{ids::NodeName, standing::Standing, view::Awaited};
use scheduler::{Stage, Work};

/// An operation that has not ended, or a fencing that the cluster has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::lead) struct Unfinished {
    pub(in crate::lead) work: Work,
    pub(in crate::lead) source: Source,
}

/// Who sees unfinished work through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::lead) enum Source {
    /// Nobody does: an earlier coordinator has ordered it, or this one has given up on it. Its end is news.
    Foreign,
    /// An aborted plan, which does not do what would have followed.
    Aborted,
    /// A plan that is still valid, or the fencing operations.
    Continued,
    /// The decision that follows other work of its resource, or the fencing of its node.
    Later,
}

impl Source {
    pub(super) fn has(self, work: Work) -> Unfinished {
        Unfinished { work, source: self }
    }
}

/// The work alone, as the scheduler takes it.
pub(super) fn plain(all: &[Unfinished]) -> Vec<&Work> {
    all.iter().map(|it| &it.work).collect()
}

/// Returns one piece of work without a node for each operation of a resource. Such work holds up all instances of a clone. Only the
/// simulator uses this, to show that its checkers notice such waits.
pub(super) fn on_no_node(all: &[Unfinished]) -> Vec<Unfinished> {
    let resources = all
        .iter()
        .filter_map(|it| Some((it, it.work.resource.as_deref()?)));
    let work = resources.map(|(it, resource)| {
        it.source
            .has(Work::notification(resource, "", None, it.work.stage))
    });
    work.collect()
}

/// What a person is told who waits for this work.
pub(super) fn awaited(work: &Work) -> Awaited {
    let node = work.node.clone();
    match work.name().filter(|_| work.stage != Stage::Lost) {
        Some(resource) => Awaited::Operation {
            operation: work.operation.clone(),
            resource: resource.to_owned(),
            node,
        },
        None => Awaited::Fencing { node },
    }
}

/// Names in the scheduler's input the healthy replicas that are being stopped. Returns each one's resource and node.
pub(super) fn mark_stopping_replicas(facts: &Facts, cib: &mut Element) -> Vec<(String, String)> {
    let mut replicas = Vec::new();
    let nodes = facts.state.members.keys();
    for node in nodes.filter(|node| facts.standing(node) == Standing::Online) {
        let stops = pending_on(facts, node).filter(|(_, entry)| entry.attr(REPLICA_STOP).is_some());
        for (resource, _) in stops {
            let mark = Element::new(scheduler::STOPPING_REPLICA)
                .with_attr("resource", resource)
                .with_attr("node", node);
            cib.child_or_insert("status").push(mark);
            replicas.push((resource.to_owned(), node.to_string()));
        }
    }
    replicas
}

/// The entries of the operations that a node has last reported as in progress, each with its resource.
fn pending_on<'f>(
    facts: &'f Facts,
    node: &NodeName,
) -> impl Iterator<Item = (&'f str, &'f Element)> + use<'f> {
    let status = facts.status_of(node).into_iter();
    let histories = status.flat_map(|it| it.resources.pending());
    histories
        .flat_map(|(resource, it)| history::pending(it).map(|entry| (resource.as_str(), entry)))
}

impl Lead<'_> {
    /// All unfinished work: the `foreign` operations, what the transitions have left, their fencings, and what lost members had begun.
    pub(super) fn unfinished(&self, mut foreign: Vec<Unfinished>) -> Vec<Unfinished> {
        foreign.extend(self.c.planner.work(&|action| self.may_begin(action)));
        let fenced = self.c.fencing.decided_targets();
        foreign.extend(fenced.map(|node| Source::Continued.has(Work::fencing(node))));
        let facts = &self.local.facts;
        // The proof that a remote or guest node is down may need operations of resources, which must not wait for it in turn.
        let members = facts.state.members.keys();
        let members = members.filter(|node| !facts.state.is_remote(node));
        for node in members.filter(|node| facts.standing(node) == Standing::Unclean) {
            foreign.extend(pending_on(facts, node).map(|(resource, entry)| {
                Source::Later.has(Work::reported(resource, node, entry, Stage::Lost))
            }));
        }
        foreign
    }

    /// The operations in progress that an earlier coordinator has ordered, or that this one has given up on.
    pub(super) fn foreign_operations(&self) -> (Vec<Unfinished>, Load) {
        let (mut all, mut load) = (Vec::new(), Load::default());
        if broken::is(Breakage::DecideWithoutAnswer) {
            return (Vec::new(), load);
        }
        let facts = &self.local.facts;
        let nodes = facts.state.members.keys();
        for node in nodes.filter(|n| self.is_ready(n) || facts.standing(n) == Standing::Online) {
            for (resource, entry) in pending_on(facts, node) {
                let key = entry.attr("transition-key").unwrap_or_default();
                if self.c.orders.with_key(node, key).is_none() {
                    load.add_pending(node, entry);
                    all.push(Work::reported(resource, node, entry, Stage::Begun));
                }
            }
            for (resource, announced) in facts.statuses().published(node).notifying() {
                let announced = announced.as_deref();
                load.add_notification(node);
                all.push(Work::notification(&resource, node, announced, Stage::Begun));
            }
        }
        let all = all.into_iter().map(|work| Source::Foreign.has(work));
        (all.collect(), load)
    }
}
