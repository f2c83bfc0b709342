//! Resources that other nodes have started to migrate here. They may be running here before any history says so, and
//! while the source node is alive, a probe that finds nothing may only have been too early.

use super::{
    DEFAULT_LIMIT_MS, Executor, Job,
    started::{NOT_RUNNING, is_probe},
};
use crate::{
    command::{AgentAction, Command},
    ids::Now,
    input::{AgentOutcome, ExecStatus},
    journal::JournalRecord,
};
use std::collections::BTreeMap;

/// For each resource the action that settles it: its stop, with the parameters it runs with, or a probe once the source
/// node has ended.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    settled_by: BTreeMap<String, AgentAction>,
    /// The time-outs of their migrations.
    limits_ms: BTreeMap<String, u64>,
    /// Those that this node has stopped without an order, with the time until which they may arrive all the same.
    stopped_early: BTreeMap<String, u64>,
}

impl Executor {
    /// Notes that another node is migrating a resource here that does not run here yet.
    pub(crate) fn arrives(&mut self, with: &AgentAction, out: &mut Vec<Command>) {
        self.started.arrives(with, out);
        self.arrivals.expect(with, out);
    }

    /// The resources that other nodes have started to migrate here.
    pub(crate) fn arriving(&self) -> impl Iterator<Item = &str> {
        self.arrivals.settled_by.keys().map(String::as_str)
    }

    /// Notes that the node that was migrating a resource here has ended, or has given that up. While an operation
    /// runs here, this has no effect and must be repeated: a probe may have looked before the resource arrived.
    pub(crate) fn source_ended(&mut self, resource: &str, out: &mut Vec<Command>) {
        let slot = self.slots.get(resource);
        if slot.is_none_or(|s| s.current.is_none()) {
            self.arrivals.source_ended(resource, out);
        }
    }

    /// Handles the start of an operation that changes a resource's state: from now on the history covers it. Not so a
    /// stop for want of a quorum: nobody has made sure that the migration is over.
    pub(super) fn overtakes_arrival(&mut self, now: Now, job: &Job, out: &mut Vec<Command>) {
        let resource = &job.action.resource;
        if job.order.is_some() || !self.expects(resource) {
            return self.arrivals.settle(resource, out);
        }
        let until_ms = now.mono_ms + self.arrivals.limit_ms(resource);
        self.arrivals
            .stopped_early
            .insert(resource.clone(), until_ms);
        self.due.insert((until_ms, resource.clone()));
    }

    /// Has the resources that were stopped early probed for, once their migrations must have ended.
    pub(super) fn look_for_late_arrivals(&mut self, now: Now, out: &mut Vec<Command>) {
        let early = self.arrivals.stopped_early.iter();
        let due = early.filter(|(_, until_ms)| **until_ms <= now.mono_ms);
        for resource in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.source_ended(&resource, out);
        }
    }

    /// Whether a resource may arrive here at any moment, so that no probe can prove its absence.
    pub(crate) fn expects(&self, resource: &str) -> bool {
        let by = self.arrivals.settled_by.get(resource);
        by.is_some_and(|by| by.operation == "stop")
    }
}

impl Arrivals {
    /// Notes a `migrate_to` that another node has started.
    pub(super) fn expect(&mut self, moves: &AgentAction, out: &mut Vec<Command>) {
        let stop = moves.with_operation("stop", moves.timeout_ms);
        self.change(&moves.resource, Some(stop), out);
        self.stopped_early.remove(&moves.resource);
        let limit_ms = moves.parameters.get("CRM_meta_timeout");
        if let Some(limit_ms) = limit_ms.and_then(|ms| ms.parse().ok()) {
            self.limits_ms.insert(moves.resource.clone(), limit_ms);
        }
    }

    /// How long the migration of a resource may take at most; 0 if there is none.
    pub(super) fn limit_ms(&self, resource: &str) -> u64 {
        let limit_ms = self.limits_ms.get(resource).copied();
        match self.contains(resource) {
            true => limit_ms.unwrap_or(DEFAULT_LIMIT_MS),
            false => 0,
        }
    }

    /// Notes that the source node has ended: the resource has arrived by now, or never will.
    pub(super) fn source_ended(&mut self, resource: &str, out: &mut Vec<Command>) {
        if let Some(stop) = self.settled_by.get(resource) {
            let probe = AgentAction {
                operation: "monitor".to_owned(),
                ..stop.clone()
            };
            self.change(resource, Some(probe), out);
        }
    }

    /// Forgets a resource, because the history covers it.
    fn settle(&mut self, resource: &str, out: &mut Vec<Command>) {
        self.change(resource, None, out);
    }

    /// Handles the end of an operation: a probe may have settled where the resource is.
    pub(super) fn ended(
        &mut self,
        action: &AgentAction,
        outcome: &AgentOutcome,
        out: &mut Vec<Command>,
    ) {
        let Some(by) = self.settled_by.get(&action.resource) else {
            return;
        };
        let gone = by.operation == "monitor" && outcome.rc == NOT_RUNNING;
        let proven = gone || scheduler::history::is_found(outcome.rc);
        if is_probe(action) && outcome.status == ExecStatus::Done && proven {
            self.settle(&action.resource, out);
        }
    }

    /// The settling actions that are of use now.
    pub(super) fn settled_by(&self) -> impl Iterator<Item = &AgentAction> {
        let all = self.settled_by.values();
        all.filter(|by| !self.stopped_early.contains_key(&by.resource))
    }

    /// Whether no resource is being migrated here.
    pub(super) fn is_empty(&self) -> bool {
        self.settled_by.is_empty()
    }

    /// Whether this resource may still arrive, or may have arrived.
    pub(super) fn contains(&self, resource: &str) -> bool {
        self.settled_by.contains_key(resource)
    }

    /// Replays a journal record of an earlier incarnation in the same life.
    pub(super) fn recover(&mut self, record: &JournalRecord) {
        if let JournalRecord::Arrives {
            resource,
            settled_by,
        } = record
        {
            match settled_by {
                Some(by) => self.settled_by.insert(resource.clone(), by.clone()),
                None => self.settled_by.remove(resource),
            };
        }
    }

    /// The records for a rewritten journal.
    pub(super) fn records(&self) -> impl Iterator<Item = JournalRecord> {
        let all = self.settled_by.iter();
        all.map(|(resource, by)| JournalRecord::Arrives {
            resource: resource.clone(),
            settled_by: Some(by.clone()),
        })
    }

    fn change(&mut self, resource: &str, by: Option<AgentAction>, out: &mut Vec<Command>) {
        if self.settled_by.get(resource) == by.as_ref() {
            return;
        }
        let record = JournalRecord::Arrives {
            resource: resource.to_owned(),
            settled_by: by,
        };
        self.recover(&record);
        self.stopped_early.remove(resource);
        self.limits_ms.remove(resource);
        out.push(Command::Journal(record));
    }
}
