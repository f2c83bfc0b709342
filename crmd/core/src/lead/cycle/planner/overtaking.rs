//! Plans again when a slow action holds up others that a new decision could start.
//!
//! A graph orders a promotion after all stops of its clone, and a start after every start of a set with `require-all=false`. That order
//! is kept while the actions are quick. If a replica's stop or a start in such a set takes long, the actions behind it are taken out of
//! their transition and decided anew.

use super::Planner;
use std::collections::VecDeque;

/// How long such an action may hold up the actions behind it.
const MAX_WAIT_MS: u64 = 500;

/// The actions that can be overtaken, in the order in which they began.
#[derive(Clone, Debug, Default)]
pub(super) struct Overtaking(VecDeque<Begun>);

#[derive(Clone, Copy, Debug)]
struct Begun {
    transition: u64,
    action: u32,
    /// If the action is still in progress at this time, it counts as slow.
    slow_at_ms: u64,
}

impl Overtaking {
    /// When the oldest action counts as slow.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.0.front().map(|it| it.slow_at_ms)
    }
}

impl Planner {
    /// Remembers an action that has just begun, if other actions can overtake it.
    pub(super) fn watch_for_overtaking(&mut self, now_ms: u64, transition: u64, action: u32) {
        let relations = self.transition(transition).and_then(|t| t.relations());
        if relations.is_some_and(|it| it.can_be_overtaken(action)) {
            self.overtaking.0.push_back(Begun {
                transition,
                action,
                slow_at_ms: now_ms + MAX_WAIT_MS,
            });
        }
    }

    /// Aborts the plans that wait for an action which has turned out to be slow, and asks for another decision.
    pub(in crate::lead) fn overtake_slow_actions(&mut self, now_ms: u64) {
        while let Some(begun) = self.overtaking.0.front().copied() {
            if now_ms < begun.slow_at_ms {
                return;
            }
            self.overtaking.0.pop_front();
            let transition = self.transition_mut(begun.transition);
            if let Some(t) = transition.filter(|t| t.under_way().any(|it| it.id == begun.action)) {
                t.abort_changes_behind(begun.action);
                self.review_ms = Some(now_ms);
            }
        }
    }
}
