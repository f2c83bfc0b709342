//! Elections.

use super::{
    ELECTION_MS, Output, Raft, Role, Wire,
    store::{Config, Payload},
};
use crmd_core::{
    command::Takeover,
    generation::{self, Founding},
};
use protocol::ids::{Index, RaftId, Term};
use std::sync::Arc;

impl Raft {
    /// Stands for election, or with `pre` first asks whether it would be elected.
    pub(super) fn stand(&mut self, now_ms: u64, pre: bool, overrule: bool) {
        self.rest(now_ms);
        let (_, config) = self.store.config();
        if !config.votes(self.me) {
            return;
        }
        let everybody = config.everybody();
        let mut term = self.store.term + 1;
        if !pre {
            self.adopt(term);
            self.store.voted = Some(self.me);
            term = self.store.term;
        }
        self.role = Role::Candidate {
            pre,
            overrule,
            votes: [self.me].into(),
        };
        let last = self.store.last();
        let me = self.me;
        for to in everybody.into_iter().filter(|id| *id != me) {
            self.send(
                to,
                Wire::Vote {
                    term,
                    last,
                    pre,
                    overrule,
                },
            );
        }
        self.count(now_ms);
    }

    /// Lets this node lead its half of the voters, because the others are proven down. Its term jumps, as with the real one, and
    /// the other voters of its half must vote for it.
    pub(crate) fn take_over(&mut self, now_ms: u64, takeover: Takeover) {
        if !takeover.is_allowed(self.me, &self.store.config().1.voters) {
            return;
        }
        self.ask_side(now_ms, takeover, self.store.term);
    }

    /// The same for the members of a new generation, whoever votes.
    pub(crate) fn found(&mut self, now_ms: u64, founding: Founding) {
        if founding.log_end == self.store.last() {
            let above = generation::first_term(founding.generation).max(self.store.term);
            self.ask_side(now_ms, founding.takeover_by(self.me), above);
        }
    }

    fn ask_side(&mut self, now_ms: u64, takeover: Takeover, above: Term) {
        let leap = self.rng.below(1_000_000);
        self.adopt(above + 1 + leap);
        self.store.voted = Some(self.me);
        self.rest(now_ms);
        let vote = Wire::Vote {
            term: self.store.term,
            last: self.store.last(),
            pre: false,
            overrule: true,
        };
        let missing = takeover.with.clone();
        missing.iter().for_each(|id| self.send(*id, vote.clone()));
        self.role = Role::Forcing { takeover, missing };
        self.force(now_ms);
    }

    /// Forces the membership once no vote is missing. On the only voter, that commits everything in its log.
    fn force(&mut self, now_ms: u64) {
        let takeover = match &self.role {
            Role::Forcing { takeover, missing } if missing.is_empty() => takeover.clone(),
            _ => return,
        };
        let mut learners = self.store.config().1.everybody();
        learners.retain(|id| {
            *id != self.me && !takeover.with.contains(id) && !takeover.down.contains(id)
        });
        let voters = takeover.voters(self.me);
        self.store
            .append(Payload::Config(Config { voters, learners }));
        if !takeover.by_person {
            self.out.push(Output::ForcedOut(takeover.down.clone()));
        }
        for fact in takeover.facts {
            self.store.append(Payload::Fact(Arc::new(fact)));
        }
        if takeover.with.is_empty() {
            self.commit(now_ms, self.store.last().1);
        }
        self.stand(now_ms, false, true);
    }

    pub(super) fn asked_for_vote(
        &mut self,
        now_ms: u64,
        from: RaftId,
        term: Term,
        last: (Term, Index),
        pre: bool,
        overrule: bool,
    ) {
        let lease = self.leads() || self.heard_ms.is_some_and(|at| now_ms < at + ELECTION_MS);
        let kept = lease && !overrule;
        if !pre && term > self.store.term && !kept {
            self.adopt(term);
        }
        let free = pre || self.store.voted.is_none() || self.store.voted == Some(from);
        let in_term = if pre {
            term > self.store.term
        } else {
            term == self.store.term
        };
        let granted = !kept && in_term && free && last >= self.store.last();
        if granted && !pre {
            self.store.voted = Some(from);
            self.rest(now_ms);
        }
        let term = if granted { term } else { self.store.term };
        self.send(from, Wire::VoteReply { term, pre, granted });
    }

    pub(super) fn voted(
        &mut self,
        now_ms: u64,
        from: RaftId,
        term: Term,
        pre: bool,
        granted: bool,
    ) {
        if !granted {
            if term > self.store.term {
                self.adopt(term);
            }
            return;
        }
        let expected = self.store.term + u64::from(pre);
        if let Role::Forcing { missing, .. } = &mut self.role
            && !pre
            && term == expected
        {
            missing.remove(&from);
            return self.force(now_ms);
        }
        if let Role::Candidate {
            pre: asking, votes, ..
        } = &mut self.role
            && *asking == pre
            && term == expected
        {
            votes.insert(from);
            self.count(now_ms);
        }
    }

    fn count(&mut self, now_ms: u64) {
        let Role::Candidate {
            pre,
            overrule,
            votes,
        } = &self.role
        else {
            return;
        };
        if !self.store.config().1.is_quorum(|id| votes.contains(&id)) {
            return;
        }
        if *pre {
            let overrule = *overrule;
            self.stand(now_ms, false, overrule);
        } else {
            self.lead(now_ms);
        }
    }
}
