//! The last decision of the scheduler, its transition, and whether another decision is needed.
//!
//! *News* makes a decision out of date. Every transition is then aborted, and the scheduler runs at once. It also runs when work that
//! it could not plan beyond has ended. That is no news for other resources, so it aborts nothing: two services would otherwise
//! interrupt each other for ever between a notification and its action.
//!
//! Earlier transitions stay until they have finished what is theirs. A resource has actions in only one transition at a time.

mod inspect;

use super::unfinished::{Related, Source, Unfinished};
use crate::{
    command::{Progress, RunId},
    ids::NodeName,
    invariant::{Checked, ensure},
    transition::{Gate, Load, Transition},
};
use scheduler::{Causes, Decision, Family, Stuck};
use std::collections::{BTreeMap, BTreeSet};

/// The longest time for which a second look at completed actions waits for the end of the others.
const REVIEW_MS: u64 = 1_000;

/// The decisions of one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Planner {
    /// Why the last decision is out of date, if it is.
    dirty: Option<String>,
    run: Option<Run>,
    /// The last one is the current one.
    transitions: Vec<Transition>,
    related: Related,
    /// What was unfinished when the scheduler last began to run.
    unfinished: Vec<Unfinished>,
    /// The part of that which no transition counts.
    foreign_load: Load,
    /// The families that the last decision has left alone because an aborted transition had work for them.
    awaited: BTreeSet<Option<Family>>,
    /// The last decision withholds actions on a node that is being fenced.
    awaits_fencing: bool,
    /// When completed actions get a second look, at the latest.
    review_ms: Option<u64>,
    /// Why the last decision fences each node.
    fence_reasons: BTreeMap<String, String>,
    /// The resources for whose failures it does.
    failed_resources: BTreeMap<String, String>,
    /// Nodes and resources that the last decision leaves alone (unmanaged, maintenance).
    left_alone: BTreeSet<(String, String)>,
    /// What the last decision has given up on.
    stuck: BTreeSet<Stuck>,
    last_transition: u64,
    recheck_at_s: Option<i64>,
}

#[derive(Clone, Debug)]
struct Run {
    id: RunId,
    stale: bool,
    causes: Option<Causes>,
}

impl Planner {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let holds = self.run.iter().all(|run| run.stale == self.dirty.is_some());
        ensure(holds, "a change during a calculation leads to another one")?;
        let mut owners = BTreeMap::new();
        let holds = self.transitions.iter().all(|t| {
            let mut resources = t.under_way().filter(|a| a.operation != "notify");
            resources.all(|action| {
                let name = action.resource.as_ref().map(|it| &it.id);
                name.is_none_or(|name| *owners.entry(name).or_insert(t.id) == t.id)
            })
        });
        ensure(holds, "one transition at a time works on a resource")
    }

    /// `former`: the resources that have waited for each other under the previous coordinator.
    pub(in crate::lead) fn new(former: Vec<BTreeSet<String>>) -> Self {
        Self {
            dirty: Some("a new coordinator".to_owned()),
            related: Related::new(former),
            ..Self::default()
        }
    }

    /// Marks the last decision as out of date.
    pub(crate) fn dirty(&mut self, reason: &str) {
        for transition in &mut self.transitions {
            transition.abort(reason);
        }
        if let Some(run) = &mut self.run {
            run.stale = true;
        }
        self.dirty.get_or_insert_with(|| reason.to_owned());
    }

    /// Asks for another decision when the valid transitions are over, or soon if they take long.
    pub(in crate::lead) fn review(&mut self, now_ms: u64) {
        self.review_ms.get_or_insert(now_ms + REVIEW_MS);
    }

    /// Marks the last decision as out of date if its time is over.
    pub(in crate::lead) fn recheck(&mut self, now_s: i64) {
        if self.recheck_at_s.take_if(|at_s| *at_s <= now_s).is_some() {
            self.dirty("time has passed");
        }
    }

    /// Why a decision is needed now, if it is.
    pub(in crate::lead) fn reason_to_decide(&self, now_ms: u64, gate: Gate<'_>) -> Option<&str> {
        if self.run.is_some() {
            return None;
        }
        if self.dirty.is_some() {
            return self.dirty.as_deref();
        }
        let is_over = |t: &Transition| t.aborted().is_some() || t.is_over(gate);
        let is_due = |at_ms| at_ms <= now_ms || self.transitions.iter().all(is_over);
        if self.review_ms.is_some_and(is_due) {
            return Some("completed actions may require more");
        }
        let has_ended = !self.awaited.is_empty() && !self.awaited.is_subset(&self.busy(gate));
        has_ended.then_some("an operation that others waited for has ended")
    }

    /// The families for which an aborted transition still has work.
    fn busy(&self, gate: Gate<'_>) -> BTreeSet<Option<Family>> {
        let aborted = self.transitions.iter().filter(|t| t.aborted().is_some());
        let actions = aborted.flat_map(|t| t.remaining(gate));
        let resources = actions.filter_map(|action| action.resource.as_ref());
        resources.map(|it| self.related.family_of(&it.id)).collect()
    }

    /// Notes that the scheduler runs while this work is unfinished. `foreign_load` is the part that no transition has ordered.
    pub(in crate::lead) fn begin_run(
        &mut self,
        id: RunId,
        unfinished: Vec<Unfinished>,
        foreign_load: Load,
    ) {
        (self.unfinished, self.foreign_load) = (unfinished, foreign_load);
        (self.dirty, self.review_ms) = (None, None);
        self.run = Some(Run {
            id,
            stale: false,
            causes: None,
        });
    }

    /// Keeps the causes of the decision that is about to arrive.
    pub(crate) fn note_causes(&mut self, id: RunId, causes: Causes) {
        if let Some(run) = self.run.as_mut().filter(|run| run.id == id) {
            run.causes = Some(causes);
        }
    }

    /// Takes a decision, unless it is out of date or belongs to another run. It holds until `latest_s` at most. Returns its
    /// transition, and the number of the actions that are not withheld.
    pub(in crate::lead) fn accept(
        &mut self,
        run: RunId,
        decision: Decision,
        latest_s: Option<i64>,
    ) -> Option<(&mut Transition, usize)> {
        let run = self.run.take_if(|r| r.id == run).filter(|r| !r.stale)?;
        let causes = run.causes.map(|it| (it.failed_resources, it.relations));
        let (failed_resources, relations) = causes.unzip();
        self.failed_resources = failed_resources.unwrap_or_default();
        self.related.update(relations, &self.unfinished);
        self.last_transition += 1;
        self.recheck_at_s = decision.recheck_at_s.into_iter().chain(latest_s).min();
        self.fence_reasons = decision.fencing;
        self.left_alone = decision.left_alone;
        self.stuck = decision.stuck;

        let mut transition = Transition::new(self.last_transition, decision.graph);
        let held = self.related.held_up(&transition, &self.unfinished);
        let actions = transition.withhold(|id| held.contains_key(&id));
        let mut causes = held.values().filter_map(|at| self.unfinished.get(*at));
        self.awaits_fencing =
            causes.any(|work| work.resource.is_none() || work.source == Source::Lost);
        if !self.awaits_fencing {
            self.unfinished.retain(|work| work.source != Source::Lost);
        }
        let aborted = self.unfinished.iter();
        let aborted = aborted.filter(|work| work.source == Source::Aborted);
        let resources = aborted.filter_map(|work| work.resource.as_deref());
        self.awaited = resources.map(|it| self.related.family_of(it)).collect();
        self.transitions.push(transition);
        Some((self.transitions.last_mut()?, actions))
    }

    /// The transition with this id, if it has not ended.
    pub(in crate::lead) fn transition_mut(&mut self, id: u64) -> Option<&mut Transition> {
        self.transitions.iter_mut().find(|t| t.id == id)
    }

    /// Lends out the transitions, so that they can ask the coordinator which actions may begin.
    pub(in crate::lead) fn lend(&mut self) -> Vec<Transition> {
        std::mem::take(&mut self.transitions)
    }

    pub(in crate::lead) fn take_back(&mut self, transitions: Vec<Transition>) {
        self.transitions = transitions;
    }

    /// What counts against the limits of a transition, besides its own actions.
    pub(in crate::lead) fn load_beside(&self, id: u64) -> Load {
        let mut load = self.foreign_load.clone();
        let others = self.transitions.iter().filter(|t| t.id != id);
        let actions = others.flat_map(Transition::under_way);
        actions.for_each(|action| load.add_action(action));
        load
    }

    /// Completes or fails an action. Returns whether a transition was waiting for it.
    pub(in crate::lead) fn end_step(
        &mut self,
        now_ms: u64,
        (transition, action): (u64, u32),
        is_done: bool,
    ) -> bool {
        let (is_taken, calls_for_more) = match self.transition_mut(transition) {
            Some(t) if is_done => (t.complete(action), t.calls_for_more(action)),
            Some(t) => (t.fail(action), false),
            None => (false, false),
        };
        let is_continued = |work: &Unfinished| work.source == Source::Continued;
        if calls_for_more || is_taken && self.unfinished.iter().any(is_continued) {
            self.review(now_ms);
        }
        is_taken
    }

    /// Ends the actions that have waited for the fencing of a node. Whatever follows directly continues, unless a decision has not
    /// counted on this fencing: it could have the node fenced once more.
    pub(in crate::lead) fn fencing_over(
        &mut self,
        now_ms: u64,
        target: &NodeName,
        steps: &[(u64, u32)],
        frees: bool,
    ) {
        let mut is_expected = false;
        for step in steps {
            let is_taken = self.end_step(now_ms, *step, frees);
            is_expected |= is_taken && step.0 == self.last_transition;
        }
        let is_planned_again = self.valid().any(|t| {
            let mut open = t.actions().filter(|action| t.is_waiting(action.id));
            open.any(|it| it.operation == "stonith" && it.node.as_deref() == Some(target))
        });
        let is_outdated = self.run.is_some() || self.awaits_fencing || is_planned_again;
        match frees && is_expected && !is_outdated {
            true => self.review(now_ms),
            false => self.dirty("fencing has ended"),
        }
    }
}

/// Returns the outcomes of the lent transitions that have just ended, and drops the earlier ones among them.
pub(super) fn outcomes(transitions: &mut Vec<Transition>, gate: Gate<'_>) -> Vec<Progress> {
    let outcomes = transitions.iter_mut().filter_map(|t| t.outcome(gate));
    let outcomes = outcomes.collect();
    let current = transitions.last().map(|t| t.id);
    transitions.retain(|t| Some(t.id) == current || !t.is_over(&|_| true));
    outcomes
}
