//! What this node may do: the one place where the findings of the detectors are combined (safety.md, 18, 21 and 34).
//!
//! `split_brain`, `sides`, `boot_guard`, the quarantine and the feature level each find a [`Restraint`]. [`TABLE`] says what each forbids. A permit is
//! necessary, and never enough: a start also needs a lease, and a fencing a reason.

use super::Facts;
use crate::member::view_change::split_brain;
use protocol::{ids::NodeName, level::Level, request::Request};

/// A reason why this node may not do everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Restraint {
    /// Its life has ended because a device or an operator was wrong, it has lost its access, or it gives way to a rival cluster. Its
    /// resources may be running elsewhere by now.
    LifeEnded,
    /// The other side of a person's takeover goes on instead of this one.
    GivesWay,
    /// It seems so while the log is replayed, but that takeover may be long over.
    MayGiveWay,
    /// It coordinates the survivors of a takeover after a boot, and still waits for the removed nodes.
    AsksRemoved,
    /// A member has a cluster that excludes this node, and goes on.
    Refused,
    /// It is the only voter, and is refused, or has just started so that nobody can have refused it yet.
    MayBeExcluded,
    /// Only an operator's word says that the other half is down, and every voter has booted since.
    WordOnly,
    /// It has booted, and the others may have begun a generation without it.
    MayBeLeftOut,
    /// It has booted as the only voter, and has not compared its log with another since.
    DoubtsOwnLog,
    /// It does not trust its copy of the replicated state.
    Quarantined,
    /// The feature level is below those that this program serves, so other members may act on rules that it lacks (safety.md, 30).
    LevelTooLow,
}

/// Something that a restraint can forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    Start,
    Lead,
    Stand,
    TakeOver,
    Fence,
    Change,
    RunOn,
    Lock,
    Manage,
}

/// What each restraint forbids.
const TABLE: [(Restraint, &[Act]); 11] = {
    use {Act::*, Restraint::*};
    [
        (LifeEnded, &[Start, Lead, TakeOver, RunOn, Lock]),
        (
            GivesWay,
            &[Start, Lead, TakeOver, Fence, Change, RunOn, Lock],
        ),
        (MayGiveWay, &[Start, Lead, Fence, Change]),
        (AsksRemoved, &[Start, Lead]),
        (Refused, &[TakeOver]),
        (MayBeExcluded, &[Start, Lead]),
        (WordOnly, &[Start, Lead]),
        (MayBeLeftOut, &[Start, Lead]),
        (DoubtsOwnLog, &[Start, Lead, Stand]),
        (Quarantined, &[Lead, TakeOver]),
        (LevelTooLow, &[Manage, TakeOver]),
    ]
};

/// The answers of [`TABLE`] at one moment. A detector is asked only if its restraint bears on the question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permits<'a>(pub(super) &'a Facts);

impl<'a> Permits<'a> {
    /// Whether it may start resources under a lease, and give leases to others.
    pub(crate) fn may_start(self) -> bool {
        self.may(Act::Start)
    }

    /// Whether it may act as the coordinator.
    pub(crate) fn may_lead(self) -> bool {
        self.may(Act::Lead)
    }

    /// Whether, as the coordinator, it may admit and fence nodes, and start and stop resources.
    pub(crate) fn may_manage(self) -> bool {
        self.may(Act::Manage)
    }

    /// Whether it may stand for election.
    pub(crate) fn may_stand(self) -> bool {
        self.may(Act::Stand)
    }

    /// Whether it may fence the missing voters of its own accord, and go on without them.
    pub(crate) fn may_take_over(self) -> bool {
        self.may(Act::TakeOver)
    }

    /// Whether it may fence on request, without a quorum.
    pub(crate) fn may_fence(self) -> bool {
        self.may(Act::Fence)
    }

    /// Whether it may carry out a request, or pass it on. A node that may change nothing can still take over, and its side can leave.
    pub(crate) fn may_serve(self, request: &Request) -> bool {
        let facts = self.0;
        self.may(Act::Change)
            || match request {
                Request::RemoveMember { node } => !facts.sides.opposes(&facts.for_sides(), node),
                Request::TakeOver { .. } | Request::Depart { .. } | Request::WaitIdle => true,
                _ => false,
            }
    }

    /// Whether it stops its resources at once, whatever `no-quorum-policy` says.
    pub(crate) fn must_stop(self) -> bool {
        !self.may(Act::RunOn)
    }

    /// Whether its kernel may keep the locks of shared file systems (safety.md, 51).
    pub(crate) fn may_lock(self) -> bool {
        self.may(Act::Lock)
    }

    fn may(self, act: Act) -> bool {
        let forbids = |(by, acts): &(Restraint, &[Act])| acts.contains(&act) && self.has(*by);
        !TABLE.iter().any(forbids)
    }

    /// Whether a restraint applies. To decide whether something is allowed, ask for the permit instead.
    pub(crate) fn has(self, restraint: Restraint) -> bool {
        let facts = self.0;
        let (rival, guard) = (&facts.split_brain, &facts.boot_guard);
        match restraint {
            Restraint::LifeEnded => {
                let own = &facts.identity;
                let is_logged = facts.state.members.get(facts.me()).is_some_and(|m| {
                    m.member.raft_id == own.member.raft_id && own.life.number <= m.ended
                });
                is_logged || rival.gives_way() || facts.own_access.is_lost()
            }
            Restraint::GivesWay => {
                (facts.raft.has_started() || facts.identity.is_remote())
                    && self.yields_to_other_side()
            }
            Restraint::Refused => {
                rival.is_refused(&facts.roster()) && !facts.sides.prevails(&facts.for_sides())
            }
            Restraint::Quarantined => facts.state.is_untrusted(),
            // The others are about a node's own log.
            _ if facts.identity.is_remote() => false,
            Restraint::LevelTooLow => facts.state.level() < Level::OLDEST_SERVED,
            Restraint::MayGiveWay => !facts.raft.has_started() && self.yields_to_other_side(),
            Restraint::AsksRemoved => self.asks_removed_until_ms().is_some(),
            Restraint::MayBeExcluded => {
                let quorum = facts.quorum();
                facts.state.full_members().len() > 1
                    && quorum.votes_alone()
                    && (self.has(Restraint::Refused) || !quorum.has_listened())
            }
            Restraint::WordOnly => !self.down_by_word_only().is_empty(),
            Restraint::MayBeLeftOut => guard.may_be_left_out(&facts.quorum()),
            Restraint::DoubtsOwnLog => guard.doubts_own_log(&facts.quorum(), rival.distrusts_log()),
        }
    }

    /// Whether the other side of a takeover goes on instead of this one, as far as the log has been read.
    pub(crate) fn yields_to_other_side(self) -> bool {
        self.0.sides.gives_way(&self.0.for_sides())
    }

    /// When [`Restraint::AsksRemoved`] ends.
    pub(crate) fn asks_removed_until_ms(self) -> Option<u64> {
        let facts = self.0;
        facts.leads?;
        let seen = facts.for_sides();
        facts
            .sides
            .asks_until_ms(&seen, || facts.timeouts().grace_ms())
    }

    /// The nodes of [`Restraint::WordOnly`].
    pub(crate) fn down_by_word_only(self) -> Vec<&'a NodeName> {
        split_brain::down_by_word_only(&self.0.quorum(), &self.0.proofs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_must_stop_or_may_not_start_does_not_lead() {
        for (restraint, acts) in TABLE {
            let implies = |one, other| !acts.contains(&one) || acts.contains(&other);
            assert!(implies(Act::RunOn, Act::Start), "{restraint:?}");
            assert!(implies(Act::RunOn, Act::TakeOver), "{restraint:?}");
            assert!(implies(Act::Start, Act::Lead), "{restraint:?}");
        }
    }
}
