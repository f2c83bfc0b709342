//! Counts the resources that may be starting on each lost node while fencing is disabled. Each lengthens the wait for that node.
//!
//! Counting reads every history of the node, and the count is needed several times for each input. So it is kept together with
//! what it was derived from, and is used only while that has not changed.

use crate::{
    attributes::DoubtList,
    history,
    invariant::{Checked, ensure},
    member::Facts,
    transition,
};
use cib::Element;
use protocol::ids::{Index, NodeName, Stamp};
use std::collections::BTreeMap;

/// The counts by node.
#[derive(Clone, Debug, Default)]
pub(crate) struct PossibleStarts(BTreeMap<NodeName, Count>);

#[derive(Clone, Debug)]
struct Count {
    starts: u64,
    stamp: Option<Stamp>,
    applied: Index,
    doubts: DoubtList<'static>,
}

impl PossibleStarts {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self.0.keys().all(|n| self.on(facts, n) == count(facts, n));
        ensure(holds, "a kept count of starts equals a new one")
    }

    /// How many resources may be starting on a lost node.
    pub(crate) fn on(&self, facts: &Facts, node: &NodeName) -> u64 {
        self.kept(facts, node).unwrap_or_else(|| count(facts, node))
    }

    /// Returns new counts if one is out of date.
    pub(crate) fn renewed(&self, facts: &Facts) -> Option<Self> {
        let lost = facts.unfenced();
        // A doubt about anything makes the count depend on the histories of all nodes.
        if lost.iter().all(|n| self.kept(facts, n).is_some()) || facts.told_doubts().has_anything()
        {
            return None;
        }
        let counts = lost.into_iter().map(|node| {
            let count = Count {
                starts: self.on(facts, &node),
                stamp: facts.status_of(&node).map(|s| s.stamp.clone()),
                applied: facts.state.applied,
                doubts: facts.told_doubts().into_owned(),
            };
            (node, count)
        });
        Some(Self(counts.collect()))
    }

    fn kept(&self, facts: &Facts, node: &NodeName) -> Option<u64> {
        let count = self.0.get(node)?;
        let is_current = count.stamp.as_ref() == facts.status_of(node).map(|s| &s.stamp)
            && count.applied == facts.state.applied
            && count.doubts == facts.told_doubts();
        is_current.then_some(count.starts)
    }
}

/// A node tells of a start before it has worked out what that means for its stops, so reported starts count too.
fn count(facts: &Facts, node: &NodeName) -> u64 {
    let histories = facts
        .status_of(node)
        .into_iter()
        .flat_map(|s| s.resources.values());
    histories.filter(|h| is_coming_up(h)).count() as u64 + facts.unseen_starts_on(node)
}

fn is_coming_up(history: &Element) -> bool {
    let mut operations = history::pending(history).filter_map(|e| e.attr("operation"));
    operations.any(transition::brings_up)
}
