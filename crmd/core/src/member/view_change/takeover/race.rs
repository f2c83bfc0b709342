//! The race: which half fences first, and how long the other one waits (safety.md, 19). Nothing here has any state.

use super::{Half, turn::ECHO_MAX_MS};
use crate::{
    entry::Worth,
    member::{
        fencing::{
            evidence::Proofs, own_access::OwnAccess, pauses::ActivePauses, policy::Policy,
            power::Readiness,
        },
        peers::roster::Roster,
        quorum::Quorum,
    },
    membership::Peer,
    state::Replicated,
    status::Statuses,
};
use protocol::{
    ids::{Index, NodeName},
    settings::Settings,
};
use std::collections::BTreeMap;

/// Covers how much later than the other a node may notice the same cut, twice.
const MARGIN_MS: u64 = 3_000;

/// What a half knows that has lost the other.
#[derive(Clone, Debug)]
pub(crate) struct Race<'a> {
    pub(crate) half: Half,
    pub(crate) roster: Roster<'a>,
    pub(crate) quorum: Quorum<'a>,
    pub(crate) statuses: Statuses<'a>,
    pub(crate) proofs: Proofs<'a>,
    pub(crate) pauses: ActivePauses<'a>,
    pub(crate) policy: Policy,
    /// The option `priority-fencing-delay`.
    pub(crate) priority_delay_ms: i64,
    /// The fence devices of each node of the other half.
    pub(crate) devices: BTreeMap<NodeName, RivalDevices>,
    /// This node has had no link since it last heard the other half.
    pub(crate) was_unplugged: bool,
    /// The other half could take this node's access away, and leave it running.
    pub(crate) has_access_to_lose: bool,
    pub(crate) own_access: &'a OwnAccess,
}

/// How the fence devices of a lost node answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RivalDevices {
    /// When they may be used. `None`: they do not answer.
    pub(crate) readiness: Option<Readiness>,
    /// They used to answer, but have left the last question unanswered.
    pub(crate) are_deaf: bool,
}

impl Race<'_> {
    pub(super) fn has_proven_all(&self) -> bool {
        self.half
            .rivals
            .iter()
            .all(|n| self.proofs.is_proven_down(n))
    }

    /// When the other half may have lost this node, if this node has stood still since that half last acknowledged it.
    /// It has then counted the silence anew, and the other half cannot know.
    pub(super) fn lost_while_stalled_ms(&self) -> Option<u64> {
        let echo_ms = |n: &NodeName| self.roster.membership.peer(n)?.beat.as_ref()?.echo_ms;
        let heard_ms = self.half.rivals.iter().filter_map(echo_ms).max()?;
        (heard_ms < self.roster.woke_ms)
            .then(|| heard_ms + self.roster.membership.failure_timeout_ms())
    }

    /// When this half may fence the other. A pause for any voter applies to all: otherwise the node that is not to be
    /// fenced would fence the one that serves.
    pub(super) fn fencing_of_halves_returns_ms(&self) -> u64 {
        let voters = self
            .half
            .rivals
            .iter()
            .chain(&self.half.with)
            .chain([self.roster.me()]);
        let ends = voters.map(|n| self.pauses.fencing_returns_ms(n));
        ends.max().unwrap_or(0)
    }

    /// Whether the other half has had its turn, and the devices have yet to say whether it has taken this node's access away.
    pub(super) fn may_have_lost_race(&self, due_ms: u64) -> bool {
        self.has_access_to_lose && self.turn_ms() > 0 && !self.own_access.is_checked_since(due_ms)
    }

    /// Whether nothing is left on a lost node that could fence anyone.
    pub(super) fn refuses(&self, rival: &NodeName) -> bool {
        self.roster
            .membership
            .peer(rival)
            .is_some_and(Peer::refuses)
    }

    /// Whether the other side is no longer a half, and so fences nobody.
    pub(super) fn is_out(&self) -> bool {
        let is_out = |n: &NodeName| {
            self.refuses(n) || self.half.rivals.len() > 1 && self.proofs.is_proven_down(n)
        };
        self.half.rivals.iter().any(is_out)
    }

    /// How long this half waits before it fences the other, which may be up and about to fence this one.
    pub(super) fn turn_ms(&self) -> u64 {
        if self.is_out() {
            return 0;
        }
        let mut rivals = self.half.rivals.iter();
        let is_agreed = rivals
            .all(|n| self.statuses.published(n).preference() == Some(preference(self.quorum.log)));
        let turns_ms = match (is_agreed, self.is_preferred()) {
            (true, true) => return 0,
            (true, false) => self.agreed_turn_ms(),
            // The preference has just changed, and one of the two may not know it yet.
            (false, _) => (2 + u64::from(!self.has_first_voter())) * self.one_turn_ms(),
        };
        // If this daemon has restarted behind the cut, the other half has begun to count only after waiting for it.
        let has_met = self
            .half
            .rivals
            .iter()
            .any(|n| self.roster.identity_of(n).is_some());
        let grace_ms = if has_met {
            0
        } else {
            self.roster.settings.daemon_grace_ms
        };
        turns_ms + self.extra_delay_of_rivals_ms() + grace_ms + self.tolerance_lead_ms()
    }

    /// How much later than usual the other half has said that it will act.
    pub(super) fn extra_delay_of_rivals_ms(&self) -> u64 {
        let most_ms = ECHO_MAX_MS + self.roster.settings.failure_timeout_max_ms;
        let said = self
            .half
            .rivals
            .iter()
            .map(|n| self.statuses.published(n).extra_delay_ms());
        said.map(|ms| ms.unwrap_or(most_ms)).max().unwrap_or(0)
    }

    /// While the stall tolerance changes, the other half may tolerate silence for this much longer.
    pub(super) fn tolerance_lead_ms(&self) -> u64 {
        self.roster.membership.longest_timeout_ms() - self.roster.membership.failure_timeout_ms()
    }

    /// The time that a half is given to fence the other.
    pub(super) fn one_turn_ms(&self) -> u64 {
        let delay_ms = match u64::try_from(self.priority_delay_ms) {
            Ok(set_ms) if set_ms > 0 => set_ms,
            _ => self.roster.settings.takeover_delay_ms,
        };
        let preferred = self.quorum.log.preferred.as_ref();
        let measured_ms = preferred.map_or(0, |p| 2 * p.slowest_ms);
        delay_ms.max(measured_ms).max(self.least_turn_ms())
    }

    /// By how much the configured delays of a pair's devices differ. That says how much time the devices need.
    fn head_start_ms(&self) -> u64 {
        let rival = self.half.rivals.first();
        let rival = rival.filter(|_| self.half.with.is_empty());
        let start = rival.and_then(|n| self.quorum.log.delays.head_start(self.roster.me(), n));
        start.map_or(0, |(_, ms)| ms)
    }

    /// The shortest turn that leaves the preferred node its head start.
    fn least_turn_ms(&self) -> u64 {
        match self.head_start_ms() {
            0 => 0,
            ms => ms + MARGIN_MS,
        }
    }

    /// How late the preferred half may still fence in its turn.
    pub(super) fn leeway_ms(&self) -> u64 {
        let turn_ms = self.agreed_turn_ms();
        (turn_ms / 2).min(turn_ms - self.head_start_ms())
    }

    /// Whether the log prefers this half: it runs more, or as much and has the preferred node.
    fn is_preferred(&self) -> bool {
        let Some(preferred) = &self.quorum.log.preferred else {
            return self.has_first_voter();
        };
        let weigh = |side: Vec<&NodeName>| {
            let worth = side.iter().filter_map(|n| preferred.worth.get(*n));
            (
                worth.copied().sum::<Worth>(),
                side.contains(&&preferred.node),
            )
        };
        let ours = weigh(self.half.with.iter().chain([self.roster.me()]).collect());
        let theirs = weigh(self.half.rivals.iter().collect());
        ours > theirs || ours == theirs && self.has_first_voter()
    }

    /// Whether the voter with the lowest Raft id is in this half.
    fn has_first_voter(&self) -> bool {
        let mut ours = self.roster.raft_ids_of(&self.half.with);
        ours.insert(self.roster.identity.member.raft_id);
        ours.first() < self.roster.raft_ids_of(&self.half.rivals).first()
    }

    /// The time that the preferred half is given if both halves know the same preference entry, and so the same times. A
    /// delay that somebody has set is never shortened.
    pub(super) fn agreed_turn_ms(&self) -> u64 {
        let (settings, whole_ms) = (self.roster.settings, self.one_turn_ms());
        let is_set = self.priority_delay_ms > 0
            || settings.takeover_delay_ms != Settings::default().takeover_delay_ms;
        let mut pair = self.half.rivals.iter().chain([self.roster.me()]);
        let is_measured = pair.all(|node| {
            self.quorum
                .log
                .fence_times
                .agreed_ms(self.proofs.devices, node)
                .is_some()
        });
        match &self.quorum.log.preferred {
            Some(preferred) if is_measured && !is_set && self.half.with.is_empty() => {
                // The preferred node fires only when its device has answered, which may be after the loss.
                let lost_ms = self.roster.membership.failure_timeout_ms();
                let asks_ms = settings.power_timeout_ms.saturating_sub(lost_ms);
                let needed_ms = 2 * preferred.slowest_ms + MARGIN_MS + asks_ms;
                whole_ms.min(needed_ms.max(self.least_turn_ms()))
            }
            _ => whole_ms,
        }
    }
}

/// The index of the latest preference entry in a log, or 0.
pub(super) fn preference(log: &Replicated) -> Index {
    log.preferred.as_ref().map_or(0, |p| p.index)
}
