//! Finds the group that goes on without its voters, and votes with it for a new generation (safety.md, 33).

use super::{positions::Positions, reconcile};
use crate::{
    broken::{self, Omission},
    command::{Command, Severity},
    entry::{Entry, Grade},
    generation::{self, Continuation, Founding, Group, Position, Proposal},
    ids::{Index, NodeName, RaftId},
    invariant::{Checked, ensure},
    member::{
        Facts, Outbox,
        fencing::own_orders::{AGAIN_MS, origin_of_absent},
        view_change::takeover::names,
    },
    message::Proof,
};
use cib::fencing::Kind;
use std::{cmp::Reverse, collections::BTreeSet};

/// How long a node supports a proposal.
const VOTING_MS: u64 = 5_000;
/// How much longer it ignores the absent members: Raft reports a vote only when it is on the disk.
const REPORTED_MS: u64 = 2_000;
/// The number of generations among which the only voter chooses after a boot.
const LEAPS: u64 = 251;

/// This node's part in founding a generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ballot {
    /// With whom this node is ready to go on, and since when.
    ready: Option<(BTreeSet<NodeName>, u64)>,
    /// The last applied entry at that time. A log that moves needs no new generation, and may name other members.
    applied: Index,
    vote: Option<Vote>,
}

/// A proposal that this node supports.
#[derive(Clone, Debug)]
struct Vote {
    proposal: Proposal,
    /// This node has made it.
    is_own: bool,
    until_ms: u64,
    /// When the founder asks Raft again.
    again_ms: u64,
}

impl Ballot {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self
            .vote
            .as_ref()
            .is_none_or(|vote| self.is_meant(facts, &vote.proposal));
        ensure(
            holds,
            "a node votes only with the group that it is ready for",
        )
    }

    pub(super) fn ready_since_ms(&self) -> Option<u64> {
        self.ready.as_ref().map(|(_, since_ms)| *since_ms)
    }

    pub(crate) fn is_voting(&self) -> bool {
        self.vote.is_some()
    }

    /// The generation that this node votes for.
    pub(super) fn generation(&self) -> Option<u64> {
        self.vote.as_ref().map(|vote| vote.proposal.generation)
    }

    pub(super) fn own_proposal(&self) -> Option<&Proposal> {
        self.vote
            .as_ref()
            .filter(|vote| vote.is_own)
            .map(|vote| &vote.proposal)
    }

    /// The member that Raft may vote for although it is in another generation.
    pub(crate) fn founder(&self, facts: &Facts) -> Option<RaftId> {
        let vote = self
            .vote
            .as_ref()
            .filter(|vote| facts.ms() < vote.until_ms)?;
        let Proposal {
            founder,
            founder_id,
            ..
        } = &vote.proposal;
        founder_id.or_else(|| facts.roster().raft_id_of(founder))
    }

    /// Whether a member is ignored. One that boots during the vote must not count on this node, which is about to leave
    /// their generation.
    pub(super) fn shuts_out(&self, facts: &Facts, node: &NodeName) -> bool {
        self.vote.as_ref().is_some_and(|Vote { proposal, .. }| {
            !proposal.group.contains_key(node)
                && generation::of(facts.raft.term) != proposal.generation
        })
    }

    /// Ends a vote that is over, and finds out with whom this node could go on.
    pub(super) fn prepare(&mut self, facts: &Facts, positions: &Positions) {
        if let Some(vote) = &self.vote {
            let is_founded = generation::of(facts.raft.log_end.0) == vote.proposal.generation;
            let has_failed =
                vote.until_ms + REPORTED_MS <= facts.ms() && facts.storage_trouble.is_none();
            if is_founded && facts.has_lease() || has_failed {
                *self = Self::default();
            }
            return;
        }
        let has_moved =
            std::mem::replace(&mut self.applied, facts.state.applied) != facts.state.applied;
        let before = self.ready.take().filter(|_| !has_moved);
        if positions.stuck_since_ms().is_none()
            || !facts.may_regroup(positions)
            || positions.awaits_foreigner()
        {
            return;
        }
        let present = positions.present(facts);
        let mut members = facts.state.members.keys();
        if members.all(|node| {
            present.contains(node)
                || facts.is_given_up(node)
                || facts.is_deaf(node, positions)
                || facts.doubts_own_log() && facts.proofs().word_about(node).is_some()
        }) {
            let same =
                before.filter(|(with, since_ms)| *with == present && *since_ms >= facts.woke_ms);
            self.ready = same.or(Some((present, facts.ms())));
        }
    }

    /// Returns the group if it needs a new generation, may have one, and this node is the one that proves the others off.
    pub(super) fn group_to_fence_for(
        &self,
        facts: &Facts,
        positions: &Positions,
        own: &Position,
    ) -> Option<Group> {
        let (present, since_ms) = self.ready.as_ref().filter(|_| !self.is_voting())?;
        let all = positions.all().chain([(facts.me(), own)]);
        let (_, founder) = longest(all.clone())?;
        let (fencer, _) = longest(all.clone().filter(|(node, _)| !facts.is_witness(node)))?;
        let is_united = all
            .clone()
            .all(|(_, p)| !generation::is_foreign(p.term, founder.term));
        let absent = facts
            .state
            .members
            .keys()
            .filter(|node| !present.contains(*node));
        let absent: BTreeSet<NodeName> = absent.cloned().collect();
        let is_unsure = facts.is_held_back()
            && all
                .clone()
                .all(|(_, p)| !p.is_unbooted && p.service.is_none())
            && (facts.may_have_gone_on(&absent, positions)
                || facts.doubts_own_log() && present.len() == 1);
        let is_needed = !founder.can_elect || !is_united || is_unsure;
        let is_confirmed = absent.iter().all(|node| {
            positions.confirmed_by(facts, node).is_some() || facts.is_reported_off(node)
        });
        let is_enough = facts.quorum().goes_on_without_voters()
            && facts.roster().is_most_members(present)
            || facts.quorum().ignores_quorum()
            || founder.can_elect && is_unsure && is_confirmed;
        let has_settled =
            present.len() == 1 || since_ms + facts.settings.failure_timeout_ms <= facts.ms();
        let is_ready = has_settled && reconcile::longer(facts, positions, true).is_none();
        if fencer != facts.me() || !is_needed || !is_enough || !is_ready {
            return None;
        }
        let agreed = all.map(|(node, p)| {
            let hears_same = p
                .hears
                .keys()
                .eq(present.iter().filter(|other| *other != node));
            // Otherwise its log may contradict the founder's, and it has to copy that first.
            let fits = !generation::is_foreign(p.term, founder.term)
                || !generation::is_foreign(p.log_end.0, founder.log_end.0);
            let since_ms = p.ready_since_ms.filter(|_| hears_same && fits)?;
            Some((node.clone(), (p.run, since_ms)))
        });
        agreed.collect()
    }

    /// Asks the group to vote, because everybody else is proven off.
    pub(super) fn propose(
        &mut self,
        facts: &Facts,
        positions: &Positions,
        own: &Position,
        group: Group,
        action: &str,
        proofs: Vec<Proof>,
    ) {
        let all = positions.all().chain([(facts.me(), own)]);
        let (founder, position) = longest(all.clone()).unwrap_or((facts.me(), own));
        let (founder, founder_id) = (founder.clone(), position.raft_id);
        let highest = all.map(|(_, p)| p.term).max().unwrap_or(own.term);
        let generation = facts.generation_after(highest, &founder);
        let action = action.to_owned();
        self.support(
            facts,
            Proposal {
                group,
                founder,
                founder_id,
                generation,
                action,
                proofs,
            },
            true,
        );
    }

    /// Supports a proposal that is meant for this node as it is now. The founder then asks Raft.
    pub(super) fn vote(&mut self, facts: &Facts, positions: &Positions, out: &mut Outbox) {
        let mut proposals = positions.all().filter_map(|(_, p)| p.proposal.as_ref());
        if !self.is_voting()
            && let Some(proposal) = proposals.find(|p| self.is_meant(facts, p))
        {
            self.support(facts, proposal.clone(), false);
        }
        let is_due = |vote: &&mut Vote| (vote.again_ms..vote.until_ms).contains(&facts.ms());
        let Some(Vote {
            proposal, again_ms, ..
        }) = self.vote.as_mut().filter(is_due)
        else {
            return;
        };
        if proposal.founder != *facts.me()
            || generation::of(facts.raft.log_end.0) == proposal.generation
        {
            return;
        }
        *again_ms = facts.ms() + AGAIN_MS;
        let present = proposal.group.keys().cloned().collect();
        let is_unbroken = facts.is_unbroken(positions.all());
        let mut founding = facts.founding(proposal.generation, &present, is_unbroken);
        let proofs = proposal.proofs.iter();
        founding
            .facts
            .extend(proofs.flat_map(|proof| facts.entries_of(proof, &proposal.action)));
        out.log(Severity::Warning, facts.founding_line(proposal));
        out.push(Command::FoundGeneration(founding));
    }

    fn is_meant(&self, facts: &Facts, proposal: &Proposal) -> bool {
        let own = self
            .ready_since_ms()
            .map(|since_ms| (facts.roster().run(), since_ms));
        own.is_some() && proposal.group.get(facts.me()) == own.as_ref()
    }

    fn support(&mut self, facts: &Facts, proposal: Proposal, is_own: bool) {
        let is_proven = |node: &NodeName| proposal.proofs.iter().any(|proof| proof.node == *node);
        let absent = facts.outside(&proposal.group);
        let covers_all = absent.iter().all(is_proven) || !facts.needs_proofs(&absent);
        // The founder may be a witness, which can know of more members than the node that has fenced.
        if proposal.founder == *facts.me() && !covers_all {
            return;
        }
        // The others refuse their votes until the proposal has reached them.
        let wait_ms = if proposal.group.len() > 1 {
            2 * facts.settings.heartbeat_interval_ms
        } else {
            0
        };
        self.vote = Some(Vote {
            proposal,
            is_own,
            until_ms: facts.ms() + VOTING_MS,
            again_ms: facts.ms() + wait_ms,
        });
    }
}

/// The member with the longest log; among equals, the first by name.
fn longest<'a>(
    all: impl Iterator<Item = (&'a NodeName, &'a Position)>,
) -> Option<(&'a NodeName, &'a Position)> {
    all.max_by_key(|(node, position)| (position.log_end, Reverse(*node)))
}

impl Facts {
    /// Whether this node is fit for a new generation. A half that can fence takes over without one, and loses nothing.
    fn may_regroup(&self, positions: &Positions) -> bool {
        let half = self.parted_half().filter(|_| self.options.fencing);
        // After a vote that has failed, the other half may only be in another generation.
        let takes_over =
            half.is_some_and(|half| half.rivals.iter().all(|node| positions.of(node).is_none()));
        (self.quorum().goes_on_without_voters()
            || self.quorum().ignores_quorum()
            || self.is_held_back())
            && self.quorum().has_listened()
            && self.is_fit()
            && !takes_over
    }

    /// Whether a member sends heartbeats, but neither serves nor hears this node, which has waited for long (safety.md, 4).
    fn is_deaf(&self, node: &NodeName, positions: &Positions) -> bool {
        let beat = self
            .membership
            .peer(node)
            .and_then(|peer| peer.beat.as_ref());
        let is_late = |since_ms: u64| {
            since_ms.max(self.woke_ms) + self.grace_ms() + self.answer_timeout_ms() <= self.ms()
        };
        self.is_present(node)
            && positions.stuck_since_ms().is_some_and(is_late)
            && beat.is_some_and(|beat| beat.lease_ms == 0 && !beat.heard.contains(self.me()))
    }

    /// Whether a member is no longer waited for. One that this daemon has never heard may just be slower to boot.
    fn is_given_up(&self, node: &NodeName) -> bool {
        self.roster().is_gone(node)
            && (self.identity_of(node).is_some() || self.woke_ms + self.grace_ms() <= self.ms())
    }

    /// Whether a member of the group has been admitted all the time. Its own log may not know that it was not, so the founder's
    /// must agree.
    fn is_unbroken<'a>(
        &self,
        mut others: impl Iterator<Item = (&'a NodeName, &'a Position)>,
    ) -> bool {
        if broken::omits(Omission::UptimeVouches) {
            return self.roster().is_admitted() || others.any(|(_, position)| position.is_admitted);
        }
        let is_admitted = |(node, position): (&NodeName, &Position)| {
            let member = self.state.members.get(node).filter(|m| m.is_active());
            let life = member.and_then(|m| m.admitted.as_ref());
            position.is_admitted
                && life.is_some_and(|life| life.number == position.run.0)
                && !self.is_witness(node)
        };
        let is_own = self.roster().is_admitted() && !self.is_witness(self.me());
        (is_own || others.any(is_admitted)) && self.cannot_be_left_running()
    }

    /// Whether the others cannot have served without a member that is still running. They can without fencing, and if a device only
    /// takes its access away. One of two members notices that. Sides that ignore the quorum are meant to serve whatever the other does.
    pub(crate) fn cannot_be_left_running(&self) -> bool {
        self.options.fencing && !self.devices.any_is(Kind::Access)
            || self.state.members.len() <= 2
            || self.quorum().ignores_quorum()
    }

    /// The next generation that only this founder would choose, so that two sides never share one.
    pub(crate) fn generation_after(&self, term: u64, founder: &NodeName) -> u64 {
        let members = &self.state.members;
        let (count, rank) = (
            members.len().max(1) as u64,
            members.keys().filter(|node| *node < founder).count() as u64,
        );
        // A restored disk may have begun a generation from this very log before.
        let leap = match self.doubts_own_log() {
            true => u64::from(self.identity.boot_digest()) % LEAPS * count,
            false => 0,
        };
        let next = generation::of(term) + 1 + leap;
        next + (rank + count - next % count) % count
    }

    /// The request that these members go on without the others.
    pub(crate) fn founding(
        &self,
        generation: u64,
        present: &BTreeSet<NodeName>,
        is_unbroken: bool,
    ) -> Founding {
        let (members, absent): (Vec<_>, Vec<_>) = self
            .members()
            .into_iter()
            .partition(|m| present.contains(&m.node));
        let mut absent: BTreeSet<NodeName> = absent.into_iter().map(|m| m.node).collect();
        let mut voters = self.raft.in_log.iter();
        let had_quorum = voters.any(|set| self.roster().is_majority_of(set, &absent))
            || self.quorum().could_go_on(absent.iter())
            || self.quorum().suspects().next().is_some();
        absent.extend(self.quorum().suspects().cloned());
        let first = Continuation {
            generation,
            absent,
            had_quorum,
            is_unbroken,
            committed_cib: self.state.cib.to_xml_compact(),
        };
        Founding {
            generation,
            log_end: self.raft.log_end,
            members,
            facts: vec![Entry::Continued(first)],
        }
    }

    /// The entries that put a proof into the fencing history.
    pub(crate) fn entries_of(&self, proof: &Proof, action: &str) -> Vec<Entry> {
        let is_device = !matches!(proof.grade, Grade::Human | Grade::NewLife);
        // The machine is off now. This log may know of a later life than the node that has found that out.
        let life_number = proof.life_number.max(self.roster().last_life(&proof.node));
        let intent = is_device.then(|| Entry::FenceIntent {
            intent: proof.intent.clone(),
            target: proof.node.clone(),
            life_number,
            action: action.to_owned(),
            deadline_s: self.now.wall_s,
            origin: origin_of_absent(&proof.node),
        });
        let result = Entry::FenceResult {
            intent: proof.intent.clone(),
            target: proof.node.clone(),
            life_number,
            result: Ok(proof.grade),
            device: proof.device.clone(),
            by: is_device.then(|| proof.by.clone()),
            at_s: self.now.wall_s,
        };
        intent.into_iter().chain([result]).collect()
    }

    fn founding_line(&self, proposal: &Proposal) -> String {
        let (absent, generation) = (names(&self.outside(&proposal.group)), proposal.generation);
        let begins = format!("{} begins generation {generation}", self.me());
        match (absent.is_empty(), self.quorum().ignores_quorum()) {
            (true, _) => format!("{begins} with all members"),
            (false, false) => format!(
                "{begins} without {absent}; changes that were made only there will be set aside"
            ),
            (false, true) => format!(
                "{begins} without {absent}, UNPROVEN, as stonith-enabled=false and no-quorum-policy=ignore ask"
            ),
        }
    }
}
