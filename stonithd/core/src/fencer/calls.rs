//! Calls of devices: queued until the device is free, dropped when no answer comes.

use crate::{
    command::{Call, Command},
    device::Verb,
    input::{Now, RunId},
    registry::Registry,
};
use std::collections::{BTreeMap, VecDeque};

/// Queued and running calls.
#[derive(Debug, Default)]
pub(super) struct Calls {
    queue: VecDeque<(RunId, Call)>,
    running: BTreeMap<RunId, Running>,
    last: RunId,
}

#[derive(Debug)]
struct Running {
    call: Call,
    /// An answer after this time is ignored.
    until_ms: u64,
}

impl Calls {
    /// Queues a call, which starts as soon as the device is free. A question about a node's power goes before all other calls, or the
    /// proof that one node is off would wait for the slow orders for others.
    pub(super) fn queue(&mut self, call: Call) -> RunId {
        self.last += 1;
        let goes_before = |other: &Call| call.verb == Verb::Status && other.verb != Verb::Status;
        let at = self.queue.iter().position(|(_, other)| goes_before(other));
        self.queue
            .insert(at.unwrap_or(self.queue.len()), (self.last, call));
        self.last
    }

    /// Whether such a call of the device is queued or running.
    pub(super) fn is_asked(&self, device: &str, verb: Verb) -> bool {
        let queued = self.queue.iter().map(|(_, call)| call);
        let mut calls = queued.chain(self.running.values().map(|r| &r.call));
        calls.any(|call| call.device == device && call.verb == verb)
    }

    /// Removes and returns the call that has ended.
    pub(super) fn ended(&mut self, run: RunId) -> Option<Call> {
        self.running.remove(&run).map(|r| r.call)
    }

    /// Drops a call that nobody waits for if it is still queued. One that is running goes on to its end.
    pub(super) fn forget(&mut self, run: RunId) {
        self.queue.retain(|(id, _)| *id != run);
    }

    /// Starts every queued call whose device is free.
    pub(super) fn start(&mut self, now: Now, registry: &Registry, slack_ms: u64) -> Vec<Command> {
        self.running.retain(|_, r| r.until_ms > now.mono_ms);
        let mut commands = Vec::new();
        let mut still_waiting = VecDeque::new();
        while let Some((run, call)) = self.queue.pop_front() {
            if !self.is_free(&call.device, registry) {
                still_waiting.push_back((run, call));
                continue;
            }
            let running = Running {
                until_ms: now
                    .mono_ms
                    .saturating_add(call.timeout_ms)
                    .saturating_add(slack_ms),
                call: call.clone(),
            };
            self.running.insert(run, running);
            commands.push(Command::Call { run, call });
        }
        self.queue = still_waiting;
        commands
    }

    pub(super) fn wake_ms(&self) -> impl Iterator<Item = u64> {
        self.running.values().map(|r| r.until_ms)
    }

    fn is_free(&self, device: &str, registry: &Registry) -> bool {
        let busy = || {
            self.running
                .values()
                .filter(|r| r.call.device == device)
                .count()
        };
        match registry.devices.get(device).map(|d| d.limit()) {
            Some(Some(limit)) => busy() < limit,
            _ => true,
        }
    }
}
