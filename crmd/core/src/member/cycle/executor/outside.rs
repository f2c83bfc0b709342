//! Failures reported from outside the cluster (`crm_resource --fail`). They are recorded as a failed `asyncmon`, an
//! operation that Pacemaker has only for this and that no agent runs.

use super::Executor;
use crate::{
    command::{Command, Severity},
    history,
    status::Own,
};
use protocol::ids::Now;

/// Returns the resource that a change of a transient attribute reports as failed: it raises the fail count of
/// `asyncmon`. This is no order of its own because members of an older version could not read that; they only count.
pub(super) fn reported<'n>(name: &'n str, value: Option<&str>) -> Option<&'n str> {
    let raised = value.is_some_and(|v| v.ends_with("++"));
    let counted = name.strip_prefix("fail-count-").filter(|_| raised)?;
    counted.strip_suffix("#asyncmon_0")
}

impl Executor {
    /// Adds the failure to the history of a resource, which the coordinator then recovers. The caller counts it.
    pub(super) fn record_reported(
        &mut self,
        now: Now,
        resource: &str,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let Some(old) = own.status().resources.get(resource) else {
            return;
        };
        let (new, entry) = history::reported_failed(old, &self.me, self.next_call, now.wall_s);
        self.next_call += 1;
        out.push(Command::Log {
            severity: Severity::Warning,
            text: history::failure_line(resource, &entry, 0),
        });
        own.set_resource(resource, Some(new), out);
        let at = format!("last-failure-{resource}#asyncmon_0");
        own.set_attribute(&at, Some(now.wall_s.to_string()), out);
    }
}
