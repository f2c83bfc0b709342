//! Nodes that a reboot has switched off and still has to switch on. They are written down, so that the next run of the daemon
//! can finish the reboot with the same devices. If switching on fails, the node waits like one that an earlier run left.

use super::Fencer;
use crate::{
    command::Command,
    device::Verb,
    input::{Job, Now, Request},
    operation::{Operation, Phase, Stage, Step},
};
use cib::fencing::{Action, Purpose};
use std::collections::{BTreeMap, BTreeSet};

/// Devices by node. An empty id stands for any device.
type Devices = BTreeMap<String, BTreeSet<String>>;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Debts {
    /// What operations are switching on.
    running: Devices,
    /// What an earlier run or a failure left, and no operation has begun with.
    inherited: Devices,
    /// Nodes of `inherited` that nobody else is fencing.
    due: BTreeSet<String>,
    /// Nodes of `inherited` that a failure left, with its reason, until the shell has taken them.
    failed: BTreeMap<String, String>,
    /// The lines that were last written down.
    saved: BTreeSet<String>,
}

impl Fencer {
    /// Returns what to write down for [`Command::SavePendingPowerOn`]: lines with a node and its devices.
    #[must_use]
    pub fn left_off(&self) -> &BTreeSet<String> {
        &self.debts.saved
    }

    /// Returns the line and the reason of the next [`Command::PowerOnFailed`].
    pub(super) fn take_failed_power_on(&mut self) -> Option<(String, String)> {
        let is_busy = |node: &String| self.operations.values().any(|o| o.request.target == *node);
        let target = self.debts.failed.keys().find(|n| !is_busy(n))?.clone();
        let reason = self.debts.failed.remove(&target)?;
        Some((line(&target, self.debts.inherited.get(&target)?), reason))
    }

    /// Keeps a node that a device has failed to switch on. An empty id stands for any device.
    pub(super) fn still_owes(&mut self, target: &str, device: &str, reason: &str) {
        self.inherit(&format!("{target} {device}"));
        let failed = &mut self.debts.failed;
        failed.insert(target.to_owned(), reason.to_owned());
    }

    /// Takes over a line of an earlier run, and returns its node.
    pub(super) fn inherit(&mut self, line: &str) -> Option<String> {
        let mut words = line.split_whitespace().map(str::to_owned);
        let target = words.next()?;
        self.debts.due.remove(&target);
        let devices = self.debts.inherited.entry(target.clone()).or_default();
        devices.extend(words);
        if devices.is_empty() {
            devices.insert(String::new());
        }
        Some(target)
    }

    pub(super) fn may_switch_on(&mut self, target: String) {
        self.debts.due.insert(target);
    }

    /// A node is to be off for good, so an earlier reboot is not finished.
    pub fn stays_off(&mut self, target: &str) {
        self.debts.inherited.remove(target);
        self.debts.failed.remove(target);
        self.save_debts();
    }

    /// Starts to switch on one device that an earlier run left off. Returns whether there was one whose turn has come.
    pub(super) fn make_good(&mut self, now: Now) -> bool {
        let due = self.debts.inherited.iter();
        let due = due.filter(|(target, _)| self.debts.due.contains(*target));
        let mut requests = due.filter_map(|(target, devices)| {
            Some(Request {
                intent: Purpose::LeftOff.id(&format!("{target}-{}", now.mono_ms)),
                target: target.clone(),
                action: Action::On.to_string(),
                device: devices.first()?.clone(),
                term: self.term,
                origin: "an unfinished reboot".to_owned(),
                ..Request::default()
            })
        });
        let Some(request) = requests.find(|request| !self.is_busy(request)) else {
            return false;
        };
        self.debts.inherited.retain(|target, devices| {
            if *target == request.target {
                devices.remove(&request.device);
            }
            !devices.is_empty()
        });
        self.owe(&request.target, [request.device.clone()].into());
        self.begin(now, None, Job::new(request, Purpose::LeftOff, None));
        true
    }

    /// Whether a request to switch on is the second half of a reboot. Such a one must not give access back.
    pub(super) fn ends_a_reboot(&self, request: &Job) -> bool {
        let mut earlier = self.history.entries();
        let follows_off = request.relayed
            && earlier.any(|e| e.intent == request.intent && Action::of(&e.action) == Action::Off);
        request.action() == Action::On
            && (matches!(request.purpose, Purpose::LeftOff | Purpose::EndOfReboot) || follows_off)
    }

    pub(super) fn owe(&mut self, target: &str, devices: BTreeSet<String>) {
        self.debts.running.insert(target.to_owned(), devices);
        self.save_debts();
    }

    /// Drops nodes that are on again, and those that no operation will switch on any more.
    pub(super) fn forget_what_is_paid(&mut self) {
        let operations = &self.operations;
        self.debts.running.retain(|target, _| {
            let mut all = operations.values().map(|op| (&op.request, op.answered));
            all.any(|(r, answered)| r.target == *target && (answered || r.action() == Action::On))
        });
        self.save_debts();
    }

    /// Returns the devices that would stay off if the daemon ended before an operation has its answer. They are written down
    /// before the order is sent, because the target may be the only other node, and then nobody repeats the reboot.
    fn at_stake(&self, op: &Operation) -> BTreeSet<String> {
        if op.ends_a_reboot {
            return [op.request.device.clone()].into();
        }
        let reboots = op.request.action() == Action::Reboot && !op.answered;
        let Some(level) = op.level.as_ref().filter(|_| reboots) else {
            return BTreeSet::new();
        };
        let is_ordered = matches!(op.step, Step::Relaying { .. })
            || (level.order_until_ms.is_some() && level.stage != Stage::Probe);
        let goes_off = is_ordered && level.phase == Phase::Off && level.order == Verb::Off;
        let current = level.device().and_then(|id| self.registry.devices.get(id));
        let current = current.filter(|d| goes_off && d.is_described() && !d.stays_off());
        let ids = level.owed.iter().chain(current.map(|d| &d.id));
        ids.cloned().collect()
    }

    fn save_debts(&mut self) {
        let operations = self
            .operations
            .values()
            .filter(|op| op.request.target != self.node);
        let at_stake = operations.map(|op| (op.request.target.clone(), self.at_stake(op)));
        let at_stake: Devices = at_stake.filter(|(_, ids)| !ids.is_empty()).collect();
        let all = || {
            [&self.debts.running, &self.debts.inherited, &at_stake]
                .into_iter()
                .flatten()
        };
        let lines = all().map(|(target, devices)| line(target, devices));
        let lines: BTreeSet<String> = lines.collect();
        let nodes = all().map(|(target, _)| target.clone()).collect();
        if lines != self.debts.saved {
            self.debts.saved = lines;
            self.commands.push_back(Command::SavePendingPowerOn(nodes));
        }
    }
}

fn line(target: &str, devices: &BTreeSet<String>) -> String {
    let words: Vec<&str> = devices.iter().map(String::as_str).collect();
    format!("{target} {}", words.join(" ")).trim().to_owned()
}
