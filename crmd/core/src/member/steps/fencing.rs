//! Connects the parts of `member/fencing` with each other, and with the rest of the node.

use crate::{
    attributes::Attribute,
    command::{Command, Severity},
    entry::Entry,
    input::{ClientId, DeviceSays, FenceOutcome, HostFinding},
    member::{
        Facts, Local,
        fencing::{
            Engine, Record, late_boots, lost_access, open_orders,
            own_orders::FenceRequest,
            reboots::{Look, Reboot},
            watchdog,
        },
        findings::Finding,
        peers::{roster::Roster, starting::Startup},
    },
    membership::Event,
    message::{Beat, Message, Proof},
    pauses::PauseEnds,
};
use cib::fencing::{Action, Kind, Purpose};
use protocol::{
    cause::power_on_id_for_reboot,
    electorate::Majority,
    fencing::{FenceOrder, Grade},
    ids::NodeName,
    request::{RefusalKind, Response, refused},
    view::Alone,
};
use std::collections::BTreeSet;

impl Local {
    pub(crate) fn fencing(&mut self) -> Engine<'_> {
        let facts = &mut self.facts;
        Engine {
            roster: Roster {
                identity: &facts.identity,
                settings: &facts.settings,
                now_ms: facts.now.mono_ms,
                woke_ms: facts.woke_ms,
                members: facts.state.full_members(),
                nodes: &facts.state.members,
                witnesses: &facts.state.witnesses,
                membership: &facts.membership,
                hearsay: &facts.hearsay,
            },
            devices: &facts.devices,
            blamed: &facts.state.blamed,
            sbd: &facts.state.sbd,
            others: &facts.others,
            own: &mut facts.own,
            evidence: &mut facts.evidence,
            wiring: &mut self.wiring,
            orders: &mut self.orders,
            backoff: &mut self.backoff,
            out: &mut self.out,
        }
    }

    /// Whether this node itself carries out a request to fence a node, because no coordinator can.
    pub(crate) fn takes_fence_request(&self, target: &NodeName) -> bool {
        self.fences_alone() && self.facts.state.members.contains_key(target)
            || self.blocking_voter() == Some(target) && self.facts.whom_to_ask().is_none()
    }

    /// Whether this node or one that it hears has an open order against a node.
    pub(crate) fn is_under_order(&self, node: &NodeName) -> bool {
        open_orders::under_order(&self.facts.roster(), self.facts.statuses()).contains(node)
            || self.view_change.regroup.tells_of_order(node)
    }

    /// Fences a node, or switches it on, on an operator's request without a quorum.
    pub(crate) fn fence_for(&mut self, client: ClientId, wish: FenceRequest) {
        if wish.action.fences() && !self.facts.permits().may_fence() {
            let text = "this node fences nobody, because the other side of a takeover goes on: see systole status";
            return self.out.reply(client, refused(RefusalKind::Fencing, text));
        }
        let (sender, pauses) = (self.facts.sender(), self.facts.pauses());
        let (is_pair, out) = (self.facts.is_one_of_pair(), &mut self.out);
        if let Some(order) = self
            .orders
            .order_for(&sender, pauses, is_pair, client, wish, out)
        {
            self.fire_shot(order, Record::OpenOrder);
        }
    }

    /// Gives an order. Returns its outcome if it has failed at once, because no device may be used.
    pub(crate) fn fire_shot(&mut self, order: FenceOrder, record: Record) -> Option<FenceOutcome> {
        let intent = order.intent.clone();
        let outcome = self.fencing().fire(order, record).err()?;
        self.shot_done(&intent, &outcome);
        Some(outcome)
    }

    /// Handles the outcome of an order. Returns whether it is settled: no coordinator waits for it.
    pub(crate) fn shot_done(&mut self, intent: &str, outcome: &FenceOutcome) -> bool {
        self.power_ons
            .note_outcome(self.facts.ms(), intent, outcome);
        let is_parted = self.facts.parted_half().is_some();
        let finished = self.fencing().finish(intent, outcome, is_parted);
        let Some(attempt) = finished.attempt else {
            return finished.is_settled;
        };
        let (roster, target) = (self.facts.roster(), &attempt.target);
        match outcome {
            FenceOutcome::Confirmed { grade, .. } => {
                let took_ms = roster.ms().saturating_sub(attempt.fired_ms);
                let has_hit_next_life = self.facts.proofs().has_hit_next_life(target);
                let takeover = &mut self.view_change.takeover;
                takeover.note_success(roster.ms(), target, *grade, took_ms, has_hit_next_life);
                // With a machine that has no power a device may be done at once, which says nothing about the next time.
                if *grade == Grade::VerifiedOff && !self.power.is_reported_off(&roster, target) {
                    self.stopwatch
                        .time_shot(roster.ms(), target, attempt.life_number, took_ms);
                }
            }
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                if attempt.alone {
                    self.alerts
                        .failure_alone(&self.facts, target, reason, &mut self.out);
                }
            }
        }
        finished.is_settled
    }

    /// Switches on the nodes that a reboot has left off, if that is up to this node.
    pub(crate) fn reboots_step(&mut self) {
        let (open, now_ms) = (self.facts.open_reboots(), self.facts.ms());
        self.power_ons.keep(&open);
        for reboot in open {
            let record = &reboot.record;
            if !self.power_ons.is_due(now_ms, &reboot) || !self.may_switch_on(&record.target) {
                continue;
            }
            if !self.facts.may_coordinate() && !self.may_be_off(&reboot) {
                continue;
            }
            let sender = self.facts.sender();
            let order = FenceOrder {
                intent: power_on_id_for_reboot(&record.intent),
                purpose: Purpose::EndOfReboot,
                ends_reboot: Some(record.intent.clone()),
                target: record.target.clone(),
                life_number: reboot.life_number,
                action: Action::On.to_string(),
                timeout_ms: sender.timeout_ms,
                delay_ms: 0,
                at_once: true,
                term: sender.term,
                origin: record.origin.clone(),
            };
            self.power_ons.note_order(now_ms, &reboot, order.timeout_ms);
            self.fencing().switch_on(order, &record.device);
        }
    }

    /// Whether the devices of a reboot's target have been asked, and have not reported it as on. Asks them the first time.
    fn may_be_off(&mut self, reboot: &Reboot) -> bool {
        let look = self.power_ons.look(reboot);
        if look.is_none() {
            let timeout_ms = self.facts.settings.power_timeout_ms;
            self.power_ons
                .note_question(self.facts.ms() + timeout_ms, reboot);
            self.out.push(Command::AskPower {
                target: reboot.record.target.clone(),
                in_doubt: true,
                timeout_ms,
            });
        }
        look == Some(Look::NotOn)
    }

    /// Whether this node may end the reboot of another now. Without a quorum it may only if the remaining voters have none either,
    /// because they could have decided since that the node stays off.
    fn may_switch_on(&self, target: &NodeName) -> bool {
        let facts = &self.facts;
        let is_up_to_this_node = || {
            let are_too_few = |voters: &BTreeSet<NodeName>| {
                !Majority::holds(voters, |n| n != facts.me() && n != target)
            };
            facts.may_coordinate()
                || !facts.has_lease()
                    && self.alone_state().is_some_and(|s| s != Alone::Disowned)
                    && facts.quorum().voter_sets().iter().all(are_too_few)
        };
        facts.raft.has_started()
            && is_up_to_this_node()
            && facts.state.intent_against(target).is_none()
            && !self.is_under_order(target)
            && !facts.pauses().is_paused(target, Action::Off)
    }

    /// Notes that a device or an operator reported a node down without this node fencing it.
    pub(crate) fn note_down(&mut self, node: &NodeName, grade: Grade, says: &str) {
        let proof = Proof {
            node: node.clone(),
            life_number: self.facts.roster().life_to_end(node),
            intent: String::new(),
            grade,
            device: says.to_owned(),
            by: self.facts.me().clone(),
        };
        self.facts.evidence.accept(self.facts.ms(), proof);
        self.view_change.takeover.relay.hurry();
    }

    /// Handles what the devices say about a node's power. Returns an event if they prove that the node is lost.
    pub(crate) fn power_said(&mut self, node: &NodeName, said: &[DeviceSays]) -> Option<Event> {
        self.lost_access
            .take_answers(&for_lost_access(&self.facts), node, said);
        if node == self.facts.me() {
            self.own_access_said(said);
            if !self.facts.devices.any_is(Kind::Access) {
                self.wiring
                    .check_own_reports(&self.facts.for_wiring(), said, &mut self.out);
            }
            return None;
        }
        self.outsider_power_said(node, said);
        self.late_boots.note_power(&self.facts.devices, node, said);
        self.power_ons.note_power(self.facts.ms(), node, said);
        let (facts, out) = (&self.facts, &mut self.out);
        let (seen, wired) = (facts.for_power(), facts.for_wiring());
        let is_heard = seen.is_doubtful(node) == Some(false);
        let may_lack_access = |level: &str| {
            facts.access().may_lack_access(&seen.proofs, node, level)
                || self.lost_access.excuses(&wired.roster, node, level)
        };
        self.wiring
            .check_reports(&wired, node, said, is_heard, may_lack_access, out);
        let is_miswired = |level: &str| self.wiring.is_miswired(&wired, level, node);
        let off = self.power.take_answers(&seen, node, said, is_miswired);
        // A half does not fire at devices that are silent, so no failed attempt would tell of them.
        if facts
            .parted_half()
            .is_some_and(|half| half.rivals.contains(node))
            && self.power.has_just_given_up(&seen, node)
        {
            self.alerts
                .failure_alone(facts, node, "its fence devices do not answer", out);
        }
        let off = off?;
        let is_heard = self.is_undoubted_elsewhere(node, self.facts.roster().life_to_end(node));
        if !self
            .power
            .confirm_off(&self.facts.roster(), node, &off, is_heard, &mut self.out)
        {
            return None;
        }
        self.note_down(node, Grade::VerifiedOff, &off.device);
        self.facts.membership.found_off(node)
    }

    /// As the coordinator of a cluster that is starting, finds out whether the missing members are booting.
    pub(crate) fn late_boots_step(&mut self) {
        let facts = &self.facts;
        if !facts.is_assured() {
            return;
        }
        self.late_boots.note_quorum(facts.ms());
        if facts.leads.is_some() && facts.options.fencing && self.late_boots.take_due(facts.ms()) {
            let seen = for_late_boots(facts, &self.startup);
            self.late_boots.ask(&seen, &mut self.out);
        }
    }

    /// Takes the result of a probe, which may show that a late member is booting.
    pub(crate) fn note_late_host(&mut self, node: &NodeName, found: HostFinding) {
        let seen = for_late_boots(&self.facts, &self.startup);
        self.late_boots.note_probe(&seen, node, found);
    }

    /// Whether the fencing of a node waits, because it may be slower to boot than the others. This node's heartbeats wake it soon after that ends.
    pub(crate) fn is_late(&self, node: &NodeName) -> bool {
        let seen = for_late_boots(&self.facts, &self.startup);
        self.late_boots.until_ms(&seen, node).is_some()
    }

    /// The members whose fencing waits for that reason.
    pub(super) fn late_members(&self) -> Vec<Finding> {
        self.late_boots
            .concerns(|| for_late_boots(&self.facts, &self.startup))
    }

    /// Looks for members that have lost their access without the log's knowledge.
    pub(crate) fn lost_access_step(&mut self) {
        let cuts = self
            .facts
            .proofs()
            .unrecorded_cuts(&self.facts.fence_history());
        self.publish(Attribute::UnrecordedCuts(cuts));
        if !self.facts.devices.any_is(Kind::Access) {
            self.lost_access = Default::default();
            return;
        }
        let wired = self.facts.for_wiring();
        let is_miswired =
            |level: &str, node: &NodeName| self.wiring.is_miswired(&wired, level, node);
        self.lost_access
            .step(&for_lost_access(&self.facts), is_miswired, &mut self.out);
    }

    /// Blames the devices whose targets are up long after their reports.
    pub(crate) fn wiring_step(&mut self) {
        for claim in self.facts.proofs().open_claims() {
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
                false => self.facts.roster().word_ms(target),
            };
            // What this node reads after a suspension may have been sent long before.
            if word_ms
                > claim.at_ms.max(self.facts.woke_ms) + self.facts.settings.acknowledged_silence_ms
            {
                self.facts.evidence.close_claim(target);
                self.wiring.blame(&self.facts.for_wiring(), &claim);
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

    /// Whether another member hears this life of a node and has not missed a single heartbeat of it. Asks those members again.
    fn is_undoubted_elsewhere(&mut self, node: &NodeName, life_number: u64) -> bool {
        let missing_ms = self.facts.settings.heartbeat_interval_ms * 5 / 4;
        let hearers = self.facts.roster().hearers(node, life_number, missing_ms);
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
    fn follow_hearsay(&mut self, node: &NodeName, life_number: u64, since_ms: u64) {
        let (ms, fresh_ms) = (self.facts.ms(), self.facts.roster().fresh_ms());
        let hearers = self.facts.roster().hearers(node, life_number, fresh_ms);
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
        if hearers.is_empty() {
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
        let (roster, devices) = (self.facts.roster(), &self.facts.devices);
        let is_replayed = !self.facts.raft.has_started();
        if let Some(took_ms) = self
            .stopwatch
            .follow_log(&roster, devices, entry, is_replayed)
        {
            self.view_change.takeover.weighing.note_fence_time(took_ms);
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
        self.facts.is_one_of_pair()
            && self.facts.pauses().pause_deadline().is_some()
            && self.fences_alone()
            && self.facts.permits().may_fence()
    }

    /// Feeds the watchdog if that is due and allowed. A run of the daemon that has had no lease yet does not touch it: a
    /// daemon that crashes again and again would keep its host alive.
    pub(crate) fn watchdog_step(&mut self) {
        let (me, life) = (self.facts.me(), &self.facts.identity.life);
        let is_released = watchdog::is_released_from_promise(&self.facts.quorum(), me, life);
        if is_released {
            self.publish(Attribute::WatchdogMs(None));
        }
        if self.facts.settings.watchdog_timeout_ms == 0
            || self.facts.exiting
            || self.facts.lease_until().is_none()
        {
            return;
        }
        if self
            .watchdog
            .is_promised(self.facts.own.status().published())
            && !is_released
        {
            self.publish(Attribute::WatchdogMs(Some(watchdog::promise_ms(
                &self.facts.settings,
            ))));
        }
        let may_run_here = || self.facts.may_run_here();
        self.watchdog
            .feed(&self.facts.for_watchdog(), may_run_here, &mut self.out);
    }

    /// Starts to count down a pause that the log has reported.
    pub(crate) fn time_pause(&mut self, id: &str) {
        let facts = &mut self.facts;
        let wall_s = facts
            .now
            .wall_s
            .saturating_sub(facts.dates().ahead_of_cluster_s());
        let end_ms = facts.pauses().end_ms(id, facts.raft.term, wall_s);
        facts.pause_ends.set(id, end_ms);
    }

    /// Recalculates all ends after the replicated state was replaced.
    pub(crate) fn time_pauses(&mut self) {
        self.facts.pause_ends = PauseEnds::default();
        let all: Vec<String> = self.facts.state.pauses.current.keys().cloned().collect();
        all.iter().for_each(|id| self.time_pause(id));
    }

    /// Ends the pause of a node, or all pauses, by this node's clock. The log follows once it leads.
    pub(crate) fn end_pauses(&mut self, client: ClientId, node: Option<&NodeName>, who: &str) {
        let ms = self.facts.ms();
        let meant = self
            .facts
            .pauses()
            .all()
            .filter(|(_, p, _)| node.is_none() || p.node.as_ref() == node);
        let meant: Vec<String> = meant.map(|(id, ..)| id.clone()).collect();
        let response = match meant.is_empty() {
            true => refused(
                RefusalKind::NotFound,
                "that pause does not exist: enable fencing without naming a node",
            ),
            false => {
                let text = format!("fencing is enabled again, without a quorum: {who}");
                self.out.log(Severity::Warning, text);
                Response::Done
            }
        };
        for id in meant {
            self.facts.pause_ends.set(&id, Some(ms));
        }
        self.out.reply(client, response);
    }
}

fn for_lost_access(facts: &Facts) -> lost_access::Observed<'_> {
    lost_access::Observed {
        access: facts.access(),
        proofs: facts.proofs(),
        pauses: facts.pauses(),
        policy: facts.fencing_policy(),
        is_coordinating: facts.may_coordinate(),
        is_parted: facts.parted_half().is_some(),
    }
}

fn for_late_boots<'a>(facts: &'a Facts, startup: &Startup) -> late_boots::Observed<'a> {
    late_boots::Observed {
        proofs: facts.proofs(),
        statuses: facts.statuses(),
        is_starting: startup.is_starting(facts.roster()),
        grace_ms: facts.timeouts().grace_ms(),
        boot_ms: facts.timeouts().late_boot_ms(),
    }
}
