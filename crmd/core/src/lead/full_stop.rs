//! When all nodes stop together, they keep their votes, so that any majority of them can start the cluster (safety.md, 14).

use crate::{generation::FULL_STOP, ids::NodeName, member::Facts};

/// How long nodes that have left wait for the others. After that they leave one at a time.
const PATIENCE_MS: u64 = 30_000;

/// Since when all nodes have been about to leave.
#[derive(Clone, Debug, Default)]
pub(crate) struct FullStop(Option<u64>);

impl FullStop {
    pub(super) fn step(&mut self, facts: &Facts) {
        let members = &facts.state.members;
        let here = members
            .iter()
            .filter(|(node, m)| m.is_active() || facts.is_present(node));
        let mut nodes = here
            .map(|(node, _)| node)
            .filter(|node| !facts.is_witness(node));
        // The last of two nodes can start alone, which is better.
        let is_meant = members.len() > 2
            && facts.state.lineage.may_continue()
            && (nodes.clone().all(|node| facts.is_leaving(node))
                || nodes.any(|node| announces(facts, node)));
        self.0 = is_meant.then(|| self.0.unwrap_or(facts.ms()));
    }

    /// Whether the voters stay as they are.
    pub(super) fn is_on(&self, facts: &Facts) -> bool {
        self.0
            .is_some_and(|since_ms| facts.ms() < since_ms + PATIENCE_MS)
    }

    /// Whether a node that has left is still needed to commit that the others have.
    pub(super) fn needs_votes(&self, facts: &Facts) -> bool {
        let mut members = facts.state.members.iter();
        self.is_on(facts) && members.any(|(node, m)| m.is_active() && !facts.is_witness(node))
    }
}

fn announces(facts: &Facts, node: &NodeName) -> bool {
    let until = facts
        .status_of(node)
        .and_then(|status| status.attributes.get(FULL_STOP));
    until
        .and_then(|s| s.parse().ok())
        .is_some_and(|until_s: i64| facts.now.wall_s < until_s)
}
