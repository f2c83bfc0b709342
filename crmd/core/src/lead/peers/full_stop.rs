//! Notices that the whole cluster is about to stop (safety.md, 14).
//!
//! Where votes are kept, that is so when the nodes that stay are no majority. The leaving nodes then lend their votes until the others
//! have followed `no-quorum-policy`. Elsewhere it is so when all nodes stop together. They then keep their votes, so that any majority
//! of them can start the cluster.

use super::departures;
use crate::member::Facts;
use protocol::{
    electorate::Majority,
    ids::{NodeName, RaftId},
    request::FULL_STOP,
    standing::Standing,
};
use scheduler::NoQuorum;

/// How long nodes that have left wait for the others. After that they leave one at a time.
const WAIT_MS: u64 = 30_000;

/// Whether the cluster is about to stop.
#[derive(Clone, Debug, Default)]
pub(crate) struct FullStop {
    /// Since when all nodes have been about to leave, where votes are not kept.
    since_ms: Option<u64>,
    ends_quorum: bool,
    /// The quorum would end, but a member is being removed, and fewer votes may do afterwards.
    awaits_removal: bool,
}

impl FullStop {
    /// Returns whether [`Self::ends_quorum`] has changed.
    pub(in crate::lead) fn step(&mut self, facts: &Facts) -> bool {
        let members = facts.state.full_members();
        let keeps_votes = facts.quorum().keeps_votes();
        let are_too_few = keeps_votes
            && (self.ends_quorum
                || members
                    .keys()
                    .any(|node| facts.is_present(node) && facts.is_leaving(node)))
            && !majority_stays(facts);
        self.awaits_removal = are_too_few && departures::is_any_under_way(facts);
        let ends_quorum = are_too_few && !self.awaits_removal;
        let here = members
            .iter()
            .filter(|(node, m)| m.is_active() || facts.is_present(node));
        let mut nodes = here
            .map(|(node, _)| node)
            .filter(|node| !facts.is_witness(node));
        // The last of two nodes can start alone, which is better.
        let is_meant = members.len() > 2
            && !keeps_votes
            && facts.state.lineage.may_continue()
            && (nodes.clone().all(|node| facts.is_leaving(node))
                || nodes.any(|node| announces(facts, node)));
        self.since_ms = is_meant.then(|| self.since_ms.unwrap_or(facts.ms()));
        std::mem::replace(&mut self.ends_quorum, ends_quorum) != ends_quorum
    }

    /// Whether nodes are leaving, or have just left, without which the others have no quorum.
    pub(in crate::lead) fn ends_quorum(&self) -> bool {
        self.ends_quorum
    }

    /// Whether the nodes that stop lend their votes until a member is removed.
    pub(in crate::lead) fn awaits_removal(&self) -> bool {
        self.awaits_removal
    }

    /// Whether the scheduler is to decide as if the quorum were gone already. Resources that the policy leaves running are better
    /// moved to the nodes that stay, and `fence` would ask for the nodes to be fenced. A lost node is fenced first: the scheduler
    /// orders that only with a quorum, and the stops wait for it.
    pub(in crate::lead) fn anticipates_loss(&self, facts: &Facts) -> bool {
        let is_unclean = |node| facts.standing(node) == Standing::Unclean;
        self.ends_quorum
            && matches!(facts.options.no_quorum, NoQuorum::Stop | NoQuorum::Demote)
            && !(facts.options.fencing && facts.state.members.keys().any(is_unclean))
    }

    /// Whether the voters stay as they are.
    pub(in crate::lead) fn is_on(&self, facts: &Facts) -> bool {
        self.since_ms
            .is_some_and(|since_ms| facts.ms() < since_ms + WAIT_MS)
    }

    /// Whether a node that has left is still needed to commit that the others have.
    pub(in crate::lead) fn needs_votes(&self, facts: &Facts) -> bool {
        let mut members = facts.state.full_members().iter();
        self.is_on(facts) && members.any(|(node, m)| m.is_active() && !facts.is_witness(node))
    }
}

fn majority_stays(facts: &Facts) -> bool {
    let stays = |id: &RaftId| {
        let name = facts.state.name_of(*id);
        name.is_some_and(|node| {
            !facts.is_leaving(node) && !facts.leaving().departs(node) && is_around(facts, node)
        })
    };
    let mut sets = facts.raft.voters.iter();
    sets.all(|set| Majority::holds(set, stays))
}

/// Whether a member can vote. A daemon that is away for a moment counts, unless it has left.
pub(super) fn is_around(facts: &Facts, node: &NodeName) -> bool {
    let has_left = facts.state.members.get(node).is_some_and(|m| m.left);
    facts.is_present(node) || facts.roster().may_return(node) && !has_left
}

fn announces(facts: &Facts, node: &NodeName) -> bool {
    let until = facts
        .status_of(node)
        .and_then(|status| status.attributes.get(FULL_STOP));
    until
        .and_then(|s| s.parse().ok())
        .is_some_and(|until_s: i64| facts.now.wall_s < until_s)
}
