//! How long each step of an operation may take. Every device has a time of its own, so one that is dead takes none from the next.

use super::Fencer;
use crate::{
    command::Command,
    device::{Device, Verb},
    input::{Now, Request},
    operation::{Attempt, Operation, Step},
};
use cib::fencing::Action;

impl Fencer {
    /// The time of a device that sets none. A person who would wait longer than `fencing-timeout` waits for the last level.
    pub(super) fn usual_ms(&self, op: &Operation) -> u64 {
        let configured = self.fencing_timeout_ms;
        let configured = configured.unwrap_or(self.settings.call_timeout_ms);
        let is_last = !op.attempts.iter().any(|a| matches!(a, Attempt::Level(_)));
        match (op.answered, is_last) {
            (true, _) => configured,
            (false, true) => op.timeout_ms,
            (false, false) => op.timeout_ms.min(configured),
        }
    }

    /// The time for an action of a device, with all its tries.
    pub(super) fn action_ms(&self, op: &Operation, device: &Device, verb: Verb) -> u64 {
        let own = device.timeout_ms(&bounds(op, verb));
        let own_ms = own.unwrap_or_else(|| self.usual_ms(op));
        match op.checks_again() {
            true => own_ms.min(self.settings.verify_timeout_ms),
            false => own_ms,
        }
    }

    /// The time from an accepted "off" to its proof.
    pub(super) fn proof_ms(&self, op: &Operation, device: &Device) -> u64 {
        let power_ms = device.power_timeout_ms().unwrap_or_default();
        let status_ms = self.action_ms(op, device, Verb::Status);
        let power_ms = power_ms.saturating_add(self.settings.slack_ms.min(power_ms));
        self.usual_ms(op).max(status_ms).max(power_ms)
    }

    /// The time that other nodes get for one device's part, or for the whole action with any device.
    pub(super) fn relay_ms(&self, op: &Operation, id: Option<&str>) -> u64 {
        if op.checks_again() {
            return self.settings.verify_timeout_ms;
        }
        let (target, usual_ms) = (&op.request.target, self.usual_ms(op));
        let is_on = op.request.action() == Action::On || op.answered;
        let needs = |device: &Device| match is_on {
            true => self.action_ms(op, device, Verb::On),
            false => {
                let off_ms = self.action_ms(op, device, Verb::Off);
                let own_way_ms = self.action_ms(op, device, Verb::Reboot);
                let order_ms = match op.request.action() {
                    Action::Reboot => off_ms.max(own_way_ms),
                    _ => off_ms,
                };
                order_ms.saturating_add(device.power_timeout_ms().unwrap_or_default())
            }
        };
        let needed_ms = match id {
            Some(id) => self.registry.devices.get(id).map_or(0, needs),
            None => {
                let devices = self.devices().filter(|d| self.knows(d, target).is_some());
                let times = devices.map(|d| needs(d).saturating_add(delay_ms(&op.request, d)));
                times.fold(0, u64::saturating_add)
            }
        };
        needed_ms.max(usual_ms)
    }

    /// Carries out calls whose turn has come. The wait for a busy device does not count against a call's time.
    pub(super) fn start_calls(&mut self, now: Now) {
        let slack_ms = self.settings.slack_ms;
        for command in self.calls.start(now, &self.registry, slack_ms) {
            if let Command::Call { run, call } = &command {
                let ends_ms = now.mono_ms.saturating_add(call.timeout_ms);
                for op in self.operations.values_mut() {
                    if let Step::Calling { run: r, until_ms } = &mut op.step
                        && r == run
                    {
                        *until_ms = ends_ms.saturating_add(slack_ms);
                        op.allow_until(ends_ms.max(op.deadline_ms));
                    }
                }
            }
            self.commands.push_back(command);
        }
    }
}

/// Returns how long a device waits before it fences; 0 for switching on.
pub(super) fn delay_ms(request: &Request, device: &Device) -> u64 {
    match request.action().fences() && !request.at_once {
        true => device.delay_ms(&request.target, request.random),
        false => 0,
    }
}

/// The verbs whose time-out and retries apply to a call, its own first. A reboot and the "off" of a reboot share them:
/// if only one is configured, it applies to both.
pub(super) fn bounds(op: &Operation, verb: Verb) -> [Verb; 2] {
    match verb {
        Verb::Off if op.request.action() == Action::Reboot => [Verb::Off, Verb::Reboot],
        Verb::Reboot => [Verb::Reboot, Verb::Off],
        _ => [verb; 2],
    }
}
