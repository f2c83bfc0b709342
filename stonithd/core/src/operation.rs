//! One fencing operation: what it has tried, what it is waiting for, and what is left to try.

use crate::{
    device::Verb,
    input::{AskId, ClientId, Grade, Job, Offer, RelayId, Request, RunId},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A running operation.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) request: Job,
    /// Clients that wait for the answer. There are several if the same request came more than once.
    pub(crate) clients: Vec<ClientId>,
    pub(crate) started_ms: u64,
    /// The request's time-out, or the default.
    pub(crate) timeout_ms: u64,
    /// The current attempt fails at this time unless its step is done by then. Never after `end_ms`.
    pub(crate) deadline_ms: u64,
    /// The whole operation fails at this time. Only one that another node waits for has such an end.
    pub(crate) end_ms: u64,
    /// It switches on what a reboot has switched off.
    pub(crate) ends_a_reboot: bool,
    /// Devices whose delay has been waited for.
    pub(crate) delayed: BTreeSet<String>,
    /// What is left to try, in order.
    pub(crate) attempts: VecDeque<Attempt>,
    /// The current attempt, if it uses devices.
    pub(crate) level: Option<Level>,
    /// What to try if the device that is listing its targets turns out to have this one.
    pub(crate) relisting: Option<Attempt>,
    /// Result of an earlier attempt that proved nothing. It is reported if no other attempt proves more.
    pub(crate) unproven: Option<Unproven>,
    /// Why earlier attempts failed.
    pub(crate) failures: Vec<String>,
    /// The clients have their answer; only switching the target on is left.
    pub(crate) answered: bool,
    /// Nodes that offered to do it and have not been tried yet.
    pub(crate) offers: VecDeque<Offer>,
    /// Which node can use each device that is not used here.
    pub(crate) device_nodes: BTreeMap<String, String>,
    /// The devices that have failed, each with the node that called it. `None` stands for all devices of that node.
    pub(crate) failed_from: BTreeSet<(Option<String>, String)>,
    /// The current attempt is an [`Attempt::Again`].
    pub(crate) is_again: bool,
    pub(crate) step: Step,
}

/// Result of asking a node itself to shut down: it may or may not have done so.
#[derive(Clone, Debug)]
pub(crate) struct Unproven {
    pub(crate) grade: Grade,
    pub(crate) devices: String,
    pub(crate) by: String,
}

/// One way to carry out the operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// With all of these devices.
    Level(Vec<String>),
    /// With a level that has failed; the device that failed is called by another node.
    Again(Vec<String>),
    /// On any other node that can.
    Elsewhere,
    /// Ask a device again which nodes it can fence, and use it if it has the target.
    Relist(String),
}

/// What the operation is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The delay before the first attempt, or the pause before the next try.
    Pause { until_ms: u64, then: Next },
    /// The answer of a device.
    Calling { run: RunId, until_ms: u64 },
    /// Other nodes that can use `device` (`None`: any device).
    Asking {
        ask: AskId,
        until_ms: u64,
        device: Option<String>,
    },
    /// Another node that carries it out; `asked` is set while more offers may come.
    Relaying {
        relay: RelayId,
        until_ms: u64,
        node: String,
        device: Option<String>,
        asked: Option<AskId>,
    },
    /// Nothing: the operation has ended.
    Ended,
}

/// What happens after a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The first attempt.
    Begin,
    /// The current call of the current device.
    Device,
}

/// The devices of one level. All of them must do their part.
#[derive(Debug)]
pub(crate) struct Level {
    pub(crate) devices: Vec<String>,
    pub(crate) position: usize,
    pub(crate) phase: Phase,
    pub(crate) stage: Stage,
    /// Failed calls of the current device in this phase.
    pub(crate) failed_calls: u32,
    /// Failed status calls since the current device accepted its order.
    pub(crate) failed_checks: u32,
    /// What the current device was last told to do.
    pub(crate) order: Verb,
    /// When the time for that order ends, with all its tries.
    pub(crate) order_until_ms: Option<u64>,
    /// What each device has proven.
    pub(crate) grades: BTreeMap<String, Grade>,
    /// Devices that are asked in [`Phase::Check`].
    pub(crate) check: BTreeSet<String>,
    /// Nodes that called the devices.
    pub(crate) by: BTreeSet<String>,
    /// Devices that a reboot has switched off, and has to switch on again.
    pub(crate) owed: BTreeSet<String>,
    /// A life after the one to end, if it was known before the status of the last device was asked for.
    pub(crate) newer_life: Option<u64>,
}

/// First all devices switch off, then the earlier ones confirm that they are still off, then all switch on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Off,
    Check,
    On,
}

/// The steps of one device in a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Its turn has not begun.
    Ready,
    /// Its status shows whether it has the target.
    Probe,
    /// The order.
    Act,
    /// The status after the order.
    Verify { until_ms: u64 },
}

impl Level {
    pub(crate) fn new(devices: Vec<String>, phase: Phase) -> Self {
        Self {
            devices,
            position: 0,
            phase,
            stage: Stage::Ready,
            failed_calls: 0,
            failed_checks: 0,
            order: Verb::Off,
            order_until_ms: None,
            grades: BTreeMap::new(),
            check: BTreeSet::new(),
            by: BTreeSet::new(),
            owed: BTreeSet::new(),
            newer_life: None,
        }
    }

    pub(crate) fn device(&self) -> Option<&str> {
        self.devices.get(self.position).map(String::as_str)
    }

    /// The current device has done its part.
    pub(crate) fn device_done(&mut self) {
        self.position += 1;
        self.enter(Stage::Ready);
    }

    /// Goes through the devices again.
    pub(crate) fn begin(&mut self, phase: Phase) {
        (self.phase, self.position) = (phase, 0);
        self.enter(Stage::Ready);
    }

    /// Begins a stage with all its tries and all its time.
    pub(crate) fn enter(&mut self, stage: Stage) {
        self.stage = stage;
        self.failed_calls = 0;
        self.order_until_ms = None;
    }
}

impl Operation {
    /// Whether a level is being tried for the first time. It then gets all its tries, even of a device that an earlier level shares.
    pub(crate) fn is_first_try(&self) -> bool {
        self.level.is_some() && !self.is_again && !self.answered
    }

    /// Whether a node is passed over for a device.
    pub(crate) fn passes_over(&self, device: Option<&str>, node: &str) -> bool {
        !self.is_first_try() && self.has_failed_from(device, node)
    }

    /// Whether a node has called a device in vain.
    pub(crate) fn has_failed_from(&self, device: Option<&str>, node: &str) -> bool {
        let mut failed = self.failed_from.iter();
        failed.any(|(d, n)| n == node && d.as_deref() == device)
    }

    /// Gives the next step until this time.
    pub(crate) fn allow_until(&mut self, until_ms: u64) {
        self.deadline_ms = until_ms.min(self.end_ms);
    }

    /// Whether it is asking devices that have already proven their part.
    pub(crate) fn checks_again(&self) -> bool {
        self.level.as_ref().is_some_and(|l| l.phase == Phase::Check)
    }

    /// Whether a request asks for exactly what this operation is doing.
    pub(crate) fn is_same(&self, request: &Request) -> bool {
        let mine = &self.request;
        self.holds_up(request)
            && !self.answered
            && mine.target == request.target
            && mine.action == request.action
            && mine.life_number == request.life_number
            && mine.device == request.device
    }

    /// Whether a request has to wait for (or can join) this operation. A request from another node does not wait while this
    /// operation is itself handed to another node: otherwise two nodes could wait for each other.
    pub(crate) fn holds_up(&self, request: &Request) -> bool {
        let elsewhere = matches!(self.step, Step::Asking { .. } | Step::Relaying { .. });
        self.request.target == request.target && !(request.relayed && elsewhere)
    }

    /// When the operation has to continue even without an answer.
    pub(crate) fn wake_ms(&self) -> u64 {
        let step = match &self.step {
            Step::Pause { until_ms, .. }
            | Step::Calling { until_ms, .. }
            | Step::Asking { until_ms, .. }
            | Step::Relaying { until_ms, .. } => *until_ms,
            Step::Ended => u64::MAX,
        };
        match self.answered {
            true => step,
            false => step.min(self.deadline_ms),
        }
    }

    /// Returns why the operation failed.
    pub(crate) fn failure(&self, last: &str) -> String {
        let mut all = self.failures.clone();
        if !last.is_empty() {
            all.push(last.to_owned());
        }
        match all.is_empty() {
            true => format!(
                "no device on any node can fence {}: configure one, or check the devices' host lists (stonith_admin --list-registered)",
                self.request.target
            ),
            false => in_one_line(&all),
        }
    }
}

/// Joins failures, each of which begins with a device or a node. A reason that has just been given is not spelt out again.
pub(crate) fn in_one_line(failures: &[String]) -> String {
    let (mut parts, mut last) = (Vec::new(), "");
    for failure in failures {
        let is_known = |reason: &str| {
            last == reason
                || last
                    .split_once(": ")
                    .is_some_and(|(_, known)| known == reason)
        };
        match failure.split_once(": ") {
            Some((who, reason)) if is_known(reason) => parts.push(format!("{who}: the same")),
            _ => {
                parts.push(failure.clone());
                last = failure;
            }
        }
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_given_once_for_all_nodes_that_have_it() {
        let failures = [
            "bmc: wrong password",
            "n2: bmc: wrong password",
            "n3: bmc: wrong password",
            "n4: bmc: no route",
            "n5: bmc: no route",
        ];
        assert_eq!(
            in_one_line(&failures.map(str::to_owned)),
            "bmc: wrong password; n2: the same; n3: the same; n4: bmc: no route; n5: the same"
        );
    }
}
