//! Which members vote. It owns the change that Raft was last asked for, and the broken paths that bear on the choice.

mod rooms;

use crate::{
    command::{Command, Severity},
    invariant::{Checked, ensure},
    lead::RETRY_MS,
    member::{Facts, Outbox, fencing::power::Power},
    membership::HEARD_BEATS,
};
use cib::fencing::Action;
use protocol::{
    electorate::Majority,
    ids::{NodeName, RaftId},
};
use rooms::Room;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of voters, except while one is being exchanged.
const VOTERS: usize = 7;

/// The choice of the voters in one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Voters {
    changing: Option<VoterChange>,
    /// Broken paths between two members, and since when.
    cut_since_ms: BTreeMap<[NodeName; 2], u64>,
    /// The broken paths that have been logged.
    reported_cuts: BTreeSet<[NodeName; 2]>,
}

/// A membership change requested from Raft.
#[derive(Clone, Debug)]
struct VoterChange {
    voters: BTreeSet<RaftId>,
    learners: BTreeSet<RaftId>,
    /// These voters and those of the previous request, which may still take effect.
    may_vote: BTreeSet<RaftId>,
    /// When to request it again.
    until_ms: u64,
    /// These voters are already in force; it only undoes the previous request.
    takes_back: bool,
}

impl Voters {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let mut changes = self.changing.iter();
        let holds = changes.all(|c| !c.voters.is_empty() && c.voters.is_disjoint(&c.learners));
        ensure(holds, "there are voters, and none of them is a learner")
    }

    /// When the change is requested again.
    pub(in crate::lead) fn deadline(&self) -> Option<u64> {
        self.changing.as_ref().map(|c| c.until_ms)
    }

    /// Whether a change is under way that may need the vote of this member.
    pub(in crate::lead) fn involves(&self, facts: &Facts, id: RaftId) -> bool {
        let changing = self.changing.as_ref();
        changing.is_some_and(|c| c.may_vote.contains(&id) || facts.raft.may_vote(id))
    }

    /// Changes the Raft voters to the wanted set. A member that has left gets the log again if it `asks` for a quorum: its
    /// heartbeats may be ignored until it has read there that its boot counter has gone back. So does one that greets in another
    /// life, because its restored disk may have no log at all.
    pub(in crate::lead) fn step(
        &mut self,
        facts: &Facts,
        power: &Power,
        asks: impl Fn(&NodeName) -> bool,
        out: &mut Outbox,
    ) {
        self.note_cuts(facts, out);
        let voters = postpone_newcomers(facts, self.wanted(facts, power));
        // A change counts as soon as it is in the log. If the new voters cannot commit it, nothing can be undone either.
        let can_end =
            facts.raft.is_settled(&voters) || Majority::holds(&voters, |id| is_heard(facts, *id));
        if voters.is_empty() || !can_end {
            return;
        }
        let follow = facts.state.full_members().iter().filter(|(name, m)| {
            let greeter = facts.membership.peer(name).and_then(|p| p.greeter.as_ref());
            let has_booted = greeter.is_some_and(|life| m.admitted.as_ref() != Some(life));
            !voters.contains(&m.member.raft_id)
                && (!m.left || self.may_vote(facts, name, false) || asks(name) || has_booted)
        });
        let learners: BTreeSet<RaftId> = follow.map(|(_, m)| m.member.raft_id).collect();
        let ms = facts.ms();
        let settled = facts.raft.is_settled(&voters) && facts.raft.learners == learners;
        let under_way = self.changing.as_ref().filter(|c| c.until_ms > ms);
        let before = under_way.map(|c| c.may_vote.clone()).unwrap_or_default();
        let same = under_way.map(|c| c.voters == voters && c.learners == learners);
        // A change requested a moment ago may still take effect: undo it, and wait for that.
        let takes_back = settled && same == Some(false);
        let done = settled && !takes_back && !under_way.is_some_and(|c| c.takes_back);
        if done {
            self.changing = None;
        }
        if done || same == Some(true) {
            return;
        }
        self.changing = Some(VoterChange {
            may_vote: &before | &voters,
            voters: voters.clone(),
            learners: learners.clone(),
            until_ms: ms + RETRY_MS,
            takes_back,
        });
        out.log(
            Severity::Info,
            format!("changing Raft voters to {voters:?}, learners to {learners:?}"),
        );
        out.push(Command::ChangeVoters { voters, learners });
    }

    /// The voters that there should be.
    pub(in crate::lead) fn wanted(&self, facts: &Facts, power: &Power) -> BTreeSet<RaftId> {
        if facts.quorum().keeps_votes() {
            return self.every_member(facts);
        }
        let voters = self.whatever_their_rooms(facts, power);
        let state = &facts.state;
        if voters.len() >= state.full_members().len() {
            return voters;
        }
        let named = cib::rooms::by_node(&state.cib);
        if named.is_empty() && (state.witnesses.is_empty() || voters.len() < VOTERS) {
            return voters;
        }
        let members = state.full_members().iter().map(|(name, m)| {
            let is_present = facts.is_present(name);
            let is_cut = self.lasting_cuts(facts).any(|ends| ends.contains(name));
            let stays = !facts.is_leaving(name) && self.may_vote(facts, name, m.is_active());
            rooms::Member {
                id: m.member.raft_id,
                room: match state.witnesses.contains(&m.member.raft_id) {
                    true => Room::Witnesses,
                    false => Room::Nodes(named.get(&**name).copied()),
                },
                votes: facts.raft.may_vote(m.member.raft_id),
                may_lose_vote: is_present && name != facts.me(),
                may_get_vote: is_present && stays && !is_cut,
            }
        });
        rooms::spread(voters, &members.collect::<Vec<_>>())
    }

    /// Every member keeps its vote until it departs. One that has none gets it once it runs, because it must catch up first.
    fn every_member(&self, facts: &Facts) -> BTreeSet<RaftId> {
        let voters = facts.state.full_members().iter().filter(|(name, m)| {
            let is_dismissed = m.left && facts.is_present(name) && *name != facts.me();
            let gives_up = is_dismissed && facts.is_leaving(name) && facts.leaving().departs(name);
            facts.raft.may_vote(m.member.raft_id) && !gives_up
                || facts.is_present(name) && self.may_vote(facts, name, m.is_active())
        });
        voters.map(|(_, m)| m.member.raft_id).collect()
    }

    /// The voters without regard to rooms: members that are present or may be running resources, at most seven. If that is
    /// an even number, a member that is away but has a vote keeps it: this changes nothing while it is away, and when
    /// another is lost after it has come back, the remaining two are a majority. If there is no such member, the fourth
    /// or sixth (`odd_one_out`) only follows the log for now. Halves that can fence each other do not need a tie-breaker
    /// that does not boot: the surviving half takes over. A leader never removes its own vote: if it failed with that entry in
    /// its log alone, nobody could be elected. The next leader does it.
    fn whatever_their_rooms(&self, facts: &Facts, power: &Power) -> BTreeSet<RaftId> {
        let own = facts.identity.member.raft_id;
        let mut eligible: Vec<RaftId> = facts
            .state
            .full_members()
            .iter()
            .filter(|(name, m)| **name == *facts.me() || self.may_vote(facts, name, m.is_active()))
            .filter(|(name, _)| !facts.roster().is_absent_witness(name))
            .map(|(_, m)| m.member.raft_id)
            .collect();
        // During an exchange, one voter too many is eligible.
        eligible.sort_by_key(|id| !(*id == own && facts.raft.may_vote(own)));
        let mut voters: BTreeSet<RaftId> = eligible
            .iter()
            .copied()
            .filter(|id| facts.raft.may_vote(*id))
            .take(VOTERS)
            .collect();
        let present = |id: &&RaftId| {
            let name = facts.state.name_of(**id);
            name.is_some_and(|n| facts.is_present(n))
        };
        for id in eligible.iter().filter(present) {
            if voters.len() < VOTERS {
                voters.insert(*id);
            }
        }
        let boots = self.somebody_boots(facts, power, &voters);
        let mut witnesses = facts.state.witnesses.iter();
        if (voters.len() != 2 || !boots)
            && voters.len().is_multiple_of(2)
            && let Some(witness) = witnesses.find(|id| **id != own && voters.contains(id))
        {
            // Without the witness just as few nodes may be lost, and the survivor does not have to wait for it.
            voters.remove(witness);
            return voters;
        }
        if voters.len().is_multiple_of(2) && (boots || !self.may_be_halved(facts, power, &voters)) {
            let members = facts
                .state
                .full_members()
                .values()
                .map(|m| m.member.raft_id);
            let mut away = members.filter(|id| !voters.contains(id) && facts.raft.may_vote(*id));
            match (away.next(), self.odd_one_out(facts, &voters)) {
                (Some(id), _) => voters.extend([id]),
                (None, Some(id)) if voters.len() > 2 => voters.retain(|v| *v != id),
                _ => {}
            }
        }
        voters
    }

    /// Whether half of these voters could take over from the other half. Otherwise a cut down the middle would stop both.
    /// A new coordinator that has not heard from the devices yet leaves it as it is.
    fn may_be_halved(&self, facts: &Facts, power: &Power, voters: &BTreeSet<RaftId>) -> bool {
        if voters.len() <= 2 {
            return facts.options.fencing;
        }
        // A watchdog's time counts only with a majority, and it resets a node that has none.
        let mut members = facts.state.full_members().values();
        !facts.fencing_policy().relies_on_watchdogs
            && members.all(|m| m.watchdog_ms.is_none())
            && voters.is_disjoint(&facts.state.witnesses)
            && self.lasting_cuts(facts).next().is_none()
            && (power.can_prove_off(&facts.roster(), facts.fencing_policy(), voters))
                .unwrap_or_else(|| facts.raft.is_settled(voters))
    }

    /// Unless a half can take over, four voters tolerate no more losses than three, so one waits for a fifth: the newest, or the one with the most
    /// broken paths. Otherwise, losing the node that both ends of a broken path hear would leave no majority although
    /// three nodes are healthy. Returns nothing while the voter that would take its place still has to catch up.
    fn odd_one_out(&self, facts: &Facts, voters: &BTreeSet<RaftId>) -> Option<RaftId> {
        let cuts = |id: &RaftId| {
            let is_end = |ends: &&[NodeName; 2]| {
                let name = facts.state.name_of(*id);
                name.is_some_and(|name| ends.contains(name))
            };
            self.lasting_cuts(facts).filter(is_end).count()
        };
        let own = facts.identity.member.raft_id;
        let is_newcomer = |id: &RaftId| !facts.raft.may_vote(*id);
        let others = voters.iter().filter(|id| **id != own);
        let odd = others.max_by_key(|id| (cuts(id), is_newcomer(id), **id))?;
        let waits = !is_newcomer(odd) && voters.iter().any(is_newcomer);
        (!waits).then_some(*odd)
    }

    /// Pairs of members that have not heard each other for longer than the failure time-out; a moment of silence is not
    /// a broken path.
    fn lasting_cuts(&self, facts: &Facts) -> impl Iterator<Item = &[NodeName; 2]> {
        let (now_ms, least_ms) = (facts.ms(), facts.membership.failure_timeout_ms());
        let cuts = self.cut_since_ms.iter();
        let lasting = cuts.filter(move |(_, since_ms)| now_ms >= **since_ms + least_ms);
        lasting.map(|(ends, _)| ends)
    }

    fn note_cuts(&mut self, facts: &Facts, out: &mut Outbox) {
        let ms = facts.ms();
        let reported = std::mem::take(&mut self.reported_cuts);
        let cut = facts.membership.broken_paths(ms);
        self.cut_since_ms.retain(|ends, _| cut.contains(ends));
        for ends in cut {
            self.cut_since_ms.entry(ends).or_insert(ms);
        }
        let lasting: BTreeSet<[NodeName; 2]> = self.lasting_cuts(facts).cloned().collect();
        for [one, other] in lasting.difference(&reported) {
            let text = format!("{one} and {other} do not hear each other");
            out.log(Severity::Warning, text);
        }
        for [one, other] in reported.difference(&lasting) {
            let text = format!("{one} and {other} hear each other again, or one is gone");
            out.log(Severity::Info, text);
        }
        self.reported_cuts = lasting;
    }

    /// Whether a voter was fenced recently and may soon be back. If the remaining `voters` can prove each other off,
    /// they wait only a moment: they survive the next loss better without it.
    fn somebody_boots(&self, facts: &Facts, power: &Power, voters: &BTreeSet<RaftId>) -> bool {
        let settings = &facts.settings;
        let return_ms = match power.can_prove_off(&facts.roster(), facts.fencing_policy(), voters) {
            Some(true) => (2 * settings.failure_timeout_ms).min(settings.return_timeout_ms),
            _ => settings.return_timeout_ms,
        };
        let return_s = return_ms / 1_000;
        let now_s = facts.now.wall_s;
        let state = &facts.state;
        let members = state.full_members().iter();
        let mut away =
            members.filter(|(_, m)| !m.is_active() && facts.raft.may_vote(m.member.raft_id));
        away.any(|(name, _)| {
            let mut done = state.fencing.iter().rev();
            let last = done.find(|r| r.target == *name && matches!(r.result, Some(Ok(_))));
            let at_s = last
                .filter(|r| Action::parse(&r.action) != Some(Action::Off))
                .map(|r| facts.clocks.fencing_date_s(&r.intent, r.at_s));
            // A time that is far ahead is from before a clock was set back.
            at_s.is_some_and(|at_s| at_s.abs_diff(now_s) < return_s)
        })
    }

    fn may_vote(&self, facts: &Facts, name: &NodeName, active: bool) -> bool {
        let ended = facts.state.members.get(name).map_or(0, |m| m.ended);
        let alive = facts
            .identity_of(name)
            .is_some_and(|i| i.life.number > ended);
        active || (facts.is_present(name) && alive && !facts.is_leaving(name))
    }
}

/// Returns the present voters instead of the `wanted` ones, if the coordinator would lose its quorum by giving a vote to a member that
/// has not acknowledged its heartbeats yet. That member meanwhile follows the log as a learner.
fn postpone_newcomers(facts: &Facts, wanted: BTreeSet<RaftId>) -> BTreeSet<RaftId> {
    let has_newcomer = wanted.iter().any(|id| !facts.raft.may_vote(*id));
    let names = wanted.iter().filter_map(|id| facts.state.name_of(*id));
    let until = |term| (facts.membership).quorum_until(facts.ms(), term, wanted.len(), names);
    match &facts.raft.voters[..] {
        [present] if has_newcomer && facts.leads.and_then(until) <= Some(facts.ms()) => {
            present.clone()
        }
        _ => wanted,
    }
}

/// Whether a member has just been heard. One that has failed still counts as up for the whole stall tolerance.
pub(in crate::lead) fn is_heard(facts: &Facts, id: RaftId) -> bool {
    let fresh_ms = HEARD_BEATS * facts.settings.heartbeat_interval_ms;
    facts.state.name_of(id).is_some_and(|node| {
        node == facts.me()
            || facts.is_present(node) && facts.ms() < facts.membership.heartbeat_ms(node) + fresh_ms
    })
}
