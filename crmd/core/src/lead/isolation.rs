//! The coordinator's handling of lost nodes that are not proven to be down (safety.md, 24 and 27).
//!
//! If fencing is disabled, the coordinator records in the replicated log when it assumes that such a node's resources have stopped. It also
//! writes one error message for each such node, and for each lost node that no device can fence.

use super::{RETRY_MS, cycle::planner::Planner, log::proposals::Proposals};
use crate::{
    command::Severity,
    entry::Entry,
    member::{Facts, Outbox},
    state::Replicated,
};
use protocol::{ids::NodeName, standing::Standing};
use std::collections::BTreeSet;

/// The lost members that nothing proves down, as far as that has been logged.
#[derive(Clone, Debug, Default)]
pub(super) struct Unproven {
    /// Lost members that nothing can fence.
    unfenceable: BTreeSet<NodeName>,
    /// Lost members whose resources count as stopped, without proof.
    taken_for_stopped: BTreeSet<NodeName>,
    /// The lost nodes for which this coordinator has proposed an [`Entry::UnprovenTakeover`], which may be committed at any moment. A node
    /// is removed from this set when it is admitted to the cluster again.
    proposed: BTreeSet<NodeName>,
}

impl Unproven {
    pub(super) fn is_unfenceable(&self, node: &NodeName) -> bool {
        self.unfenceable.contains(node)
    }

    /// Logs once if a lost node cannot be fenced: its resources then wait for an operator.
    pub(super) fn tell_unfenceable(&mut self, facts: &Facts, planner: &Planner, out: &mut Outbox) {
        if !facts.options.fencing {
            return;
        }
        let fenced = |node: &NodeName| planner.fence_reasons().contains_key(&**node);
        let members = facts.state.members.keys();
        let open = members.filter(|n| facts.standing(n) == Standing::Unclean && !fenced(n));
        let open: BTreeSet<NodeName> = open.cloned().collect();
        let before = std::mem::replace(&mut self.unfenceable, open.clone());
        for name in open.difference(&before) {
            let text = format!(
                "{name} is lost and no device can fence it: its resources are not recovered; make sure that it is off, \
                 then run: stonith_admin --confirm {name}"
            );
            out.log(Severity::Error, text);
        }
    }

    /// Proposes an [`Entry::UnprovenTakeover`] for each lost, unfenced node whose resources may now be assumed to have stopped. Once that
    /// log entry is committed, the resources can start on other nodes.
    pub(super) fn record(&mut self, facts: &Facts, proposals: &mut Proposals, out: &mut Outbox) {
        let lost = facts.unfenced().into_iter();
        for node in lost.filter(|node| !facts.is_taken_for_stopped(node)) {
            let member = facts.state.members.get(&node);
            if let Some(ground) = facts.reason_to_take_over_without_fencing(&node)
                && let Some(life) = member.and_then(|it| it.admitted.clone())
                && proposals.is_due(facts.ms(), &node, "unproven takeover", RETRY_MS)
            {
                self.proposed.insert(node.clone());
                out.propose(Entry::UnprovenTakeover { node, life, ground });
            }
        }
    }

    /// Whether no resource may start on `node`, because a committed or proposed log entry declares that the node's resources have stopped.
    ///
    /// The block lasts until the node is admitted to the cluster again. Without it, a later coordinator would trust that entry, and would
    /// at once start a second copy of the resource on another node.
    pub(super) fn are_resource_starts_blocked_on(&self, log: &Replicated, node: &NodeName) -> bool {
        log.unproven.ground(node).is_some() || self.proposed.contains(node)
    }

    pub(super) fn note_admission(&mut self, node: &NodeName) {
        self.proposed.remove(node);
    }

    /// Logs when a lost node's resources have come to count as stopped. Returns whether any have.
    pub(super) fn take_for_stopped(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        let mut taken = facts.unfenced();
        taken.retain(|name| facts.is_taken_for_stopped(name));
        let taken: BTreeSet<NodeName> = taken.into_iter().collect();
        let before = std::mem::replace(&mut self.taken_for_stopped, taken.clone());
        for name in taken.difference(&before) {
            let text = format!(
                "{name} is lost and fencing is disabled: assuming that its resources have stopped, UNPROVEN"
            );
            out.log(Severity::Error, text);
        }
        !taken.is_subset(&before)
    }
}
