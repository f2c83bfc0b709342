//! The last decision of the scheduler, its transition, and whether another decision is needed.

use crate::{
    command::RunId,
    ids::NodeName,
    invariant::{Checked, ensure},
    transition::Transition,
};
use scheduler::{Causes, Decision, Stuck, graph::Action};
use std::collections::{BTreeMap, BTreeSet};

/// The decisions of one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Planner {
    /// Why the last decision is out of date, if it is.
    dirty: Option<String>,
    run: Option<Run>,
    transition: Option<Transition>,
    /// Why the last decision fences each node.
    fence_reasons: BTreeMap<String, String>,
    causes: Causes,
    /// Resources with operations from other orders still in progress at the last decision; true: they are only being
    /// started.
    awaited: BTreeMap<String, bool>,
    /// Nodes and resources that the last decision leaves alone (unmanaged, maintenance).
    left_alone: BTreeSet<(String, String)>,
    /// What the last decision has given up on.
    stuck: BTreeSet<Stuck>,
    last_transition: u64,
    recheck_at_s: Option<i64>,
    /// A node was fenced since the last decision. Whatever follows directly continues; then everything is recalculated.
    fenced: bool,
}

#[derive(Clone, Debug)]
struct Run {
    id: RunId,
    stale: bool,
    causes: Causes,
}

impl Planner {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let holds = self.run.iter().all(|run| run.stale == self.dirty.is_some());
        ensure(holds, "a change during a calculation leads to another one")
    }

    pub(in crate::lead) fn new() -> Self {
        Self {
            dirty: Some("a new coordinator".to_owned()),
            ..Self::default()
        }
    }

    /// Marks the last decision as out of date.
    pub(crate) fn dirty(&mut self, reason: &str) {
        if let Some(transition) = &mut self.transition {
            transition.abort(reason);
        }
        if let Some(run) = &mut self.run {
            run.stale = true;
        }
        self.dirty.get_or_insert_with(|| reason.to_owned());
    }

    /// Whether something has changed since the last decision, or a decision is being made.
    pub(in crate::lead) fn is_to_decide(&self) -> bool {
        self.dirty.is_some() || self.run.is_some()
    }

    /// Whether the last decision still has something to promote.
    pub(in crate::lead) fn promotes(&self) -> bool {
        self.transition.as_ref().is_some_and(Transition::promotes)
    }

    /// Marks the last decision as out of date if its time is over.
    pub(in crate::lead) fn recheck(&mut self, now_s: i64) {
        if self.recheck_at_s.take_if(|at_s| *at_s <= now_s).is_some() {
            self.dirty("time has passed");
        }
    }

    pub(in crate::lead) fn recheck_at_s(&self) -> Option<i64> {
        self.recheck_at_s
    }

    /// Why the end of the transition calls for another decision, if it does.
    pub(in crate::lead) fn follow_up(
        &self,
        is_over: impl Fn(&Transition) -> bool,
    ) -> Option<&'static str> {
        if self.fenced && self.transition().is_none_or(&is_over) {
            return Some("a node was fenced");
        }
        let more = |t: &Transition| t.calls_for_more() && self.run.is_none() && is_over(t);
        let more = self.transition().is_some_and(more);
        more.then_some("completed actions may require more")
    }

    /// Whether a decision is needed, and nothing is under way.
    pub(in crate::lead) fn is_due(&self, is_over: impl Fn(&Transition) -> bool) -> bool {
        self.dirty.is_some() && self.run.is_none() && self.transition().is_none_or(is_over)
    }

    /// Whether the last decision is up to date and carried out.
    pub(in crate::lead) fn rests(&self) -> bool {
        !self.is_to_decide() && self.transition().is_some_and(|t| t.is_over(&|_| true))
    }

    /// Notes that the scheduler runs. Returns why.
    pub(in crate::lead) fn begin_run(
        &mut self,
        id: RunId,
        awaited: BTreeMap<String, bool>,
    ) -> String {
        (self.awaited, self.fenced) = (awaited, false);
        self.run = Some(Run {
            id,
            stale: false,
            causes: Causes::default(),
        });
        self.dirty.take().unwrap_or_default()
    }

    /// Keeps the causes of the decision that is about to arrive.
    pub(crate) fn note_causes(&mut self, id: RunId, causes: Causes) {
        if let Some(run) = self.run.as_mut().filter(|run| run.id == id) {
            run.causes = causes;
        }
    }

    /// The resource for whose failure the last decision fences a node.
    pub(in crate::lead) fn failed_on(&self, node: &NodeName) -> Option<&str> {
        self.causes
            .failed_resources
            .get(&**node)
            .map(String::as_str)
    }

    /// Takes a decision, unless it is out of date or belongs to another run. It holds until `latest_s` at most.
    pub(in crate::lead) fn accept(
        &mut self,
        run: RunId,
        decision: Decision,
        latest_s: Option<i64>,
    ) -> Option<&mut Transition> {
        self.causes = self
            .run
            .take_if(|r| r.id == run)
            .filter(|r| !r.stale)?
            .causes;
        self.last_transition += 1;
        self.recheck_at_s = decision.recheck_at_s.into_iter().chain(latest_s).min();
        self.fence_reasons = decision.fencing;
        self.left_alone = decision.left_alone;
        self.stuck = decision.stuck;
        let transition = Transition::new(self.last_transition, decision.graph);
        Some(self.transition.insert(transition))
    }

    pub(in crate::lead) fn transition(&self) -> Option<&Transition> {
        self.transition.as_ref()
    }

    /// The transition with this id, if it is still the current one.
    pub(in crate::lead) fn transition_mut(&mut self, id: u64) -> Option<&mut Transition> {
        self.transition.as_mut().filter(|t| t.id == id)
    }

    /// Lends out the transition, so that it can ask the coordinator which actions may begin.
    pub(in crate::lead) fn lend(&mut self) -> Option<Transition> {
        self.transition.take()
    }

    pub(in crate::lead) fn take_back(&mut self, transition: Transition) {
        self.transition = Some(transition);
    }

    /// Completes or fails an action. Returns whether the current transition was waiting for it.
    pub(in crate::lead) fn end_step(
        &mut self,
        (transition, action): (u64, u32),
        is_done: bool,
    ) -> bool {
        match self.transition_mut(transition) {
            Some(t) if is_done => t.complete(action),
            Some(t) => t.fail(action),
            None => false,
        }
    }

    /// Ends the actions that have waited for a fencing.
    pub(in crate::lead) fn fencing_over(&mut self, steps: &[(u64, u32)], frees: bool) {
        let mut taken = false;
        for step in steps {
            taken |= self.end_step(*step, frees);
        }
        if !taken || !frees {
            self.dirty("fencing has ended");
        }
        self.fenced |= frees;
    }

    pub(in crate::lead) fn fence_reasons(&self) -> &BTreeMap<String, String> {
        &self.fence_reasons
    }

    pub(in crate::lead) fn awaits(&self, resource: &str) -> bool {
        self.awaited.contains_key(resource)
    }

    pub(in crate::lead) fn stuck(&self) -> &BTreeSet<Stuck> {
        &self.stuck
    }

    /// Whether the last decision is still valid and leaves this resource on this node alone (maintenance, unmanaged).
    pub(in crate::lead) fn is_left_alone(&self, node: &NodeName, resource: &str) -> bool {
        let place = (node.to_string(), resource.to_owned());
        self.dirty.is_none() && self.left_alone.contains(&place)
    }

    /// Whether an action must wait for an operation that was in progress when it was decided. Until that operation
    /// ends, it is unknown where the resource runs; afterwards everything is recalculated.
    pub(in crate::lead) fn is_awaited(&self, action: &Action) -> bool {
        let Some(resource) = &action.resource else {
            return false;
        };
        // Instances of a clone may start side by side.
        let is_copy = action.attributes.contains_key("CRM_meta_clone");
        let awaited = self.awaited.get(&resource.id);
        awaited.is_some_and(|starts| !(is_copy && *starts)) && action.operation != "notify"
    }
}
