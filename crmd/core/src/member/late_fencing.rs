//! Fencing that has outlasted the term in which this node ordered it. If the node coordinates again, it need not fence a
//! second time.

use crate::{
    input::FenceOutcome,
    invariant::{Checked, ensure},
    member::Facts,
};
use std::collections::BTreeMap;

/// What earlier terms have left, by intent.
#[derive(Clone, Debug, Default)]
pub(crate) struct LateFencing {
    /// The results that are not in the log.
    outcomes: BTreeMap<String, FenceOutcome>,
    /// The deadlines of the orders that have no outcome yet.
    deadlines_ms: BTreeMap<String, u64>,
}

impl LateFencing {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let mut outcomes = self.outcomes.values();
        let holds = outcomes.all(|o| matches!(o, FenceOutcome::Confirmed { .. }));
        ensure(holds, "only confirmations outlast a term")
    }

    /// Takes over from a term that ends.
    pub(crate) fn inherit(
        &mut self,
        proven: impl Iterator<Item = (String, FenceOutcome)>,
        fired: impl Iterator<Item = (String, u64)>,
    ) {
        self.outcomes.extend(proven);
        self.deadlines_ms.extend(fired);
    }

    /// Ends the wait for an order, and keeps its outcome if that is a confirmation.
    pub(crate) fn keep(&mut self, intent: &str, outcome: FenceOutcome) {
        self.deadlines_ms.remove(intent);
        if matches!(outcome, FenceOutcome::Confirmed { .. }) {
            self.outcomes.insert(intent.to_owned(), outcome);
        }
    }

    /// The fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, intent: &str, until_ms: u64) {
        if let Some(deadline_ms) = self.deadlines_ms.get_mut(intent) {
            *deadline_ms = until_ms.max(*deadline_ms);
        }
    }

    pub(crate) fn is_confirmed(&self, intent: &str) -> bool {
        self.outcomes.contains_key(intent)
    }

    /// Hands over the deadline of an order that is still under way, and forgets what the log has settled.
    pub(crate) fn resume(&mut self, facts: &Facts, intent: &str) -> Option<u64> {
        let intents = &facts.state.intents;
        self.deadlines_ms.retain(|i, _| intents.contains_key(i));
        self.outcomes.retain(|i, _| intents.contains_key(i));
        self.deadlines_ms.remove(intent)
    }

    pub(crate) fn take_outcome(&mut self, intent: &str) -> Option<FenceOutcome> {
        self.outcomes.remove(intent)
    }
}
