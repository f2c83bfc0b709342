//! Takeover: half of the voters have lost the other half, so there is no majority to ask. The half that proves the
//! other to be down continues without it (safety.md, 15 to 20). Mostly, each half is one of two nodes.
//!
//! Both may be up, and each may be able to fence the other. The log states in advance which one is preferred, so both
//! agree: the preferred half fences at once, and the other waits until that must have happened. While a node may still
//! take over, it keeps its resources running and starts nothing: anyone who wants to start them elsewhere must first
//! prove this node to be down.

mod half;
mod positions;
mod short_turn;
mod turn;

pub(crate) use half::Half;

use crate::{
    attributes::Attribute,
    command::Severity,
    entry::Grade,
    ids::{NodeName, RaftId},
    invariant::{Checked, ensure},
    member::{
        Facts, Outbox,
        fencing::{evidence::Phase, own_orders::AGAIN_MS, power::Power},
    },
    message::{Message, Proof},
    view::{Alone, TakeoverView},
};
use positions::Rebooted;
use std::collections::{BTreeMap, BTreeSet};
use turn::Weighing;

/// After this time, a command that a device only accepted is no longer expected to take effect.
const ECHO_FORGOTTEN_MS: u64 = 600_000;

/// The state of a takeover: what is being done about the other voters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Takeover {
    /// Since when the other half has been lost.
    since_ms: Option<u64>,
    /// When this node last belonged to a half with other voters. Once that ends, a coordinator needs a moment to reach it.
    in_half_ms: u64,
    /// The longest that a device has taken from the command to its confirmation, in milliseconds.
    slowest_ms: u64,
    /// When to ask Raft (again) for the takeover; `None`: the other half is not proven down.
    next_ms: Option<u64>,
    /// When to tell the other voters of this half (again) what is proven.
    share_ms: u64,
    /// Attempts for which a device only accepted the command: how many in a row, and when the last one was.
    echoes: BTreeMap<NodeName, (u32, u64)>,
    weighing: Weighing,
    rebooted: BTreeMap<NodeName, Rebooted>,
}

impl Takeover {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self.since_ms.max(Some(self.in_half_ms)) <= Some(facts.ms());
        ensure(holds, "a takeover counts from a time that has passed")?;
        let holds = self.echoes.values().all(|(times, _)| *times > 0);
        ensure(holds, "only an accepted command delays the next one")
    }

    /// When this node last belonged to a half with other voters.
    pub(crate) fn in_half_ms(&self) -> u64 {
        self.in_half_ms
    }

    /// Notes how long a device has taken to fence a node.
    pub(crate) fn note_slow_device(&mut self, took_ms: u64) {
        self.slowest_ms = self.slowest_ms.max(took_ms);
    }

    /// Notes that a device has reported success.
    pub(crate) fn note_success(
        &mut self,
        facts: &Facts,
        target: &NodeName,
        grade: Grade,
        took_ms: u64,
    ) {
        let at_ms = facts.ms();
        self.share_soon();
        self.note_slow_device(took_ms);
        if !grade.frees_leadership() {
            let (times, last_ms) = self.echoes.entry(target.clone()).or_default();
            let goes_on = at_ms < *last_ms + ECHO_FORGOTTEN_MS;
            *times = if goes_on { *times + 1 } else { 1 };
            *last_ms = at_ms;
        }
    }

    /// Tells the other voters of this half which nodes are known to be down: one of them may have the longer log.
    fn share_proofs(&mut self, facts: &Facts, half: &Half, out: &mut Outbox) {
        if half.with.is_empty() || facts.ms() < self.share_ms {
            return;
        }
        self.share_ms = facts.ms() + AGAIN_MS;
        let proofs: Vec<Proof> = half
            .rivals
            .iter()
            .filter_map(|n| facts.proofs().proof(n))
            .collect();
        for voter in &half.with {
            for proof in &proofs {
                out.send(voter, Message::Down(proof.clone()));
            }
        }
    }

    /// Notes that there is a new proof, which the other voters of this half get at once.
    pub(crate) fn share_soon(&mut self) {
        self.share_ms = 0;
    }

    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.rebooted.remove(node);
    }

    /// The attributes from which the other voters learn how this node would act in a takeover.
    pub(crate) fn attributes(&self, facts: &Facts, half: Option<&Half>) -> [Attribute; 6] {
        let (applied, next_voters) = facts.position();
        let has_others = half.is_some_and(|half| !half.with.is_empty());
        [
            Attribute::Preference(facts.preference()),
            Attribute::ExtraDelayMs(self.extra_patience_ms(facts)),
            Attribute::Paused(facts.paused_members()),
            Attribute::Applied(applied),
            Attribute::NextVoters(next_voters),
            Attribute::InHalf(has_others),
        ]
    }

    /// Stops counting, because this node is in no half that has lost the other. Returns whether the takeover is over.
    pub(super) fn stand_down(&mut self, facts: &Facts) -> bool {
        // A node is not back merely because the timing of its silence was restarted.
        let is_back = |half: Half| half.rivals.iter().any(|n| facts.roster().may_return(n));
        let is_over = facts.has_lease() || facts.half().is_some_and(is_back);
        if is_over {
            (self.since_ms, self.next_ms) = (None, None);
        } else if facts.raft.is_more_than_pair() && !facts.awaits_own_half() {
            // The next half may be another one, and the other side counts from then, too.
            self.since_ms = None;
        }
        is_over
    }

    /// Counts the time since the other half was lost. Returns whether this node fences for its half.
    pub(super) fn count_down(&mut self, facts: &Facts, half: &Half, out: &mut Outbox) -> bool {
        let ms = facts.ms();
        if !half.with.is_empty() {
            self.in_half_ms = ms;
        }
        if self.since_ms.is_none() {
            self.since_ms = Some(ms);
            if !facts.has_proven_all(half) && !facts.quorum().ignores_quorum() {
                self.tell_of_takeover(facts, half, out);
            }
        }

        let is_paused = facts.knows_of_pause(half) || facts.fencing_of_halves_returns_ms(half) > ms;
        if is_paused {
            // Both halves count from the end of the pause, so that only one of them fires first.
            self.since_ms = Some(ms);
        }
        facts.rank_in(half) == 0 && !is_paused && self.is_agreed_on(facts, half)
    }

    /// Returns whether the other half is proven down, and it is this node's turn to ask Raft.
    pub(super) fn conclude(&mut self, facts: &Facts, half: &Half, out: &mut Outbox) -> bool {
        let (ms, rank, is_agreed) = (
            facts.ms(),
            facts.rank_in(half),
            self.is_agreed_on(facts, half),
        );
        self.share_proofs(facts, half, out);
        // What the log says may be old news to a node that is catching up.
        let is_current = is_agreed
            || half
                .rivals
                .iter()
                .all(|n| facts.proofs().known_off(n).is_some());
        if !is_current || !facts.has_proven_all(half) {
            return false;
        }
        // Only a node with the longest log of its half succeeds. They try in turn.
        let first_ms = ms + rank * facts.settings.heartbeat_interval_ms;
        let is_due = *self.next_ms.get_or_insert(first_ms) <= ms;
        if is_due {
            self.next_ms = Some(ms + AGAIN_MS);
        }
        is_due
    }

    /// Why an operator cannot make this node lead alone now.
    pub(crate) fn obstacle_to_takeover(&self, facts: &Facts) -> Option<String> {
        if facts.is_witness(facts.me()) {
            return Some(
                "this node is a witness and cannot run resources: use another node".into(),
            );
        }
        let awaited = facts.awaited().join(", ");
        if !awaited.is_empty() || !facts.quorum().has_listened() {
            return Some(format!(
                "this daemon has just started and is still looking for members ({awaited}): try again in a few seconds"
            ));
        }
        self.who_may_know_more(facts)
    }

    /// What an operator's takeover would do now. The operator's tool asks before it switches anything off.
    pub(crate) fn view(&self, facts: &Facts) -> Option<TakeoverView> {
        facts
            .is_stuck()
            .then(|| match self.obstacle_to_takeover(facts) {
                Some(reason) => TakeoverView::Refused(reason),
                None => TakeoverView::Removes(facts.missing().map(|(node, _)| node).collect()),
            })
    }

    fn tell_of_takeover(&mut self, facts: &Facts, half: &Half, out: &mut Outbox) {
        let ends_ms = facts.fencing_of_halves_returns_ms(half);
        let left_s = ends_ms.saturating_sub(facts.ms()).div_ceil(1_000);
        let me = facts.me().clone();
        let side = half.with.iter().chain([&me]);
        let first = side
            .min_by_key(|n| facts.roster().raft_id_of(n))
            .unwrap_or(&me);
        for rival in &half.rivals {
            let unplugged_ms = self.unplugged_ms(facts, half);
            let next = match (
                facts.fencing_policy().may_fence_alone,
                facts.turn_ms(half) + unplugged_ms,
            ) {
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
    pub(crate) fn deadline(&self, facts: &Facts, power: &Power) -> Option<u64> {
        self.since_ms?;
        let half = facts.parted_half()?;
        let shots = half.rivals.iter();
        let shots = shots.filter_map(|n| self.shot_due_ms(facts, power, &half, n));
        let times = shots
            .chain(self.next_ms)
            .chain([facts.own_access.next_ms()]);
        times.filter(|at| *at > facts.ms()).min()
    }

    /// What will happen to a node that has no quorum and hears no other voter, or only its half; for people.
    pub(crate) fn outlook(&self, facts: &Facts, power: &Power) -> Option<Alone> {
        if facts.is_disowned() {
            return Some(Alone::Disowned);
        }
        if !facts.down_by_word_only().is_empty() {
            return Some(Alone::ForPerson);
        }
        if facts.has_lease() {
            return None;
        }
        match facts.half() {
            Some(half) => {
                let is_parted = half.rivals.iter().all(|n| facts.roster().is_gone(n));
                is_parted.then(|| self.prospect(facts, power, &half))
            }
            None => {
                let voters = facts.quorum().voter_names();
                let mut others = voters.iter().filter(|n| *n != facts.me());
                let is_alone = !voters.is_empty() && others.all(|n| facts.roster().is_gone(n));
                is_alone.then_some(Alone::ForOthers)
            }
        }
    }

    /// Whether another voter of this half keeps it from fencing, with no end in sight.
    fn is_held_back(&self, facts: &Facts, half: &Half) -> bool {
        let ms = facts.ms();
        let is_long = |since_ms| since_ms + facts.one_turn_ms() < ms;
        self.since_ms.is_some_and(is_long) && !self.is_agreed_on(facts, half)
            || facts.knows_of_pause(half) && facts.fencing_of_halves_returns_ms(half) <= ms
    }

    fn prospect(&self, facts: &Facts, power: &Power, half: &Half) -> Alone {
        let open = || {
            half.rivals
                .iter()
                .filter(|n| !facts.proofs().is_proven_down(n))
        };
        let is_stuck = |node: &NodeName| {
            let phase = facts.proofs().shot_at(node).map(|s| &s.phase);
            let was_in_vain = matches!(phase, Some(Phase::Failed { .. } | Phase::Down { .. }));
            was_in_vain
                || power.is_device_deaf(&facts.for_power(), node)
                || !facts.fencing_policy().may_fence_alone
        };
        let due_ms = open()
            .filter_map(|n| self.shot_due_ms(facts, power, half, n))
            .max();
        // The node that fences for this half does not report its failures.
        let is_overdue =
            |due_ms| facts.rank_in(half) > 0 && due_ms + facts.one_turn_ms() < facts.ms();
        match open().any(is_stuck)
            || due_ms.is_some_and(is_overdue)
            || self.is_held_back(facts, half)
        {
            true => Alone::ForPerson,
            false => Alone::FencesIn(due_ms.unwrap_or(0).saturating_sub(facts.ms())),
        }
    }
}

impl Facts {
    /// Whether this node may keep its resources running without a quorum, because nobody can start them elsewhere
    /// without first proving it down. It belongs to a half, is the only voter and about to lead, or the only node left
    /// that can run resources.
    pub(crate) fn may_run_on(&self) -> bool {
        self.quorum().votes_alone() && !self.own_life_ended()
            || self.half().is_some()
            || self.runs_on_as_last() && self.own.status().published().says_it_runs_on()
    }

    /// Whether this is the last node that can run resources: all others are known to be down, and only a witness or a
    /// freshly booted node is missing. With its vote such a node could decide, but it would have to fence this one
    /// first.
    pub(crate) fn runs_on_as_last(&self) -> bool {
        let member = self.state.members.get(self.me());
        let is_member = member.is_some_and(|m| m.is_active_in(&self.identity.life));
        let stays = !self.exiting && !self.is_leaving(self.me()) && !self.is_refused();
        is_member
            && stays
            && !self.own_life_ended()
            && self.options.fencing
            && self.roster().is_last()
            && !self.quorum().keeps_votes()
    }

    /// Whether this node's half lacks nothing but a daemon that is restarting. The other half counts on meanwhile.
    fn awaits_own_half(&self) -> bool {
        let is_incomplete = |half: Half| half.with.iter().any(|n| !self.is_present(n));
        self.half().is_some_and(is_incomplete)
    }

    fn has_proven_all(&self, half: &Half) -> bool {
        half.rivals.iter().all(|n| self.proofs().is_proven_down(n))
    }

    /// Members that may be up or down: this node cannot tell yet.
    fn awaited(&self) -> Vec<&str> {
        let members = self.state.members.keys();
        let open = members.filter(|n| !self.roster().may_return(n) && !self.roster().is_gone(n));
        open.map(|n| &**n).collect()
    }

    /// Whether this node has no quorum, or one that can commit nothing.
    pub(super) fn is_stuck(&self) -> bool {
        !self.has_lease() || self.leads_in_vain()
    }

    /// The members that an operator's takeover removes. A node that keeps its diverged log shares it with nobody.
    pub(crate) fn missing(&self) -> impl Iterator<Item = (NodeName, RaftId)> {
        let others = self.state.members.iter().filter(|(n, _)| *n != self.me());
        let gone = others
            .filter(|(n, _)| self.split_brain.distrusts_log() || !self.roster().may_return(n));
        gone.map(|(node, m)| (node.clone(), m.member.raft_id))
    }

    /// Whether this node leads with a quorum, but can commit nothing.
    pub(crate) fn leads_in_vain(&self) -> bool {
        self.leads.is_some() && self.has_lease() && !self.quorum().can_commit()
    }
}

pub(crate) fn names(nodes: &BTreeSet<NodeName>) -> String {
    Vec::from_iter(nodes.iter().map(|n| &**n)).join(" and ")
}
