//! Connects the parts that fence a node or find it down. Each part is asked in turn, and what it returns goes to the
//! next one. Nothing is stored here.

use crate::{
    cause::THE_CLUSTER,
    command::{Command, FenceOrder, Severity},
    confirmation::Confirmation,
    entry::{self, Entry, Grade},
    ids::{NodeName, RaftId},
    input::{ClientId, DeviceSays, FenceOutcome},
    level::Level,
    member::{
        Local,
        takeover::{AGAIN_MS, FenceRequest},
    },
    membership::Event,
    message::{Beat, Message, Proof},
    view::Alone,
};

impl Local {
    /// Proves the other half down, by fencing if necessary, and then takes over.
    pub(crate) fn takeover_step(&mut self) {
        let half = self.parted_half();
        for (name, value) in self.takeover.attributes(&self.facts, half.as_ref()) {
            self.set_attribute(name, value);
        }
        let Some(half) = half else {
            if self.takeover.stand_down(&self.facts) {
                self.facts.shots.forget_failures();
            }
            return;
        };
        let may_fire = self.takeover.count_down(&self.facts, &half, &mut self.out);
        self.ask_about_own_access();
        for rival in half.rivals.iter().filter(|_| may_fire) {
            let due_ms = self
                .takeover
                .shot_due_ms(&self.facts, &self.power, &half, rival);
            if due_ms.is_some_and(|due_ms| {
                due_ms <= self.ms() && !self.may_have_lost_race(&half, due_ms)
            }) {
                let order = self.takeover.order_against(&self.facts, rival);
                self.fire_alone(order);
            }
        }
        if self.takeover.conclude(&self.facts, &half, &mut self.out) {
            for rival in &half.rivals {
                // The next coordinator need not wait to see whether it is still heard.
                let life_number = self.life_to_end(rival);
                self.facts.membership.end_life(rival, life_number);
            }
        }
    }

    fn ask_about_own_access(&mut self) {
        if !self.has_access_to_lose() {
            return;
        }
        let question = Command::AskPower {
            target: self.me().clone(),
            in_doubt: false,
            timeout_ms: self.settings.power_timeout_ms,
        };
        let ms = self.ms();
        if let Some(question) = self.facts.own_access.ask(ms, question) {
            self.out.push(question);
        }
    }

    fn own_access_said(&mut self, said: &[DeviceSays]) {
        let is_at_stake = self.parted_half().is_some() && self.has_access_to_lose();
        let denial = said.iter().find(|says| {
            is_at_stake
                && !says.is_on
                && self.devices.has_cut_off(&says.device, Grade::VerifiedOff)
                && !self
                    .wiring
                    .is_miswired(&self.facts, &says.device, self.me())
        });
        if let Some(DeviceSays { device, .. }) = denial {
            let text = format!(
                "{} has been fenced by {device}: stopping all its resources",
                self.me()
            );
            self.out.log(Severity::Error, text);
        }
        let ms = self.ms();
        self.facts.own_access.answered(ms, denial.is_some());
    }

    /// Makes this node lead alone on an operator's order, although nothing proves that the others are down or that no
    /// other node has newer data. Members that are not heard are removed, so that they cannot come back with a diverged
    /// log.
    pub(crate) fn take_over_for(&mut self, who: &str) {
        // Whoever follows a coordinator cannot judge from whom it hears itself.
        if !self.is_stuck() {
            return;
        }
        let gone: Vec<(NodeName, RaftId)> = self.missing().collect();
        if self.split_brain.distrusts_log() {
            self.facts.state.quarantined = None;
            self.trust();
        }
        self.takeover
            .remove_by_order(&self.facts, gone, who, &mut self.out);
    }

    /// Fences a voter whose disk blocks the log, if that is due.
    pub(crate) fn hung_disk_step(&mut self) {
        let Some((node, action)) = self.hung_disk.due(&self.facts) else {
            return;
        };
        let origin = format!(
            "{THE_CLUSTER}: recovery waits for the disk of {node}, which accepts no writes"
        );
        self.out.log(
            Severity::Warning,
            entry::intent_line(&node, action, &origin),
        );
        let timeout_ms = self.fencing_timeout_ms();
        let order = self
            .takeover
            .order_alone(&self.facts, &node, action, timeout_ms, origin);
        self.fire_alone(order);
    }

    /// Whether this node itself carries out a request to fence a node, because no coordinator can.
    pub(crate) fn takes_fence_request(&self, target: &NodeName) -> bool {
        self.fences_alone() && self.state.members.contains_key(target)
            || self.blocking_voter() == Some(target) && self.whom_to_ask().is_none()
    }

    /// Starts a fencing attempt for which no coordinator waits.
    fn fire_alone(&mut self, order: FenceOrder) {
        let deadline_ms = self.ms() + order.timeout_ms + AGAIN_MS;
        self.fire_shot(order, deadline_ms, true);
    }

    /// Fences a node, or switches it on, on an operator's request without a quorum.
    pub(crate) fn fence_for(&mut self, client: ClientId, wish: FenceRequest) {
        if let Some(order) = self
            .takeover
            .order_for(&self.facts, client, wish, &mut self.out)
        {
            self.fire_alone(order);
        }
    }

    /// Handles the proof of another voter.
    pub(crate) fn proof_received(&mut self, from: &NodeName, proof: Proof) {
        if self.accepts_proof(from, &proof) {
            self.facts.shots.accept(self.ms(), proof);
        }
    }

    /// Starts a fencing attempt. Returns its outcome if it has failed at once, because no device may be used.
    pub(crate) fn fire_shot(
        &mut self,
        order: FenceOrder,
        deadline_ms: u64,
        alone: bool,
    ) -> Option<FenceOutcome> {
        self.facts
            .shots
            .note_shot(self.ms(), &order, deadline_ms, alone);
        let intent = order.intent.clone();
        let (facts, out) = (&self.facts, &mut self.out);
        let reason = self.wiring.order_fencing(facts, order, out).err()?;
        let outcome = FenceOutcome::Failed { reason };
        self.shot_done(&intent, &outcome);
        Some(outcome)
    }

    /// Handles the outcome of a fencing attempt. Returns whether it is settled: no coordinator waits for it.
    pub(crate) fn shot_done(&mut self, intent: &str, outcome: &FenceOutcome) -> bool {
        let at_ms = self.ms();
        let was_requested = self
            .takeover
            .answer_operator(intent, outcome, &mut self.out);
        let Some(shot) = self.shots.attempt(intent) else {
            return was_requested;
        };
        let (target, alone, life_number) = (shot.target, shot.alone, shot.life_number);
        let text = match outcome {
            FenceOutcome::Confirmed { grade, device, .. } => {
                let took_ms = at_ms.saturating_sub(shot.fired_ms);
                self.facts.shots.confirm(&target, outcome, at_ms);
                self.takeover
                    .note_success(&self.facts, &target, *grade, took_ms);
                if *grade == Grade::VerifiedOff {
                    self.stopwatch.time_shot(
                        &self.facts,
                        &self.power,
                        &target,
                        life_number,
                        took_ms,
                    );
                }

                (!grade.frees_leadership()).then(|| {
                    format!(
                        "{device} cannot prove that {target} is down ({}), so this node may not take over: \
                         make sure that {target} is off, then run: stonith_admin --confirm {target}",
                        Confirmation::from(*grade)
                    )
                })
            }
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                let pause_ms = self.takeover.note_failure();
                self.facts.shots.fail(&target, at_ms + pause_ms);
                Some(format!(
                    "fencing of {target} failed: {reason}; there is no quorum, so its resources are not recovered; \
                     retrying in {pause_ms} ms; if you are sure that it is off, run: stonith_admin --confirm {target}"
                ))
            }
        };
        if let Some(text) = text.filter(|_| alone) {
            self.out.log(Severity::Error, text);
        }
        if let FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } = outcome
            && alone
        {
            self.alerts
                .failure_alone(&self.facts, &target, reason, &mut self.out);
        }
        alone
    }

    /// Notes that a device or an operator reported a node down without this node fencing it.
    pub(crate) fn note_down(&mut self, node: &NodeName, grade: Grade, says: &str) {
        let proof = Proof {
            node: node.clone(),
            life_number: self.life_to_end(node),
            intent: String::new(),
            grade,
            device: says.to_owned(),
            by: self.me().clone(),
        };
        self.facts.shots.accept(self.ms(), proof);
        self.takeover.share_soon();
    }

    /// Passes a person's word that a node is down to whatever waits for it. Returns whether no coordinator need hear it.
    pub(crate) fn takes_word(&mut self, node: &NodeName, who: &str) -> bool {
        let is_for_half = self.confirmed_by_person(node, who);
        self.absence_confirmed(node, who) || is_for_half
    }

    /// Handles an operator's confirmation that a node is down. If that node blocks a takeover, it counts at once,
    /// because nobody could commit it. Returns whether it counts, and the takeover still waits for another node.
    pub(crate) fn confirmed_by_person(&mut self, node: &NodeName, who: &str) -> bool {
        let rivals = self.parted_half().map(|h| h.rivals).unwrap_or_default();
        let is_rival = rivals.contains(node);
        let waits = is_rival && rivals.iter().any(|n| n != node && !self.is_proven_down(n));
        let is_unproven = self.has_listened() && self.down_by_word_only().contains(&node);
        if self.has_lease() {
            return false;
        }
        if !is_unproven && (!is_rival || self.is_proven_down(node)) {
            return waits;
        }
        let life_number = self.life_to_end(node);
        let text = format!(
            "{who} declared {node} (life {life_number}) to be down: accepted, NOT verified"
        );
        self.out.log(Severity::Error, text);
        self.note_down(node, Grade::Human, who);
        if let Some(proof) = self.proof(node).filter(|_| is_unproven) {
            // Another voter may be the one that leads.
            let mut others = self.voter_names();
            others.remove(self.me());
            for voter in &others {
                self.out.send(voter, Message::Down(proof.clone()));
            }
        }
        waits
    }

    /// Handles what the devices say about a node's power. Returns an event if they prove that the node is lost.
    pub(crate) fn power_said(&mut self, node: &NodeName, said: &[DeviceSays]) -> Option<Event> {
        if node == self.me() {
            self.own_access_said(said);
            return None;
        }
        self.regroup.absent.power_said(node, said);
        let (facts, out) = (&self.facts, &mut self.out);
        self.wiring.check_reports(facts, node, said, out);
        let off = self.power.take_answers(facts, &self.wiring, node, said);
        // A half does not fire at devices that are silent, so no failed attempt would tell of them.
        if facts
            .parted_half()
            .is_some_and(|half| half.rivals.contains(node))
            && self.power.has_just_given_up(facts, node)
        {
            self.alerts
                .failure_alone(facts, node, "its fence devices do not answer", out);
        }
        let off = off?;
        let is_heard = self.is_undoubted_elsewhere(node, self.life_to_end(node));
        if !self
            .power
            .confirm_off(&self.facts, node, &off, is_heard, &mut self.out)
        {
            return None;
        }
        self.note_down(node, Grade::VerifiedOff, &off.device);
        self.facts.membership.found_off(node)
    }

    /// Blames the devices whose targets are up long after their reports.
    pub(crate) fn wiring_step(&mut self) {
        for claim in self.open_claims() {
            let target = &claim.target;
            let heard = self.identity_of(target);
            if heard.is_some_and(|i| i.life.number > claim.life_number) {
                continue;
            }
            let member = self.state.members.get(target);
            if member.is_some_and(|m| m.ended < claim.life_number) {
                self.follow_hearsay(target, claim.life_number, claim.at_ms);
            }
            let word_ms = match target == self.me() {
                true => self.ms(),
                false => self.word_ms(target),
            };
            // What this node reads after a suspension may have been sent long before.
            if word_ms > claim.at_ms.max(self.woke_ms) + self.settings.acknowledged_silence_ms {
                self.facts.shots.close_claim(target);
                self.wiring.blame(&self.facts, &claim);
            }
        }
    }

    /// Notes a heartbeat of a life that the log declares over. The membership ignores it.
    pub(crate) fn hears_ended_life(&mut self, from: &NodeName, beat: &Beat, ended: u64) {
        let is_known = || {
            self.identity_of(from)
                .is_some_and(|i| i.life == beat.stamp.life)
        };
        if beat.stamp.life.number <= ended && is_known() {
            self.facts.hearsay.note_word(from, self.now.mono_ms);
        }
    }

    /// The same, but a member that misses one heartbeat no longer counts. Asks those that do.
    pub(crate) fn is_undoubted_elsewhere(&mut self, node: &NodeName, life_number: u64) -> bool {
        let missing_ms = self.settings.heartbeat_interval_ms * 5 / 4;
        let hearers = self.hearers(node, life_number, missing_ms);
        self.ask_hearers(node, &hearers);
        // One that fell silent together with the node may have lost its power, too.
        let since_ms = self.membership.last_word_ms(node) + self.settings.heartbeat_interval_ms;
        hearers
            .iter()
            .any(|n| self.membership.last_word_ms(n) > since_ms)
    }

    /// Follows what the others say of a node that was reported off at `since_ms`. After a silence they may be hearing its
    /// next life, so only what has gone on since then shows that this life was up.
    pub(super) fn follow_hearsay(&mut self, node: &NodeName, life_number: u64, since_ms: u64) {
        let (ms, fresh_ms) = (self.ms(), self.fresh_ms());
        let hearers = self.hearers(node, life_number, fresh_ms);
        self.ask_hearers(node, &hearers);
        let told = hearers.iter().map(|n| self.membership.last_word_ms(n));
        let Some(told_ms) = told.max() else {
            return;
        };
        self.facts
            .hearsay
            .note_listed(ms, node, since_ms, told_ms, fresh_ms);
    }

    fn ask_hearers(&mut self, node: &NodeName, hearers: &[NodeName]) {
        if hearers.is_empty() || self.state.level() < Level::TWO {
            return;
        }
        let (ms, pause_ms) = (self.ms(), self.settings.heartbeat_interval_ms / 2);
        if self.facts.hearsay.take_question(ms, node, pause_ms) {
            for member in hearers {
                self.out
                    .send(member, Message::WhenHeard { node: node.clone() });
            }
        }
    }

    /// Measures the fencing in the log. Call it after the entry is applied.
    pub(crate) fn time_fencing(&mut self, entry: &Entry) {
        if let Some(took_ms) = self.stopwatch.follow_log(&self.facts, entry) {
            self.takeover.note_slow_device(took_ms);
        }
    }

    /// What will happen to this node if it has no quorum and hears no other voter, or only its half.
    pub(crate) fn alone_state(&self) -> Option<Alone> {
        self.takeover.outlook(&self.facts, &self.power)
    }

    /// Whether this node must handle fencing requests itself: it is alone without a quorum, so nobody could commit
    /// them.
    pub(crate) fn fences_alone(&self) -> bool {
        !self.has_lease() && self.alone_state().is_some()
    }

    /// Whether an operator may end pauses here without the log: this is one of two nodes, and the pause keeps it from
    /// fencing the other and so from having a quorum.
    pub(crate) fn ends_pauses_alone(&self) -> bool {
        self.is_paused_pair() && self.fences_alone()
    }
}
