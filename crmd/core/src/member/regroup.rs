//! Goes on without a voter, and brings generations together again (safety.md, 33 to 35).
//!
//! This file connects the parts. `positions` holds what the others have said, `ballot` finds a group and votes with it,
//! `absent` proves the rest off, `boot_guard` keeps a node that was left out from serving, and `reconcile` decides who gives way.
//! All are stepped with every heartbeat of this node, so they report no deadlines.

mod absent;
mod ballot;
mod boot_guard;
mod positions;
mod reconcile;

pub(crate) use boot_guard::BootGuard;

use crate::{
    command::Severity,
    evaluate,
    generation::{self, Position, Service},
    ids::{NodeName, RaftId, Term},
    input::FenceOutcome,
    member::{Facts, Local, concerns::Finding},
    message::Message,
    request::Request,
    state::MemberState,
};
use absent::AbsentFencing;
use ballot::Ballot;
use positions::Positions;
use reconcile::Reconciler;
use scheduler::NoQuorum;
use std::collections::{BTreeMap, BTreeSet};

/// The parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Regroup {
    positions: Positions,
    pub(crate) ballot: Ballot,
    pub(crate) absent: AbsentFencing,
    pub(crate) reconciler: Reconciler,
    /// The confirmations that were answered here, and that no coordinator has heard.
    words: BTreeMap<NodeName, Word>,
}

/// A person's word that a node is down.
#[derive(Clone, Debug)]
struct Word {
    who: String,
    at_ms: u64,
    term: Term,
    life_number: u64,
}

impl Regroup {
    /// Takes note of a message. Returns whether the rest of the node may see it.
    pub(crate) fn admits(&mut self, facts: &Facts, from: &NodeName, message: &Message) -> bool {
        self.words.remove(from);
        !self.ballot.shuts_out(facts, from) && self.positions.admits(facts, from, message)
    }

    /// Why this node waits although it or its group could lead.
    pub(crate) fn obstacle(&self, facts: &Facts) -> Option<Finding> {
        self.absent
            .concern(facts)
            .or_else(|| facts.boot_guard.concern(facts, &self.positions))
    }

    /// This node's own position.
    fn position(&self, facts: &Facts) -> Position {
        let present = self.positions.present(facts);
        Position {
            run: facts.run(),
            sent_ms: facts.ms(),
            term: facts.raft.term,
            log_end: facts.raft.log_end,
            hears: self
                .positions
                .all()
                .map(|(node, p)| (node.clone(), p.run))
                .collect(),
            service: self
                .positions
                .stuck_since_ms()
                .is_none()
                .then(|| facts.service()),
            coordinates: facts.leads.is_some(),
            is_unbooted: facts.is_unbooted(),
            is_admitted: facts.is_admitted(),
            can_elect: facts
                .raft
                .in_log
                .iter()
                .all(|set| facts.is_majority_of(set, &present)),
            ready_since_ms: self.ballot.ready_since_ms(),
            confirmed: self.positions.confirmed_here().clone(),
            proposal: self.ballot.own_proposal().cloned(),
        }
    }
}

impl Local {
    /// Takes the next steps towards one generation that serves.
    pub(crate) fn regroup_step(&mut self) {
        if !self.raft.has_started() || self.exiting {
            return;
        }
        self.pass_on_words();
        self.regroup.positions.expire(&self.facts);
        if self
            .boot_guard
            .may_lift(&self.facts, &self.regroup.positions)
        {
            self.facts.boot_guard.lift();
        }
        let (facts, out, parts) = (&self.facts, &mut self.out, &mut self.regroup);
        parts.positions.note_service(facts);
        parts.ballot.prepare(facts, &parts.positions);
        let receivers = parts.positions.receivers(facts);
        if receivers.is_empty() && parts.ballot.ready_since_ms().is_none() {
            return parts.absent.stand_down(facts, out);
        }
        let own = parts.position(facts);
        match parts
            .ballot
            .group_to_fence_for(facts, &parts.positions, &own)
        {
            Some(group) => {
                if let Some(proofs) =
                    parts
                        .absent
                        .prove(facts, &mut self.wiring, &parts.positions, &group, out)
                {
                    let action = parts.absent.action(facts);
                    parts.ballot.propose(
                        facts,
                        &parts.positions,
                        &own,
                        group,
                        action.word(),
                        proofs,
                    );
                }
            }
            None if parts.ballot.is_voting() => {}
            None => parts.absent.stand_down(facts, out),
        }
        parts.ballot.vote(facts, &parts.positions, out);
        if !parts.ballot.is_voting() {
            parts.reconciler.step(facts, &parts.positions, &own, out);
        }
        let own = parts.position(facts);
        parts.positions.tell(facts, own, receivers, out);
    }

    /// Hands the confirmations to the coordinator if the quorum has returned without a new generation, which would have
    /// recorded them. A request names no life, so each lapses soon, like any request that finds no quorum.
    fn pass_on_words(&mut self) {
        let facts = &self.facts;
        if self.regroup.words.is_empty() || facts.is_stuck() || !facts.is_admitted() {
            return;
        }
        for (target, word) in std::mem::take(&mut self.regroup.words) {
            let member = facts.state.members.get(&target);
            let deadline_ms = word.at_ms + facts.settings.answer_timeout_ms;
            if facts.ms() < deadline_ms
                && member.is_some_and(MemberState::is_active)
                && facts.life_to_end(&target) == word.life_number
                && !generation::is_foreign(facts.raft.term, word.term)
            {
                let origin = word.who;
                let request = Request::ConfirmDown { target, origin };
                self.requests.open_until(facts, request, deadline_ms);
            }
        }
    }

    /// Handles the outcome of a fencing. Returns whether it was ordered for a new generation.
    pub(crate) fn absent_fenced(&mut self, intent: &str, outcome: &FenceOutcome) -> bool {
        let (facts, out) = (&self.facts, &mut self.out);
        let Some(target) = self
            .regroup
            .absent
            .take_outcome(facts, intent, outcome, out)
        else {
            return false;
        };
        if let FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } = outcome {
            self.alerts.failure_alone(facts, &target, reason, out);
        }
        true
    }

    /// Takes a person's word that a node is down, if this node waits for that without a quorum. Returns whether it does.
    pub(crate) fn absence_confirmed(&mut self, node: &NodeName, who: &str) -> bool {
        let (facts, parts) = (&self.facts, &mut self.regroup);
        let present = parts.positions.present(facts);
        let is_awaited = parts.ballot.ready_since_ms().is_some() && facts.is_most_members(&present)
            || facts.is_held_back() && facts.raft.leader.is_some();
        let counts = is_awaited && facts.is_gone(node) && !present.contains(node);
        if counts {
            parts.positions.confirm(node, who);
            let word = Word {
                who: who.to_owned(),
                at_ms: facts.ms(),
                term: facts.raft.term,
                life_number: facts.life_to_end(node),
            };
            parts.words.insert(node.clone(), word);
            self.out.log(
                Severity::Error,
                format!("{who} declared {node} to be down: accepted, NOT verified"),
            );
        }
        counts
    }
}

impl Facts {
    /// Whether the options ask every side to serve, without fencing and whatever its size. A node that has left or was
    /// fenced knows that the others went on, and may have changed them.
    pub(crate) fn ignores_quorum(&self) -> bool {
        !self.options.fencing
            && self.options.no_quorum == NoQuorum::Ignore
            && self.state.continues()
            && self
                .state
                .members
                .get(self.me())
                .is_some_and(MemberState::is_active)
    }

    /// How this node's side ranks when it serves.
    fn service(&self) -> Service {
        let members = &self.state.members;
        Service {
            is_majority: 2 * members.keys().filter(|n| self.is_present(n)).count() > members.len(),
            version: evaluate::version(&self.state.cib),
        }
    }

    fn was_ever_admitted(&self, node: &NodeName) -> bool {
        self.state
            .members
            .get(node)
            .is_some_and(|m| m.admitted.is_some())
    }

    fn run(&self) -> generation::Run {
        (self.identity.life.number, self.identity.incarnation)
    }

    fn is_unbooted(&self) -> bool {
        let me = self.state.members.get(self.me());
        me.is_some_and(|m| m.admitted.as_ref() == Some(&self.identity.life))
    }

    /// Whether these are more than half of the members. One that was never admitted counts only for the total.
    pub(crate) fn is_most_members<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeName>,
    ) -> bool {
        2 * nodes
            .into_iter()
            .filter(|node| self.was_ever_admitted(node))
            .count()
            > self.state.members.len()
    }

    /// Whether these members could take themselves for a majority, together with those whose removal they have missed.
    pub(crate) fn could_go_on<'a>(
        &self,
        nodes: impl Iterator<Item = &'a NodeName> + Clone,
    ) -> bool {
        let counted = nodes.filter(|node| self.was_ever_admitted(node));
        let missed = counted
            .clone()
            .map(|node| self.state.lineage.removals_missed_by(node));
        let removed = missed.max().unwrap_or(0);
        2 * (counted.count() + removed) > self.state.members.len() + removed
    }

    fn is_majority_of(&self, voters: &BTreeSet<RaftId>, nodes: &BTreeSet<NodeName>) -> bool {
        2 * self.raft_ids_of(nodes).intersection(voters).count() > voters.len()
    }

    /// The members that are not in a group.
    fn outside(&self, group: &generation::Group) -> BTreeSet<NodeName> {
        let members = self.state.members.keys();
        members
            .filter(|node| !group.contains_key(*node))
            .cloned()
            .collect()
    }
}
