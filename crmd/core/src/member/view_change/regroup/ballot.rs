//! Finds the group that goes on without its voters, and votes with it for a new generation (safety.md, 33).

use super::{Observed, outside, positions::Positions, reconcile};
use crate::{
    broken::{self, Omission},
    command::{Command, Severity},
    generation::{self, Group, Position, Proposal},
    invariant::{Checked, ensure},
    member::{
        Outbox,
        fencing::own_orders::AGAIN_MS,
        peers::roster::Roster,
        quorum::Quorum,
        view_change::{
            founding::{entries_of, founding, generation_after},
            takeover::{Half, names},
        },
    },
    message::Proof,
};
use protocol::ids::{Index, NodeName, RaftId, Term};
use std::{cmp::Reverse, collections::BTreeSet};

/// How long a node supports a proposal.
const VOTING_MS: u64 = 5_000;
/// How much longer it ignores the absent members: Raft reports a vote only when it is on the disk.
const REPORTED_MS: u64 = 2_000;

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
    pub(crate) fn check(&self, roster: &Roster<'_>) -> Checked {
        let holds = self
            .vote
            .as_ref()
            .is_none_or(|vote| self.is_meant(roster, &vote.proposal));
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
    pub(crate) fn founder(&self, roster: &Roster<'_>) -> Option<RaftId> {
        let vote = self
            .vote
            .as_ref()
            .filter(|vote| roster.ms() < vote.until_ms)?;
        let Proposal {
            founder,
            founder_id,
            ..
        } = &vote.proposal;
        founder_id.or_else(|| roster.raft_id_of(founder))
    }

    /// Whether a member is ignored. One that boots during the vote must not count on this node, which is about to leave
    /// their generation.
    pub(super) fn shuts_out(&self, term: Term, node: &NodeName) -> bool {
        self.vote.as_ref().is_some_and(|Vote { proposal, .. }| {
            !proposal.group.contains_key(node) && generation::of(term) != proposal.generation
        })
    }

    /// Ends a vote that is over, and finds out with whom this node could go on. `half` is that of this node, if it has lost
    /// the other and can fence it.
    pub(super) fn prepare(
        &mut self,
        seen: &Observed<'_>,
        positions: &Positions,
        half: Option<&Half>,
    ) {
        if let Some(vote) = &self.vote {
            let is_founded = generation::of(seen.quorum.raft.log_end.0) == vote.proposal.generation;
            let has_failed =
                vote.until_ms + REPORTED_MS <= seen.roster.ms() && !seen.state.has_storage_trouble;
            if is_founded && seen.state.has_lease || has_failed {
                *self = Self::default();
            }
            return;
        }
        let has_moved = std::mem::replace(&mut self.applied, seen.quorum.log.applied)
            != seen.quorum.log.applied;
        let before = self.ready.take().filter(|_| !has_moved);
        if positions.stuck_since_ms().is_none()
            || !seen.may_regroup(positions, half)
            || positions.awaits_foreigner()
        {
            return;
        }
        let present = positions.present(&seen.roster);
        let mut members = seen.roster.members.keys();
        if members.all(|node| {
            present.contains(node)
                || seen.is_given_up(node)
                || seen.is_deaf(node, positions)
                || seen.state.doubts_own_log && seen.confirmed.contains_key(node)
        }) {
            let same = before
                .filter(|(with, since_ms)| *with == present && *since_ms >= seen.roster.woke_ms);
            self.ready = same.or(Some((present, seen.roster.ms())));
        }
    }

    /// Returns the group if it needs a new generation, may have one, and this node is the one that proves the others off.
    pub(super) fn group_to_fence_for(
        &self,
        seen: &Observed<'_>,
        positions: &Positions,
        own: &Position,
    ) -> Option<Group> {
        let (present, since_ms) = self.ready.as_ref().filter(|_| !self.is_voting())?;
        let all = positions.all().chain([(seen.roster.me(), own)]);
        let (_, founder) = longest(all.clone())?;
        let (fencer, _) = longest(
            all.clone()
                .filter(|(node, _)| !seen.roster.is_witness(node)),
        )?;
        let is_united = all
            .clone()
            .all(|(_, p)| !generation::is_foreign(p.term, founder.term));
        let absent = seen
            .roster
            .members
            .keys()
            .filter(|node| !present.contains(*node));
        let absent: BTreeSet<NodeName> = absent.cloned().collect();
        let is_unsure = seen.state.is_held_back
            && all
                .clone()
                .all(|(_, p)| !p.is_unbooted && p.service.is_none())
            && (seen.may_have_gone_on(&absent) || seen.state.doubts_own_log && present.len() == 1);
        let is_needed = !founder.can_elect || !is_united || is_unsure;
        let is_confirmed = absent.iter().all(|node| {
            positions.confirmed_by(&seen.confirmed, node).is_some() || seen.is_reported_off(node)
        });
        let is_enough = seen.quorum.goes_on_without_voters()
            && seen.roster.is_most_members(present)
            || seen.quorum.ignores_quorum()
            || founder.can_elect && is_unsure && is_confirmed;
        let has_settled = present.len() == 1
            || since_ms + seen.roster.settings.failure_timeout_ms <= seen.roster.ms();
        let is_ready =
            has_settled && reconcile::longer(&seen.quorum, seen.state, positions, true).is_none();
        if fencer != seen.roster.me() || !is_needed || !is_enough || !is_ready {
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
        seen: &Observed<'_>,
        positions: &Positions,
        own: &Position,
        group: Group,
        action: &str,
        proofs: Vec<Proof>,
    ) {
        let all = positions.all().chain([(seen.roster.me(), own)]);
        let (founder, position) = longest(all.clone()).unwrap_or((seen.roster.me(), own));
        let (founder, founder_id) = (founder.clone(), position.raft_id);
        let highest = all.map(|(_, p)| p.term).max().unwrap_or(own.term);
        let generation = generation_after(&seen.roster, seen.state, highest, &founder);
        let action = action.to_owned();
        self.support(
            seen,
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
    pub(super) fn vote(&mut self, seen: &Observed<'_>, positions: &Positions, out: &mut Outbox) {
        let mut proposals = positions.all().filter_map(|(_, p)| p.proposal.as_ref());
        if !self.is_voting()
            && let Some(proposal) = proposals.find(|p| self.is_meant(&seen.roster, p))
        {
            self.support(seen, proposal.clone(), false);
        }
        let is_due = |vote: &&mut Vote| (vote.again_ms..vote.until_ms).contains(&seen.roster.ms());
        let Some(Vote {
            proposal, again_ms, ..
        }) = self.vote.as_mut().filter(is_due)
        else {
            return;
        };
        if proposal.founder != *seen.roster.me()
            || generation::of(seen.quorum.raft.log_end.0) == proposal.generation
        {
            return;
        }
        *again_ms = seen.roster.ms() + AGAIN_MS;
        let present = proposal.group.keys().cloned().collect();
        let is_unbroken = seen.is_unbroken(positions.all());
        let mut founding = founding(&seen.quorum, proposal.generation, &present, is_unbroken);
        let proofs = proposal.proofs.iter();
        founding.facts.extend(
            proofs.flat_map(|proof| entries_of(&seen.roster, seen.wall_s, proof, &proposal.action)),
        );
        out.log(Severity::Warning, founding_line(&seen.quorum, proposal));
        out.push(Command::FoundGeneration(founding));
    }

    fn is_meant(&self, roster: &Roster<'_>, proposal: &Proposal) -> bool {
        let own = self
            .ready_since_ms()
            .map(|since_ms| (roster.run(), since_ms));
        own.is_some() && proposal.group.get(roster.me()) == own.as_ref()
    }

    fn support(&mut self, seen: &Observed<'_>, proposal: Proposal, is_own: bool) {
        let is_proven = |node: &NodeName| proposal.proofs.iter().any(|proof| proof.node == *node);
        let absent = outside(&seen.roster, &proposal.group);
        let covers_all = absent.iter().all(is_proven) || !seen.needs_proofs(&absent);
        // The founder may be a witness, which can know of more members than the node that has fenced.
        if proposal.founder == *seen.roster.me() && !covers_all {
            return;
        }
        // The others refuse their votes until the proposal has reached them.
        let wait_ms = if proposal.group.len() > 1 {
            2 * seen.roster.settings.heartbeat_interval_ms
        } else {
            0
        };
        self.vote = Some(Vote {
            proposal,
            is_own,
            until_ms: seen.roster.ms() + VOTING_MS,
            again_ms: seen.roster.ms() + wait_ms,
        });
    }
}

/// The member with the longest log; among equals, the first by name.
fn longest<'a>(
    all: impl Iterator<Item = (&'a NodeName, &'a Position)>,
) -> Option<(&'a NodeName, &'a Position)> {
    all.max_by_key(|(node, position)| (position.log_end, Reverse(*node)))
}

impl Observed<'_> {
    /// Whether this node is fit for a new generation. A half that can fence takes over without one, and loses nothing.
    fn may_regroup(&self, positions: &Positions, half: Option<&Half>) -> bool {
        // After a vote that has failed, the other half may only be in another generation.
        let takes_over =
            half.is_some_and(|half| half.rivals.iter().all(|node| positions.of(node).is_none()));
        (self.quorum.goes_on_without_voters()
            || self.quorum.ignores_quorum()
            || self.state.is_held_back)
            && self.quorum.has_listened()
            && self.state.is_fit
            && !takes_over
    }

    /// Whether a member sends heartbeats, but neither serves nor hears this node, which has waited for long (safety.md, 4).
    fn is_deaf(&self, node: &NodeName, positions: &Positions) -> bool {
        let beat = self
            .roster
            .membership
            .peer(node)
            .and_then(|peer| peer.beat.as_ref());
        let is_late = |since_ms: u64| {
            since_ms.max(self.roster.woke_ms) + self.grace_ms + self.answer_timeout_ms
                <= self.roster.ms()
        };
        self.roster.is_present(node)
            && positions.stuck_since_ms().is_some_and(is_late)
            && beat.is_some_and(|beat| beat.lease_ms == 0 && !beat.heard.contains(self.roster.me()))
    }

    /// Whether a member is no longer waited for. One that this daemon has never heard may just be slower to boot.
    fn is_given_up(&self, node: &NodeName) -> bool {
        self.roster.is_gone(node)
            && (self.roster.identity_of(node).is_some()
                || self.roster.woke_ms + self.grace_ms <= self.roster.ms())
    }

    /// Whether a member of the group has been admitted all the time. Its own log may not know that it was not, so the founder's
    /// must agree.
    fn is_unbroken<'a>(
        &self,
        mut others: impl Iterator<Item = (&'a NodeName, &'a Position)>,
    ) -> bool {
        if broken::omits(Omission::UptimeVouches) {
            return self.roster.is_admitted() || others.any(|(_, position)| position.is_admitted);
        }
        let is_admitted = |(node, position): (&NodeName, &Position)| {
            let member = self.roster.members.get(node).filter(|m| m.is_active());
            let life = member.and_then(|m| m.admitted.as_ref());
            position.is_admitted
                && life.is_some_and(|life| life.number == position.run.0)
                && !self.roster.is_witness(node)
        };
        let is_own = self.roster.is_admitted() && !self.roster.is_witness(self.roster.me());
        (is_own || others.any(is_admitted)) && self.cannot_be_left_running
    }
}

fn founding_line(quorum: &Quorum<'_>, proposal: &Proposal) -> String {
    let (absent, generation) = (
        names(&outside(&quorum.roster, &proposal.group)),
        proposal.generation,
    );
    let begins = format!("{} begins generation {generation}", quorum.roster.me());
    match (absent.is_empty(), quorum.ignores_quorum()) {
        (true, _) => format!("{begins} with all members"),
        (false, false) => format!(
            "{begins} without {absent}; changes that were made only there will be set aside"
        ),
        (false, true) if !quorum.every_side_serves => {
            format!(
                "{begins} without {absent}, UNPROVEN, as takeover-without-fencing=two-node asks"
            )
        }
        (false, true) => format!(
            "{begins} without {absent}, UNPROVEN, as stonith-enabled=false and no-quorum-policy=ignore ask"
        ),
    }
}
