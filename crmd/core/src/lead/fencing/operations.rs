//! The fencing operations of one term, each on its way from the intent to the committed result (safety.md, 9 and 23).
//!
//! ```text
//! Deferred, if needed ─> Proposed ─> Committed ─> Ordered (the lifecycle of every order) ─> Watchdog, if needed ─> Ended
//! ```

mod watchdog;

use crate::{
    command::Severity,
    entry::{self, Entry},
    input::FenceOutcome,
    invariant::{Checked, ensure},
    lead::{
        Origin,
        log::proposals::{Proposals, Purpose},
    },
    member::{
        Outbox,
        fencing::{
            evidence::{Proofs, Weight},
            lifecycle::Phase,
            own_orders::LAST_NODE,
            policy::Policy,
            wiring,
        },
        peers::{clocks::Clocks, roster::Roster},
    },
    state::Intent,
};
use cib::fencing::{Action, Kind};
use protocol::{
    cause::{self, Cause},
    confirmation::Confirmation,
    fencing::{FenceOrder, Grade},
    ids::{NodeName, Term},
};
use std::collections::{BTreeMap, BTreeSet};

/// How long after an operation's deadline the fencing daemon may still report its failure itself.
const MARGIN_MS: u64 = 5_000;

/// The operations by intent, and what they have shown about the devices and the fencing daemon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Operations {
    fencing: BTreeMap<String, Fencing>,
    last_intent: u64,
    /// Until when a device may still carry out a command against a node that it has only accepted.
    queued_until_ms: BTreeMap<NodeName, u64>,
    /// Fence orders that this coordinator has cancelled, but that an earlier coordinator may already have sent to a device. For each target
    /// node, the value is the number of the targeted life (boot), and the time in milliseconds until which the order may still take effect.
    abandoned: BTreeMap<NodeName, (u64, u64)>,
    /// The fencing daemon of this node does not answer: another node must lead.
    cannot_fence: bool,
    /// When the coordinator first had a quorum. Earlier coordinators gave no lease that began after that.
    quorum_since_ms: Option<u64>,
    /// Since when it has had one without a break. Only for so long has it known whom the members hear.
    listens_since_ms: Option<u64>,
}

/// What an operation reads, and where its entries and messages go.
pub(crate) struct Context<'a> {
    pub(super) roster: Roster<'a>,
    pub(super) proofs: Proofs<'a>,
    pub(super) policy: Policy,
    /// The committed intents that have no result yet.
    pub(super) intents: &'a BTreeMap<String, Intent>,
    pub(super) clocks: &'a Clocks,
    pub(super) wall_s: i64,
    /// The longest silence that another member may tolerate.
    pub(super) tolerance_ms: u64,
    pub(super) proposals: &'a mut Proposals,
    pub(super) out: &'a mut Outbox,
}

/// What the coordinator knows about a target that may have come back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comeback {
    /// It has told this coordinator what it runs.
    pub(super) has_answered: bool,
    /// It has not been heard since this node started, and may only be late.
    pub(super) may_be_booting: bool,
}

/// What an operation is to do, and who waits for it.
pub(super) struct Demand<'a> {
    pub(super) target: &'a NodeName,
    pub(super) action: Action,
    pub(super) timeout_ms: u64,
    pub(super) origin: &'a str,
    pub(super) step: Option<(u64, u32)>,
    pub(super) client: Option<Origin>,
    /// The target is a guest, and this resource, its machine, has been stopped. No device is needed.
    pub(super) stopped_machine: Option<String>,
    /// The intent waits until then, because another node is about to coordinate.
    pub(super) deferred_until_ms: Option<u64>,
}

/// One fencing operation in this coordinator's term.
#[derive(Clone, Debug)]
pub(crate) struct Fencing {
    pub(crate) target: NodeName,
    life_number: u64,
    pub(super) action: Action,
    timeout_ms: u64,
    origin: String,
    stopped_machine: Option<String>,
    /// The target was unreachable when this was requested.
    was_lost: bool,
    /// An earlier coordinator has committed the intent.
    is_adopted: bool,
    /// If a device switches the target off, the log keeps the order to switch it on again.
    owes_power: bool,
    /// When this coordinator started it, unless it has gone on to wait for a watchdog.
    fired_ms: Option<u64>,
    /// A device accepted the command without proof before the wait for a watchdog began.
    pub(super) may_act_late: bool,
    /// The attempts that failed before a device succeeded.
    pub(super) tried: String,
    stage: Stage,
    /// Transition actions that wait for it.
    pub(super) steps: Vec<(u64, u32)>,
    pub(super) clients: Vec<Origin>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The intent is not proposed before this time.
    Deferred { until_ms: u64 },
    /// The intent is proposed but not committed.
    Proposed,
    /// The intent is committed; the fencing daemon has no order yet.
    Committed,
    /// The order has been given. A report in it is weighed again at `look_ms`.
    Ordered { phase: Phase, look_ms: u64 },
    /// No device has proven the target down; its watchdog will reset it.
    Watchdog(watchdog::Wait),
    /// It has ended and the result must be committed.
    Ended {
        result: Result<Grade, String>,
        /// It was cancelled before it started.
        called_off: bool,
        device: String,
        by: Option<NodeName>,
        propose_ms: u64,
    },
}

impl Fencing {
    /// Whether this operation covers a new request against this life of its target: it is in progress, or it succeeded
    /// and only the log entry is missing. Fencing again would hit the target's next life.
    fn serves(&self, life_number: u64) -> bool {
        match &self.stage {
            Stage::Ended { result, .. } => {
                let done = result.as_ref().is_ok_and(|grade| grade.frees_resources());
                (done || self.action == Action::On) && self.life_number == life_number
            }
            _ => true,
        }
    }

    fn intent_entry(&self, intent: String, now_s: i64) -> Entry {
        Entry::FenceIntent {
            intent,
            target: self.target.clone(),
            life_number: self.life_number,
            action: self.action.to_string(),
            deadline_s: now_s + i64::try_from(self.timeout_ms / 1_000 + 1).unwrap_or(60),
            origin: self.origin.clone(),
        }
    }

    fn phase(&self) -> Option<&Phase> {
        match &self.stage {
            Stage::Ordered { phase, .. } => Some(phase),
            _ => None,
        }
    }

    fn is_fired(&self) -> bool {
        self.phase().and_then(Phase::deadline_ms).is_some()
    }

    /// Whether a device has reported success and that is still being verified.
    fn is_claimed(&self) -> bool {
        self.phase().and_then(Phase::report).is_some()
    }

    fn deadline(&self) -> Option<u64> {
        match &self.stage {
            Stage::Ordered { phase, look_ms } => phase.deadline_ms().or(Some(*look_ms)),
            Stage::Ended { propose_ms, .. } => Some(*propose_ms),
            Stage::Watchdog(wait) => Some(wait.look_ms),
            Stage::Deferred { until_ms } => Some(*until_ms),
            Stage::Proposed | Stage::Committed => None,
        }
    }
}

impl Operations {
    /// What always holds. `is_logged` tells whether the log has an intent, or its result.
    pub(crate) fn check(&self, is_logged: impl Fn(&str) -> bool) -> Checked {
        let holds = self
            .fencing
            .iter()
            .all(|(intent, f)| !f.is_fired() || is_logged(intent));
        ensure(holds, "an intent is committed before a device is fired")
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fencing.is_empty()
    }

    pub(super) fn intents(&self) -> Vec<String> {
        self.fencing.keys().cloned().collect()
    }

    /// The target and the action of an intent that is not committed yet, if the disk of that target fails.
    pub(super) fn blocked_by_target(
        &self,
        storage_fails: impl Fn(&NodeName) -> bool,
    ) -> Option<(NodeName, Action)> {
        let mut proposed = self
            .fencing
            .values()
            .filter(|f| matches!(f.stage, Stage::Proposed) && f.action.fences());
        let blocked = proposed.find(|f| storage_fails(&f.target))?;
        Some((blocked.target.clone(), blocked.action))
    }

    pub(crate) fn is_against(&self, node: &NodeName) -> bool {
        self.fencing.values().any(|f| f.target == *node)
    }

    /// Returns the nodes that are being fenced, or that a fence order sent earlier may still switch off.
    ///
    /// A fencing whose log entry is not committed yet is included only if `counts_uncommitted` is true. A guest node that is fenced by
    /// stopping its virtual machine is not included, because no fence device is involved.
    pub(super) fn targets(
        &self,
        roster: &Roster<'_>,
        counts_uncommitted: bool,
    ) -> BTreeSet<NodeName> {
        let open = self.fencing.values().filter(|f| {
            let is_uncommitted = matches!(f.stage, Stage::Deferred { .. } | Stage::Proposed);
            f.action.fences()
                && f.stopped_machine.is_none()
                && (counts_uncommitted || !is_uncommitted)
        });
        let abandoned = self.abandoned.iter().filter(|(node, (life, until_ms))| {
            roster.ms() < *until_ms && roster.last_life(node) <= *life
        });
        let queued = self.queued(roster.ms()).map(|(node, _)| node);
        let all = open.map(|f| &f.target).chain(queued);
        all.chain(abandoned.map(|(node, _)| node))
            .cloned()
            .collect()
    }

    /// The targets of the operations that transitions have asked for.
    pub(crate) fn decided_targets(&self) -> impl Iterator<Item = &NodeName> {
        let decided = self.fencing.values().filter(|f| !f.steps.is_empty());
        decided.map(|f| &f.target)
    }

    pub(crate) fn is_fired(&self, intent: &str) -> bool {
        self.fencing.get(intent).is_some_and(Fencing::is_fired)
    }

    pub(crate) fn is_adopted(&self, intent: &str) -> bool {
        self.fencing.get(intent).is_some_and(|f| f.is_adopted)
    }

    /// Notes that this reboot is the one to switch its target on again.
    pub(super) fn owe_power(&mut self, intent: &str) {
        if let Some(f) = self.fencing.get_mut(intent) {
            f.owes_power = true;
        }
    }

    pub(crate) fn is_claimed(&self, intent: &str) -> bool {
        self.fencing.get(intent).is_some_and(Fencing::is_claimed)
    }

    pub(super) fn target_of(&self, intent: &str) -> Option<&NodeName> {
        self.fencing.get(intent).map(|f| &f.target)
    }

    pub(super) fn stopped_machine(&self, intent: &str) -> Option<&str> {
        self.fencing.get(intent)?.stopped_machine.as_deref()
    }

    pub(super) fn steps_of(&self, intent: &str) -> &[(u64, u32)] {
        self.fencing.get(intent).map_or(&[], |f| &f.steps)
    }

    /// Hands over an operation that the log has ended or refused.
    pub(super) fn remove(&mut self, intent: &str) -> Option<Fencing> {
        self.fencing.remove(intent)
    }

    pub(crate) fn cannot_fence(&self) -> bool {
        self.cannot_fence
    }

    /// Notes that the coordinator has a quorum.
    pub(crate) fn note_quorum(&mut self, now_ms: u64) {
        self.quorum_since_ms.get_or_insert(now_ms);
        self.listens_since_ms.get_or_insert(now_ms);
    }

    /// Notes that it has none.
    pub(crate) fn note_no_quorum(&mut self) {
        self.listens_since_ms = None;
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.fencing.values().filter_map(Fencing::deadline).min()
    }

    /// The nodes against which a device may still carry out a command that it has accepted, and until when. The command
    /// would hit whatever life is running then.
    pub(crate) fn queued(&self, now_ms: u64) -> impl Iterator<Item = (&NodeName, &u64)> {
        let all = self.queued_until_ms.iter();
        all.filter(move |(_, until_ms)| now_ms < **until_ms)
    }

    pub(crate) fn may_still_hit(&self, now_ms: u64, node: &NodeName) -> bool {
        self.queued(now_ms).any(|(target, _)| target == node)
    }

    /// Notes that an operation is with the fencing daemon. Returns its deadline: `resumed_ms`, if an earlier term has
    /// given the order.
    pub(super) fn note_fired(
        &mut self,
        now_ms: u64,
        order: &FenceOrder,
        resumed_ms: Option<u64>,
    ) -> u64 {
        let deadline_ms = resumed_ms.unwrap_or(now_ms + order.timeout_ms + MARGIN_MS);
        if let Some(f) = self.fencing.get_mut(&order.intent) {
            let (phase, look_ms) = (Phase::Fired { deadline_ms }, now_ms);
            (f.fired_ms, f.stage) = (Some(now_ms), Stage::Ordered { phase, look_ms });
        }
        deadline_ms
    }

    /// Resumes the operations of an earlier coordinator. Their outcome is never assumed, so they are ordered again. The
    /// fencing daemon repeats only what no other daemon has finished.
    pub(crate) fn adopt_intents(&mut self, cx: &Context<'_>) {
        let ms = cx.roster.ms();
        for (intent, i) in cx.intents.clone() {
            let deadline_s = cx.clocks.fencing_date_s(&intent, i.deadline_s);
            let left_s = (deadline_s - cx.wall_s).clamp(0, 3_600);
            // A confirmation that this node already has does not expire.
            let stage = if left_s == 0 && cx.proofs.evidence.confirmation_of(&intent).is_none() {
                Stage::Ended {
                    result: Err(
                        "the coordinator that started it was lost, and it has timed out".to_owned(),
                    ),
                    called_off: false,
                    device: String::new(),
                    by: None,
                    propose_ms: ms,
                }
            } else {
                Stage::Committed
            };
            let fencing = Fencing {
                target: i.target,
                life_number: i.life_number,
                action: Action::of(&i.action),
                timeout_ms: u64::try_from(left_s).unwrap_or(0) * 1_000,
                origin: i.origin,
                stopped_machine: None,
                was_lost: false,
                is_adopted: true,
                owes_power: false,
                fired_ms: None,
                may_act_late: false,
                tried: String::new(),
                stage,
                steps: Vec::new(),
                clients: Vec::new(),
            };
            self.fencing.entry(intent).or_insert(fencing);
        }
    }

    /// The action in progress against a node, if it is a different one.
    pub(crate) fn fenced_otherwise(&self, target: &NodeName, action: Action) -> Option<Action> {
        let mut under_way = self.fencing.values();
        let other = under_way.find(|f| f.target == *target && f.action != action)?;
        Some(other.action)
    }

    /// Proposes the intent of a new operation, unless one in progress serves the demand.
    pub(super) fn begin(&mut self, cx: &mut Context<'_>, term: Term, demand: Demand<'_>) {
        let Demand {
            target,
            action,
            timeout_ms,
            origin,
            step,
            client,
            stopped_machine,
            deferred_until_ms,
        } = demand;
        let life_number = cx.roster.life_to_end(target);
        let me = cx.roster.me().clone();
        let is_lost = cx.roster.is_gone(target);
        let same = self.fencing.values_mut().find(|f| {
            f.target == *target && f.action.fences() == action.fences() && f.serves(life_number)
        });
        if let Some(fencing) = same {
            fencing.steps.extend(step);
            fencing.clients.extend(client);
            fencing.stopped_machine = stopped_machine.or(fencing.stopped_machine.take());
            return;
        }
        self.last_intent += 1;
        let unique = format!("{me}-{term}-{}", self.last_intent);
        let intent = match (&client, step) {
            (Some(origin), _) => cause::requested_intent(&origin.request_id),
            (None, Some(_)) => cause::decided_intent(&unique, is_lost),
            (None, None) => cause::held_intent(&unique),
        };

        let fencing = Fencing {
            target: target.clone(),
            life_number,
            action,
            timeout_ms,
            origin: origin.to_owned(),
            stopped_machine,
            was_lost: !cx.roster.may_return(target),
            is_adopted: false,
            owes_power: false,
            fired_ms: None,
            may_act_late: false,
            tried: String::new(),
            stage: Stage::Deferred {
                until_ms: deferred_until_ms.unwrap_or(0),
            },
            steps: step.into_iter().collect(),
            clients: client.into_iter().collect(),
        };
        self.fencing.insert(intent.clone(), fencing);
        self.step(cx, &intent);
    }

    fn propose(&mut self, cx: &mut Context<'_>, intent: &str) {
        let Some(f) = self.fencing.get_mut(intent) else {
            return;
        };
        f.stage = Stage::Proposed;
        let text = entry::intent_line(&f.target, f.action, &f.origin);
        let text = format!("{text} (life {}, intent {intent})", f.life_number);
        cx.out.log(Severity::Warning, text);
        let entry = f.intent_entry(intent.to_owned(), cx.wall_s);
        let proposal = cx.out.propose(entry);
        cx.proposals
            .remember(proposal, Purpose::Intent(intent.to_owned()));
    }

    pub(crate) fn intent_committed(&mut self, cx: &Context<'_>, intent: &str) {
        if let Some(f) = self.fencing.get_mut(intent)
            && matches!(f.stage, Stage::Proposed)
        {
            f.stage = Stage::Committed;
        }
        self.adopt_intents(cx);
    }

    /// Takes an operation as far as it goes without the fencing daemon. Returns whether it waits to be fired.
    pub(crate) fn step(&mut self, cx: &mut Context<'_>, intent: &str) -> bool {
        let ms = cx.roster.ms();
        let Some(f) = self.fencing.get(intent) else {
            return false;
        };
        match &f.stage {
            Stage::Deferred { until_ms } if *until_ms <= ms => self.propose(cx, intent),
            Stage::Deferred { .. } | Stage::Proposed => {}
            Stage::Committed => return true,
            Stage::Ordered { phase, .. }
                if phase.deadline_ms().is_some_and(|at_ms| at_ms <= ms) =>
            {
                let reason = "timed out waiting for the fencing daemon".to_owned();
                self.take_outcome(cx, intent, FenceOutcome::Failed { reason });
            }
            Stage::Ordered { .. } => self.weigh_outcome(cx, intent),
            Stage::Watchdog(_) => self.watchdog_step(cx, intent),
            Stage::Ended { propose_ms, .. } if *propose_ms <= ms => self.commit_result(cx, intent),
            Stage::Ended { .. } => {}
        }
        false
    }

    /// The order for a committed operation, if it is still needed: a newer life of the target must not be fenced.
    pub(super) fn order_of(
        &mut self,
        cx: &mut Context<'_>,
        term: Term,
        intent: &str,
        comeback: Comeback,
    ) -> Option<FenceOrder> {
        let f = self.fencing.get(intent)?;
        let meant = cx.intents.get(intent).map_or(0, |i| i.member);
        let present = cx.roster.raft_id_of(&f.target);
        if meant > 0 && present != Some(meant) {
            let text = format!("{} has been replaced by another machine", f.target);
            self.call_off(cx, intent, text);
            return None;
        }
        let newer = cx
            .roster
            .identity_of(&f.target)
            .is_some_and(|i| i.life.number > f.life_number);
        let adopted = f.steps.is_empty() && f.clients.is_empty();
        let is_decided = Cause::of(intent, &f.target, &f.origin) != Cause::Request;
        let by_cluster = is_decided && !newer;
        if by_cluster && adopted && !cx.policy.is_enabled {
            let text = "fencing has been disabled".to_owned();
            self.call_off(cx, intent, text);
            return None;
        }
        let is_back = match adopted {
            // It may have lost its access already, and would run on without it.
            true if cx.proofs.devices.any_is(Kind::Access) && cx.roster.is_present(&f.target) => {
                false
            }
            true => cx.roster.may_return(&f.target) || comeback.may_be_booting,
            false => f.was_lost && f.clients.is_empty() && cx.roster.is_present(&f.target),
        };
        if by_cluster && is_back {
            // An earlier coordinator had lost the target, or committing took a while. Whether it still has to be fenced
            // is decided once it has answered.
            if comeback.has_answered {
                if adopted && f.action.fences() {
                    let order = (f.life_number, cx.roster.ms() + f.timeout_ms);
                    self.abandoned.insert(f.target.clone(), order);
                }
                let text = format!("{} is back online", f.target);
                self.call_off(cx, intent, text);
            }
            return None;
        }
        if f.target == *cx.roster.me() && f.action.fences() && !cx.roster.is_anybody_else_there() {
            wiring::ask_about_own_power(&cx.roster, cx.proofs.devices, cx.out);
            self.ended(cx, intent, Err(LAST_NODE.to_owned()), String::new(), None);
            return None;
        }
        let order = FenceOrder {
            intent: intent.to_owned(),
            target: f.target.clone(),
            life_number: f.life_number,
            action: f.action.to_string(),
            timeout_ms: f.timeout_ms,
            delay_ms: 0,
            at_once: false,
            term,
            origin: f.origin.clone(),
            purpose: Cause::of(intent, &f.target, &f.origin).purpose(),
            ends_reboot: None,
        };
        if newer && f.action.fences() && f.life_number > 0 {
            self.ended(cx, intent, Ok(Grade::NewLife), String::new(), None);
            return None;
        }
        Some(order)
    }

    fn set_stage(&mut self, intent: &str, stage: Stage) {
        if let Some(f) = self.fencing.get_mut(intent) {
            f.stage = stage;
        }
    }

    /// The fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, intent: &str, until_ms: u64) {
        let stage = self.fencing.get_mut(intent).map(|f| &mut f.stage);
        if let Some(Stage::Ordered { phase, .. }) = stage {
            phase.goes_on(until_ms);
        }
    }

    /// Takes the outcome of an operation that was fired.
    pub(crate) fn take_outcome(
        &mut self,
        cx: &mut Context<'_>,
        intent: &str,
        outcome: FenceOutcome,
    ) {
        // The fencing daemon of another member may answer.
        self.cannot_fence |= matches!(outcome, FenceOutcome::Unreachable { .. });
        let Some(f) = self.fencing.get_mut(intent) else {
            return;
        };
        let look_ms = cx.roster.ms();
        // A report from an earlier term keeps its date, because its target may have been heard since.
        let confirmed = cx.proofs.evidence.confirmation_of(intent);
        let at_ms = confirmed.map_or(look_ms, |report| report.at_ms);
        // The delay after a failure begins only when the result is committed.
        let phase = Phase::after(outcome, at_ms, 0);
        if let Some(report) = phase.report() {
            f.tried.clone_from(&report.tried);
            let late_ms = report.may_act_until_ms(cx.roster.settings.acknowledged_silence_ms);
            if let Some(until_ms) = late_ms.filter(|_| f.action.fences()) {
                self.queued_until_ms.insert(f.target.clone(), until_ms);
            }
        }
        f.stage = Stage::Ordered { phase, look_ms };
        self.weigh_outcome(cx, intent);
    }

    /// Ends an operation whose order has failed, or whose report is believed or refuted.
    pub(crate) fn weigh_outcome(&mut self, cx: &mut Context<'_>, intent: &str) {
        let Some(f) = self.fencing.get_mut(intent) else {
            return;
        };
        let Stage::Ordered { phase, look_ms } = &mut f.stage else {
            return;
        };
        let report = match phase {
            Phase::Fired { .. } => return,
            Phase::Failed { reason, .. } => {
                let result = Err(reason.clone());
                return self.ended(cx, intent, result, String::new(), None);
            }
            Phase::Reported(report) => report,
        };
        let weight = match f.action {
            Action::On => Weight::Believed(report.grade),
            _ => cx.proofs.weigh(&f.target, f.life_number, report),
        };
        // An acknowledgement counts only with the silence right after it. Other members may have heard the target in a break.
        let has_missed_silence = report.grade == Grade::AcknowledgedTrusted
            && f.action.fences()
            && self.listens_since_ms.map(|ms| ms.max(cx.roster.woke_ms)) > Some(report.at_ms);
        let result = match weight {
            Weight::Open { .. } | Weight::Believed(Grade::AcknowledgedTrusted)
                if has_missed_silence =>
            {
                Err(format!(
                    "{} has accepted the command, but the coordinator lost its quorum before it could tell whether {} fell silent",
                    report.device, f.target
                ))
            }
            Weight::Open { look_ms: next_ms } => return *look_ms = next_ms,
            Weight::Believed(grade) => Ok(grade),
            Weight::Refuted => Err(format!(
                "{} reports success, but {} is still up: check which outlet the device controls",
                report.device, f.target
            )),
        };
        let (device, by) = (report.device.clone(), report.by.clone());
        self.ended(cx, intent, result, device, Some(by));
    }

    pub(crate) fn call_off(&mut self, cx: &mut Context<'_>, intent: &str, reason: String) {
        let ended = Stage::Ended {
            result: Err(reason),
            called_off: true,
            device: String::new(),
            by: None,
            propose_ms: cx.roster.ms(),
        };
        self.set_stage(intent, ended);
        self.commit_result(cx, intent);
    }

    fn ended(
        &mut self,
        cx: &mut Context<'_>,
        intent: &str,
        result: Result<Grade, String>,
        device: String,
        by: Option<NodeName>,
    ) {
        if self.falls_back_on_watchdog(cx, intent, &result) {
            return self.watchdog_step(cx, intent);
        }
        let propose_ms = cx.roster.ms();
        self.set_stage(
            intent,
            Stage::Ended {
                result,
                called_off: false,
                device,
                by,
                propose_ms,
            },
        );
        self.commit_result(cx, intent);
    }

    fn commit_result(&mut self, cx: &mut Context<'_>, intent: &str) {
        let (ms, at_s) = (cx.roster.ms(), cx.wall_s);
        let Some(f) = self.fencing.get_mut(intent) else {
            return;
        };
        let Stage::Ended {
            result,
            called_off,
            device,
            by,
            propose_ms,
        } = &mut f.stage
        else {
            return;
        };
        *propose_ms = ms + 2_000;
        let target = f.target.clone();
        let is_left_off = f.owes_power
            && *result == Ok(Grade::VerifiedOff)
            && cx.proofs.devices.switch_on_apart(device);
        let entry = match result {
            Err(reason) if *called_off => Entry::FenceCalledOff {
                intent: intent.to_owned(),
                target,
                reason: reason.clone(),
            },
            _ => Entry::FenceResult {
                intent: intent.to_owned(),
                target,
                life_number: f.life_number,
                result: result.clone(),
                device: device.clone(),
                by: by.clone(),
                at_s,
                proven: result
                    .as_ref()
                    .ok()
                    .map(|grade| Confirmation::by(*grade, f.action, device, cx.proofs.devices)),
                is_takeover: false,
            },
        };
        if is_left_off {
            cx.out.propose(Entry::RebootOpened {
                intent: intent.to_owned(),
                target: f.target.clone(),
                life_number: f.life_number,
                origin: f.origin.clone(),
                at_s,
            });
        }
        let proposal = cx.out.propose(entry);
        cx.proposals
            .remember(proposal, Purpose::Result(intent.to_owned()));
    }

    pub(crate) fn result_failed(&mut self, now_ms: u64, intent: &str) {
        let again_ms = now_ms + 200;
        if let Some(f) = self.fencing.get_mut(intent)
            && let Stage::Ended { propose_ms, .. } = &mut f.stage
        {
            *propose_ms = again_ms;
        }
    }
}
