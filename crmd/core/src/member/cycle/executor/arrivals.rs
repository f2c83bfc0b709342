//! Resources that other nodes have started to migrate here. They may be running here before any history says so, and
//! while the source node is alive, a probe that finds nothing may only have been too early.

use super::{
    Executor, Job,
    started::{NOT_RUNNING, is_probe},
};
use crate::{
    command::Command,
    input::{AgentOutcome, ExecStatus},
    journal::JournalRecord,
};
use protocol::{action::AgentAction, ids::Now};
use std::collections::BTreeMap;

/// The arrivals by resource.
#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals(BTreeMap<String, Arrival>);

#[derive(Clone, Debug, PartialEq)]
struct Arrival {
    /// Its stop, with the parameters it runs with; or a probe, once the source node has ended.
    settled_by: AgentAction,
    /// The time-out of its migration.
    limit_ms: u64,
    /// Set if this node has stopped it without an order: until then it may arrive all the same.
    late_until_ms: Option<u64>,
}

impl Executor {
    /// Notes that another node is migrating a resource here that does not run here yet.
    pub(crate) fn arrives(&mut self, moves: &AgentAction, out: &mut Vec<Command>) {
        self.started.arrives(moves, out);
        let limit = moves.parameters.get("CRM_meta_timeout");
        let arrival = Arrival {
            settled_by: moves.with_operation("stop", moves.timeout_ms),
            limit_ms: limit.and_then(|ms| ms.parse().ok()).unwrap_or(0),
            late_until_ms: None,
        };
        self.arrivals.change(&moves.resource, Some(arrival), out);
    }

    /// The resources that other nodes have started to migrate here.
    pub(crate) fn arriving(&self) -> impl Iterator<Item = &str> {
        self.arrivals.0.keys().map(String::as_str)
    }

    /// Whether a resource may arrive here at any moment, so that no probe can prove its absence.
    pub(crate) fn expects(&self, resource: &str) -> bool {
        let arrival = self.arrivals.0.get(resource);
        arrival.is_some_and(|a| a.settled_by.operation == "stop")
    }

    /// Whether something may still arrive that this node has already stopped once.
    pub(crate) fn may_arrive_late(&self) -> bool {
        self.arrivals.0.values().any(|a| a.late_until_ms.is_some())
    }

    /// Notes that the source node has ended or given up: the resource has arrived by now, or never will. While an
    /// operation runs here, this has no effect and must be repeated: a probe may have looked too early.
    pub(crate) fn source_ended(&mut self, resource: &str, out: &mut Vec<Command>) {
        let slot = self.slots.get(resource);
        let is_free = slot.is_none_or(|s| s.current.is_none());
        if let Some(arrival) = self.arrivals.0.get(resource).filter(|_| is_free) {
            let over = Arrival {
                settled_by: AgentAction {
                    operation: "monitor".to_owned(),
                    ..arrival.settled_by.clone()
                },
                limit_ms: 0,
                late_until_ms: None,
            };
            self.arrivals.change(resource, Some(over), out);
        }
    }

    /// Handles the start of an operation that changes a resource's state: from now on the history covers it. Not so a
    /// stop for want of a quorum: nobody has made sure that the migration is over.
    pub(super) fn overtakes_arrival(&mut self, now: Now, job: &Job, out: &mut Vec<Command>) {
        let resource = &job.action.resource;
        let is_early = job.order.is_none() && self.expects(resource);
        let Some(arrival) = self.arrivals.0.get_mut(resource).filter(|_| is_early) else {
            return self.arrivals.change(resource, None, out);
        };
        let until_ms = now.mono_ms + arrival.limit_ms;
        arrival.late_until_ms = Some(until_ms);
        self.due.insert((until_ms, resource.clone()));
    }

    /// Has the resources that were stopped early probed for, once their migrations must have ended.
    pub(super) fn look_for_late_arrivals(&mut self, now: Now, out: &mut Vec<Command>) {
        let is_due = |a: &Arrival| a.late_until_ms.is_some_and(|ms| ms <= now.mono_ms);
        let due = self.arrivals.0.iter().filter(|(_, a)| is_due(a));
        for resource in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.source_ended(&resource, out);
        }
    }
}

impl Arrivals {
    /// Handles the end of an operation: a probe may have settled where the resource is.
    pub(super) fn ended(
        &mut self,
        action: &AgentAction,
        outcome: &AgentOutcome,
        out: &mut Vec<Command>,
    ) {
        let Some(arrival) = self.0.get(&action.resource) else {
            return;
        };
        let gone = arrival.settled_by.operation == "monitor" && outcome.rc == NOT_RUNNING;
        let proven = gone || scheduler::history::is_found(outcome.rc);
        if is_probe(action) && outcome.status == ExecStatus::Done && proven {
            self.change(&action.resource, None, out);
        }
    }

    /// The settling actions that are of use now.
    pub(super) fn settled_by(&self) -> impl Iterator<Item = &AgentAction> {
        let now = self.0.values().filter(|a| a.late_until_ms.is_none());
        now.map(|a| &a.settled_by)
    }

    /// All settling actions, each with the time for which its migration may go on, in milliseconds.
    pub(super) fn limits(&self) -> impl Iterator<Item = (&AgentAction, u64)> {
        self.0.values().map(|a| (&a.settled_by, a.limit_ms))
    }

    /// Whether no resource is being migrated here.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this resource may still arrive, or may have arrived.
    pub(super) fn contains(&self, resource: &str) -> bool {
        self.0.contains_key(resource)
    }

    /// Replays a journal record of an earlier incarnation in the same life.
    pub(super) fn recover(&mut self, record: &JournalRecord) {
        if let JournalRecord::Arrives {
            resource,
            settled_by,
            limit_ms,
        } = record
        {
            let arrival = settled_by.clone().map(|settled_by| Arrival {
                settled_by,
                limit_ms: *limit_ms,
                late_until_ms: None,
            });
            match arrival {
                Some(arrival) => self.0.insert(resource.clone(), arrival),
                None => self.0.remove(resource),
            };
        }
    }

    /// The records for a rewritten journal.
    pub(super) fn records(&self) -> impl Iterator<Item = JournalRecord> {
        let all = self.0.iter();
        all.map(|(resource, arrival)| record(resource, Some(arrival.clone())))
    }

    fn change(&mut self, resource: &str, arrival: Option<Arrival>, out: &mut Vec<Command>) {
        if self.0.get(resource) == arrival.as_ref() {
            return;
        }
        let record = record(resource, arrival);
        self.recover(&record);
        out.push(Command::Journal(record));
    }
}

fn record(resource: &str, arrival: Option<Arrival>) -> JournalRecord {
    JournalRecord::Arrives {
        resource: resource.to_owned(),
        limit_ms: arrival.as_ref().map_or(0, |a| a.limit_ms),
        settled_by: arrival.map(|a| a.settled_by),
    }
}
