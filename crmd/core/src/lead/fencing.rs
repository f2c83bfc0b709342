//! Fencing by the coordinator: commit the intent, fence, commit the result (safety.md, 9 and 23).

mod devices;
pub(super) mod mass_loss;
pub(super) mod operations;
pub(super) mod pauses;
pub(super) mod postponement;
pub(super) mod unrecorded;
mod watchdog;

use super::{
    Lead,
    log::work::{self, Origin},
};
use crate::{
    attributes::Attribute,
    broken::{self, Breakage},
    command::Severity,
    entry::Entry,
    history,
    input::{FenceOutcome, ProposeError},
    member::fencing::{Record, backoff::LONGEST_MS, lifecycle::Report},
    membership::Reach,
    message::OrderKind,
};
use cib::fencing::{Action, Kind};
use operations::{Comeback, Context, Demand, Fencing, Operations};
use postponement::FencingPostponeReason;
use protocol::{
    cause::THE_CLUSTER,
    confirmation::Confirmation,
    fencing::Grade,
    ids::NodeName,
    request::{Refusal, RefusalKind, Response, refused},
};

/// Delay after an intent that could not be committed.
const INTENT_AGAIN_MS: u64 = 200;

/// How long a coordinator that is to be fenced waits for another node to take the lead.
const HAND_OVER_MS: u64 = 2_000;

impl Lead<'_> {
    /// Starts an operation, or joins one already in progress against the same node.
    pub(super) fn fence(
        &mut self,
        target: &NodeName,
        action: Action,
        timeout_ms: u64,
        origin: &str,
        step: Option<(u64, u32)>,
        client: Option<Origin>,
    ) {
        let demand = Demand {
            target,
            action,
            timeout_ms,
            origin,
            step,
            client,
            stopped_machine: None,
            deferred_until_ms: self.hand_over_own_fencing(target, action),
        };
        let term = self.term;
        let (operations, cx) = &mut self.operations();
        operations.begin(cx, term, demand);
    }

    /// Asks another node to lead if this one is the target, because the result of its own fencing would be lost with it. Returns
    /// until when the intent waits for that.
    fn hand_over_own_fencing(&mut self, target: &NodeName, action: Action) -> Option<u64> {
        let (facts, now_ms) = (&self.local.facts, self.local.facts.ms());
        // A node with a failing disk is handing over already, and other operations would be interrupted.
        let is_fit_to_wait = !facts.storage_fails(target) && self.c.fencing.is_empty();
        let may_ask = is_fit_to_wait && self.local.handed_over.next_ms() <= now_ms;
        if target != facts.me() || !action.fences() || !may_ask {
            return None;
        }
        let successors = self.successors();
        let (facts, out) = (&self.local.facts, &mut self.local.out);
        self.local
            .handed_over
            .ask(facts.roster(), &successors, "it is to be fenced", out);
        (!successors.is_empty()).then_some(now_ms + HAND_OVER_MS)
    }

    /// Records that a guest's life has ended with the stop of its machine. That is weighed like the report of a device, because
    /// the configuration may name the wrong machine (safety.md, 47).
    pub(super) fn end_guest(
        &mut self,
        step: Option<(u64, u32)>,
        guest: &NodeName,
        machine: String,
    ) {
        let origin = format!(
            "{THE_CLUSTER}: {guest} is lost or has failed, and its machine {machine} has been stopped"
        );
        let demand = Demand {
            target: guest,
            action: Action::Off,
            timeout_ms: self.local.facts.fencing_policy().timeout_ms,
            origin: &origin,
            step,
            client: None,
            stopped_machine: Some(machine),
            deferred_until_ms: None,
        };
        let term = self.term;
        let (operations, cx) = &mut self.operations();
        operations.begin(cx, term, demand);
    }

    /// Why the last decision fences a node, with the details an operator needs.
    pub(super) fn reason_to_fence(&self, node: &NodeName) -> String {
        let unrecorded = self.c.unrecorded.reason_to_fence(node);
        if let Some(reason) = unrecorded.or(self.c.locks.reason_to_fence(node)) {
            return reason.clone();
        }
        let reason = self.c.planner.fence_reasons().get(&**node).cloned();
        let reason = reason.unwrap_or_else(|| "it is unclean".to_owned());
        let failed = self.c.planner.failed_on(node);
        if let Some(text) = failed.and_then(|resource| self.failure_line(node, resource)) {
            return text;
        }
        match self.local.facts.membership.peer(node) {
            Some(peer) if matches!(peer.reach, Reach::Lost { .. }) => {
                let silent_ms = self.local.facts.ms().saturating_sub(peer.spoke_ms);
                let sign = if peer.refuses() {
                    "its host refuses all connections".to_owned()
                } else if self.local.facts.proofs().was_found_off(node) {
                    "it has no power".to_owned()
                } else if peer.identity.is_none() {
                    "not heard since this node started".to_owned()
                } else {
                    format!("silent for {silent_ms} ms")
                };
                format!("{node} is lost ({reason}; {sign})")
            }
            _ => reason,
        }
    }

    /// Describes the last failure of a resource on a node.
    fn failure_line(&self, node: &NodeName, resource: &str) -> Option<String> {
        let histories = &self.local.facts.status_of(node)?.resources;
        let base = resource.split(':').next().unwrap_or(resource);
        let history = histories.get(resource).or_else(|| histories.get(base))?;
        let mut entries = history.children();
        let entry = entries.find(|e| history::is_last_failure(e))?;
        let what = match (entry.attr("exit-reason"), entry.attr("op-status")) {
            (Some(reason), _) if !reason.is_empty() => reason.to_owned(),
            (_, Some("2")) => "it timed out".to_owned(),
            _ => format!("exit code {}", entry.attr("rc-code").unwrap_or("?")),
        };
        let operation = entry.attr("operation").unwrap_or("an operation");
        Some(format!(
            "{operation} of {resource} on {node} failed: {what}"
        ))
    }

    /// Starts committed operations, fails those that timed out, and commits results.
    pub(super) fn fencing_tick(&mut self) {
        let storage_fails = |node: &NodeName| self.local.facts.storage_fails(node);
        let blocked = self.c.fencing.blocked_by_target(storage_fails);
        self.local.publish(Attribute::BlockedFencing(blocked));
        for intent in self.c.fencing.intents() {
            let (operations, cx) = &mut self.operations();
            if operations.step(cx, &intent) {
                self.fire(&intent);
            }
        }
        self.close_reboots();
    }

    /// Commits which reboots need no further "on".
    fn close_reboots(&mut self) {
        for reboot in self.local.facts.open_reboots() {
            if let Some(reason) = self.local.power_ons.end_of(&reboot)
                && self.once(&reboot.record.target, "end of reboot")
            {
                self.propose(Entry::RebootEnded {
                    intent: reboot.record.intent,
                    target: reboot.record.target,
                    reason: reason.to_owned(),
                });
            }
        }
    }

    /// Starts a committed operation.
    fn fire(&mut self, intent: &str) {
        let Some(target) = self.c.fencing.target_of(intent) else {
            return;
        };
        let comeback = Comeback {
            has_answered: self.is_ready(target),
            may_be_booting: self.local.facts.may_be_booting(target) || self.local.is_late(target),
        };
        let term = self.term;
        let (operations, cx) = &mut self.operations();
        let Some(order) = operations.order_of(cx, term, intent, comeback) else {
            return;
        };
        let is_decided = !order.is_requested();
        let is_guest = self
            .local
            .facts
            .remotes()
            .machine_of(&order.target)
            .is_some();
        if is_guest
            && is_decided
            && order.action().fences()
            && self.c.fencing.stopped_machine(intent).is_none()
        {
            // An earlier coordinator has begun this. The next decision finds out whether the machine is still stopped.
            let text = "a guest is fenced by stopping its machine".to_owned();
            let (operations, cx) = &mut self.operations();
            return operations.call_off(cx, intent, text);
        }
        let under_way = self.local.facts.evidence.deadline_of(intent);
        let deadline_ms = self
            .c
            .fencing
            .note_fired(self.local.facts.ms(), &order, under_way);
        let is_reboot = order.action() == Action::Reboot;
        if under_way.is_some() {
            return self.owe_power_if(is_reboot, intent);
        }
        if let Some(machine) = self.c.fencing.stopped_machine(intent) {
            let (device, by) = (machine.to_owned(), self.local.facts.me().clone());
            let outcome = FenceOutcome::Confirmed {
                grade: Grade::VerifiedOff,
                device,
                by,
                tried: String::new(),
            };
            return self.fence_done(intent, outcome);
        }
        // A voter with a hung disk may have been fenced for this intent before it could be committed.
        let may_be_done = is_decided || self.local.facts.storage_fails(&order.target);
        let known = self
            .local
            .facts
            .proofs()
            .known_off(&order.target)
            .filter(|_| may_be_done);
        let confirmed = self.local.facts.evidence.confirmation_of(intent);
        let confirmed = confirmed.map(Report::to_outcome);
        let was_found_off = self.local.facts.proofs().was_found_off(&order.target);
        // An earlier order or a person may have meant the node to stay off.
        let is_off_by_others = confirmed.is_none() && known.is_some() && !was_found_off;
        self.owe_power_if(is_reboot && !is_off_by_others, intent);
        if let Some(outcome) = confirmed.or(known) {
            return self.fence_done(intent, outcome);
        }
        let is_paused = self
            .local
            .facts
            .pauses()
            .is_paused(&order.target, order.action());
        if is_paused && is_decided {
            let text = "fencing was disabled before it started".to_owned();
            let (operations, cx) = &mut self.operations();
            return operations.call_off(cx, intent, text);
        }
        // Check again whether this fencing must be postponed. Another fencing may have begun while this one was waiting for a new
        // coordinator, or for its log entry to be committed.
        if is_decided
            && order.action().fences()
            && let Some(why) = FencingPostponeReason::of(&order.target, self.local, &self.c.fencing)
        {
            let (operations, cx) = &mut self.operations();
            return operations.call_off(cx, intent, why.reason());
        }
        if broken::is(Breakage::StartBeforeFencing) {
            for step in self.c.fencing.steps_of(intent).to_vec() {
                self.end_step(step, true);
            }
        }
        let is_resumed = self.c.fencing.is_adopted(intent);
        if let Some(refused) = self.local.fire_shot(
            order,
            Record::Intent {
                deadline_ms,
                is_resumed,
            },
        ) {
            self.fence_done(intent, refused);
        }
    }

    fn owe_power_if(&mut self, owes: bool, intent: &str) {
        if owes {
            self.c.fencing.owe_power(intent);
        }
    }

    pub(crate) fn fence_done(&mut self, intent: &str, outcome: FenceOutcome) {
        if !self.c.fencing.is_fired(intent) {
            // Ordered in an earlier term of this node: the evidence has it for when this operation starts.
            return;
        }
        let (operations, cx) = &mut self.operations();
        operations.take_outcome(cx, intent, outcome);
    }

    /// A cancellation is in the log.
    pub(super) fn called_off(&mut self, intent: &str, target: &NodeName, reason: &str) {
        let text = format!("fencing of {target} cancelled: {reason}");
        self.log(Severity::Info, text.clone());
        let Some(fencing) = self.c.fencing.remove(intent) else {
            return;
        };
        self.fencing_over(&fencing, false);
        for client in &fencing.clients {
            self.reply(client, refused(RefusalKind::Fencing, text.clone()));
        }
    }

    /// A result is in the log: only now may it have consequences.
    pub(super) fn result_committed(&mut self, entry: &Entry) {
        let Entry::FenceResult {
            intent,
            target,
            result,
            device,
            by,
            proven,
            ..
        } = entry
        else {
            return;
        };
        let fencing = self.c.fencing.remove(intent);
        let action = fencing.as_ref().map_or(Action::Off, |f| f.action);
        let confirmed = |grade: &Grade| {
            proven.unwrap_or_else(|| {
                Confirmation::by(*grade, action, device, &self.local.facts.devices)
            })
        };
        let (severity, text) = match result.as_ref().map(confirmed) {
            Ok(Confirmation::AccessRestored) => (
                Severity::Info,
                format!("{target} got its access back ({device})"),
            ),
            Ok(_) if action == Action::On => (
                Severity::Info,
                format!("{target} was switched on ({device})"),
            ),
            Ok(Confirmation::Asked) => (
                Severity::Warning,
                format!(
                    "{target} was only asked to shut down ({device}): its resources wait until it has rebooted, or \
                     until someone confirms that it is down: stonith_admin --confirm {target}"
                ),
            ),
            Ok(Confirmation::Acknowledged) => (
                Severity::Warning,
                format!(
                    "{device} has accepted the command against {target}, which does not prove that it is down"
                ),
            ),
            Ok(how) if device.is_empty() => (
                Severity::Info,
                format!("{target} is known to have been down ({how})"),
            ),
            Ok(how) => (
                Severity::Info,
                format!("{target} was fenced by {device} ({how})"),
            ),
            Err(reason) => (
                Severity::Error,
                format!("fencing of {target} failed: {reason}"),
            ),
        };
        self.log(severity, text);
        let Some(fencing) = fencing else {
            self.c
                .dirty(&format!("{target}: its earlier life has ended"));
            return;
        };
        if !fencing.tried.is_empty() {
            let text = format!(
                "earlier attempts to fence {target} failed: {}",
                fencing.tried
            );
            self.log(Severity::Warning, text);
        }
        let frees = fencing.action == Action::On && result.is_ok()
            || result.as_ref().is_ok_and(|g| g.frees_resources());
        // A person's request may have reached only the node's power.
        let has_access = !fencing.steps.is_empty()
            || self
                .local
                .facts
                .devices
                .among(device, Kind::Access)
                .next()
                .is_some();
        if frees && fencing.action == Action::On && has_access {
            self.note_unfenced(&fencing);
        }
        self.fencing_over(&fencing, frees);
        let response = work::fenced(result, device, by.clone(), &fencing.tried);
        for client in &fencing.clients {
            self.reply(client, response.clone());
        }
        match frees {
            true => self.local.backoff.note_success(target),
            false => self.count_failure(target, result.is_ok()),
        }
        if fencing.may_act_late {
            let until_ms = self.local.facts.ms() + LONGEST_MS;
            self.local.backoff.hold_until(target, until_ms);
        }
    }

    fn fencing_over(&mut self, fencing: &Fencing, frees: bool) {
        let (now_ms, planner) = (self.local.facts.ms(), &mut self.c.planner);
        planner.fencing_over(now_ms, &fencing.target, &fencing.steps, frees);
    }

    /// Delays the next attempt against a node. `was_accepted`: a device has accepted the command and may still execute it, so
    /// each further command could hit the node when it is back.
    fn count_failure(&mut self, target: &NodeName, was_accepted: bool) {
        let (now_ms, local) = (self.local.facts.ms(), &mut *self.local);
        let (count, mut wait_ms) = local.backoff.note_failure(now_ms, target, false);
        if was_accepted {
            wait_ms = LONGEST_MS;
            local.backoff.hold_until(target, now_ms + wait_ms);
        }
        let wait_ms = wait_ms.max(local.boots.left_ms(&local.facts.proofs(), target));
        let text = format!(
            "{target} is not confirmed down after fencing attempt {count}; retrying in {wait_ms} ms"
        );
        self.log(Severity::Warning, text);
    }

    /// Records on a node that it was unfenced, and the device configuration at that time. It need not be unfenced again
    /// until it boots or a device changes.
    fn note_unfenced(&mut self, fencing: &Fencing) {
        let of_step = |(id, action): &(u64, u32)| self.c.planner.transition(*id)?.action(*action);
        let action = fencing.steps.iter().find_map(of_step);
        let attribute = |name: &str| action.and_then(|a| a.attributes.get(name).cloned());
        let marks = [
            Attribute::UnfencedAtS(self.local.facts.now.wall_s).encode(),
            ("#digests-all", attribute("CRM_meta_digests_all")),
            ("#digests-secure", attribute("CRM_meta_digests_secure")),
        ];
        for (name, value) in marks.into_iter().filter(|(_, value)| value.is_some()) {
            let name = name.to_owned();
            let kind = OrderKind::SetAttribute { name, value };
            self.order(&fencing.target, kind, String::new(), None, None);
        }
    }

    pub(super) fn intent_failed(&mut self, intent: &str, error: &ProposeError) {
        let Some(fencing) = self.c.fencing.remove(intent) else {
            return;
        };
        self.fencing_over(&fencing, false);
        let text = format!(
            "cannot fence {}: the intent was not committed: {error:?}",
            fencing.target
        );
        for client in &fencing.clients {
            let refusal = Refusal {
                kind: RefusalKind::NoQuorum,
                text: text.clone(),
            };
            self.reply(client, Response::Refused(refusal));
        }
        // If the log accepts nothing, proposals fail at once; without a delay this node would do nothing but retry.
        let until_ms = self.local.facts.ms() + INTENT_AGAIN_MS;
        self.local.backoff.hold_until(&fencing.target, until_ms);
        self.log(Severity::Warning, text);
    }

    /// The fencing operations, with what they need.
    pub(super) fn operations(&mut self) -> (&mut Operations, Context<'_>) {
        let facts = &self.local.facts;
        let cx = Context {
            roster: facts.roster(),
            proofs: facts.proofs(),
            policy: facts.fencing_policy(),
            intents: &facts.state.intents,
            clocks: &facts.clocks,
            wall_s: facts.now.wall_s,
            tolerance_ms: facts.timeouts().others_tolerance_ms(),
            proposals: &mut self.c.proposals,
            out: &mut self.local.out,
        };
        (&mut self.c.fencing, cx)
    }
}
