//! Fences a voter whose disk keeps the log from committing that very fencing (safety.md, 37).
//!
//! The first healthy voter fires without a committed intent. The others then go on as after any loss of that node.

use crate::{
    ids::{NodeName, RaftId},
    member::{
        Facts,
        fencing::{boots::BOOT_MS, own_orders::AGAIN_MS},
    },
};
use cib::fencing::Action;
use std::collections::BTreeSet;

/// Which voter is to be fenced for its disk, and since when.
#[derive(Clone, Debug, Default)]
pub(crate) struct HungDisk(Option<(NodeName, u64)>);

impl HungDisk {
    /// Returns the voter that is to be fenced now, and the action.
    pub(crate) fn due(&mut self, facts: &Facts) -> Option<(NodeName, Action)> {
        let before = self.0.take();
        let node = facts
            .blocking_voter()
            .filter(|node| !facts.pauses().is_paused(node, Action::Off))?;
        let (action, wait_ms) = match facts.blocked_action(node) {
            Some(action) => (action, AGAIN_MS),
            // Without that disk nobody can be elected, so no failure of a resource would be noticed.
            None if !facts.has_lease() && facts.fencing_policy().may_fence_alone => (
                Action::of(facts.options.fencing_action),
                facts.membership.failure_timeout_ms() + facts.answer_timeout_ms(),
            ),
            None => return None,
        };
        let since_ms = before
            .filter(|(same, _)| same == node)
            .map_or(facts.ms(), |(_, ms)| ms);
        self.0 = Some((node.clone(), since_ms));
        let is_due =
            (since_ms + wait_ms).max(facts.proofs().next_shot_ms(node, BOOT_MS)) <= facts.ms();
        is_due.then(|| (node.clone(), action))
    }
}

impl Facts {
    /// A voter without whose failing disk nothing can be committed, if this node is the one to fence it.
    pub(crate) fn blocking_voter(&self) -> Option<&NodeName> {
        let voters = self
            .state
            .members
            .iter()
            .filter(|(node, m)| self.raft.may_vote(m.member.raft_id) && self.is_present(node));
        let (sick, _) = voters
            .clone()
            .find(|(node, _)| self.storage_fails(node) && !self.is_witness(node))?;
        let mut healthy = voters.filter(|(node, _)| !self.storage_fails(node));
        let ids: BTreeSet<RaftId> = healthy.clone().map(|(_, m)| m.member.raft_id).collect();
        let is_blocked = self
            .raft
            .in_log
            .iter()
            .any(|set| 2 * set.intersection(&ids).count() <= set.len());
        // Fewer than half could not go on afterwards.
        let is_half = self
            .raft
            .in_log
            .iter()
            .all(|set| 2 * set.intersection(&ids).count() >= set.len());
        let (first, _) = healthy.find(|(node, _)| !self.is_witness(node))?;
        let is_own = first == self.me() && self.roster().is_admitted() && self.is_fit();
        (is_blocked
            && (is_half || self.has_lease())
            && is_own
            && self.quorum().goes_on_without_voters())
        .then_some(sick)
    }

    /// What the coordinator wants done to a node, and cannot commit.
    fn blocked_action(&self, node: &NodeName) -> Option<Action> {
        let (target, action) = self
            .statuses()
            .published(self.coordinator()?)
            .blocked_fencing()?;
        (self.has_lease() && *target == **node).then_some(action)
    }
}
