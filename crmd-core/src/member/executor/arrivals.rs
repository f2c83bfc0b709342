//! Resources that other nodes have started to migrate here. They may be running here before any history says so, and
//! while the source node is alive, a probe that finds nothing may only have been too early.

use super::{
    Executor,
    started::{NOT_RUNNING, is_probe},
};
use crate::{
    command::{AgentAction, Command},
    input::{AgentOutcome, ExecStatus},
    journal::JournalRecord,
};
use std::collections::BTreeMap;

/// For each resource the action that settles it: its stop, with the parameters it runs with, or a probe once the source
/// node has ended.
#[derive(Debug, Default)]
pub(super) struct Arrivals(BTreeMap<String, AgentAction>);

impl Executor {
    /// Notes that another node is migrating a resource here that does not run here yet.
    pub(crate) fn arrives(&mut self, with: &AgentAction, out: &mut Vec<Command>) {
        self.started.arrives(with, out);
        self.arrivals.expect(with, out);
    }

    /// The resources that other nodes have started to migrate here.
    pub(crate) fn arriving(&self) -> impl Iterator<Item = &str> {
        self.arrivals.settled_by().map(|by| by.resource.as_str())
    }

    /// Notes that the node that was migrating a resource here has ended, or has given that up.
    pub(crate) fn source_ended(&mut self, resource: &str, out: &mut Vec<Command>) {
        self.arrivals.source_ended(resource, out);
    }

    /// Whether a resource may arrive here at any moment, so that no probe can prove its absence.
    pub(crate) fn expects(&self, resource: &str) -> bool {
        let by = self.arrivals.0.get(resource);
        by.is_some_and(|by| by.operation == "stop")
    }
}

impl Arrivals {
    /// Notes a `migrate_to` that another node has started.
    pub(super) fn expect(&mut self, moves: &AgentAction, out: &mut Vec<Command>) {
        let stop = moves.with_operation("stop", moves.timeout_ms);
        self.change(&moves.resource, Some(stop), out);
    }

    /// Notes that the source node has ended: the resource has arrived by now, or never will.
    pub(super) fn source_ended(&mut self, resource: &str, out: &mut Vec<Command>) {
        if let Some(stop) = self.0.get(resource) {
            let probe = AgentAction {
                operation: "monitor".to_owned(),
                ..stop.clone()
            };
            self.change(resource, Some(probe), out);
        }
    }

    /// Forgets a resource because an operation that changes its state starts here: from now on the history covers it.
    pub(super) fn settle(&mut self, resource: &str, out: &mut Vec<Command>) {
        self.change(resource, None, out);
    }

    /// Handles the end of an operation: a probe may have settled where the resource is.
    pub(super) fn ended(
        &mut self,
        action: &AgentAction,
        outcome: &AgentOutcome,
        out: &mut Vec<Command>,
    ) {
        let Some(by) = self.0.get(&action.resource) else {
            return;
        };
        let gone = by.operation == "monitor" && outcome.rc == NOT_RUNNING;
        let proven = gone || scheduler::history::is_found(outcome.rc);
        if is_probe(action) && outcome.status == ExecStatus::Done && proven {
            self.settle(&action.resource, out);
        }
    }

    /// The settling actions.
    pub(super) fn settled_by(&self) -> impl Iterator<Item = &AgentAction> {
        self.0.values()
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
        } = record
        {
            match settled_by {
                Some(by) => self.0.insert(resource.clone(), by.clone()),
                None => self.0.remove(resource),
            };
        }
    }

    /// The records for a rewritten journal.
    pub(super) fn records(&self) -> impl Iterator<Item = JournalRecord> {
        let all = self.0.iter();
        all.map(|(resource, by)| JournalRecord::Arrives {
            resource: resource.clone(),
            settled_by: Some(by.clone()),
        })
    }

    fn change(&mut self, resource: &str, by: Option<AgentAction>, out: &mut Vec<Command>) {
        if self.0.get(resource) == by.as_ref() {
            return;
        }
        let record = JournalRecord::Arrives {
            resource: resource.to_owned(),
            settled_by: by,
        };
        self.recover(&record);
        out.push(Command::Journal(record));
    }
}
