//! Takeover: half of the voters have lost the other half, so there is no majority to ask. The half that proves the
//! other to be down continues without it (safety.md, 15 to 20). Mostly, each half is one of two nodes.
//!
//! Both may be up, and each may be able to fence the other. The log states in advance which one is preferred, so both
//! agree: the preferred half fences at once, and the other waits until that must have happened. While a node may still
//! take over, it keeps its resources running and starts nothing: anyone who wants to start them elsewhere must first
//! prove this node to be down.

mod half;
mod positions;
mod preference;
mod race;
mod turn;

pub(crate) use half::Half;
pub(crate) use positions::{LogPositions, is_stranded};
pub(crate) use race::{Race, RivalDevices};

use super::{
    Progress,
    founding::{founding, generation_after},
    last_man_standing::larger_half::{self, ProofRelay},
    own_state::OwnState,
};
use crate::{
    attributes::Attribute,
    command::{self, Command, Severity},
    invariant::{Checked, ensure},
    member::{
        Outbox,
        fencing::{evidence::Proofs, lifecycle::Phase, own_orders::AGAIN_MS, pauses::ActivePauses},
        quorum::Quorum,
    },
};
use preference::Weighing;
use protocol::{fencing::Grade, ids::NodeName, view::Alone};
use std::collections::{BTreeMap, BTreeSet};

/// After this time, a command that a device only accepted is no longer expected to take effect.
const ECHO_FORGOTTEN_MS: u64 = 600_000;

/// The state of a takeover: what is being done about the other voters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Takeover {
    /// Since when the other half has been lost.
    since_ms: Option<u64>,
    /// When this node last belonged to a half with other voters. Once that ends, a coordinator needs a moment to reach it.
    in_half_ms: u64,
    /// When to ask Raft (again) for the takeover; `None`: the other half is not proven down.
    next_ms: Option<u64>,
    /// Attempts for which a device only accepted the command, or that hit the next life: how many in a row, and when the last one was.
    echoes: BTreeMap<NodeName, (u32, u64)>,
    pub(crate) relay: ProofRelay,
    pub(crate) weighing: Weighing,
    pub(crate) positions: LogPositions,
}

impl Takeover {
    /// What always holds.
    pub(crate) fn check(&self, now_ms: u64) -> Checked {
        let holds = self.since_ms.max(Some(self.in_half_ms)) <= Some(now_ms);
        ensure(holds, "a takeover counts from a time that has passed")?;
        let holds = self.echoes.values().all(|(times, _)| *times > 0);
        ensure(holds, "only an accepted command delays the next one")
    }

    /// When this node last belonged to a half with other voters.
    pub(crate) fn in_half_ms(&self) -> u64 {
        self.in_half_ms
    }

    /// Notes that a device has reported success. `has_hit_next_life`: its target had come back meanwhile.
    pub(crate) fn note_success(
        &mut self,
        at_ms: u64,
        target: &NodeName,
        grade: Grade,
        took_ms: u64,
        has_hit_next_life: bool,
    ) {
        self.relay.hurry();
        self.weighing.note_fence_time(took_ms);
        if has_hit_next_life || !grade.frees_leadership() {
            let (times, last_ms) = self.echoes.entry(target.clone()).or_default();
            let goes_on = at_ms < *last_ms + ECHO_FORGOTTEN_MS;
            *times = if goes_on { *times + 1 } else { 1 };
            *last_ms = at_ms;
        }
    }

    /// The attributes from which the other voters learn how this node would act in a takeover.
    pub(crate) fn attributes(
        &self,
        quorum: &Quorum<'_>,
        pauses: ActivePauses<'_>,
        has_lease: bool,
        parted: Option<&Half>,
    ) -> [Attribute; 6] {
        let (raft, is_stranded) = (quorum.raft, is_stranded(&quorum.roster, has_lease));
        let next_voters = raft.in_log.last();
        let next_voters =
            next_voters.filter(|next| is_stranded && raft.voters.last() != Some(next));
        [
            Attribute::Preference(race::preference(quorum.log)),
            Attribute::ExtraDelayMs(self.extra_delay_ms(quorum)),
            Attribute::Paused(larger_half::paused_members(&quorum.roster, pauses)),
            Attribute::Applied(is_stranded.then_some(quorum.log.applied)),
            Attribute::NextVoters(next_voters.cloned()),
            Attribute::InHalf(parted.is_some_and(|half| !half.with.is_empty())),
        ]
    }

    /// Stops counting, because this node is in no half that has lost the other. Returns whether the takeover is over.
    /// `half` is its half while it has no lease.
    pub(crate) fn stand_down(
        &mut self,
        quorum: &Quorum<'_>,
        has_lease: bool,
        half: Option<&Half>,
    ) -> bool {
        let roster = &quorum.roster;
        // A node is not back merely because the timing of its silence was restarted.
        let is_back = |half: &Half| half.rivals.iter().any(|n| roster.may_return(n));
        let is_over = has_lease || half.is_some_and(is_back);
        // While a daemon of this half restarts, the other half goes on counting.
        let is_incomplete =
            half.is_some_and(|half| half.with.iter().any(|n| !roster.is_present(n)));
        if is_over {
            (self.since_ms, self.next_ms) = (None, None);
        } else if quorum.raft.is_more_than_pair() && !is_incomplete {
            // The next half may be another one, and the other side counts from then, too.
            self.since_ms = None;
        }
        is_over
    }

    /// Counts the time since the other half was lost. Returns whether this node fences for its half.
    pub(crate) fn count_down(&mut self, race: &Race<'_>, out: &mut Outbox) -> bool {
        let ms = race.roster.ms();
        if !race.half.with.is_empty() {
            self.in_half_ms = ms;
        }
        if self.since_ms.is_none() {
            self.since_ms = Some(ms);
            if !race.has_proven_all() && !race.quorum.ignores_quorum() {
                self.tell_of_takeover(race, out);
            }
        }

        let is_paused =
            larger_half::knows_of_pause(race) || race.fencing_of_halves_returns_ms() > ms;
        if is_paused {
            // Both halves count from the end of the pause, so that only one of them fires first.
            self.since_ms = Some(ms);
        }
        larger_half::rank(&race.roster, &race.half) == 0 && !is_paused && self.is_agreed(race)
    }

    /// Decides whom to fence now, and whether to go on. `may_fire` is the result of [`Self::count_down`].
    pub(crate) fn prove(&mut self, race: &Race<'_>, may_fire: bool, out: &mut Outbox) -> Progress {
        let is_due = |ms| ms <= race.roster.ms() && !race.may_have_lost_race(ms);
        let rivals = race.half.rivals.iter();
        let due =
            rivals.filter(|rival| may_fire && self.shot_due_ms(race, rival).is_some_and(is_due));
        Progress {
            shots: due
                .map(|rival| (rival.clone(), race.policy.action))
                .collect(),
            proofs: self.conclude(race, out).then(Vec::new),
        }
    }

    /// Returns whether the other half is proven down, and it is this node's turn to ask Raft.
    fn conclude(&mut self, race: &Race<'_>, out: &mut Outbox) -> bool {
        let (roster, half) = (&race.roster, &race.half);
        self.relay.step(&race.proofs, half, out);
        // What the log says may be old news to a node that is catching up.
        let is_current = self.is_agreed(race)
            || half
                .rivals
                .iter()
                .all(|n| race.proofs.known_off(n).is_some());
        if !is_current || !race.has_proven_all() {
            return false;
        }
        // Only a node with the longest log of its half succeeds. They try in turn.
        let first_ms =
            roster.ms() + larger_half::rank(roster, half) * roster.settings.heartbeat_interval_ms;
        let is_due = *self.next_ms.get_or_insert(first_ms) <= roster.ms();
        if is_due {
            self.next_ms = Some(roster.ms() + AGAIN_MS);
        }
        is_due
    }

    fn is_agreed(&self, race: &Race<'_>) -> bool {
        larger_half::is_agreed(race, &self.positions)
    }

    fn tell_of_takeover(&self, race: &Race<'_>, out: &mut Outbox) {
        let ends_ms = race.fencing_of_halves_returns_ms();
        let left_s = ends_ms.saturating_sub(race.roster.ms()).div_ceil(1_000);
        let me = race.roster.me().clone();
        let side = race.half.with.iter().chain([&me]);
        let first = side
            .min_by_key(|n| race.roster.raft_id_of(n))
            .unwrap_or(&me);
        for rival in &race.half.rivals {
            let unplugged_ms = self.unplugged_ms(race);
            let next = match (race.policy.may_fence_alone, race.turn_ms() + unplugged_ms) {
                (true, _) if left_s > 0 => format!(
                    "fencing is disabled for another {left_s} s, so {me} keeps its resources running but starts \
                     nothing; to continue now, make sure that {rival} is off, then run: stonith_admin --confirm {rival}"
                ),
                (false, _) => format!(
                    "fencing is disabled (or maintenance mode is on), so nothing can prove that it is down; make sure \
                     that it is off, then run: stonith_admin --confirm {rival}"
                ),
                (true, 0) => format!("{first} fences it now, then takes over"),
                (true, wait_ms) if unplugged_ms > 0 => format!(
                    "{me} has lost all its links, so it leaves the first shot to {rival}, and fences it only in {wait_ms} ms"
                ),
                (true, wait_ms) => format!(
                    "if it is up, it will fence {me} first; otherwise {first} will fence it in {wait_ms} ms, then take \
                     over"
                ),
            };
            let text = format!("{rival} is lost and there is no quorum: {next}");
            out.log(Severity::Warning, text);
        }
    }

    /// When the next step of the takeover is due.
    pub(crate) fn deadline(&self, race: &Race<'_>) -> Option<u64> {
        self.since_ms?;
        let shots = race
            .half
            .rivals
            .iter()
            .filter_map(|n| self.shot_due_ms(race, n));
        let times = shots.chain(self.next_ms).chain([race.own_access.next_ms()]);
        times.filter(|at| *at > race.roster.ms()).min()
    }

    /// What will happen to this node, for people.
    pub(crate) fn prospect(&self, race: &Race<'_>) -> Alone {
        let ms = race.roster.ms();
        let open = || {
            race.half
                .rivals
                .iter()
                .filter(|n| !race.proofs.is_proven_down(n))
        };
        let is_stuck = |node: &NodeName| {
            let phase = race.proofs.shot_at(node).map(|s| &s.phase);
            let was_in_vain = matches!(phase, Some(Phase::Failed { .. } | Phase::Reported(_)));
            let are_deaf = race
                .devices
                .get(node)
                .is_some_and(|devices| devices.are_deaf);
            was_in_vain || are_deaf || !race.policy.may_fence_alone
        };
        let due_ms = open().filter_map(|n| self.shot_due_ms(race, n)).max();
        // The node that fences for this half does not report its failures.
        let is_overdue = |due_ms| {
            larger_half::rank(&race.roster, &race.half) > 0 && due_ms + race.one_turn_ms() < ms
        };
        match open().any(is_stuck) || due_ms.is_some_and(is_overdue) || self.is_held_back(race) {
            true => Alone::ForPerson,
            false => Alone::FencesIn(due_ms.unwrap_or(0).saturating_sub(ms)),
        }
    }

    /// What will happen to one node of a pair if the other stays silent, for people. `None` if it will not fence.
    pub(crate) fn prospect_in_stall(&self, race: &Race<'_>) -> Option<Alone> {
        let (ms, rival) = (race.roster.ms(), race.half.rivals.first()?);
        let lost_ms = race.roster.membership.stall_ends_ms(ms, rival)?;
        let begins_ms = lost_ms.max(race.fencing_of_halves_returns_ms());
        let due_ms = begins_ms + race.turn_ms() + self.unplugged_ms(race);
        let will_fence = race.half.with.is_empty() && race.policy.may_fence_alone;
        will_fence.then(|| Alone::FencesIn(due_ms.saturating_sub(ms)))
    }

    /// Whether another voter of this half keeps it from fencing, with no end in sight.
    fn is_held_back(&self, race: &Race<'_>) -> bool {
        let ms = race.roster.ms();
        let is_long = |since_ms| since_ms + race.one_turn_ms() < ms;
        self.since_ms.is_some_and(is_long) && !self.is_agreed(race)
            || larger_half::knows_of_pause(race) && race.fencing_of_halves_returns_ms() <= ms
    }
}

/// Asks Raft to go on with a half that has proven the other down.
pub(crate) fn go_on(
    quorum: &Quorum<'_>,
    state: OwnState,
    proofs: &Proofs<'_>,
    half: &Half,
    out: &mut Outbox,
) {
    let roster = &quorum.roster;
    let (me, down) = (roster.me(), names(&half.rivals));
    let text = match half.with.is_empty() {
        true => format!("{down} is down: {me} now leads alone"),
        false => format!("{down} are down: {me} continues with {}", names(&half.with)),
    };
    out.log(Severity::Warning, text);
    let is_word = |node| {
        proofs
            .proof(node)
            .is_some_and(|proof| proof.grade == Grade::Human)
    };
    if quorum.log.continues() && half.with.is_empty() && half.rivals.iter().any(is_word) {
        // The person may be wrong, and only generations find together again by themselves.
        let generation = generation_after(roster, state, quorum.raft.term, me);
        out.push(Command::FoundGeneration(founding(
            quorum,
            generation,
            &[me.clone()].into(),
            true,
        )));
    } else {
        out.push(Command::TakeOver(command::Takeover {
            with: roster.raft_ids_of(&half.with),
            down: roster.raft_ids_of(&half.rivals),
            facts: Vec::new(),
            by_person: false,
        }));
    }
}

pub(crate) fn names(nodes: &BTreeSet<NodeName>) -> String {
    Vec::from_iter(nodes.iter().map(|n| &**n)).join(" and ")
}
