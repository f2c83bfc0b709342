//! The fencing history: past and running operations, newest first, limited in length.

use crate::input::{Grade, Reply, Request};
use std::collections::VecDeque;

/// State of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Still running.
    Pending,
    /// The target is down (or switched on); the grade says how well that is proven.
    Done(Grade),
    /// Failed: nothing is proven.
    Failed,
}

impl State {
    /// Its name on the wire.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Done(_) => "done",
            Self::Failed => "failed",
        }
    }
}

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Intent.
    pub intent: String,
    /// Node to fence.
    pub target: String,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// Who requested it.
    pub origin: String,
    /// State.
    pub state: State,
    /// Device or devices that did it.
    pub device: String,
    /// Nodes whose fencing daemons called the devices.
    pub by_node: String,
    /// When it ended, or when it started if it is still running, in seconds since the epoch.
    pub at_s: i64,
    /// Why it failed, or what failed afterwards (switching on).
    pub reason: String,
}

impl Entry {
    /// The answer to the operation, if it has succeeded.
    pub(crate) fn success(&self) -> Option<Reply> {
        let State::Done(grade) = self.state else {
            return None;
        };
        Some(Reply {
            tried: String::new(),
            result: Ok(grade),
            device: self.device.clone(),
            by_node: self.by_node.clone(),
            elapsed_ms: 0,
        })
    }
}

/// The entries.
#[derive(Debug, Default)]
pub(crate) struct History {
    entries: VecDeque<Entry>,
    most: usize,
}

impl History {
    pub(crate) fn new(most: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            most: most.max(1),
        }
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    pub(crate) fn started(&mut self, request: &Request, at_s: i64) {
        self.entries.push_front(Entry {
            intent: request.intent.clone(),
            target: request.target.clone(),
            action: request.action.clone(),
            origin: request.origin.clone(),
            state: State::Pending,
            device: String::new(),
            by_node: String::new(),
            at_s,
            reason: String::new(),
        });
        self.entries.truncate(self.most);
    }

    pub(crate) fn ended(&mut self, intent: &str, target: &str, reply: &Reply, at_s: i64) {
        let Some(entry) = self.find(intent, target) else {
            return;
        };
        entry.at_s = at_s;
        entry.device.clone_from(&reply.device);
        entry.by_node.clone_from(&reply.by_node);
        match &reply.result {
            Ok(grade) => entry.state = State::Done(*grade),
            Err(reason) => {
                entry.state = State::Failed;
                entry.reason.clone_from(reason);
            }
        }
    }

    /// Adds a remark to an operation that has already been answered.
    pub(crate) fn note(&mut self, intent: &str, target: &str, text: &str) {
        if let Some(entry) = self.find(intent, target) {
            text.clone_into(&mut entry.reason);
        }
    }

    fn find(&mut self, intent: &str, target: &str) -> Option<&mut Entry> {
        self.entries
            .iter_mut()
            .find(|e| e.intent == intent && e.target == target)
    }
}
