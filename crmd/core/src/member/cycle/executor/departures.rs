//! Live migrations that wait for their target. The operation counts as running, and is published as such, but its agent
//! is not called before the target has written down that the resource may arrive (safety.md, 8).

use super::*;

/// How long a migration has been waiting, or that it must not begin any more.
#[derive(Clone, Copy, Debug)]
pub(super) enum Held {
    Since(u64),
    Killed,
}

/// A `migrate_to` whose agent has not been called yet.
#[derive(Debug)]
pub(crate) struct Departure {
    pub(crate) resource: String,
    pub(crate) target: NodeName,
    /// The target names it by this.
    pub(crate) transition_key: String,
    /// `None`: it was killed in the meantime.
    pub(crate) since_ms: Option<u64>,
}

impl Executor {
    /// The migrations that wait for their targets.
    pub(crate) fn departures(&self) -> impl Iterator<Item = Departure> {
        self.held.iter().filter_map(|(resource, held)| {
            let job = &self.slots.get(resource)?.current.as_ref()?.job;
            Some(Departure {
                resource: resource.clone(),
                target: job.action.migrates_to()?.into(),
                transition_key: job.transition_key.clone(),
                since_ms: match held {
                    Held::Since(ms) => Some(*ms),
                    Held::Killed => None,
                },
            })
        })
    }

    /// Calls the agent of a waiting migration, unless this node has no lease at the moment.
    pub(crate) fn depart(&mut self, resource: &str, out: &mut Vec<Command>) {
        if self.lease
            && let Some(current) = self.release(resource)
        {
            out.push(current.job.command(current.exec));
        }
    }

    /// Records a waiting migration as failed. The resource is then stopped and started instead.
    pub(crate) fn stay(
        &mut self,
        now: Now,
        resource: &str,
        reason: String,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let Some(exec) = self.release(resource).map(|current| current.exec) else {
            return;
        };
        let outcome = AgentOutcome {
            rc: GENERIC_ERROR,
            status: ExecStatus::Done,
            reason,
            started_wall_s: now.wall_s,
            exec_ms: 0,
            queue_ms: 0,
        };
        self.agent_done(now, exec, &outcome, own, out);
    }

    fn release(&mut self, resource: &str) -> Option<&Current> {
        self.held.remove(resource)?;
        self.slots.get(resource)?.current.as_ref()
    }
}
