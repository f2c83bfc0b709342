//! Keeps a node that has booted from serving until it knows that nobody has gone on without it (safety.md, 34).
//!
//! Whoever goes on proves every other member off first. So once this is known, it holds until the next boot. Where it cannot be
//! known, the node waits until it has begun a generation itself.

use super::{positions::Positions, reconcile};
use crate::{
    broken::{self, Breakage},
    generation::{self, ABSENT, Position, is_foreign},
    ids::NodeName,
    member::{
        Facts,
        reports::concerns::{Finding, LASTING_MS, finding},
        view_change::takeover::names,
    },
};
use std::collections::BTreeSet;

/// Whether this run of the daemon knows that its generation is the present one.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootGuard {
    is_lifted: bool,
    /// The generation that this run has last voted for.
    voted_for: Option<u64>,
}

impl BootGuard {
    pub(super) fn lift(&mut self) {
        self.is_lifted = true;
    }

    pub(super) fn note_vote(&mut self, generation: u64) {
        self.voted_for = Some(generation);
    }

    pub(super) fn may_lift(&self, facts: &Facts, positions: &Positions) -> bool {
        if self.is_lifted {
            return false;
        }
        let has_founded = self.voted_for == Some(generation::of(facts.raft.log_end.0));
        if has_founded
            || facts.is_unbooted()
            || facts.has_lease()
            || facts.hears_serving_coordinator()
        {
            return true;
        }
        // Only a leader has applied its whole log, and so knows all members.
        if facts.leads.is_none()
            || positions.awaits_foreigner()
            || reconcile::prevailing(facts, positions, None).is_some()
        {
            return false;
        }
        let unknown = unknown(facts, positions);
        let are_too_few = !facts.may_have_gone_on(&unknown, positions);
        are_too_few && facts.has_listened()
            || positions
                .all()
                .any(|(_, p)| vouches(facts, p) && p.is_unbooted)
    }

    /// Says for whom a leader waits.
    pub(super) fn concern(&self, facts: &Facts, positions: &Positions) -> Option<Finding> {
        if !facts.is_held_back() || facts.leads.is_none() {
            return None;
        }
        let (me, unknown) = (facts.me(), unknown(facts, positions));
        // A majority needs no person.
        if facts.is_most_members(&positions.present(facts)) && facts.state.continues() {
            return None;
        }
        let node = unknown
            .iter()
            .find(|node| facts.is_gone(node) && positions.confirmed_by(facts, node).is_none())?;
        let what = format!(
            "{me} has booted, and starts nothing because {} may have gone on without it",
            names(&unknown)
        );
        let next = format!(
            "start those nodes or repair the network; if you have seen that all of them are off, run for each, within a minute: stonith_admin --confirm {node}"
        );
        Some(finding(ABSENT, node, LASTING_MS, what, next).hidden())
    }
}

/// Whether a member was in this node's generation after this daemon had started.
fn vouches(facts: &Facts, position: &Position) -> bool {
    !is_foreign(facts.raft.term, position.term)
        && position.hears.get(facts.me()) == Some(&facts.run())
}

/// The members that may be in a later generation.
fn unknown(facts: &Facts, positions: &Positions) -> BTreeSet<NodeName> {
    let others = facts
        .state
        .members
        .keys()
        .filter(|node| *node != facts.me());
    others
        .filter(|node| !positions.of(node).is_some_and(|p| vouches(facts, p)))
        .cloned()
        .collect()
}

impl Facts {
    /// Whether this node must not serve, because the others may have begun a generation without it.
    pub(crate) fn is_held_back(&self) -> bool {
        !self.boot_guard.is_lifted
            && self.state.lineage.may_continue()
            && !broken::is(Breakage::MinorityServesAfterABoot)
    }

    /// The members that this log has left out. Theirs may give them a quorum, so a person may have let them go on. One of two
    /// members never has such a log.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = &NodeName> {
        let left_out = self.state.lineage.left_out();
        left_out.filter(|node| {
            self.state.members.len() > 2 && !self.is_witness(node) && !self.ignores_quorum()
        })
    }

    /// Whether there may have been a later generation while the nodes that are here were off: of these members, or of suspects.
    /// Release 0.2.0 does not begin a generation for suspects, so nobody waits for that beside it.
    pub(super) fn may_have_gone_on(
        &self,
        absent: &BTreeSet<NodeName>,
        positions: &Positions,
    ) -> bool {
        let are_all_new = positions
            .all()
            .all(|(_, position)| position.spares.is_some());
        self.could_go_on(absent.iter()) && !self.ignores_quorum()
            || are_all_new && self.suspects().next().is_some()
    }

    fn hears_serving_coordinator(&self) -> bool {
        let beat = self
            .coordinator()
            .and_then(|node| self.membership.peer(node)?.beat.as_ref());
        beat.is_some_and(|beat| beat.lease_ms > 0 && !is_foreign(self.raft.term, beat.term))
    }
}
