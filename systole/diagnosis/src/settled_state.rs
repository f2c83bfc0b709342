//! Computes the state that the cluster reaches when the scheduler has nothing left to do.

use crate::restarts;
use cib::Element;
use scheduler::{
    Memory, Planned,
    graph::{Action, ActionKind},
    view::View,
};
use std::time::{Duration, Instant};

/// The time spent on scheduler runs. With thousands of resources each takes tenths of a second.
const LIMIT: Duration = Duration::from_secs(3);
/// The maximum number of transitions. If there is always another one, it changes nothing that matters here.
const ROUNDS: usize = 10;

/// The time for which the scheduler decides, and the time by which it has to be done.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    now_s: i64,
    until: Instant,
}

impl Limit {
    pub(crate) fn new(now_s: i64) -> Self {
        Self::within(now_s, LIMIT)
    }

    pub(crate) fn within(now_s: i64, time: Duration) -> Self {
        Self {
            now_s,
            until: Instant::now() + time,
        }
    }

    /// The time for which the scheduler decides, in seconds since the epoch.
    pub(crate) fn now_s(self) -> i64 {
        self.now_s
    }

    pub(crate) fn is_over(self) -> bool {
        Instant::now() >= self.until
    }
}

/// Returns the final state if every operation and every fencing succeeds, or `None` if that takes too long to find out.
pub fn settled(cib: &Element, now_s: i64) -> Option<View> {
    of(cib, &|_| true, Limit::new(now_s))
}

/// The same as a document.
pub fn settled_document(cib: &Element, now_s: i64) -> Option<Element> {
    course(cib, &|_| true, Limit::new(now_s)).map(|(cib, _)| cib)
}

/// Returns the final state, or `None` if time ran out. `can_fence` tells for which nodes fencing would succeed.
pub(crate) fn of(cib: &Element, can_fence: &impl Fn(&str) -> bool, limit: Limit) -> Option<View> {
    course(cib, can_fence, limit).map(|(cib, _)| View::of(&cib, limit.now_s))
}

/// The same as a document, with the changes that lead there.
pub(crate) fn course(
    cib: &Element,
    can_fence: &impl Fn(&str) -> bool,
    limit: Limit,
) -> Option<(Element, Vec<Planned>)> {
    course_again(cib, can_fence, limit, &mut Memory::default())
}

/// The same for one of several variants of a document. With a common `memory`, what they share is read once.
pub(crate) fn course_again(
    cib: &Element,
    can_fence: &impl Fn(&str) -> bool,
    limit: Limit,
    memory: &mut Memory,
) -> Option<(Element, Vec<Planned>)> {
    let (mut cib, mut changes) = (cib.clone(), Vec::new());
    let mut decide = |cib: &Element| {
        let mut decision = scheduler::schedule_again(cib, limit.now_s, memory);
        // Actions that depend on failing fencing wait for ever.
        let fails = |a: &Action| fences(a) && !can_fence(a.node.as_deref().unwrap_or_default());
        let synapses = &mut decision.graph.synapses;
        synapses.retain(|s| !s.actions.iter().any(fails));
        decision
    };
    for _ in 0..ROUNDS {
        if limit.is_over() {
            return None;
        }
        let (basis, decision) = restarts::last_decision(&cib, &mut decide, limit.now_s);
        let (graph, mut plan) = (decision.graph, decision.plan);
        // What is blocked is planned again in every round.
        plan.retain(|change| !change.blocked || !changes.contains(change));
        changes.append(&mut plan);
        let after = scheduler::simulate(&basis, &graph, limit.now_s).cib;
        if after == cib {
            break;
        }
        cib = after;
    }
    Some((cib, changes))
}

fn fences(action: &Action) -> bool {
    action.kind == ActionKind::Cluster && action.operation == "stonith"
}
