//! Collects ended executions for alerts and metrics. Nothing else depends on it.

use super::{Executor, Job};
use crate::{
    alerts::Event,
    input::{AgentOutcome, ExecStatus},
    metrics::Operations,
};
use protocol::ids::NodeName;

/// Alert events not yet fetched, and totals of executions so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Reports {
    events: Vec<Event>,
    operations: Operations,
}

impl Reports {
    /// Counts one execution.
    pub(super) fn count(&mut self, job: &Job, outcome: &AgentOutcome) {
        let result = match outcome.status {
            ExecStatus::Cancelled => "cancelled",
            ExecStatus::TimedOut => "timed-out",
            _ if job.has_failed(outcome) => "failed",
            _ => "ok",
        };
        let key = (job.action.operation.clone(), result);
        let executions = self.operations.entry(key).or_default();
        executions.count += 1;
        executions.total_ms += outcome.exec_ms;
    }

    /// Stores a new result for alerts; executions cancelled on request are not reported.
    pub(super) fn record_result(&mut self, me: &NodeName, job: &Job, outcome: &AgentOutcome) {
        if outcome.status == ExecStatus::Cancelled {
            return;
        }
        self.events.push(Event::Resource {
            node: me.clone(),
            resource: job.action.resource.clone(),
            operation: job.action.operation.clone(),
            interval_ms: job.action.interval_ms,
            target_rc: job.target_rc,
            outcome: outcome.clone(),
        });
    }
}

impl Executor {
    /// Takes the alert events since the last call.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.reports.events)
    }

    /// Totals of the executions on this node so far.
    pub(crate) fn operations(&self) -> &Operations {
        &self.reports.operations
    }
}
