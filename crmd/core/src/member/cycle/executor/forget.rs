//! Orders that take something out of the history: a recurring operation, or all of a resource. A start takes out the
//! last report on a copy.

use super::*;
use protocol::copies::{self, Report};

/// Takes the entry of a resource's last failure out of its history.
pub(super) fn last_failure(resource: &str, own: &mut Own, out: &mut Vec<Command>) {
    let history = own.status().resources.get(resource).cloned();
    if let Some(mut history) = history.filter(|h| h.children().any(history::is_last_failure)) {
        history.retain_children(|entry| !history::is_last_failure(entry));
        own.set_resource(resource, Some(history), out);
    }
}

/// Deletes a report that a copy is current, which only an earlier run can have left. It would end a hold (safety.md, 36).
pub(super) fn last_report(resource: &str, own: &mut Own, out: &mut Vec<Command>) {
    let name = copies::attribute(scheduler::base_name(resource));
    let value = own.status().attributes.get(&name);
    let report = value.and_then(|value| Report::read(&name, value));
    if report.is_some_and(|(_, report)| report.state.is_current()) {
        own.set_attribute(&name, None, out);
    }
}

impl Executor {
    /// Ends a recurring operation.
    pub(super) fn cancel(
        &mut self,
        resource: &str,
        operation: &str,
        interval_ms: u64,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let same = |a: &AgentAction| a.operation == operation && a.interval_ms == interval_ms;
        if let Some(slot) = self.slots.get_mut(resource) {
            slot.recurring.remove(&(operation.to_owned(), interval_ms));
            if let Some(current) = slot.current.as_mut().filter(|c| same(&c.job.action)) {
                current.unwanted = true;
            }
        }
        self.drop_recurring(resource, same);
        if let Some(old) = own.status().resources.get(resource) {
            let new = history::without_recurring(old, resource, operation, interval_ms);
            own.set_resource(resource, Some(new), out);
        }
    }

    /// Forgets that a resource may be running, unless something is being done to it. Only people look after it from now on.
    pub(crate) fn give_up(&mut self, resource: &str, own: &Own, out: &mut Vec<Command>) {
        let is_erased = !own.status().resources.contains_key(resource);
        if is_erased && !self.is_busy_with(resource) && !self.arrivals.contains(resource) {
            self.started.remove(resource, out);
            self.stop_limits_ms.remove(resource);
        }
    }

    /// Erases the history of a resource, but not the knowledge that it may be running.
    pub(super) fn forget(&mut self, resource: &str, own: &mut Own, out: &mut Vec<Command>) {
        self.drop_recurring(resource, |_| true);
        if let Some(slot) = self.slots.get_mut(resource) {
            slot.recurring.clear();
            if slot.current.is_none() && slot.queue.is_empty() && slot.delayed.is_empty() {
                self.slots.remove(resource);
            }
        }
        let by_hand = self.left_alone.contains(resource);
        self.started.forget(resource, by_hand, out);
        if self.started.is_stopped(resource) {
            self.stop_limits_ms.remove(resource);
        }
        // What is under way stays in the history: until it ends, nobody knows where the resource runs.
        let slot = self.slots.get(resource);
        let changing = slot.and_then(|s| s.current.as_ref()).map(|c| &c.job);
        let changing = changing.filter(|job| job.changes_state());
        if changing.is_none_or(|job| job.action.operation != "migrate_to") {
            own.set_move(resource, None, out);
        }
        let history = own.status().resources.get(resource);
        let left = history
            .filter(|_| changing.is_some())
            .and_then(history::only_pending);
        own.set_resource(resource, left, out);
    }
}
