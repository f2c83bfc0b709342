//! Gives the parts of `member/view_change` what they observe, and carries out what they decide.

use crate::{
    Successor,
    attributes::Attribute,
    command::{Command, Severity},
    entry,
    generation::Position,
    input::DeviceSays,
    member::{
        Local, Restraint,
        fencing::{Record, own_orders::Why},
        holds::carried,
        view_change::{self, by_order, decide::Decision, pending, reinstalled},
    },
    message::{Message, Proof},
    state::MemberState,
};
use cib::fencing::Action;
use protocol::{
    fencing::Grade,
    ids::{Index, NodeName, RaftId},
    request::Request,
    view::{Alone, TakeoverView},
};
use std::ops::RangeInclusive;

// Going on.
impl Local {
    /// Takes the next steps, if this node has a ground.
    pub(crate) fn view_change_step(&mut self) {
        if self.facts.identity.is_remote() || self.unread_entries().is_some() {
            return;
        }
        let seen = self
            .facts
            .for_view_change(&self.power, self.view_change.regroup.is_gathered());
        for decision in self.view_change.decide(&seen) {
            self.carry_out(decision);
        }
    }

    fn carry_out(&mut self, decision: Decision) {
        match decision {
            Decision::Publish(attribute) => self.publish(attribute),
            Decision::Fence(node, action, why) => {
                let order = self.orders.order(&self.facts.sender(), &node, action, why);
                let text = entry::intent_line(&node, action, &order.origin);
                self.out.log(Severity::Warning, text);
                self.fire_shot(order, Record::OpenOrder);
            }
            Decision::SwitchOn(node) => {
                let order = self
                    .orders
                    .order(&self.facts.sender(), &node, Action::On, Why::Absent);
                self.fire_shot(order, Record::OpenOrder);
            }
            Decision::ForgetFailures => self.fencing().forget_failures(),
            Decision::AskAboutOwnAccess => self.ask_about_own_access(),
            Decision::EndLife(node) => {
                let life_number = self.facts.roster().life_to_end(&node);
                self.facts.membership.end_life(&node, life_number);
            }
            Decision::NoteAttemptWithoutPartner => {
                self.facts.successors.note_attempt(self.facts.now.mono_ms)
            }
            Decision::Command(command) => self.out.push(command),
        }
    }

    /// The entries that must be read before this node goes on without a quorum.
    pub(crate) fn unread_entries(&self) -> Option<RangeInclusive<Index>> {
        let facts = &self.facts;
        pending::indexes(&facts.raft, facts.state.applied).filter(|_| {
            !facts.pending.is_current(&facts.raft)
                && (self.view_change.regroup.is_gathered()
                    || facts.leads.is_none() && facts.parted_half().is_some())
        })
    }

    /// When the next step of a takeover is due.
    pub(crate) fn takeover_deadline(&self) -> Option<u64> {
        let race = self.facts.race(self.facts.parted_half()?, &self.power);
        self.view_change.takeover.deadline(&race)
    }

    /// A voter without whose failing disk nothing can be committed, if this node is the one to fence it.
    pub(super) fn blocking_voter(&self) -> Option<&NodeName> {
        self.facts.for_hung_disk(self.facts.own_state()).voter
    }

    /// The same as [`Self::alone_state`], but also while a pair waits out a stall. Nothing is decided by it.
    pub(crate) fn alone_view(&self) -> Option<Alone> {
        self.alone_state().or_else(|| {
            let half = self.facts.half().filter(|_| !self.facts.has_lease())?;
            let race = self.facts.race(half, &self.power);
            self.view_change.takeover.prospect_in_stall(&race)
        })
    }

    /// What will happen to this node if it has no quorum and hears no other voter, or only its half.
    pub(crate) fn alone_state(&self) -> Option<Alone> {
        let (facts, roster, quorum) = (&self.facts, self.facts.roster(), self.facts.quorum());
        if facts.identity.is_remote() {
            let mut members = roster.members.keys();
            return (!facts.has_lease() && members.all(|n| roster.is_gone(n)))
                .then_some(Alone::ForOthers);
        }
        if facts.permits().has(Restraint::Refused) && quorum.votes_alone()
            || facts.permits().yields_to_other_side()
        {
            return Some(Alone::Disowned);
        }
        if facts.permits().has(Restraint::AsksRemoved) {
            return None;
        }
        if facts.permits().has(Restraint::WordOnly) {
            return Some(Alone::ForPerson);
        }
        if facts.has_lease() {
            return None;
        }
        if let Some(half) = facts.half() {
            let is_parted = half.rivals.iter().all(|n| roster.is_gone(n));
            return is_parted.then(|| {
                self.view_change
                    .takeover
                    .prospect(&facts.race(half, &self.power))
            });
        }
        let voters = quorum.voter_names();
        let mut others = voters.iter().filter(|n| *n != roster.me());
        let is_alone = !voters.is_empty() && others.all(|n| roster.is_gone(n));
        is_alone.then_some(Alone::ForOthers)
    }
}

// A person's takeover.
impl Local {
    /// Why a person cannot make this node lead alone now.
    pub(crate) fn obstacle_to_takeover(&self) -> Option<String> {
        let facts = &self.facts;
        if let Some(node) = facts.sides.serving_node(&facts.for_sides()) {
            let way_back = match facts.state.takeovers.get(node) {
                Some(_) => "run 'systole cluster rejoin' here",
                None => "bring this node back as 'systole status' says",
            };
            return Some(format!(
                "{node} is running and serves, so a takeover would switch off a live cluster: {way_back}, \
                 or stop the nodes of that side first"
            ));
        }
        by_order::obstacle(
            &facts.quorum(),
            facts.statuses(),
            &self.view_change.takeover.positions,
            facts.has_lease(),
        )
    }

    /// What a person's takeover would do now. The tool asks before it switches anything off.
    pub(crate) fn takeover_view(&self) -> Option<TakeoverView> {
        let facts = &self.facts;
        (facts.is_stuck() && !facts.identity.is_remote()).then(|| {
            match self.obstacle_to_takeover() {
                Some(reason) => TakeoverView::Refused(reason),
                None => TakeoverView::Removes(
                    self.missing().into_iter().map(|(node, _)| node).collect(),
                ),
            }
        })
    }

    /// The nodes that a takeover declares down. If an earlier one was given up, its nodes are among them again.
    fn missing(&self) -> Vec<(NodeName, RaftId)> {
        let facts = &self.facts;
        let mut gone = by_order::missing(&facts.roster(), facts.split_brain.distrusts_log());
        if facts.sides.given_up_for(&facts.for_sides()).is_some() {
            let removed = facts.state.takeovers.removed().map(|r| &r.member);
            gone.extend(removed.map(|m| (m.node.clone(), m.raft_id)));
        }
        gone
    }

    /// Makes this node lead alone on a person's order.
    pub(crate) fn take_over_for(&mut self, who: &str) {
        // A node that follows a coordinator cannot tell from its own connections which members are missing.
        if !self.facts.is_stuck() {
            return;
        }
        let has_diverged = self.facts.split_brain.distrusts_log();
        let (gone, gave_way) = (self.missing(), self.facts.permits().yields_to_other_side());
        self.facts.sides.stop_asking();
        if has_diverged {
            self.facts.state.quarantined = None;
            self.trust();
        }
        let seen = self.facts.for_regroup();
        by_order::go_on(&seen.roster, seen.wall_s, who, &gone, &mut self.out);
        let is_unbroken = seen.roster.is_admitted() && seen.cannot_be_left_running && !gave_way;
        for (node, _) in gone {
            let may_be_ahead = !is_unbroken && !seen.roster.is_witness(&node);
            self.given_up.insert(node, may_be_ahead);
        }
    }
}

// Generations.
impl Local {
    /// Exchanges positions, votes, and gives way if another generation prevails.
    pub(crate) fn regroup_step(&mut self) {
        if !self.facts.raft.has_started() || self.facts.exiting {
            return;
        }
        self.pass_on_words();
        self.view_change.regroup.expire(&self.facts.roster());
        self.boot_guard_step();
        let facts = &self.facts;
        let carries = facts.own.status().published().carried().is_some();
        if carries && facts.has_lease() && carried::is_delivered(&facts.quorum(), &facts.holds) {
            self.publish(Attribute::Carried(None));
        }
        let facts = &self.facts;
        let half = facts.parted_half().filter(|_| facts.options.fencing);
        let unknown = self
            .greetings
            .unknown_members(facts.peer_address_context())
            .map(|m| m.node.clone());
        let (seen, restraints) = (facts.for_regroup(), || facts.restraints());
        if let Some(generation) =
            self.view_change
                .regroup
                .step(&seen, half.as_ref(), unknown, restraints, &mut self.out)
        {
            self.facts.boot_guard.note_vote(generation);
        }
    }

    /// Each of these steps may change what the next one observes.
    fn boot_guard_step(&mut self) {
        let facts = &mut self.facts;
        let mut seen = facts.for_regroup();
        if self
            .view_change
            .regroup
            .confirms_log(&seen, &facts.boot_guard)
        {
            facts.boot_guard.note_comparison();
            seen = facts.for_regroup();
        }
        if self
            .view_change
            .regroup
            .lifts_guard(&seen, &facts.boot_guard)
        {
            facts.boot_guard.lift();
            seen = facts.for_regroup();
        }
        if let Some(target) = facts.boot_guard.due_question(&seen) {
            facts.boot_guard.note_question(facts.now.mono_ms);
            self.out.push(Command::AskPower {
                target,
                in_doubt: true,
                timeout_ms: facts.settings.power_timeout_ms,
            });
        }
    }

    /// Takes the answers of a node's devices.
    pub(super) fn outsider_power_said(&mut self, node: &NodeName, said: &[DeviceSays]) {
        let (facts, ms) = (&self.facts, self.facts.ms());
        let is_blamed = |says: &DeviceSays| {
            self.wiring
                .is_miswired(&facts.for_wiring(), &says.device, node)
        };
        let is_off = self
            .view_change
            .regroup
            .power_said(ms, &facts.devices, node, said)
            && !said.iter().any(is_blamed);
        let device = said.first().filter(|_| is_off).map(|says| &*says.device);
        self.facts.boot_guard.power_said(ms, node, device);
    }

    /// Hands the confirmations to the coordinator if the quorum has returned without a new generation, which would have
    /// recorded them. A request names no life, so each lapses soon, like any request that finds no quorum.
    fn pass_on_words(&mut self) {
        let (facts, roster) = (&self.facts, self.facts.roster());
        if !self.view_change.regroup.has_untold_words() || facts.is_stuck() || !roster.is_admitted()
        {
            return;
        }
        for target in self.view_change.regroup.take_untold_words() {
            let is_active = roster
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
                self.requests
                    .open_until(facts.roster(), request, deadline_ms);
            }
        }
    }

    /// Takes note of a message. Returns whether the rest of the node may see it.
    pub(crate) fn admits(&mut self, from: &NodeName, message: &Message) -> bool {
        let facts = &mut self.facts;
        if let Message::Position(position) = message {
            // Only a member without a log answers with the term 0.
            if position.term == 0 && position.raft_id.is_some() {
                facts
                    .boot_guard
                    .note_empty_log(facts.now.mono_ms, position.raft_id);
                return false;
            }
            if facts.state.members.is_empty() {
                let own = Position {
                    raft_id: Some(facts.identity.member.raft_id),
                    ..Position::default()
                };
                self.out.send(from, Message::Position(Box::new(own)));
            }
        }
        let (is_admitted, refutes_word) =
            self.view_change
                .regroup
                .admits(&facts.roster(), facts.raft.term, from, message);
        if refutes_word {
            facts.evidence.forget_word(from);
        }
        is_admitted
    }
}

// What others tell a node that has no quorum.
impl Local {
    /// Notes a successor's request. Returns why it cannot join yet.
    pub(crate) fn successor_asks(&mut self, successor: Successor) -> Option<String> {
        let (facts, node) = (&mut self.facts, successor.node.clone());
        let member = facts.roster().raft_id_of(&node)?;
        facts
            .successors
            .note_request(facts.now.mono_ms, member, successor);
        reinstalled::obstacle_to_join(&facts.quorum(), facts.is_stuck(), &node)
    }

    /// Handles the proof of another voter.
    pub(crate) fn proof_received(&mut self, from: &NodeName, proof: Proof) {
        let facts = &mut self.facts;
        if view_change::accepts_proof(
            &facts.quorum(),
            &facts.proofs(),
            facts.half().as_ref(),
            from,
            &proof,
        ) {
            facts.evidence.accept(facts.now.mono_ms, proof);
        }
    }

    /// Takes a person's word that a node is down, if a change of view waits for that, because nobody could commit it. Returns
    /// whether no coordinator need hear it.
    pub(crate) fn takes_word(&mut self, node: &NodeName, who: &str) -> bool {
        if !self.facts.state.full_members().contains_key(node) {
            return false;
        }
        let rivals = self
            .facts
            .parted_half()
            .map(|half| half.rivals)
            .unwrap_or_default();
        let is_rival = rivals.contains(node) && !self.facts.has_lease();
        let is_unproven = self.facts.quorum().has_listened()
            && self.facts.permits().down_by_word_only().contains(&node);
        let seen = self.facts.for_regroup();
        let is_outsider = self.view_change.regroup.awaits_word(&seen, node)
            || self
                .facts
                .successors
                .replaced_partner(&seen.quorum, seen.state)
                == Some(node);
        if is_outsider || is_unproven || is_rival && !self.facts.proofs().is_proven_down(node) {
            let life_number = self.facts.roster().life_to_end(node);
            let text = format!(
                "{who} declared {node} (life {life_number}) to be down: accepted, NOT verified"
            );
            self.out.log(Severity::Error, text);
            self.note_down(node, Grade::Human, who);
        }
        if let Some(proof) = self.facts.proofs().proof(node).filter(|_| is_unproven) {
            // Another voter may be the one that leads.
            for voter in self
                .facts
                .quorum()
                .voter_names()
                .iter()
                .filter(|voter| *voter != self.facts.me())
            {
                self.out.send(voter, Message::Down(proof.clone()));
            }
        }
        is_outsider
            || is_rival
                && rivals
                    .iter()
                    .any(|n| n != node && !self.facts.proofs().is_proven_down(n))
    }

    fn ask_about_own_access(&mut self) {
        let question = Command::AskPower {
            target: self.facts.me().clone(),
            in_doubt: false,
            timeout_ms: self.facts.settings.power_timeout_ms,
        };
        let ms = self.facts.ms();
        if let Some(question) = self.facts.own_access.ask(ms, question) {
            self.out.push(question);
        }
    }

    pub(super) fn own_access_said(&mut self, said: &[DeviceSays]) {
        let is_at_stake = self.facts.parted_half().is_some() && self.facts.has_access_to_lose();
        let denial = said.iter().find(|says| {
            is_at_stake
                && !says.is_on
                && self
                    .facts
                    .devices
                    .has_cut_off(&says.device, Grade::VerifiedOff)
                && !self
                    .wiring
                    .is_miswired(&self.facts.for_wiring(), &says.device, self.facts.me())
        });
        if let Some(DeviceSays { device, .. }) = denial {
            let text = format!(
                "{} has been fenced by {device}: stopping all its resources",
                self.facts.me()
            );
            self.out.log(Severity::Error, text);
        }
        let ms = self.facts.ms();
        self.facts.own_access.answered(ms, denial.is_some());
    }
}
