//! A group of members that goes on in a new generation, and how generations come together again (safety.md, 33 to 35).
//!
//! This file connects the parts. `positions` holds what the others have said, and `ballot` finds a group and votes with it, once
//! `last_man_standing::outsiders` has proven the rest off. `boot_guard` keeps a node that may have been left out from serving, and
//! `reconcile` decides who gives way. All are stepped with every heartbeat of this node, so they report no deadlines.

mod ballot;
mod boot_guard;
mod positions;
mod reconcile;

pub(crate) use boot_guard::BootGuard;

use super::{
    Progress,
    last_man_standing::outsiders::{Outsider, Power, Round, boots_until_ms},
    own_state::OwnState,
    reinstalled::Successors,
    takeover::Half,
};
use crate::{
    attributes::Published,
    broken::{self, Breakage},
    command::Command,
    generation::{Group, Position, Spared},
    input::DeviceSays,
    member::{
        Outbox,
        fencing::{evidence::Proofs, open_orders::OpenOrders, policy::Policy},
        findings::Finding,
        peers::roster::Roster,
        quorum::Quorum,
    },
    message::{Message, Proof},
};
use ballot::Ballot;
use cib::fencing::Action;
use positions::Positions;
use protocol::{
    devices::Devices,
    electorate::Majority,
    fencing::Grade,
    ids::{NodeName, Term},
};
use reconcile::Reconciler;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that a person has lately declared down on this node, each with that person.
pub(crate) type Confirmed<'a> = BTreeMap<&'a NodeName, &'a str>;

/// What decides with whom this node may go on.
#[derive(Clone, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) quorum: Quorum<'a>,
    pub(crate) state: OwnState,
    pub(crate) coordinator: Option<&'a NodeName>,
    pub(crate) confirmed: Confirmed<'a>,
    /// The result of [`BootGuard::missing_partner`].
    pub(crate) missing_partner: Option<&'a NodeName>,
    /// The result of [`BootGuard::reported_off`].
    pub(crate) reported_off: Option<(&'a NodeName, &'a str)>,
    /// The result of [`super::founding::cannot_be_left_running`].
    pub(crate) cannot_be_left_running: bool,
    /// How long a starting cluster waits for a member that it has not heard.
    pub(crate) grace_ms: u64,
    /// How long a member that is not lost may leave a query unanswered.
    pub(crate) answer_timeout_ms: u64,
    pub(crate) wall_s: i64,
}

/// Whom this node tells the others to leave alone. That is worked out only while it exchanges positions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restraints {
    /// The members that must not be fenced.
    pub(crate) spares: BTreeMap<NodeName, Spared>,
    /// The members that must not be admitted, because a fencing order may still hit them.
    pub(crate) under_order: BTreeSet<NodeName>,
}

/// What can prove a member outside the group off.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Means<'a> {
    pub(crate) proofs: Proofs<'a>,
    pub(crate) successors: &'a Successors,
    pub(crate) policy: Policy,
    /// How long a machine that has power may take to boot.
    pub(crate) boot_ms: u64,
}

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
    /// Forgets the positions that are out of date.
    pub(crate) fn expire(&mut self, roster: &Roster<'_>) {
        self.positions.expire(roster);
    }

    /// Exchanges positions, votes, and gives way if another generation prevails. Returns the generation that this node votes for.
    ///
    /// `half` is that of this node, if it has lost the other and can fence it. `unknown` are the members that have greeted this node
    /// although its log lacks them.
    pub(crate) fn step(
        &mut self,
        seen: &Observed<'_>,
        half: Option<&Half>,
        unknown: impl Iterator<Item = NodeName>,
        restraints: impl FnOnce() -> Restraints,
        out: &mut Outbox,
    ) -> Option<u64> {
        let (roster, quorum, state) = (&seen.roster, &seen.quorum, seen.state);
        self.positions
            .note_service(roster.ms(), state.is_stuck, seen.coordinator);
        self.ballot.prepare(seen, &self.positions, half);
        let mut receivers = self.positions.receivers(quorum, state);
        receivers.extend(seen.members_to_ask().cloned());
        if self.positions.seeks_unknown(roster) {
            receivers.extend(unknown);
        }
        if receivers.is_empty() && !self.is_gathered() {
            return None;
        }
        self.ballot.vote(seen, &self.positions, out);
        let (voted_for, restraints) = (self.ballot.generation(), restraints());
        if voted_for.is_none() {
            let (own, is_in_group) = (self.position(seen, &restraints), self.is_gathered());
            self.reconciler
                .step(quorum, state, &self.positions, &own, out);
            self.reconciler
                .catch_up(quorum, state, &self.positions, is_in_group, out);
        }
        let own = self.position(seen, &restraints);
        self.positions.tell(roster, own, receivers, out);
        voted_for
    }

    /// Takes note of a message. Returns whether the rest of the node may see it, and whether it refutes a person's word that its
    /// sender is off. Any message does that, also one from another generation.
    pub(crate) fn admits(
        &mut self,
        roster: &Roster<'_>,
        term: Term,
        from: &NodeName,
        message: &Message,
    ) -> (bool, bool) {
        let is_admitted = !self.ballot.shuts_out(term, from)
            && self.positions.admits(roster, term, from, message);
        (is_admitted, self.untold.remove(from) || !is_admitted)
    }

    /// Takes the answers of a node's devices. Returns whether they say that the machine is off.
    pub(crate) fn power_said(
        &mut self,
        now_ms: u64,
        devices: &Devices,
        node: &NodeName,
        said: &[DeviceSays],
    ) -> bool {
        let power = Power::of(devices, said);
        self.round.power_said(now_ms, node, power);
        power == Power::Off
    }

    /// Whether this node has just found that its log is as good as those of the others.
    pub(crate) fn confirms_log(&self, seen: &Observed<'_>, guard: &BootGuard) -> bool {
        guard.is_log_confirmed(seen, &self.positions)
    }

    /// Whether this node has just found that nobody has gone on without it.
    pub(crate) fn lifts_guard(&self, seen: &Observed<'_>, guard: &BootGuard) -> bool {
        guard.may_lift(seen, &self.positions)
    }

    /// Whether a confirmation was answered here and has not been passed to a coordinator.
    pub(crate) fn has_untold_words(&self) -> bool {
        !self.untold.is_empty()
    }

    /// Returns the nodes that those confirmations are about, and forgets them.
    pub(crate) fn take_untold_words(&mut self) -> BTreeSet<NodeName> {
        std::mem::take(&mut self.untold)
    }

    /// Why this node waits although it or its group could lead.
    pub(crate) fn obstacle(&self, seen: &Observed<'_>, guard: &BootGuard) -> Option<Finding> {
        self.round
            .concern()
            .or_else(|| guard.concern(seen, &self.positions))
    }

    /// Whether changes have to wait, because all members are here and about to begin a generation. Each entry would make them
    /// gather anew.
    pub(crate) fn needs_still_log(&self, seen: &Observed<'_>) -> bool {
        seen.state.is_held_back
            && self.ballot.ready_since_ms().is_some()
            && self.positions.present(&seen.roster).len() == seen.roster.members.len()
    }

    /// Whether a member has lately told its position.
    pub(crate) fn hears_position_of(&self, node: &NodeName) -> bool {
        self.positions.of(node).is_some()
    }

    /// Whether this node is ready to go on with those that it hears.
    pub(crate) fn is_gathered(&self) -> bool {
        self.ballot.ready_since_ms().is_some()
    }

    /// Whether a member without a quorum tells of an open fencing order against a node.
    pub(crate) fn tells_of_order(&self, node: &NodeName) -> bool {
        self.positions
            .all()
            .any(|(_, p)| p.under_order.contains(node))
    }

    /// Returns the group, if it needs a new generation and this node is the one that proves the others off.
    pub(crate) fn group_to_fence_for(
        &self,
        seen: &Observed<'_>,
        restraints: &Restraints,
    ) -> Option<Group> {
        self.ballot
            .group_to_fence_for(seen, &self.positions, &self.position(seen, restraints))
    }

    /// Takes the next steps to prove the members outside a group off.
    pub(crate) fn prove(
        &mut self,
        seen: &Observed<'_>,
        restraints: &Restraints,
        means: &Means<'_>,
        group: &Group,
        out: &mut Outbox,
    ) -> Progress {
        let (absent, spared) = (
            outside(&seen.roster, group),
            self.spared(&self.position(seen, restraints)),
        );
        if !seen.needs_proofs(&absent) {
            return Progress {
                proofs: Some(Vec::new()),
                ..Progress::default()
            };
        }
        let outsiders = absent.into_iter().map(|node| {
            let nobody = broken::is(Breakage::AbsentAreNotFenced).then_some("nobody");
            let who = self
                .positions
                .confirmed_by(&seen.confirmed, &node)
                .or(nobody);
            let outsider = Outsider {
                spared: spared.get(&node).copied(),
                word: who
                    .map(|who| means.proofs.proof_by_report(&node, Grade::Human, who))
                    .or_else(|| means.successors.proof(&means.proofs, &node)),
                last_shot: means.proofs.last_shot(&node),
                boots_until_ms: boots_until_ms(
                    &means.proofs,
                    means.boot_ms,
                    &node,
                    self.positions
                        .all()
                        .any(|(_, p)| p.has_lost.contains(&node)),
                ),
            };
            (node, outsider)
        });
        let outsiders: BTreeMap<NodeName, Outsider> = outsiders.collect();
        let need = self.round.prove(seen.roster.ms(), group, &outsiders);
        for (target, is_last) in need.questions {
            let timeout_ms = if is_last {
                means.policy.timeout_ms
            } else {
                seen.roster.settings.power_timeout_ms
            };
            out.push(Command::AskPower {
                target,
                in_doubt: true,
                timeout_ms,
            });
        }
        let action = action_outside(&seen.roster, means.policy.action, group);
        if action != means.policy.action {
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

    /// Asks the group to vote. `usual` is the fencing action that the options name.
    pub(crate) fn propose(
        &mut self,
        seen: &Observed<'_>,
        restraints: &Restraints,
        usual: Action,
        group: Group,
        proofs: Vec<Proof>,
    ) {
        let (own, action) = (
            self.position(seen, restraints),
            action_outside(&seen.roster, usual, &group),
        );
        self.ballot
            .propose(seen, &self.positions, &own, group, action.word(), proofs);
    }

    /// Stops proving anybody off, unless the group is voting. Returns the nodes that were only to be rebooted, and can be switched
    /// on now.
    pub(crate) fn stand_down(&mut self, own: Published<'_>) -> Vec<NodeName> {
        if self.ballot.is_voting() {
            return Vec::new();
        }
        self.round = Round::default();
        let is_over =
            |node: &&NodeName| OpenOrders::of(own).targets().all(|target| target != *node);
        let over = Vec::from_iter(self.left_off.iter().filter(is_over).cloned());
        self.left_off.retain(|node| !over.contains(node));
        over
    }

    /// Returns whether this node waits for a person's word that a node is off, and then notes that no coordinator hears it.
    pub(crate) fn awaits_word(&mut self, seen: &Observed<'_>, node: &NodeName) -> bool {
        let present = self.positions.present(&seen.roster);
        // A longer log may have admitted members that this node does not count.
        let is_behind = (self.positions.all()).any(|(_, p)| p.log_end > seen.quorum.raft.log_end);
        let may_be_most = seen.roster.is_most_members(&present)
            || is_behind && Majority::of(seen.roster.members.len()).is_met_by(present.len());
        let waits = self.is_gathered() && may_be_most
            || seen.state.is_held_back && seen.quorum.raft.leader.is_some();
        let is_unheard = seen.state.doubts_own_log
            && seen.quorum.has_listened()
            && !seen.roster.is_present(node)
            && seen.roster.members.contains_key(node);
        let is_awaited =
            (waits && seen.roster.is_gone(node) || is_unheard) && !present.contains(node);
        self.untold.extend(is_awaited.then(|| node.clone()));
        is_awaited
    }

    /// The members that the newest log here spares. Of equal logs, a daemon that has just started may have applied less.
    fn spared(&self, own: &Position) -> BTreeMap<NodeName, Spared> {
        let told = self.positions.all().map(|(_, p)| p).chain([own]);
        let end = told.clone().map(|p| p.log_end).max();
        let newest = told.filter(|p| Some(p.log_end) == end);
        newest.flat_map(|p| p.spares.clone()).collect()
    }

    /// Whether those that are here can elect a leader that has this node's log. If the voters have been restored, only a member
    /// without a vote may have it.
    fn can_elect(&self, seen: &Observed<'_>, present: &BTreeSet<NodeName>) -> bool {
        let sets = &seen.quorum.raft.in_log;
        let votes = |node: &NodeName| {
            seen.roster
                .raft_id_of(node)
                .is_some_and(|id| sets.iter().any(|set| set.contains(&id)))
        };
        let mut as_long = self
            .positions
            .all()
            .filter(|(_, p)| p.log_end >= seen.quorum.raft.log_end);
        let has_candidate = votes(seen.roster.me()) || as_long.any(|(node, _)| votes(node));
        sets.iter()
            .all(|set| has_candidate && seen.roster.is_majority_of(set, present))
    }

    /// This node's own position.
    fn position(&self, seen: &Observed<'_>, restraints: &Restraints) -> Position {
        let present = self.positions.present(&seen.roster);
        let members = seen.roster.members.keys();
        let words = members
            .filter_map(|node| Some((node.clone(), (*seen.confirmed.get(node)?).to_owned())));
        let was_lost =
            |node: &&NodeName| seen.roster.is_lost(node) && seen.roster.identity_of(node).is_some();
        Position {
            run: seen.roster.run(),
            sent_ms: seen.roster.ms(),
            term: seen.quorum.raft.term,
            log_end: seen.quorum.raft.log_end,
            hears: self
                .positions
                .all()
                .map(|(node, p)| (node.clone(), p.run))
                .collect(),
            service: self
                .positions
                .stuck_since_ms()
                .is_none()
                .then(|| reconcile::service(&seen.quorum)),
            coordinates: seen.state.leads,
            is_unbooted: seen.roster.is_unbooted(),
            is_admitted: seen.roster.is_admitted(),
            can_elect: self.can_elect(seen, &present),
            ready_since_ms: self.ballot.ready_since_ms(),
            confirmed: words.collect(),
            proposal: self.ballot.own_proposal().cloned(),
            spares: restraints.spares.clone(),
            under_order: restraints.under_order.clone(),
            raft_id: Some(seen.roster.identity.member.raft_id),
            digest: Some(seen.quorum.log.digest.clone()),
            has_diverged: seen.state.distrusts_log,
            has_lost: seen
                .roster
                .members
                .keys()
                .filter(was_lost)
                .cloned()
                .collect(),
        }
    }
}

impl Observed<'_> {
    fn is_reported_off(&self, node: &NodeName) -> bool {
        self.reported_off.is_some_and(|(off, _)| off == node)
    }

    /// Whether these members must be proven off. Witnesses run nothing, but could give another absent node a quorum.
    fn needs_proofs(&self, absent: &BTreeSet<NodeName>) -> bool {
        !self.quorum.ignores_quorum()
            && absent
                .iter()
                .any(|node| !self.roster.is_witness(node) && !self.is_reported_off(node))
    }
}

/// What the devices of the members outside a group are told to do. Several are left off until the group has voted.
fn action_outside(roster: &Roster<'_>, usual: Action, group: &Group) -> Action {
    match outside(roster, group).len() {
        0 | 1 => usual,
        _ => Action::Off,
    }
}

/// The members that are not in a group.
fn outside(roster: &Roster<'_>, group: &Group) -> BTreeSet<NodeName> {
    let members = roster.members.keys();
    members
        .filter(|node| !group.contains_key(*node))
        .cloned()
        .collect()
}
