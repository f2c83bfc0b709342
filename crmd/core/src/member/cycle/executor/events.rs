//! Runs monitors early when the host reports a change, and keeps track of the failures that a missing carrier has caused.

use super::{Executor, Job};
use crate::{
    command::{Command, Severity},
    history,
    input::AgentOutcome,
    status::Own,
};
use cib::agents::{Agent, Capability};
use protocol::action::AgentAction;
use scheduler::history::NO_CARRIER;
use std::{
    collections::{BTreeSet, VecDeque},
    net::IpAddr,
};

/// The hint that a monitor may put a removed address back.
const MAY_RESTORE: &str = "CRM_meta_may_restore";

/// The end of a unit has its monitor run early this often within [`BURST_MS`]. By default, systemd refuses the sixth start in that time,
/// and a failed start bars the node.
const BURST: usize = 3;
const BURST_MS: u64 = 10_000;

/// What is wrong with this node's interfaces.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkTrouble {
    /// The interfaces that may be the cause of a failure.
    suspects: BTreeSet<String>,
    /// The loss of a carrier may be a stall of the network, so a monitor that fails does not count yet.
    is_stall: bool,
}

/// When the last monitors of a unit were run early.
#[derive(Clone, Debug, Default)]
pub(super) struct EarlyRuns(VecDeque<u64>);

impl EarlyRuns {
    /// Returns when the next one may run, and counts it.
    fn take(&mut self, now_ms: u64) -> u64 {
        let oldest_ms = (self.0.len() >= BURST).then(|| self.0.pop_front());
        let at_ms = oldest_ms.flatten().map_or(0, |ms| ms + BURST_MS);
        self.0.push_back(at_ms.max(now_ms));
        at_ms.max(now_ms)
    }
}

impl LinkTrouble {
    /// Whether a result is dropped, because the monitor runs again when the stall is over.
    pub(super) fn excuses(&self, job: &Job, outcome: &AgentOutcome) -> bool {
        // A coordinator waits for the first result of a monitor that it has ordered.
        let is_routine = job.action.interval_ms > 0 && job.order.is_none();
        self.is_stall && is_routine && uses_link(&job.action) && job.has_failed(outcome)
    }

    /// The value of [`NO_CARRIER`] for a failure of this action.
    pub(super) fn mark(&self, action: &AgentAction) -> Option<String> {
        let needs_link = action.operation == "start" || action.interval_ms > 0;
        let names = Vec::from_iter(self.suspects.iter().map(String::as_str));
        (needs_link && uses_link(action) && !names.is_empty()).then(|| names.join(" "))
    }
}

fn agent(action: &AgentAction) -> Agent<'_> {
    let provider = action.provider.as_deref().filter(|_| action.class == "ocf");
    Agent::new(provider, &action.kind)
}

fn uses_link(action: &AgentAction) -> bool {
    agent(action).has(Capability::UsesLink)
}

impl Executor {
    /// Has a resource monitored, because its unit or its server has ended. After a stop, there is no monitor.
    pub(crate) fn unit_ended(&mut self, now_ms: u64, resource: &str) {
        self.monitor_early(now_ms, resource);
    }

    /// Has the resources monitored that bring up one of these addresses.
    pub(crate) fn addresses_removed(&mut self, now_ms: u64, removed: &BTreeSet<IpAddr>) {
        let is_meant = |action: &AgentAction| {
            let own = cib::addresses::in_parameters(agent(action), &action.parameters);
            own.iter().any(|address| removed.contains(address))
        };
        let owners = self.slots.iter().filter(|(_, slot)| {
            let mut monitors = slot.recurring.values();
            monitors.any(|monitor| is_meant(&monitor.job.action))
        });
        for resource in Vec::from_iter(owners.map(|(name, _)| name.clone())) {
            self.monitor_early(now_ms, &resource);
        }
    }

    fn monitor_early(&mut self, now_ms: u64, resource: &str) {
        let slot = self.slots.get_mut(resource);
        if let Some(slot) = slot.filter(|slot| !slot.recurring.is_empty()) {
            let at_ms = slot.early_runs.take(now_ms);
            self.monitor_by(at_ms, resource);
        }
    }

    /// Lets the monitor of an address put it back. That is a start, so it needs a lease (safety.md, 7), and the address must be
    /// managed and started here. After a failure that is recorded, the coordinator decides.
    pub(super) fn allow_restoring(&self, job: &Job, command: &mut Command) {
        let resource = &job.action.resource;
        let is_at_rest = |slot: &super::Slot| {
            let mut results = slot.recurring.values().filter_map(|it| it.last.as_ref());
            !slot.queue.iter().any(Job::changes_state) && results.all(|(rc, ..)| *rc == 0)
        };
        if let Command::RunAgent { action, .. } = command
            && action.interval_ms > 0
            && job.target_rc == 0
            && agent(action).has(Capability::RestoresAddress)
            && self.lease
            && self.knows_left_alone
            && !self.left_alone.contains(resource)
            && !self.started.is_stopped(resource)
            && self.slots.get(resource).is_some_and(is_at_rest)
        {
            let parameters = &mut action.parameters;
            parameters.insert(MAY_RESTORE.to_owned(), "true".to_owned());
        }
    }

    /// Has every resource monitored that depends on a link.
    pub(crate) fn monitor_link_users(&mut self, now_ms: u64) {
        let users = self.slots.iter().filter(|(_, slot)| {
            let mut monitors = slot.recurring.values();
            monitors.any(|monitor| uses_link(&monitor.job.action))
        });
        for resource in Vec::from_iter(users.map(|(name, _)| name.clone())) {
            self.monitor_by(now_ms, &resource);
        }
    }

    /// Has the most frequent monitor of a resource run at this time at the latest. One that is running may have looked too early.
    fn monitor_by(&mut self, at_ms: u64, resource: &str) {
        let recurring = self.slots.get_mut(resource).map(|it| &mut it.recurring);
        let mut all = recurring.into_iter().flat_map(|it| it.values_mut());
        let Some(monitor) = all.find(|it| it.job.action.operation == "monitor") else {
            return;
        };
        match &mut monitor.due_ms {
            Some(due_ms) => {
                *due_ms = at_ms.min(*due_ms);
                self.due.insert((*due_ms, resource.to_owned()));
            }
            None => monitor.again_ms = Some(at_ms),
        }
    }

    /// Sets what is wrong with this node's interfaces.
    pub(crate) fn set_link_trouble(&mut self, suspects: BTreeSet<String>, is_stall: bool) {
        self.link_trouble = LinkTrouble { suspects, is_stall };
    }

    /// The resources that have last failed while an interface had no carrier that now has one.
    pub(crate) fn failed_for_links(&self, own: &Own, missing: &BTreeSet<String>) -> Vec<String> {
        let histories = own.status().resources.iter();
        let failed = histories.filter(|(_, history)| {
            let failures = history.children().filter(|e| history::is_last_failure(e));
            let marks = failures.filter_map(|entry| entry.attr(NO_CARRIER));
            let mut interfaces = marks.flat_map(str::split_whitespace);
            interfaces.any(|name| !missing.contains(name))
        });
        failed.map(|(resource, _)| resource.clone()).collect()
    }

    /// Erases the last failure of a resource, and these attributes, which count its failures.
    pub(crate) fn clear_failures(
        &mut self,
        resource: &str,
        counts: &[String],
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        out.push(Command::Log {
            severity: Severity::Info,
            text: format!(
                "{resource}: its failures on {} are cleared, because a link is back",
                self.me
            ),
        });
        for name in counts {
            own.set_attribute(name, None, out);
        }
        super::forget::last_failure(resource, own, out);
        // If the monitor still fails, that is recorded anew.
        let monitors = self.slots.get_mut(resource).map(|it| &mut it.recurring);
        for monitor in monitors.into_iter().flat_map(|it| it.values_mut()) {
            monitor.last = None;
        }
    }
}
