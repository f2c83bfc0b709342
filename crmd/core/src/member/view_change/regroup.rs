//! A group of members that goes on in a new generation, and how generations come together again (safety.md, 33 to 35).
//!
//! This file connects the parts. `positions` holds what the others have said, `ballot` finds a group and votes with it, and `absent`
//! proves the rest off. `boot_guard` keeps a node that may have been left out from serving, and `reconcile` decides who gives way.
//! All are stepped with every heartbeat of this node, so they report no deadlines.

mod absent;
mod ballot;
mod boot_guard;
mod positions;
mod reconcile;

pub(crate) use boot_guard::BootGuard;

use super::{
    Progress,
    holds::{Hold, Kind, tickets},
};
use crate::{
    attributes::Attribute,
    broken::{self, Breakage},
    command::Command,
    entry::Grade,
    evaluate,
    generation::{self, Group, Position, Service, Spared},
    ids::NodeName,
    input::DeviceSays,
    member::{
        Facts, Local, Outbox,
        fencing::open_orders::{self, OpenOrders},
        reports::concerns::Finding,
    },
    message::{Message, Proof},
    request::Request,
    state::MemberState,
};
use absent::{Outsider, Power, Round};
use ballot::Ballot;
use cib::fencing::Action;
use positions::Positions;
use reconcile::Reconciler;
use std::collections::{BTreeMap, BTreeSet};

/// The parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Regroup {
    positions: Positions,
    pub(crate) ballot: Ballot,
    round: Round,
    /// The nodes that are to be switched on again.
    left_off: BTreeSet<NodeName>,
    pub(crate) reconciler: Reconciler,
    /// The nodes whose confirmation was answered here, and has not been passed to a coordinator.
    untold: BTreeSet<NodeName>,
}

impl Regroup {
    /// Why this node waits although it or its group could lead.
    pub(crate) fn obstacle(&self, facts: &Facts) -> Option<Finding> {
        self.round
            .concern()
            .or_else(|| facts.boot_guard.concern(facts, &self.positions))
    }

    /// Whether changes have to wait, because all members are here and about to begin a generation. Each entry would make them
    /// gather anew.
    pub(crate) fn needs_still_log(&self, facts: &Facts) -> bool {
        facts.is_held_back()
            && self.ballot.ready_since_ms().is_some()
            && self.positions.present(facts).len() == facts.state.members.len()
    }

    /// Whether a member has lately told its position.
    pub(crate) fn hears_position_of(&self, node: &NodeName) -> bool {
        self.positions.of(node).is_some()
    }

    /// Whether this node is ready to go on with those that it hears.
    pub(super) fn is_gathered(&self) -> bool {
        self.ballot.ready_since_ms().is_some()
    }

    /// Whether a member without a quorum tells of an open fencing order against a node.
    pub(crate) fn tells_of_order(&self, node: &NodeName) -> bool {
        self.positions
            .all()
            .any(|(_, p)| p.under_order.contains(node))
    }

    /// Returns the group, if it needs a new generation and this node is the one that proves the others off.
    pub(super) fn group_to_fence_for(&self, facts: &Facts) -> Option<Group> {
        self.ballot.ready_since_ms().filter(|_| !facts.exiting)?;
        self.ballot
            .group_to_fence_for(facts, &self.positions, &self.position(facts))
    }

    /// Takes the next steps to prove the members outside a group off.
    pub(crate) fn prove(&mut self, facts: &Facts, group: &Group, out: &mut Outbox) -> Progress {
        let (absent, spared) = (facts.outside(group), self.spared(&self.position(facts)));
        if !facts.needs_proofs(&absent) {
            return Progress {
                proofs: Some(Vec::new()),
                ..Progress::default()
            };
        }
        let outsiders = absent.into_iter().map(|node| {
            let nobody = broken::is(Breakage::AbsentAreNotFenced).then_some("nobody");
            let who = self.positions.confirmed_by(facts, &node).or(nobody);
            let outsider = Outsider {
                spared: spared.get(&node).copied(),
                word: who
                    .map(|who| facts.proofs().proof_by_report(&node, Grade::Human, who))
                    .or_else(|| facts.proof_by_successor(&node)),
                last_shot: facts.proofs().last_shot(&node),
                boots_until_ms: facts.boots_until_ms(
                    &node,
                    self.positions
                        .all()
                        .any(|(_, p)| p.has_lost.contains(&node)),
                ),
            };
            (node, outsider)
        });
        let outsiders: BTreeMap<NodeName, Outsider> = outsiders.collect();
        let need = self.round.prove(facts.ms(), group, &outsiders);
        for (target, is_last) in need.questions {
            let timeout_ms = if is_last {
                facts.fencing_policy().timeout_ms
            } else {
                facts.settings.power_timeout_ms
            };
            out.push(Command::AskPower {
                target,
                in_doubt: true,
                timeout_ms,
            });
        }
        let action = facts.action_outside(group);
        if action != Action::of(facts.options.fencing_action) {
            self.left_off.extend(need.shots.iter().cloned());
        }
        // Somebody may be working on a machine that was confirmed.
        self.left_off
            .retain(|node| outsiders.get(node).is_none_or(|o| o.word.is_none()));
        Progress {
            shots: need.shots.into_iter().map(|node| (node, action)).collect(),
            proofs: need.proofs,
        }
    }

    /// Asks the group to vote.
    pub(crate) fn propose(&mut self, facts: &Facts, group: Group, proofs: Vec<Proof>) {
        let (own, action) = (self.position(facts), facts.action_outside(&group));
        self.ballot
            .propose(facts, &self.positions, &own, group, action.word(), proofs);
    }

    /// Stops proving anybody off, unless the group is voting. Returns the nodes that were only to be rebooted, and can be switched
    /// on now.
    pub(super) fn stand_down(&mut self, facts: &Facts) -> Vec<NodeName> {
        if self.ballot.is_voting() {
            return Vec::new();
        }
        self.round = Round::default();
        let is_over = |node: &&NodeName| {
            OpenOrders::of(facts.own.status().published())
                .targets()
                .all(|target| target != *node)
        };
        let over = Vec::from_iter(self.left_off.iter().filter(is_over).cloned());
        self.left_off.retain(|node| !over.contains(node));
        over
    }

    /// Returns whether this node waits for a person's word that a node is off, and then notes that no coordinator hears it.
    pub(super) fn awaits_word(&mut self, facts: &Facts, node: &NodeName) -> bool {
        let present = self.positions.present(facts);
        let waits = self.ballot.ready_since_ms().is_some()
            && facts.roster().is_most_members(&present)
            || facts.is_held_back() && facts.raft.leader.is_some();
        let is_unheard = facts.doubts_own_log()
            && facts.quorum().has_listened()
            && !facts.is_present(node)
            && facts.state.members.contains_key(node);
        let is_awaited =
            (waits && facts.roster().is_gone(node) || is_unheard) && !present.contains(node);
        self.untold.extend(is_awaited.then(|| node.clone()));
        is_awaited
    }

    /// The members that the newest log here spares. Of equal logs, a daemon that has just started may have applied less.
    fn spared(&self, own: &Position) -> BTreeMap<NodeName, Spared> {
        let told = self
            .positions
            .all()
            .map(|(_, p)| p)
            .filter(|p| p.spares.is_some())
            .chain([own]);
        let end = told.clone().map(|p| p.log_end).max();
        let newest = told.filter(|p| Some(p.log_end) == end);
        newest
            .flat_map(|p| p.spares.clone().unwrap_or_default())
            .collect()
    }

    /// Whether those that are here can elect a leader that has this node's log. If the voters have been restored, only a member
    /// without a vote may have it.
    fn can_elect(&self, facts: &Facts, present: &BTreeSet<NodeName>) -> bool {
        let sets = &facts.raft.in_log;
        let votes = |node: &NodeName| {
            facts
                .roster()
                .raft_id_of(node)
                .is_some_and(|id| sets.iter().any(|set| set.contains(&id)))
        };
        let mut as_long = self
            .positions
            .all()
            .filter(|(_, p)| p.log_end >= facts.raft.log_end);
        let has_candidate = votes(facts.me()) || as_long.any(|(node, _)| votes(node));
        sets.iter()
            .all(|set| has_candidate && facts.roster().is_majority_of(set, present))
    }

    /// This node's own position.
    fn position(&self, facts: &Facts) -> Position {
        let present = self.positions.present(facts);
        let members = facts.state.members.keys();
        let words = members
            .filter_map(|node| Some((node.clone(), facts.proofs().word_about(node)?.0.to_owned())));
        let was_lost =
            |node: &&NodeName| facts.roster().is_lost(node) && facts.identity_of(node).is_some();
        Position {
            run: facts.roster().run(),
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
            is_unbooted: facts.roster().is_unbooted(),
            is_admitted: facts.roster().is_admitted(),
            can_elect: self.can_elect(facts, &present),
            ready_since_ms: self.ballot.ready_since_ms(),
            confirmed: words.collect(),
            proposal: self.ballot.own_proposal().cloned(),
            spares: Some(facts.spared()),
            under_order: open_orders::under_order(&facts.roster(), facts.statuses()),
            raft_id: Some(facts.identity.member.raft_id),
            digest: Some(facts.state.digest.clone()),
            has_diverged: facts.split_brain.distrusts_log(),
            has_lost: facts
                .state
                .members
                .keys()
                .filter(was_lost)
                .cloned()
                .collect(),
        }
    }
}

impl Local {
    /// Exchanges positions, votes, and gives way if another generation prevails.
    pub(crate) fn regroup_step(&mut self) {
        if !self.facts.raft.has_started() || self.facts.exiting {
            return;
        }
        self.pass_on_words();
        self.regroup.positions.expire(&self.facts);
        self.boot_guard_step();
        if self.facts.has_delivered() {
            self.publish(Attribute::Carried(None));
        }
        let (facts, parts) = (&self.facts, &mut self.regroup);
        parts.positions.note_service(facts);
        parts.ballot.prepare(facts, &parts.positions);
        let mut receivers = parts.positions.receivers(facts);
        receivers.extend(facts.newcomers_to_ask().cloned());
        if parts.positions.seeks_unknown(facts) {
            receivers.extend(
                self.greetings
                    .unknown_members(facts)
                    .map(|m| m.node.clone()),
            );
        }
        if receivers.is_empty() && parts.ballot.ready_since_ms().is_none() {
            return;
        }
        let (facts, out, parts) = (&self.facts, &mut self.out, &mut self.regroup);
        parts.ballot.vote(facts, &parts.positions, out);
        let voted_for = parts.ballot.generation();
        if voted_for.is_none() {
            let own = parts.position(facts);
            parts.reconciler.step(facts, &parts.positions, &own, out);
            let is_in_group = parts.is_gathered();
            parts
                .reconciler
                .catch_up(facts, &parts.positions, is_in_group, out);
        }
        let own = parts.position(facts);
        parts.positions.tell(facts, own, receivers, out);
        if let Some(generation) = voted_for {
            self.facts.boot_guard.note_vote(generation);
        }
    }

    fn boot_guard_step(&mut self) {
        let (facts, positions) = (&mut self.facts, &self.regroup.positions);
        if facts.boot_guard.is_log_confirmed(facts, positions) {
            facts.boot_guard.note_comparison();
        }
        if facts.boot_guard.may_lift(facts, positions) {
            facts.boot_guard.lift();
        }
        if let Some(target) = facts.boot_guard.due_question(facts) {
            facts.boot_guard.note_question(facts.now.mono_ms);
            self.out.push(Command::AskPower {
                target,
                in_doubt: true,
                timeout_ms: facts.settings.power_timeout_ms,
            });
        }
    }

    /// Takes the answers of a node's devices.
    pub(crate) fn outsider_power_said(&mut self, node: &NodeName, said: &[DeviceSays]) {
        let (facts, ms) = (&self.facts, self.facts.ms());
        let guards =
            |says: &DeviceSays| facts.devices.has_cut_off(&says.device, Grade::VerifiedOff);
        let power = match said.iter().max_by_key(|says| (says.is_on, !guards(says))) {
            Some(says) if guards(says) => Power::Access(says.is_on),
            Some(says) if says.is_on => Power::On,
            Some(says) if facts.devices.is_delegated(&says.device) => Power::OffOrMoved,
            Some(_) => Power::Off,
            None => Power::Unknown,
        };
        self.regroup.round.power_said(ms, node, power);
        let is_blamed = |says: &DeviceSays| {
            self.wiring
                .is_miswired(&facts.for_wiring(), &says.device, node)
        };
        let is_off = power == Power::Off && !said.iter().any(is_blamed);
        let device = said.first().filter(|_| is_off).map(|says| &*says.device);
        self.facts.boot_guard.power_said(ms, node, device);
    }

    /// Hands the confirmations to the coordinator if the quorum has returned without a new generation, which would have
    /// recorded them. A request names no life, so each lapses soon, like any request that finds no quorum.
    fn pass_on_words(&mut self) {
        let facts = &self.facts;
        if self.regroup.untold.is_empty() || facts.is_stuck() || !facts.roster().is_admitted() {
            return;
        }
        for target in std::mem::take(&mut self.regroup.untold) {
            let is_active = facts
                .state
                .members
                .get(&target)
                .is_some_and(MemberState::is_active);
            let Some((who, at_ms)) = facts.proofs().word_about(&target).filter(|_| is_active)
            else {
                continue;
            };
            let (origin, deadline_ms) = (who.to_owned(), at_ms + facts.settings.answer_timeout_ms);
            if facts.ms() < deadline_ms {
                let request = Request::ConfirmDown { target, origin };
                self.requests.open_until(facts, request, deadline_ms);
            }
        }
    }

    /// Takes note of a message. Returns whether the rest of the node may see it. Any message refutes a person's word that its
    /// sender is off, also one from another generation.
    pub(crate) fn admits(&mut self, from: &NodeName, message: &Message) -> bool {
        if let Message::Position(position) = message {
            if position.term == 0 && position.raft_id.is_some() {
                let ms = self.facts.ms();
                self.facts.boot_guard.note_empty_log(ms, position.raft_id);
                return false;
            }
            if self.facts.state.members.is_empty() {
                let own = Message::Position(Box::new(self.facts.position_without_log()));
                self.out.send(from, own);
            }
        }
        let (facts, parts) = (&self.facts, &mut self.regroup);
        let is_admitted =
            !parts.ballot.shuts_out(facts, from) && parts.positions.admits(facts, from, message);
        if parts.untold.remove(from) || !is_admitted {
            self.facts.evidence.forget_word(from);
        }
        is_admitted
    }
}

impl Facts {
    /// Whether this node has brought something along from another generation that no hold waits for any more.
    fn has_delivered(&self) -> bool {
        let (me, lineage) = (self.me(), &self.state.lineage);
        let awaits = |hold: &Hold| hold.kind == Kind::Awaits && hold.nodes.contains(me);
        self.own.status().published().carried().is_some()
            && self.has_lease()
            && self.roster().is_admitted()
            && lineage.generation() == generation::of(self.raft.term)
            && !lineage.has_left_out(me)
            && lineage.ahead().is_empty()
            && !self.holds.all.iter().any(awaits)
            && !tickets::all(&self.state.cib).any(|ticket| tickets::awaited(ticket).contains(me))
    }

    /// How this node's side ranks when it serves.
    fn service(&self) -> Service {
        let members = &self.state.members;
        Service {
            is_majority: 2 * members.keys().filter(|n| self.is_present(n)).count() > members.len(),
            version: evaluate::version(&self.state.cib),
        }
    }

    /// Whether these members must be proven off. Witnesses run nothing, but could give another absent node a quorum.
    fn needs_proofs(&self, absent: &BTreeSet<NodeName>) -> bool {
        !self.quorum().ignores_quorum()
            && absent
                .iter()
                .any(|node| !self.is_witness(node) && !self.is_reported_off(node))
    }

    /// What the devices of the members outside a group are told to do. Several are left off until the group has voted.
    fn action_outside(&self, group: &Group) -> Action {
        match self.outside(group).len() {
            0 | 1 => Action::of(self.options.fencing_action),
            _ => Action::Off,
        }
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
