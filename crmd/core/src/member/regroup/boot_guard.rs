//! Keeps a node that has booted from serving until it knows that no majority has gone on without it (safety.md, 34).
//!
//! Such a majority fences every other member first. So once this is known, it holds until the next boot.

use super::{positions::Positions, reconcile};
use crate::{
    broken::{self, Breakage},
    generation::{ABSENT, Position, is_foreign},
    ids::NodeName,
    member::{
        Facts,
        concerns::{Finding, LASTING_MS, finding},
        takeover::names,
    },
};
use std::collections::BTreeSet;

/// Whether this run of the daemon knows that its generation is the present one.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootGuard {
    is_lifted: bool,
}

impl BootGuard {
    pub(super) fn lift(&mut self) {
        self.is_lifted = true;
    }

    pub(super) fn may_lift(&self, facts: &Facts, positions: &Positions) -> bool {
        if self.is_lifted {
            return false;
        }
        if facts.is_unbooted() || facts.has_lease() || facts.hears_serving_coordinator() {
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
        let are_too_few = !facts.could_go_on(unknown.iter()) || facts.ignores_quorum();
        are_too_few && facts.has_listened()
            || positions
                .all()
                .any(|(_, p)| vouches(facts, p) && p.is_unbooted)
            || unknown
                .iter()
                .all(|node| positions.confirmed_by(node).is_some())
    }

    /// Says for whom a leader waits.
    pub(super) fn concern(&self, facts: &Facts, positions: &Positions) -> Option<Finding> {
        if !facts.is_held_back() || facts.leads.is_none() {
            return None;
        }
        let (me, unknown) = (facts.me(), unknown(facts, positions));
        let node = unknown
            .iter()
            .find(|node| facts.is_gone(node) && positions.confirmed_by(node).is_none())?;
        let what = format!(
            "{me} has booted, and starts nothing because {} may have gone on without it",
            names(&unknown)
        );
        let next = format!(
            "start those nodes or repair the network; if you have seen that all of them are off, run for each: stonith_admin --confirm {node}"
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

    fn hears_serving_coordinator(&self) -> bool {
        let beat = self
            .coordinator()
            .and_then(|node| self.membership.peer(node)?.beat.as_ref());
        beat.is_some_and(|beat| beat.lease_ms > 0 && !is_foreign(self.raft.term, beat.term))
    }
}
