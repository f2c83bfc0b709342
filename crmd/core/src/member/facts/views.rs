//! The narrow views of the facts that fencing and the change of view are given. This file only selects; the parts decide.

use super::Facts;
use crate::member::{
    fencing::{
        access::Access,
        evidence::Proofs,
        fence_loop::FenceLoops,
        history::FenceHistory,
        own_orders::Sender,
        pauses::ActivePauses,
        policy::Policy,
        power::{self, Scope},
        sbd::Sbd,
        watchdog, wiring,
    },
    peers::roster::Roster,
    quorum::Quorum,
};
use cib::fencing::Action;
use scheduler::NoQuorum;

impl Facts {
    pub(crate) fn roster(&self) -> Roster<'_> {
        Roster {
            identity: &self.identity,
            settings: &self.settings,
            now_ms: self.now.mono_ms,
            woke_ms: self.woke_ms,
            members: &self.state.members,
            witnesses: &self.state.witnesses,
            membership: &self.membership,
            hearsay: &self.hearsay,
        }
    }

    pub(crate) fn quorum(&self) -> Quorum<'_> {
        Quorum {
            roster: self.roster(),
            log: &self.state,
            raft: &self.raft,
            every_side_serves: !self.options.fencing && self.options.no_quorum == NoQuorum::Ignore,
            may_heed_quorum_soon: self
                .pending_change()
                .is_some_and(|change| change.heeds_quorum),
        }
    }
}

// For fencing.
impl Facts {
    pub(crate) fn fencing_policy(&self) -> Policy {
        let options = &self.options;
        Policy {
            is_enabled: options.fencing,
            may_fence_alone: self.unmanaged.lets_fence(options)
                && self
                    .pending_change()
                    .is_none_or(|change| change.allows_shots),
            relies_on_watchdogs: options.fencing && options.watchdog_timeout_ms != 0,
            action: Action::of(options.fencing_action),
            timeout_ms: u64::try_from(options.fencing_timeout_ms).unwrap_or(0),
        }
    }

    pub(crate) fn proofs(&self) -> Proofs<'_> {
        Proofs {
            roster: self.roster(),
            evidence: &self.evidence,
            devices: &self.devices,
        }
    }

    pub(crate) fn pauses(&self) -> ActivePauses<'_> {
        ActivePauses {
            now_ms: self.ms(),
            logged: &self.state.pauses,
            ends: &self.pause_ends,
        }
    }

    pub(crate) fn fence_history(&self) -> FenceHistory<'_> {
        FenceHistory::new(&self.state, &self.clocks, self.now.wall_s)
    }

    pub(crate) fn fence_loops(&self) -> FenceLoops<'_> {
        FenceLoops {
            history: self.fence_history(),
            delay_ms: self.settings.fence_loop_delay_ms,
        }
    }

    pub(crate) fn access(&self) -> Access<'_> {
        Access {
            roster: self.roster(),
            devices: &self.devices,
            statuses: self.statuses(),
            history: self.fence_history(),
            cut_off: &self.state.cut_off,
            is_own_lost: self.own_access.is_lost(),
        }
    }

    pub(crate) fn sbd(&self) -> Sbd<'_> {
        Sbd {
            roster: self.roster(),
            devices: &self.devices,
            statuses: self.statuses(),
            logged: &self.state.sbd,
        }
    }

    pub(crate) fn sender(&self) -> Sender<'_> {
        Sender {
            roster: self.roster(),
            term: self.executor.term(),
            timeout_ms: self.fencing_policy().timeout_ms,
        }
    }

    pub(crate) fn for_wiring(&self) -> wiring::Observed<'_> {
        wiring::Observed {
            roster: self.roster(),
            devices: &self.devices,
            logged: &self.state.blamed,
        }
    }

    /// The coordinator watches the power of all nodes. Other voters watch the coordinator's, or that of all if they may find
    /// themselves in a half.
    pub(crate) fn for_power(&self) -> power::Observed<'_> {
        let scope = match &self.obeyed {
            _ if self.leads.is_some() => Scope::Everybody,
            _ if !self.raft.may_vote(self.identity.member.raft_id) => Scope::Nobody,
            Some((_, name)) if name != self.me() && !self.raft.is_even() => {
                Scope::Coordinator(name)
            }
            // A node that has just handed over the lead does not obey anyone yet.
            _ => Scope::Everybody,
        };
        power::Observed {
            proofs: self.proofs(),
            sbd: self.sbd(),
            pauses: self.pauses(),
            policy: self.fencing_policy(),
            scope,
        }
    }

    pub(crate) fn for_watchdog(&self) -> watchdog::Observed<'_> {
        let (quorum, life) = (self.quorum(), &self.identity.life);
        let intent = self.state.intent_against(self.me());
        watchdog::Observed {
            roster: self.roster(),
            published: self.own.status().published(),
            is_declared_down: self.own_life_ended(),
            is_being_fenced: self.fencing_policy().relies_on_watchdogs
                && intent.is_some_and(|(_, intent)| intent.life_number >= life.number),
            fed_until_ms: self.lease_until().unwrap_or(0) + self.watchdog_grace_ms(),
            may_be_taken_for_reset: !quorum.votes_alone()
                && !watchdog::is_released_from_promise(&quorum, self.me(), life)
                && !self.is_one_of_pair(),
        }
    }
}
