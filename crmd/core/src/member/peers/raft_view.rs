//! What the core knows about Raft: who leads and who votes. The shell runs Raft itself.

use protocol::ids::{Index, NodeName, RaftId, Term};
use std::collections::BTreeSet;

/// The last state that Raft reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Raft {
    pub(crate) term: Term,
    pub(crate) leader: Option<NodeName>,
    /// One set, or two while the membership is changing.
    pub(crate) voters: Vec<BTreeSet<RaftId>>,
    pub(crate) learners: BTreeSet<RaftId>,
    /// The voters in the last membership entry of the log, committed or not.
    pub(crate) in_log: Vec<BTreeSet<RaftId>>,
    /// The term and index of the last entry.
    pub(crate) log_end: (Term, Index),
}

impl Raft {
    /// Whether Raft runs. Before it does, entries are only replayed from this node's own log, and are old news.
    pub(crate) fn has_started(&self) -> bool {
        self.term > 0
    }

    /// Whether a member votes now and will after a change in progress.
    pub(crate) fn votes(&self, id: RaftId) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|set| set.contains(&id))
    }

    /// Whether a member votes in any set.
    pub(crate) fn may_vote(&self, id: RaftId) -> bool {
        self.voters.iter().any(|set| set.contains(&id))
    }

    /// Whether the end of the log names this member as the only voter.
    pub(crate) fn has_only_voter(&self, id: RaftId) -> bool {
        !self.in_log.is_empty() && self.in_log.iter().all(|set| set.iter().eq([&id]))
    }

    /// Whether the voters can be parted into two halves.
    pub(crate) fn is_even(&self) -> bool {
        self.voters.iter().any(|set| set.len().is_multiple_of(2))
    }

    /// Whether there are more than two voters.
    pub(crate) fn is_more_than_pair(&self) -> bool {
        self.voters.iter().any(|set| set.len() > 2)
    }

    /// Whether exactly these members vote and no change is in progress.
    pub(crate) fn is_settled(&self, voters: &BTreeSet<RaftId>) -> bool {
        matches!(self.voters.as_slice(), [set] if set == voters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn while_the_membership_changes_only_who_is_in_both_sets_votes_for_certain() {
        let changing = Raft {
            voters: vec![[1, 2, 3].into(), [1, 2, 4, 5].into()],
            ..Raft::default()
        };
        let certain: Vec<RaftId> = (1..=6).filter(|id| changing.votes(*id)).collect();
        assert_eq!(certain, [1, 2]);
        let perhaps: Vec<RaftId> = (1..=6).filter(|id| changing.may_vote(*id)).collect();
        assert_eq!(perhaps, [1, 2, 3, 4, 5]);
        assert!(!changing.is_settled(&[1, 2, 3].into()));
        assert!(!Raft::default().votes(1));
    }
}
