//! The race: which half fences first, and how long the other one waits (safety.md, 19).

use super::{ECHO_FORGOTTEN_MS, Half, Takeover};
use crate::{
    entry::{Entry, Worth},
    ids::{NodeName, Stamp},
    member::{
        Facts,
        fencing::{evidence::Phase, own_orders::AGAIN_MS, power::Power},
    },
    membership::Peer,
};
use cib::fencing::Action;
use std::{cmp::Reverse, collections::BTreeMap};

/// Delay before a node is fenced again if the device only accepted the last reset command; doubled each time. The reset
/// may come when the node has long since rebooted, and look like another loss.
const ECHO_MS: u64 = 5_000;
/// Longest such delay.
const ECHO_MAX_MS: u64 = 60_000;

/// What each voter runs, with the stamps of the statuses that this was calculated from.
#[derive(Clone, Debug, Default)]
pub(super) struct Weighing {
    stamps: Vec<(NodeName, Option<Stamp>)>,
    worth: BTreeMap<NodeName, Worth>,
}

impl Takeover {
    /// When a lost node is to be fenced (again); `None`: it is down, or must not be fenced.
    pub(crate) fn shot_due_ms(
        &self,
        facts: &Facts,
        power: &Power,
        half: &Half,
        rival: &NodeName,
    ) -> Option<u64> {
        let due_ms = self.usual_shot_ms(facts, power, half, rival)?;
        Some(due_ms + self.unplugged_ms(facts, half))
    }

    /// How much longer this node waits because it has had no link since it last heard the other half, and so probably serves nobody.
    ///
    /// The preferred node then fires a turn after the other. If both have lost their links, both add the same, and keep their order.
    pub(super) fn unplugged_ms(&self, facts: &Facts, half: &Half) -> u64 {
        let heard_ms = half.rivals.iter().map(|n| facts.membership.last_word_ms(n));
        let was_unplugged = facts
            .carriers
            .was_unplugged_since(heard_ms.max().unwrap_or(0));
        if !was_unplugged || facts.is_out(half) {
            return 0;
        }
        let patience_ms = facts.patience_of_rivals_ms(half) + self.extra_patience_ms(facts);
        2 * facts.one_turn_ms() + patience_ms + facts.tolerance_lead_ms()
    }

    fn usual_shot_ms(
        &self,
        facts: &Facts,
        power: &Power,
        half: &Half,
        rival: &NodeName,
    ) -> Option<u64> {
        if !facts.fencing_policy().may_fence_alone || facts.proofs().is_over_in_log(rival) {
            return None;
        }
        let shot = facts.proofs().shot_at(rival);
        let turn_ms = facts.turn_ms(half);
        let paused_ms = facts.fencing_of_halves_returns_ms(half);
        let due_ms = match shot.map(|s| &s.phase) {
            Some(Phase::Fired { deadline_ms }) => paused_ms.max(*deadline_ms) + turn_ms,
            Some(Phase::Failed { again_ms }) => paused_ms.max(*again_ms) + turn_ms,
            Some(Phase::Down { at_ms, .. })
                if !facts.roster().spoke_since(rival, *at_ms)
                    && !facts.proofs().was_only_cycled(rival) =>
            {
                return None;
            }
            Some(Phase::Down { .. }) | None => {
                paused_ms.max(self.since_ms?) + turn_ms.max(self.echo_ms(facts, rival))
            }
        };
        let due_ms = due_ms.max(facts.proofs().verdict_ms(rival));
        if facts.refuses(rival) {
            return Some(due_ms);
        }
        let devices = power.readiness(&facts.for_power(), rival)?;
        let began_ms = paused_ms.max(self.since_ms?);
        let one_turn_ms = facts.one_turn_ms();
        if turn_ms > 0 && devices.was_deaf {
            // Devices that did not answer have made this half late, and perhaps the other one, too.
            let ready_ms = devices.after(turn_ms + devices.longest_ms);
            let latest_ms = began_ms + turn_ms + 2 * one_turn_ms;
            return Some(due_ms.max(ready_ms).max(latest_ms));
        }
        let due_ms = due_ms.max(devices.after(turn_ms));
        // The preferred half may have waited for its devices, or for its other voters.
        let has_waited = devices.was_deaf || !half.with.is_empty() && shot.is_none();
        let stalled_ms = facts.lost_while_stalled_ms(half).filter(|_| shot.is_none());
        let expected_ms = stalled_ms.map(|ms| ms.max(paused_ms));
        let expected_ms = expected_ms.or(has_waited.then_some(began_ms));
        let has_passed = |ms: u64| due_ms.max(facts.ms()) > ms + facts.agreed_turn_ms(half) / 2;
        let is_late = turn_ms == 0 && expected_ms.is_some_and(has_passed);
        Some(match is_late && !facts.is_out(half) {
            true => due_ms.max(began_ms + 2 * one_turn_ms),
            false => due_ms,
        })
    }

    /// For how long the silence of a node may be the late effect of this node's last fencing command.
    fn echo_ms(&self, facts: &Facts, rival: &NodeName) -> u64 {
        let echo = self.echoes.get(rival);
        let echo = echo.filter(|(_, at_ms)| facts.ms() < at_ms + ECHO_FORGOTTEN_MS);
        echo.map_or(0, |(times, _)| {
            (ECHO_MS << (times - 1).min(8)).min(ECHO_MAX_MS)
        })
    }

    pub(super) fn extra_patience_ms(&self, facts: &Facts) -> u64 {
        let rivals = self.echoes.keys();
        let echo_ms = rivals
            .map(|rival| self.echo_ms(facts, rival))
            .max()
            .unwrap_or(0);
        let slack_ms = match facts.raft.is_even() {
            true => facts.membership.most_slack_ms(),
            false => 0,
        };
        echo_ms + slack_ms
    }

    /// The entry that states what the voters run and the slowest device, if the log does not say so yet.
    pub(crate) fn new_preference(&mut self, facts: &Facts) -> Option<Entry> {
        if facts.raft.voters.len() != 1 || !facts.raft.is_even() {
            return None;
        }
        self.weigh_voters(facts);
        let all = &self.weighing.worth;
        let best = all
            .iter()
            .max_by_key(|(n, worth)| (**worth, Reverse(facts.roster().raft_id_of(n))));
        let node = best?.0.clone();
        // Of two voters, it only matters which one runs more.
        let worth = Some(all)
            .filter(|all| all.len() > 2)
            .cloned()
            .unwrap_or_default();
        let known = facts.state.preferred.as_ref();
        let known_ms = known.map_or(0, |p| p.slowest_ms);
        // Ignore small differences.
        let is_slower = self.slowest_ms > known_ms + known_ms / 4 + AGAIN_MS;
        let times = &facts.state.fence_times;
        let changes = is_slower
            || !times.are_agreed()
            || known.is_none_or(|p| p.node != node || p.worth != worth);
        changes.then_some(Entry::Preferred {
            node,
            slowest_ms: self.slowest_ms.max(known_ms).max(times.slowest_ms()),
            worth,
        })
    }

    /// Called for every input, but recalculates only when a voter's status has changed, because there may be thousands
    /// of resources.
    fn weigh_voters(&mut self, facts: &Facts) {
        let voters = facts.quorum().voter_names();
        let stamp = |n: &NodeName| (n.clone(), facts.status_of(n).map(|k| k.stamp.clone()));
        let stamps: Vec<_> = voters.iter().map(stamp).collect();
        if stamps != self.weighing.stamps {
            let worth = voters.iter().map(|n| (n.clone(), facts.worth_of(n)));
            let worth = worth.collect();
            self.weighing = Weighing { stamps, worth };
        }
    }
}

impl Facts {
    /// When the other half may have lost this node, if this node has stood still since that half last acknowledged it.
    /// It has then counted the silence anew, and the other half cannot know.
    fn lost_while_stalled_ms(&self, half: &Half) -> Option<u64> {
        let echo_ms = |n: &NodeName| self.membership.peer(n)?.beat.as_ref()?.echo_ms;
        let heard_ms = half.rivals.iter().filter_map(echo_ms).max()?;
        (heard_ms < self.woke_ms).then(|| heard_ms + self.membership.failure_timeout_ms())
    }

    /// When this half may fence the other. A pause for any voter applies to all: otherwise the node that is not to be
    /// fenced would fence the one that serves.
    pub(super) fn fencing_of_halves_returns_ms(&self, half: &Half) -> u64 {
        let voters = half.rivals.iter().chain(&half.with).chain([self.me()]);
        let ends = voters.map(|n| self.pauses().fencing_returns_ms(n));
        ends.max().unwrap_or(0)
    }

    /// Whether the other half has had its turn, and the devices have yet to say whether it has taken this node's access away.
    pub(crate) fn may_have_lost_race(&self, half: &Half, due_ms: u64) -> bool {
        (self.options.fencing && self.access().has_access_to_lose())
            && self.turn_ms(half) > 0
            && !self.own_access.is_checked_since(due_ms)
    }

    /// Whether nothing is left on a lost node that could fence anyone.
    fn refuses(&self, rival: &NodeName) -> bool {
        self.membership.peer(rival).is_some_and(Peer::refuses)
    }

    /// Whether the other side is no longer a half, and so fences nobody.
    fn is_out(&self, half: &Half) -> bool {
        let is_out = |n: &NodeName| {
            self.refuses(n) || half.rivals.len() > 1 && self.proofs().is_proven_down(n)
        };
        half.rivals.iter().any(is_out)
    }

    /// How long this half waits before it fences the other, which may be up and about to fence this one.
    pub(super) fn turn_ms(&self, half: &Half) -> u64 {
        if self.is_out(half) {
            return 0;
        }
        let mut rivals = half.rivals.iter();
        let is_agreed =
            rivals.all(|n| self.statuses().published(n).preference() == Some(self.preference()));
        let turns_ms = match (is_agreed, self.is_preferred(half)) {
            (true, true) => return 0,
            (true, false) => self.agreed_turn_ms(half),
            // The preference has just changed, and one of the two may not know it yet.
            (false, _) => (2 + u64::from(!self.has_first_voter(half))) * self.one_turn_ms(),
        };
        // If this daemon has restarted behind the cut, the other half has begun to count only after waiting for it.
        let has_met = half.rivals.iter().any(|n| self.identity_of(n).is_some());
        let grace_ms = if has_met {
            0
        } else {
            self.settings.daemon_grace_ms
        };
        turns_ms + self.patience_of_rivals_ms(half) + grace_ms + self.tolerance_lead_ms()
    }

    /// How much later than usual the other half has said that it will act.
    fn patience_of_rivals_ms(&self, half: &Half) -> u64 {
        let most_ms = ECHO_MAX_MS + self.settings.failure_timeout_max_ms;
        let said = half
            .rivals
            .iter()
            .map(|n| self.statuses().published(n).extra_delay_ms());
        said.map(|ms| ms.unwrap_or(most_ms)).max().unwrap_or(0)
    }

    /// While the stall tolerance changes, the other half may be more patient by this much.
    fn tolerance_lead_ms(&self) -> u64 {
        self.membership.longest_timeout_ms() - self.membership.failure_timeout_ms()
    }

    /// The time that a half is given to fence the other.
    pub(super) fn one_turn_ms(&self) -> u64 {
        let delay_ms = match u64::try_from(self.options.priority_fencing_delay_ms) {
            Ok(set_ms) if set_ms > 0 => set_ms,
            _ => self.settings.takeover_delay_ms,
        };
        let preferred = self.state.preferred.as_ref();
        delay_ms.max(preferred.map_or(0, |p| 2 * p.slowest_ms))
    }

    /// Whether the log prefers this half: it runs more, or as much and has the preferred node.
    fn is_preferred(&self, half: &Half) -> bool {
        let Some(preferred) = &self.state.preferred else {
            return self.has_first_voter(half);
        };
        let weigh = |side: Vec<&NodeName>| {
            let worth = side.iter().filter_map(|n| preferred.worth.get(*n));
            (
                worth.copied().sum::<Worth>(),
                side.contains(&&preferred.node),
            )
        };
        let ours = weigh(half.with.iter().chain([self.me()]).collect());
        let theirs = weigh(half.rivals.iter().collect());
        ours > theirs || ours == theirs && self.has_first_voter(half)
    }

    /// Whether the voter with the lowest Raft id is in this half.
    fn has_first_voter(&self, half: &Half) -> bool {
        let mut ours = self.roster().raft_ids_of(&half.with);
        ours.insert(self.identity.member.raft_id);
        ours.first() < self.roster().raft_ids_of(&half.rivals).first()
    }

    /// Index of the latest preference entry that this node knows.
    pub(super) fn preference(&self) -> u64 {
        self.state.preferred.as_ref().map_or(0, |p| p.index)
    }

    pub(super) fn paused_members(&self) -> Vec<NodeName> {
        // Whoever votes here: a node whose log is behind may still count this one in its half.
        let members = &self.state.members;
        let may_be_paused = self.pauses().pause_deadline().is_some() && members.len() > 2;
        let paused = members
            .keys()
            .filter(|n| may_be_paused && self.pauses().is_paused(n, Action::Off));
        paused.cloned().collect()
    }

    /// Whether another voter of this half knows that fencing of any voter is paused.
    pub(super) fn knows_of_pause(&self, half: &Half) -> bool {
        let mut paused = half
            .with
            .iter()
            .flat_map(|n| self.statuses().published(n).paused());
        paused.any(|n| half.rivals.contains(n) || half.with.contains(n) || *n == **self.me())
    }

    fn worth_of(&self, node: &NodeName) -> Worth {
        let Some(known) = self.status_of(node) else {
            return Worth::default();
        };
        let histories = known.resources.values();
        let services = histories.filter(|h| h.attr("class") != Some("stonith"));

        Worth {
            priority: known.published().importance(),
            resources: services
                .filter(|h| scheduler::history::is_running(h))
                .count(),
        }
    }
}
