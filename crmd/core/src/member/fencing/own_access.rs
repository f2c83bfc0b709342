//! Finds out whether the other half has taken this node's access away (safety.md, 39).
//!
//! A half that has lost the other one keeps its resources and fences, because it would have no power if it had lost the race. With a
//! device for access it still has power, so it asks that device about itself.

use crate::command::Command;

/// The pause between an answer and the next question.
const AGAIN_MS: u64 = 1_000;

/// The questions about this node, and their result.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnAccess {
    /// When the open question was asked.
    open_ms: Option<u64>,
    /// When the last question that has ended was asked.
    checked_ms: Option<u64>,
    next_ms: u64,
    is_lost: bool,
}

impl OwnAccess {
    /// Returns the next question, if it is due.
    pub(crate) fn ask(&mut self, ms: u64, question: Command) -> Option<Command> {
        if self.open_ms.is_some() || ms < self.next_ms {
            return None;
        }
        self.open_ms = Some(ms);
        Some(question)
    }

    /// Ends the open question, also if no device has answered.
    pub(crate) fn answered(&mut self, ms: u64, is_lost: bool) {
        self.checked_ms = self.open_ms.take();
        self.next_ms = ms + AGAIN_MS;
        self.is_lost |= is_lost;
    }

    pub(crate) fn is_checked_since(&self, ms: u64) -> bool {
        self.checked_ms >= Some(ms)
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost
    }

    pub(crate) fn next_ms(&self) -> u64 {
        self.next_ms
    }
}
