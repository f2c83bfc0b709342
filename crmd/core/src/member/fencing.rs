//! The fencing engine. Every order of this node goes through `fire_shot`, the coordinator's as well as those of a change of view,
//! and every outcome through `shot_done` into the evidence. An order is on record before it is given: as an intent in the log, or
//! among the open orders. Nothing is stored here.

pub(super) mod access;
pub(crate) mod boots;
pub(super) mod devices;
pub(super) mod evidence;
pub(super) mod fence_loop;
pub(super) mod fence_times;
pub(super) mod open_orders;
pub(super) mod own_access;
pub(crate) mod own_orders;
pub mod pauses;
pub(crate) mod power;
pub(super) mod sbd;
pub(super) mod watchdog;
pub(super) mod wiring;

use crate::{
    command::{FenceOrder, Severity},
    confirmation::Confirmation,
    entry::{Entry, Grade},
    ids::NodeName,
    input::{ClientId, DeviceSays, FenceOutcome},
    level::Level,
    member::{
        Local,
        fencing::{
            open_orders::OpenOrders,
            own_orders::{AGAIN_MS, FenceRequest},
        },
    },
    membership::Event,
    message::{Beat, Message, Proof},
};

impl Local {
    /// Whether this node itself carries out a request to fence a node, because no coordinator can.
    pub(crate) fn takes_fence_request(&self, target: &NodeName) -> bool {
        self.fences_alone() && self.facts.state.members.contains_key(target)
            || self.facts.blocking_voter() == Some(target) && self.facts.whom_to_ask().is_none()
    }

    /// Starts a fencing attempt for which no coordinator waits.
    pub(super) fn fire_alone(&mut self, order: FenceOrder) {
        let deadline_ms = self.facts.ms() + order.timeout_ms + AGAIN_MS;
        if order.action().fences() {
            self.change_open_orders(|orders| {
                orders.open(&order.intent, &order.target, deadline_ms)
            });
        }
        self.fire_shot(order, deadline_ms, true);
    }

    /// Changes the orders that may still take effect, and forgets those that cannot.
    pub(crate) fn change_open_orders(&mut self, change: impl FnOnce(&mut OpenOrders)) {
        let mut orders = OpenOrders::of(&self.facts, self.facts.me());
        change(&mut orders);
        self.publish(orders.into_attribute(self.facts.ms()));
    }

    /// Whether this node or one that it hears has an open order against a node.
    pub(crate) fn is_under_order(&self, node: &NodeName) -> bool {
        self.facts.under_order().contains(node) || self.regroup.tells_of_order(node)
    }

    /// Fences a node, or switches it on, on an operator's request without a quorum.
    pub(crate) fn fence_for(&mut self, client: ClientId, wish: FenceRequest) {
        if let Some(order) = self
            .orders
            .order_for(&self.facts, client, wish, &mut self.out)
        {
            self.fire_alone(order);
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
            .evidence
            .note_shot(self.facts.ms(), &order, deadline_ms, alone);
        let intent = order.intent.clone();
        let (facts, out) = (&self.facts, &mut self.out);
        let reason = self.wiring.order_fencing(facts, order, out).err()?;
        let outcome = FenceOutcome::Failed { reason };
        self.shot_done(&intent, &outcome);
        Some(outcome)
    }

    /// Handles the outcome of a fencing attempt. Returns whether it is settled: no coordinator waits for it.
    pub(crate) fn shot_done(&mut self, intent: &str, outcome: &FenceOutcome) -> bool {
        let at_ms = self.facts.ms();
        let queued_ms = match outcome {
            FenceOutcome::Confirmed {
                grade: Grade::Acknowledged | Grade::AcknowledgedTrusted,
                ..
            } => self.facts.settings.acknowledged_silence_ms,
            _ => 0,
        };
        self.change_open_orders(|orders| orders.set_end(intent, at_ms + queued_ms));
        let was_requested = self.orders.answer_operator(intent, outcome, &mut self.out);
        let Some(shot) = self.facts.evidence.attempt(intent) else {
            return was_requested;
        };
        let (target, alone, life_number) = (shot.target, shot.alone, shot.life_number);
        let text = match outcome {
            FenceOutcome::Confirmed { grade, device, .. } => {
                let took_ms = at_ms.saturating_sub(shot.fired_ms);
                self.facts.evidence.confirm(&target, outcome, at_ms);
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

                let is_trusted =
                    *grade == Grade::AcknowledgedTrusted && self.facts.parted_half().is_none();
                (!grade.frees_leadership() && !is_trusted).then(|| {
                    format!(
                        "{device} cannot prove that {target} is down ({}), so this node may not take over: \
                         make sure that {target} is off, then run: stonith_admin --confirm {target}",
                        Confirmation::from(*grade)
                    )
                })
            }
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                let pause_ms = self.orders.note_failure();
                self.facts.evidence.fail(&target, at_ms + pause_ms);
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
            life_number: self.facts.life_to_end(node),
            intent: String::new(),
            grade,
            device: says.to_owned(),
            by: self.facts.me().clone(),
        };
        self.facts.evidence.accept(self.facts.ms(), proof);
        self.takeover.share_soon();
    }

    /// Handles what the devices say about a node's power. Returns an event if they prove that the node is lost.
    pub(crate) fn power_said(&mut self, node: &NodeName, said: &[DeviceSays]) -> Option<Event> {
        if node == self.facts.me() {
            self.own_access_said(said);
            return None;
        }
        self.outsider_power_said(node, said);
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
        let is_heard = self.is_undoubted_elsewhere(node, self.facts.life_to_end(node));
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
        for claim in self.facts.open_claims() {
            let target = &claim.target;
            let heard = self.facts.identity_of(target);
            if heard.is_some_and(|i| i.life.number > claim.life_number) {
                continue;
            }
            let member = self.facts.state.members.get(target);
            if member.is_some_and(|m| m.ended < claim.life_number) {
                self.follow_hearsay(target, claim.life_number, claim.at_ms);
            }
            let word_ms = match target == self.facts.me() {
                true => self.facts.ms(),
                false => self.facts.word_ms(target),
            };
            // What this node reads after a suspension may have been sent long before.
            if word_ms
                > claim.at_ms.max(self.facts.woke_ms) + self.facts.settings.acknowledged_silence_ms
            {
                self.facts.evidence.close_claim(target);
                self.wiring.blame(&self.facts, &claim);
            }
        }
    }

    /// Notes a heartbeat of a life that the log declares over. The membership ignores it.
    pub(crate) fn hears_ended_life(&mut self, from: &NodeName, beat: &Beat, ended: u64) {
        let is_known = || {
            self.facts
                .identity_of(from)
                .is_some_and(|i| i.life == beat.stamp.life)
        };
        if beat.stamp.life.number <= ended && is_known() {
            self.facts.hearsay.note_word(from, self.facts.now.mono_ms);
        }
    }

    /// The same, but a member that misses one heartbeat no longer counts. Asks those that do.
    pub(crate) fn is_undoubted_elsewhere(&mut self, node: &NodeName, life_number: u64) -> bool {
        let missing_ms = self.facts.settings.heartbeat_interval_ms * 5 / 4;
        let hearers = self.facts.hearers(node, life_number, missing_ms);
        self.ask_hearers(node, &hearers);
        // One that fell silent together with the node may have lost its power, too.
        let since_ms =
            self.facts.membership.last_word_ms(node) + self.facts.settings.heartbeat_interval_ms;
        hearers
            .iter()
            .any(|n| self.facts.membership.last_word_ms(n) > since_ms)
    }

    /// Follows what the others say of a node that was reported off at `since_ms`. After a silence they may be hearing its
    /// next life, so only what has gone on since then shows that this life was up.
    pub(super) fn follow_hearsay(&mut self, node: &NodeName, life_number: u64, since_ms: u64) {
        let (ms, fresh_ms) = (self.facts.ms(), self.facts.fresh_ms());
        let hearers = self.facts.hearers(node, life_number, fresh_ms);
        self.ask_hearers(node, &hearers);
        let told = hearers
            .iter()
            .map(|n| self.facts.membership.last_word_ms(n));
        let Some(told_ms) = told.max() else {
            return;
        };
        self.facts
            .hearsay
            .note_listed(ms, node, since_ms, told_ms, fresh_ms);
    }

    fn ask_hearers(&mut self, node: &NodeName, hearers: &[NodeName]) {
        if hearers.is_empty() || self.facts.state.level() < Level::TWO {
            return;
        }
        let (ms, pause_ms) = (
            self.facts.ms(),
            self.facts.settings.heartbeat_interval_ms / 2,
        );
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

    /// Whether this node must handle fencing requests itself: it is alone without a quorum, so nobody could commit
    /// them.
    pub(crate) fn fences_alone(&self) -> bool {
        !self.facts.has_lease() && self.alone_state().is_some()
    }

    /// Whether an operator may end pauses here without the log: this is one of two nodes, and the pause keeps it from
    /// fencing the other and so from having a quorum.
    pub(crate) fn ends_pauses_alone(&self) -> bool {
        self.facts.is_paused_pair() && self.fences_alone()
    }
}
