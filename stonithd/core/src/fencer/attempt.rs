//! The attempts of an operation: level by level, and for each device off, verify, on.

use super::{
    Fencer,
    time::{bounds, delay_ms},
};
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    device::{Device, Verb},
    input::{CallResult, Grade, Now, Power, Reply},
    operation::{Attempt, Level, Next, Operation, Phase, Stage, Step, Unproven},
};
use cib::fencing::{Action, Kind, Purpose};

/// The time for a list that an order can do without, while the target may be waiting for its turn to fence this node. The
/// shortest turn has 3 s to spare.
const HURRIED_LIST_MS: u64 = 2_000;

impl Fencer {
    /// A deadline of the operation has passed.
    pub(super) fn due(&mut self, now: Now, op: &mut Operation) {
        if !op.answered && now.mono_ms >= op.deadline_ms {
            return self.out_of_time(now, op);
        }
        match op.step.clone() {
            Step::Pause {
                then: Next::Begin, ..
            } => self.next_attempt(now, op),
            Step::Pause {
                then: Next::Device, ..
            } => self.next_call(now, op),
            Step::Calling { run, .. } => {
                self.calls.forget(run);
                self.device_answered(now, op, CallResult::Failed("did not answer".to_owned()));
            }
            Step::Asking { device, .. } => self.nobody_offers(now, op, device),
            Step::Relaying { node, device, .. } => {
                self.relay_failed(now, op, &node, "did not answer", device);
            }
            Step::Ended => {}
        }
    }

    fn out_of_time(&mut self, now: Now, op: &mut Operation) {
        let what = match &op.step {
            Step::Calling { run, .. } => {
                self.calls.forget(*run);
                "a device was still working: its result is unknown"
            }
            Step::Relaying { .. } => "another node was still working: its result is unknown",
            _ => "",
        };
        let waited = now.mono_ms.saturating_sub(op.started_ms);
        let reason = match what {
            "" => format!("not confirmed within {waited} ms"),
            what => format!("not confirmed within {waited} ms; {what}"),
        };
        let is_third = |node: &String| *node != self.node && *node != op.request.target;
        if !self.registry.node_attributes.keys().any(is_third) {
            op.attempts.retain(|attempt| *attempt != Attempt::Elsewhere);
        }
        self.plan_from_another_node(op);
        let is_last = op.attempts.is_empty() && !op.checks_again();
        if is_last || now.mono_ms >= op.end_ms {
            self.warn_of_what_stays_off(op);
            return self.give_up(now, op, &reason);
        }
        let who = op.level.as_ref().and_then(Level::device);
        let reason = format!("{}: {reason}", who.unwrap_or("other devices"));
        self.level_failed(now, op, reason);
    }

    /// Ends the operation because nothing is left to try, or no time. Reports an unproven result if there is one.
    fn give_up(&mut self, now: Now, op: &mut Operation, last: &str) {
        match op.unproven.take() {
            Some(known) => self.finish(now, op, Ok(known.grade), known.devices, known.by),
            None => {
                op.failures.extend(self.left_out(&op.request));
                let reason = op.failure(last);
                self.finish(now, op, Err(reason), String::new(), String::new());
            }
        }
        op.step = Step::Ended;
    }

    /// Goes on with the next attempt.
    pub(super) fn next_attempt(&mut self, now: Now, op: &mut Operation) {
        op.level = None;
        op.offers.clear();
        op.allow_until(u64::MAX);
        // The next coordinator has waited for this operation only as long as its time-out.
        let is_late = now.mono_ms.saturating_sub(op.started_ms) >= op.timeout_ms;
        if is_late && op.request.term < self.term && !op.attempts.is_empty() {
            return self.give_up(now, op, "the coordinator has changed and will decide again");
        }
        op.is_again = matches!(op.attempts.front(), Some(Attempt::Again(_)));
        match op.attempts.pop_front() {
            Some(Attempt::Level(devices) | Attempt::Again(devices)) => {
                self.begin_level(now, op, devices)
            }
            Some(Attempt::Elsewhere) => {
                op.allow_until(now.mono_ms.saturating_add(self.relay_ms(op, None)));
                self.ask(now, op, None);
            }
            Some(Attempt::Relist(id)) => self.relist(now, op, &id),
            None => self.give_up(now, op, ""),
        }
    }

    fn begin_level(&mut self, now: Now, op: &mut Operation, devices: Vec<String>) {
        let is_whole = op.request.is_whole();
        if let Some(reason) = self
            .unfit(&devices, &op.request.target)
            .filter(|_| is_whole)
        {
            return self.level_failed(now, op, reason);
        }
        let phase = match op.request.action() {
            Action::On => Phase::On,
            _ => Phase::Off,
        };
        op.level = Some(Level::new(devices, phase));
        self.next_call(now, op);
    }

    fn relist(&mut self, now: Now, op: &mut Operation, id: &str) {
        let Some(device) = self.registry.devices.get(id) else {
            return self.next_attempt(now, op);
        };
        op.relisting = Some(Attempt::Level(vec![id.to_owned()]));
        self.list(now, op, &device.clone());
    }

    fn list(&mut self, now: Now, op: &mut Operation, device: &Device) {
        let mut timeout_ms = self.list_timeout_ms(device);
        let is_before_order = op.level.is_some();
        if op.request.at_once
            && is_before_order
            && self.may_do_without_list(device, &op.request.target)
        {
            timeout_ms = timeout_ms.min(HURRIED_LIST_MS);
        }
        let call = device.call(Verb::List, "", timeout_ms);
        let run = self.calls.queue(call);
        op.step = self.calling(now, run, timeout_ms);
    }

    /// Whether a device whose list has failed still gets the order. It must not report success for a guest that runs elsewhere.
    fn may_do_without_list(&self, device: &Device, target: &str) -> bool {
        let is_sibling = |d: &Device| d.id != device.id && d.kind == device.kind;
        !device.calls_missing_off()
            && (self.knows(device, target) == Some(true) || !self.devices().any(is_sibling))
    }

    fn calling(&self, now: Now, run: u64, timeout_ms: u64) -> Step {
        Step::Calling {
            run,
            until_ms: now
                .mono_ms
                .saturating_add(timeout_ms)
                .saturating_add(self.settings.slack_ms),
        }
    }

    /// Calls the current device of the level, or finishes the phase.
    pub(super) fn next_call(&mut self, now: Now, op: &mut Operation) {
        let Some(level) = &op.level else {
            return self.next_attempt(now, op);
        };
        let Some(id) = level.device().map(str::to_owned) else {
            return self.phase_done(now, op);
        };
        let device = self.registry.devices.get(&id).cloned();
        if level.stage == Stage::Ready {
            return self.begin_turn(now, op, &id, device.as_ref());
        }
        match device {
            Some(d) if d.unfences && op.request.action() == Action::On => {
                match op.request.target.clone() {
                    target if target == self.node => self.call(now, op, &d),
                    target => {
                        op.allow_until(now.mono_ms.saturating_add(self.relay_ms(op, Some(&id))));
                        self.relay(now, op, target, Some(id), None);
                    }
                }
            }
            Some(d) if self.is_for_us(&d, op) => self.call(now, op, &d),
            _ => self.elsewhere(now, op, &id),
        }
    }

    /// Skips a device that has no part in the phase. Any other begins after its delay.
    fn begin_turn(&mut self, now: Now, op: &mut Operation, id: &str, device: Option<&Device>) {
        op.allow_until(u64::MAX);
        let Some(level) = &mut op.level else { return };
        let has_part = match level.phase {
            Phase::Off => true,
            Phase::Check => level.check.contains(id),
            Phase::On if op.answered => level.owed.contains(id),
            // A delegated device is switched on only if the reboot has switched it off: beside another supply, or if it is named.
            Phase::On if op.ends_a_reboot => device.is_none_or(|d| {
                let went_off =
                    op.request.device == id || self.goes_off_with_others(&level.devices, d);
                !d.stays_off() && (went_off || !d.is_delegated())
            }),
            Phase::On => device.is_none_or(|d| {
                d.gives_access() || !matches!(d.effect(), Kind::Evidence | Kind::Heuristic)
            }),
        };
        if !has_part {
            level.device_done();
            return self.next_call(now, op);
        }
        let asks_first = match device.and_then(Device::probe) {
            // Some lists lack the machines that are off.
            Some(Verb::List) => level.phase == Phase::Off,
            probe => probe.is_some() && !op.answered && level.phase != Phase::Check,
        };
        level.enter(match asks_first {
            true => Stage::Probe,
            false => Stage::Act,
        });
        let waits = op.delayed.insert(id.to_owned());
        match device
            .filter(|_| waits)
            .map_or(0, |d| delay_ms(&op.request, d))
        {
            0 => self.next_call(now, op),
            delay_ms => {
                op.step = Step::Pause {
                    until_ms: now.mono_ms.saturating_add(delay_ms),
                    then: Next::Device,
                };
            }
        }
    }

    /// Whether this node calls the device itself. It must be usable here, and this node must not be the target, unless the
    /// other nodes have been asked already and none can.
    fn is_for_us(&self, device: &Device, op: &Operation) -> bool {
        let ourselves = op.request.target == self.node;
        let asked = op
            .device_nodes
            .get(&device.id)
            .is_some_and(|n| *n == self.node);
        let may_work = self.runs_here(device) && !op.passes_over(Some(&device.id), &self.node);
        may_work && (!ourselves || asked || op.request.relayed)
    }

    fn elsewhere(&mut self, now: Now, op: &mut Operation, id: &str) {
        if op.request.relayed {
            return self.level_failed(now, op, format!("{id} cannot be used on {}", self.node));
        }
        op.allow_until(now.mono_ms.saturating_add(self.relay_ms(op, Some(id))));
        match op.device_nodes.get(id).cloned() {
            Some(node) => self.relay(now, op, node, Some(id.to_owned()), None),
            None => self.ask(now, op, Some(id.to_owned())),
        }
    }

    fn call(&mut self, now: Now, op: &mut Operation, device: &Device) {
        let Some(level) = &op.level else { return };
        // An order that was given is verified even if it may have hit a newer life, or a reboot would leave that node off.
        let is_verifying = matches!(level.stage, Stage::Verify { .. });
        let newer_life = self.newer_life(&op.request);
        let may_switch_off = !op.answered && !is_verifying && level.phase != Phase::Check;
        if let Some(number) = newer_life.filter(|_| may_switch_off) {
            self.warn_of_what_stays_off(op);
            let reason = format!(
                "{} has already rebooted into life {number}; only life {} was to be fenced",
                op.request.target, op.request.life_number
            );
            self.finish(now, op, Err(reason), String::new(), String::new());
            op.step = Step::Ended;
            return;
        }
        let verb = match (level.stage, level.phase) {
            (Stage::Probe, _) => device.probe().unwrap_or(Verb::Status),
            (Stage::Verify { .. }, _) | (_, Phase::Check) => Verb::Status,
            (_, Phase::On) => Verb::On,
            (_, Phase::Off) => self.order(&op.request, &level.devices, device),
        };
        if verb == Verb::List {
            return self.list(now, op, device);
        }
        let own_ms = self.action_ms(op, device, verb);
        // Nobody waits for the "on" of a reboot, so each try gets the whole time.
        let has_window = !op.answered;
        let Some(level) = &mut op.level else { return };
        let ends_ms = now.mono_ms.saturating_add(own_ms);
        match level.stage {
            Stage::Verify { .. } => level.newer_life = newer_life,
            _ => {
                level.order = verb;
                let until_ms = if has_window { ends_ms } else { u64::MAX };
                let until_ms = *level.order_until_ms.get_or_insert(until_ms);
                op.allow_until(until_ms);
            }
        }
        let timeout_ms = own_ms
            .min(op.deadline_ms.saturating_sub(now.mono_ms))
            .max(1);
        let mut call = device.call(verb, &op.request.target, timeout_ms);
        if op.request.at_once {
            // The halves have agreed on their turns, and a delay could make them fence at the same moment.
            call.parameters.remove(cib::fencing::AGENTS_DELAY);
        }
        let run = self.calls.queue(call);
        op.step = self.calling(now, run, timeout_ms);
    }

    /// Handles the result of a device's call, or its time-out.
    pub(super) fn device_answered(&mut self, now: Now, op: &mut Operation, result: CallResult) {
        if op.level.is_none() {
            return self.relisted(now, op);
        }
        let Some(device) = self.present_device(op) else {
            let text = "its device was removed from the configuration".to_owned();
            return self.level_failed(now, op, text);
        };
        let Some(level) = &mut op.level else { return };
        match (level.stage, level.order, result) {
            (Stage::Verify { until_ms }, _, result) => {
                self.verified(now, op, &device, result, until_ms);
            }
            (Stage::Probe, _, result) if device.probe() == Some(Verb::List) => {
                level.enter(Stage::Act);
                let (id, target) = (&device.id, &op.request.target);
                let text = match result {
                    CallResult::Targets(_) if self.knows(&device, target).is_none() => {
                        format!("{id} does not list {target}")
                    }
                    CallResult::Failed(reason) if !self.may_do_without_list(&device, target) => {
                        format!(
                            "{id} may not have {target}, and its list has failed ({reason}); if it is slow, raise pcmk_list_timeout"
                        )
                    }
                    _ => return self.next_call(now, op),
                };
                self.level_failed(now, op, text);
            }
            (_, _, CallResult::Failed(reason)) => self.call_failed(now, op, &device, &reason),
            (Stage::Probe, _, _) => {
                level.enter(Stage::Act);
                self.next_call(now, op);
            }
            (_, Verb::Status, CallResult::Status(Power::Off)) => {
                self.device_done(now, op, Grade::VerifiedOff);
            }
            (_, Verb::Status, CallResult::Status(Power::On)) => {
                let id = &device.id;
                level.owed.remove(id);
                level.begin(Phase::Off);
                let text =
                    format!("{id} was switched on again before the rest of its level was off");
                self.level_failed(now, op, text);
            }
            (_, Verb::Off | Verb::Reboot, CallResult::Done)
                if broken::is(Breakage::UnprovenOff) =>
            {
                self.device_done(now, op, Grade::VerifiedOff);
            }
            // Instead of a reset it has switched off and verified that, so it has to be switched on.
            (_, Verb::Reboot, CallResult::Status(Power::Off)) => {
                level.order = Verb::Off;
                self.device_done(now, op, Grade::VerifiedOff);
            }
            (_, Verb::Off, CallResult::Done) if device.verifies() => self.verify(now, op, &device),
            (_, order @ (Verb::Off | Verb::Reboot | Verb::On), CallResult::Done) => {
                self.device_done(now, op, device.grade_of(order));
            }
            // Its metadata has come only with this answer, and says that it reboots in the other way.
            (_, given @ (Verb::Off | Verb::Reboot), CallResult::Unsupported)
                if self.order(&op.request, &level.devices, &device) != given =>
            {
                self.next_call(now, op);
            }
            (_, _, CallResult::Unsupported) => {
                let text = format!("{} does not support this action", device.id);
                self.level_failed(now, op, text);
            }
            (_, _, CallResult::Done | CallResult::Status(_) | CallResult::Targets(_)) => {
                self.call_failed(now, op, &device, "gave an unexpected answer");
            }
        }
    }

    /// Begins to ask for the status after an "off".
    fn verify(&mut self, now: Now, op: &mut Operation, device: &Device) {
        let proof_ms = self.proof_ms(op, device);
        op.allow_until(now.mono_ms.saturating_add(proof_ms));
        let Some(level) = &mut op.level else { return };
        let limit_ms = match device.power_timeout_ms() {
            None => self.settings.verify_timeout_ms,
            Some(0) => proof_ms,
            Some(own_ms) => own_ms,
        };
        level.failed_checks = 0;
        level.stage = Stage::Verify {
            until_ms: now.mono_ms.saturating_add(limit_ms),
        };
        self.next_call(now, op);
    }

    fn present_device(&self, op: &Operation) -> Option<Device> {
        let id = op.level.as_ref()?.device()?;
        self.registry.devices.get(id).cloned()
    }

    fn relisted(&mut self, now: Now, op: &mut Operation) {
        let found: Vec<Attempt> = self
            .candidates(&op.request.target)
            .iter()
            .filter(|d| self.knows(d, &op.request.target) == Some(true))
            .map(|d| Attempt::Level(vec![d.id.clone()]))
            .collect();
        // Add only the device that was just asked: the others have been tried.
        let new = found.into_iter().find(|a| op.relisting.as_ref() == Some(a));
        op.attempts.extend(new);
        self.next_attempt(now, op);
    }

    fn verified(
        &mut self,
        now: Now,
        op: &mut Operation,
        device: &Device,
        result: CallResult,
        until_ms: u64,
    ) {
        let again_ms = match result {
            CallResult::Status(Power::Off) => {
                return self.device_done(now, op, Grade::VerifiedOff);
            }
            CallResult::Status(Power::On) => self.settings.verify_pause_ms,
            CallResult::Failed(_) => self.settings.retry_pause_ms,
            _ => {
                let grade = device.unverified_grade();
                return self.device_done(now, op, grade);
            }
        };
        let Some(level) = &mut op.level else { return };
        level.failed_checks += u32::from(matches!(result, CallResult::Failed(_)));
        let retries = device.retries(&[Verb::Status]);
        if now.mono_ms + again_ms < until_ms && retries.is_none_or(|r| level.failed_checks <= r) {
            op.step = Step::Pause {
                until_ms: now.mono_ms + again_ms,
                then: Next::Device,
            };
            return;
        }
        match result {
            // It accepted "off" and then stopped reporting the status, so the acknowledgement is all there is.
            CallResult::Failed(_) => self.device_done(now, op, device.unverified_grade()),
            _ => {
                level.stage = Stage::Act;
                self.call_failed(now, op, device, "still reports \"on\" after \"off\"");
            }
        }
    }

    fn call_failed(&mut self, now: Now, op: &mut Operation, device: &Device, reason: &str) {
        let Some(level) = &mut op.level else { return };
        level.failed_calls += 1;
        let (verb, calls) = (level.order, level.failed_calls);
        let again_ms = now.mono_ms + self.settings.retry_pause_ms;
        let until_ms = level.order_until_ms.unwrap_or(u64::MAX);
        op.allow_until(until_ms);
        if calls < device.attempts(&bounds(op, verb)) && again_ms < op.deadline_ms {
            op.step = Step::Pause {
                until_ms: again_ms,
                then: Next::Device,
            };
            return;
        }
        let text = format!("{}: {reason} (tries: {calls})", device.id);
        if !op.answered {
            self.plan_from_another_node(op);
        } else if self.passes_to_another_node(op) {
            let target = &op.request.target;
            let text = format!("cannot switch {target} on from here: {text}; asking other nodes");
            self.log(Severity::Warning, text);
            return self.next_call(now, op);
        }
        self.level_failed(now, op, text);
    }

    /// The current device has done its part of the phase, on this node.
    fn device_done(&mut self, now: Now, op: &mut Operation, grade: Grade) {
        self.part_done(now, op, self.node.clone(), grade);
    }

    /// The current device has done its part of the phase, on the given node.
    pub(super) fn part_done(&mut self, now: Now, op: &mut Operation, by: String, grade: Grade) {
        let stays_off = self.present_device(op).is_some_and(|d| d.stays_off());
        if let Some(level) = &mut op.level
            && let Some(id) = level.device().map(str::to_owned)
        {
            let is_rebooted = op.request.action() == Action::Reboot && level.phase == Phase::Off;
            if is_rebooted && level.order == Verb::Off && !stays_off {
                level.owed.insert(id.clone());
            }
            op.failed_from.remove(&(Some(id.clone()), by.clone()));
            let weakest = level.grades.entry(id).or_insert(grade);
            *weakest = grade.max(*weakest);
            level.by.insert(by);
            level.device_done();
        }
        self.next_call(now, op);
    }

    /// What a level has switched off is not switched on when the level fails: another level has yet to end the node.
    fn warn_of_what_stays_off(&mut self, op: &Operation) {
        let owed = op.level.iter().flat_map(|level| &level.owed);
        let owed: Vec<&str> = owed.map(String::as_str).collect();
        if !owed.is_empty() {
            let text = format!(
                "left {} switched off for {}, because the level has failed; switch that on by hand once the node is fenced",
                owed.join(" and "),
                op.request.target
            );
            self.log(Severity::Warning, text);
        }
    }

    /// Gives up on the level. If the target was already reported as fenced, only switching this device on has failed.
    pub(super) fn level_failed(&mut self, now: Now, op: &mut Operation, reason: String) {
        if op.checks_again() {
            // Only an "on" takes a proof back. A BMC cannot answer once the outlets of its level are off.
            let text = format!(
                "no second answer about {}; the first stands: {reason}",
                op.request.target
            );
            self.log(Severity::Info, text);
            op.level.iter_mut().for_each(Level::device_done);
            return self.next_call(now, op);
        }
        if op.answered {
            let device = op.level.as_ref().and_then(Level::device);
            self.still_owes(&op.request.target, device.unwrap_or_default(), &reason);
            let text = format!("switching on failed: {reason}");
            self.history
                .note(&op.request.intent, &op.request.target, &text);
            self.log(
                Severity::Warning,
                format!(
                    "{} was fenced but is still off: {text}; retrying",
                    op.request.target
                ),
            );
            op.level.iter_mut().for_each(Level::device_done);
            return self.next_call(now, op);
        }
        self.log(
            Severity::Warning,
            format!(
                "attempt at '{}' of {} failed: {reason}",
                op.request.action, op.request.target
            ),
        );
        self.warn_of_what_stays_off(op);
        op.failures.push(reason);
        // Power helps only a node that could not be asked to unfence itself.
        if op.request.action() == Action::On
            && self
                .present_device(op)
                .is_some_and(|d| d.gives_access() && !d.unfences)
        {
            op.attempts
                .retain(|attempt| matches!(attempt, Attempt::Again(_)));
        }
        self.next_attempt(now, op);
    }

    /// All devices of the level have done their part of the phase.
    fn phase_done(&mut self, now: Now, op: &mut Operation) {
        let Some(level) = &mut op.level else { return };
        if op.answered {
            op.step = Step::Ended;
            return;
        }
        level.check = self.to_check_again(level);
        if !level.check.is_empty() {
            level.begin(Phase::Check);
            return self.next_call(now, op);
        }
        if level.by.is_empty() && op.attempts.iter().any(|a| matches!(a, Attempt::Level(_))) {
            // Nothing of this level is switched on after a reboot.
            return self.next_attempt(now, op);
        }
        let grade = self.grade(level);
        let devices = level.devices.join(",");
        let by = level.by.iter().cloned().collect::<Vec<_>>().join(",");
        let owes = !level.owed.is_empty();
        let goes_on = match grade {
            Grade::Asked => true,
            // What has been switched off must be switched on again first.
            Grade::Acknowledged => !owes && op.request.action().fences(),
            _ => false,
        };
        if goes_on && self.keep_what_may_prove(op, grade) {
            let target = &op.request.target;
            self.log(
                Severity::Warning,
                format!(
                    "{target} was asked to shut down by {devices} from {by}, which proves nothing: trying other devices"
                ),
            );
            op.unproven = Some(Unproven { grade, devices, by });
            return self.next_attempt(now, op);
        }
        let Some(level) = &mut op.level else { return };
        level.begin(Phase::On);
        let newer_life = level.newer_life.filter(|_| grade == Grade::VerifiedOff);
        if owes {
            self.owe(&op.request.target, level.owed.clone());
        }
        if let Some(number) = newer_life {
            self.note_ended_life(op, number, &devices, &by);
        }
        // The answer does not wait until the target is on again: its state is proven now.
        self.finish(now, op, Ok(grade), devices, by);
        match op.request.action() {
            Action::Reboot => self.next_call(now, op),
            _ => op.step = Step::Ended,
        }
    }

    /// Drops attempts that could prove no more than this, and might hit the next life. Returns whether any are left.
    fn keep_what_may_prove(&self, op: &mut Operation, grade: Grade) -> bool {
        let devices = &self.registry.devices;
        let is_better = |d: &Device| !d.is_condition() && d.proves() < grade;
        let proves = |id: &String| devices.get(id).is_some_and(is_better);
        op.attempts.retain(|attempt| match attempt {
            Attempt::Level(ids) | Attempt::Again(ids) => ids.iter().any(proves),
            Attempt::Relist(id) => proves(id),
            Attempt::Elsewhere => false,
        });
        !op.attempts.is_empty()
    }

    /// The grade for the log. The "off" of a level that only guards access is not about the machine (safety.md, 39).
    fn outcome_in_words(&self, grade: Grade, action: Action, level: &str) -> &'static str {
        let kind_of = |id| {
            self.registry
                .devices
                .get(id)
                .map_or(Kind::Power, Device::effect)
        };
        let is_delegated = |id| {
            self.registry
                .devices
                .get(id)
                .is_some_and(Device::is_delegated)
        };
        let has = |kind| level.split(',').any(|id| kind_of(id) == kind);
        let is_of_access = has(Kind::Access) && !has(Kind::Power) && !has(Kind::Message);
        match grade {
            Grade::VerifiedOff if is_of_access && action.fences() => {
                "cut off from its storage or network, not switched off"
            }
            Grade::VerifiedOff if is_of_access => "access given back",
            Grade::VerifiedOff if level.split(',').any(is_delegated) => "as its agent reports",
            grade => grade.name(),
        }
    }

    /// Answers everybody who asked, and records the result.
    pub(super) fn finish(
        &mut self,
        now: Now,
        op: &mut Operation,
        result: Result<Grade, String>,
        device: String,
        by_node: String,
    ) {
        op.answered = true;
        let reply = Reply {
            tried: crate::operation::in_one_line(&op.failures),
            result,
            device,
            by_node,
            elapsed_ms: now.mono_ms.saturating_sub(op.started_ms),
        };
        let request = &op.request;
        // Even an "off" that has failed says that the node is not wanted on.
        if request.action() == Action::Off && request.is_whole() {
            self.stays_off(&request.target);
        }
        if let Err(reason) = &reply.result
            && request.purpose == Purpose::EndOfReboot
            && op.ends_a_reboot
            && !request.relayed
        {
            self.still_owes(&request.target, &request.device, reason);
        }
        self.history
            .ended(&request.intent, &request.target, &reply, now.wall_s);
        let (severity, outcome) = match &reply.result {
            Ok(Grade::Asked) if request.action().fences() => (
                Severity::Warning,
                format!(
                    "the node itself was asked by {} from {}, which proves nothing: its resources wait until it is seen to have rebooted or a person confirms that it is down",
                    reply.device, reply.by_node
                ),
            ),
            Ok(_) if op.ends_a_reboot && reply.by_node.is_empty() => (
                Severity::Info,
                format!(
                    "left undone, because a reboot does not switch {} on",
                    reply.device
                ),
            ),
            Ok(grade) => (
                Severity::Info,
                format!(
                    "done by {} from {}, {}",
                    reply.device,
                    reply.by_node,
                    self.outcome_in_words(*grade, request.action(), &reply.device)
                ),
            ),
            Err(reason) => (Severity::Error, format!("failed: {reason}")),
        };
        self.log(
            severity,
            format!(
                "'{}' of {}, requested by {}: {outcome} ({} ms)",
                request.action, request.target, request.origin, reply.elapsed_ms
            ),
        );
        for client in std::mem::take(&mut op.clients) {
            let reply = reply.clone();
            self.commands.push_back(Command::Reply { client, reply });
        }
    }
}
