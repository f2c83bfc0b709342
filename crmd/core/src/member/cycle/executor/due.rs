//! Timing of operations: which ones are due, and when the next one is.
//!
//! Thousands of operations may recur here, and every input checks what is due, so no check may iterate over all of
//! them.

use super::{Executor, Job, Recurring};
use crate::{command::Command, status::Own};
use protocol::ids::Now;

/// Monitors that resume after a daemon restart have all run within their interval, and within this time.
const RESUMED_WITHIN_MS: u64 = 60_000;

/// How long the `nth` of `count` monitors waits after a daemon restart, counted from the shortest interval. Started
/// together, they would make each other time out, and meet again in every interval.
pub(super) fn resumes_in_ms(interval_ms: u64, nth: usize, count: usize) -> u64 {
    interval_ms.min(RESUMED_WITHIN_MS) * nth as u64 / count.max(1) as u64
}

impl Executor {
    /// Queues the operations that are due.
    pub(crate) fn tick(&mut self, now: Now, own: &mut Own, out: &mut Vec<Command>) {
        while self.due.first().is_some_and(|(at, _)| *at <= now.mono_ms) {
            if let Some((_, resource)) = self.due.pop_first() {
                self.queue_due(now, &resource);
            }
        }
        self.look_for_late_arrivals(now, out);
        self.begin_all(now, own, out);
    }

    /// When the next operation is due.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Queues the due operations of one resource.
    fn queue_due(&mut self, now: Now, resource: &str) {
        let Some(slot) = self.slots.get_mut(resource) else {
            return;
        };
        let delayed = slot.delayed.extract_if(.., |j| j.queued_ms <= now.mono_ms);
        // Before the recurring ones: a newly ordered operation replaces them.
        for job in delayed.collect::<Vec<Job>>() {
            self.enqueue(job);
        }
        let Some(slot) = self.slots.get_mut(resource) else {
            return;
        };
        let recurring = slot.recurring.values_mut();
        let due = recurring.filter(|r| r.due_ms.is_some_and(|due| due <= now.mono_ms));
        let again = due.map(|recurring| {
            recurring.due_ms = None;
            Job {
                order: None,
                queued_ms: now.mono_ms,
                ..recurring.job.clone()
            }
        });
        let again: Vec<Job> = again.collect();
        again.into_iter().for_each(|job| self.queue(job));
    }

    /// Holds an operation until its `start-delay` has passed. If it is ordered again, the delay does not restart.
    pub(super) fn delay(&mut self, mut job: Job) {
        let slot = self.slots.entry(job.action.resource.clone()).or_default();
        let same = |j: &mut Job| {
            (&j.action.operation, j.action.interval_ms)
                == (&job.action.operation, job.action.interval_ms)
        };
        let before: Vec<Job> = slot.delayed.extract_if(.., same).collect();
        let since_ms = before.iter().map(|j| j.queued_ms).min();
        job.queued_ms = job.queued_ms.min(since_ms.unwrap_or(u64::MAX));
        let resource = job.action.resource.clone();
        self.due.insert((job.queued_ms, resource));
        slot.delayed.push(job);
    }

    /// Queues an operation; it starts when its resource is free.
    pub(super) fn queue(&mut self, job: Job) {
        let resource = job.action.resource.clone();
        self.queued.insert(resource.clone());
        let slot = self.slots.entry(resource).or_default();
        slot.queue.push_back(job);
    }

    pub(super) fn enqueue(&mut self, job: Job) {
        if job.action.interval_ms > 0 {
            let slot = self.slots.entry(job.action.resource.clone()).or_default();
            let key = (job.action.operation.clone(), job.action.interval_ms);
            let recurring = Recurring {
                job: job.clone(),
                due_ms: None,
                again_ms: None,
                last: None,
            };
            slot.recurring.insert(key, recurring);
        }
        self.queue(job);
    }
}
