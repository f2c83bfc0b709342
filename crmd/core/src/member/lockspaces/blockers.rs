//! Times what blocks a lockspace although no member is lost (safety.md, 52).
//!
//! Every member keeps these times, because a coordinator that is to be fenced hands over first, and its successor must not wait again.

use super::reports;
use crate::member::Facts;
use protocol::{ids::NodeName, lockspaces::Epoch};
use std::collections::{BTreeMap, BTreeSet};

/// How long a member that is heard may take to stop a lockspace, unless twice the failure timeout is longer.
const BARRIER_MS: u64 = 60_000;

/// The same for two kernels that cannot reach each other.
const CUT_MS: u64 = 30_000;

/// Something that only a fencing ends, if it lasts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The node has not stopped this lockspace for this epoch.
    Late(NodeName, String, Epoch),
    /// This file system has withdrawn on the node.
    Withdrawn(NodeName, String),
    /// The kernels of two nodes cannot reach each other. The names are in alphabetical order.
    Cut([NodeName; 2]),
}

/// The present faults, each with the time at which it has lasted too long.
#[derive(Clone, Debug, Default)]
pub(crate) struct Blockers(BTreeMap<Fault, u64>);

impl Blockers {
    /// Without a lease, this node may not know the latest epoch, so the times begin anew.
    pub(crate) fn step(&mut self, facts: &Facts) {
        let mut found = faults(facts);
        found.retain(|_| facts.has_lease());
        self.0.retain(|fault, _| found.contains(fault));
        for fault in found {
            let least_ms = 2 * facts.membership.failure_timeout_ms();
            let patience_ms = match fault {
                Fault::Late(..) => BARRIER_MS.max(least_ms),
                Fault::Withdrawn(..) => 0,
                Fault::Cut(_) => CUT_MS.max(least_ms),
            };
            self.0.entry(fault).or_insert(facts.ms() + patience_ms);
        }
    }

    pub(crate) fn deadline(&self, now_ms: u64) -> Option<u64> {
        self.0.values().copied().filter(|ms| *ms > now_ms).min()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Fault> + Clone {
        self.0.keys()
    }

    pub(crate) fn overdue(&self, now_ms: u64) -> impl Iterator<Item = &Fault> {
        let all = self.0.iter();
        all.filter_map(move |(fault, ms)| (*ms <= now_ms).then_some(fault))
    }
}

/// Returns the faults of the members that are heard. A lost member is fenced in any case.
fn faults(facts: &Facts) -> BTreeSet<Fault> {
    let (spaces, reports) = (&facts.state.lockspaces, reports(facts));
    let counts = |node: &NodeName| {
        facts.is_present(node)
            && facts
                .state
                .members
                .get(node)
                .is_some_and(|it| it.is_active())
    };
    let mut found = BTreeSet::new();
    for (name, space) in spaces.all() {
        // A node that has reported its stop or its departure only waits for the log.
        let has_answered = |node: &NodeName| {
            let presence = reports.get(node).map(|it| it.spaces.get(name));
            presence.is_some_and(|it| {
                it.is_none_or(|it| it.stop.is_some_and(|stop| stop.epoch == space.epoch))
            })
        };
        let late = space
            .awaited()
            .filter(|node| counts(node) && !has_answered(node));
        found.extend(late.map(|node| Fault::Late(node.clone(), name.clone(), space.epoch)));
    }
    for (node, report) in reports.iter().filter(|(node, _)| counts(node)) {
        let withdrawn = report.troubles.withdrawn.iter();
        found.extend(withdrawn.map(|name| Fault::Withdrawn((*node).clone(), name.clone())));
        let peers = report.troubles.unreachable.iter();
        for peer in peers.filter(|peer| counts(peer) && spaces.include(peer)) {
            let mut ends = [(*node).clone(), peer.clone()];
            ends.sort();
            found.insert(Fault::Cut(ends));
        }
    }
    found
}
