//! Decides whether another member's log may replace a lost one (safety.md, 41).
//!
//! The lost log has acknowledged entries, and a leader may have counted that, or may still do so. So a copy must hold every such
//! entry that is or can become committed. The lost log has also voted, and the node must not vote in those terms again.

use crate::{
    log_store::Terms,
    raft_types::{LogId, Vote},
};
use protocol::ids::{Index, RaftId, Term};
use std::collections::BTreeSet;

/// Where a member's running Raft stood after this node had lost its log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    pub(super) id: RaftId,
    pub(super) vote: Vote,
    pub(super) last: LogId,
}

/// Why there is no good copy.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Lack {
    #[error("this node knows no other member")]
    Alone,
    #[error("no other member answers")]
    NoAnswer,
    #[error("{0} gave no copy: {1}")]
    NoCopy(String, String),
    #[error("the members that answer have older logs than this node had")]
    Older,
    #[error("this node was the only voter, and may have had changes that nobody else has")]
    OnlyVoter,
    #[error("not all other voters answer, and one of them may have changes that the rest lack")]
    VotersMissing,
    #[error("the terms of the log are lost too, and no other member leads")]
    NoLeader,
}

impl Standing {
    /// The best source has the highest rank. Members answer one after the other, so a follower may seem to be ahead of its leader.
    pub(super) fn rank(&self) -> (Term, bool, Index) {
        (self.last_term(), self.leads(), self.last.index)
    }

    /// A leader that has restarted may have lost entries, and no longer says that its vote is committed.
    fn leads(&self) -> bool {
        self.vote.committed && self.vote.leader_id.voted_for == self.id
    }

    fn last_term(&self) -> Term {
        self.last.committed_leader_id().term
    }
}

/// Judges the log of `source`, which has the highest rank among the `answers`, and these voters. `own` are the terms that the
/// lost log had reached, if they are known. Returns the term up to which this node may have voted.
pub(super) fn judge(
    me: RaftId,
    own: Option<Terms>,
    source: Standing,
    voters: &[BTreeSet<RaftId>],
    answers: &[Standing],
) -> Result<Term, Lack> {
    let term = source.vote.leader_id.term;
    let Some(own) = own else {
        // Without a leader, this node may have taken over unknown to the others.
        let is_newest = answers
            .iter()
            .all(|other| other.vote.leader_id.term <= term);
        if !source.leads() || !is_newest {
            return Err(Lack::NoLeader);
        }
        return all_have_answered(me, voters, answers).map(|()| term);
    };
    if source.last_term() < own.entry {
        return Err(Lack::Older);
    }
    // A leader has all that was committed before its term, and all that it has sent.
    if !source.leads() {
        all_have_answered(me, voters, answers)?;
    }
    Ok(term.max(own.vote))
}

/// Checks that nothing can have been committed without one of those that have answered.
fn all_have_answered(
    me: RaftId,
    voters: &[BTreeSet<RaftId>],
    answers: &[Standing],
) -> Result<(), Lack> {
    if voters.is_empty() || voters.iter().any(|set| set.iter().all(|id| *id == me)) {
        return Err(Lack::OnlyVoter);
    }
    let has_answered = |id: &RaftId| *id == me || answers.iter().any(|other| other.id == *id);
    match voters.iter().flatten().all(has_answered) {
        true => Ok(()),
        false => Err(Lack::VotersMissing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: RaftId = 1;

    /// A member that follows `leader` in `term`, and has its entries up to `index`.
    fn at(id: RaftId, term: Term, leader: RaftId, index: Index) -> Standing {
        Standing {
            id,
            vote: Vote::new_committed(term, leader),
            last: LogId::new_term_index(term, index),
        }
    }

    /// Returns whose log is taken, and the term of the vote.
    fn taken(
        own: Option<(Term, Term)>,
        voters: &[&[RaftId]],
        answers: &[Standing],
    ) -> Result<(RaftId, Term), Lack> {
        let own = own.map(|(vote, entry)| Terms { vote, entry });
        let voters = Vec::from_iter(voters.iter().map(|set| set.iter().copied().collect()));
        let source = *answers.iter().max_by_key(|answer| answer.rank()).unwrap();
        judge(ME, own, source, &voters, answers).map(|term| (source.id, term))
    }

    #[test]
    fn the_leader_is_enough_and_a_vote_that_it_never_heard_of_is_kept() {
        let (leader, follower) = (at(2, 5, 2, 40), at(3, 5, 2, 41));
        let three: &[&[RaftId]] = &[&[1, 2, 3]];
        assert_eq!(taken(Some((5, 5)), three, &[leader]), Ok((2, 5)));
        assert_eq!(taken(Some((6, 5)), three, &[leader, follower]), Ok((2, 6)));
    }

    #[test]
    fn a_second_failure_is_waited_out() {
        // Node 2 has led, and may have committed entry 41 with this node alone.
        let (three, follower): (&[&[RaftId]], _) = (&[&[1, 2, 3]], at(3, 5, 2, 40));
        let own = Some((5, 5));
        assert_eq!(taken(own, three, &[follower]), Err(Lack::VotersMissing));
        let mut restarted = at(2, 5, 2, 39);
        restarted.vote.committed = false;
        assert_eq!(taken(own, three, &[restarted]), Err(Lack::VotersMissing));
        assert_eq!(taken(own, three, &[restarted, follower]), Ok((3, 5)));
        // Node 3 was cut off, and still believes that it leads.
        assert_eq!(taken(own, three, &[at(3, 4, 3, 30)]), Err(Lack::Older));
    }

    #[test]
    fn one_of_two_takes_the_others_log_unless_it_has_gone_on_alone() {
        let (other, pair): (_, &[&[RaftId]]) = ([at(2, 5, ME, 40)], &[&[1, 2]]);
        assert_eq!(taken(Some((5, 5)), pair, &other), Ok((2, 5)));
        assert_eq!(taken(Some((900, 900)), pair, &other), Err(Lack::Older));
        let leaving: &[&[RaftId]] = &[&[1, 2], &[1]];
        assert_eq!(taken(Some((5, 5)), leaving, &other), Err(Lack::OnlyVoter));
    }

    #[test]
    fn without_its_terms_a_node_needs_a_leader_and_all_voters() {
        let (leader, follower) = (at(2, 5, 2, 40), at(3, 5, 2, 40));
        let three: &[&[RaftId]] = &[&[1, 2, 3]];
        assert_eq!(taken(None, three, &[leader, follower]), Ok((2, 5)));
        assert_eq!(taken(None, three, &[leader]), Err(Lack::VotersMissing));
        let candidate = Standing {
            vote: Vote::new(6, 3),
            ..follower
        };
        let standing = [leader, candidate];
        assert_eq!(taken(None, three, &standing), Err(Lack::NoLeader));
        let other = [at(2, 5, ME, 40)];
        assert_eq!(taken(None, &[&[1, 2]], &other), Err(Lack::NoLeader));
    }
}
