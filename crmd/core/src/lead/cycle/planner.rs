//! The last decision of the scheduler, its transition, and whether another decision is needed.
//!
//! *News* makes a decision out of date. The plans that it concerns are then aborted, and the scheduler runs at once. News of a history
//! or of an attribute concerns only some families; anything else concerns all. The scheduler also runs when work that it could not
//! plan beyond has ended. That is no news for other resources, so it aborts nothing: two services would otherwise interrupt each
//! other for ever between a notification and its action.
//!
//! Earlier transitions stay until they have finished what is theirs. A resource has actions in only one transition at a time, and
//! in a clone that holds for the instance on each node.

mod inspect;
mod overtaking;
mod queue;

use super::unfinished::{self, Source, Unfinished};
use crate::{
    command::RunId,
    invariant::{Checked, ensure},
    member::Facts,
    transition::{Gate, Load, Transition, is_fencing},
};
use protocol::ids::NodeName;
use scheduler::{
    Causes, Decision, Family, News, Relations, Stage, Stuck, Ties, Waits, Work, base_name,
    graph::{Action, Graph},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The longest time for which a second look at completed actions waits for the end of the others.
const REVIEW_MS: u64 = 1_000;
/// It waits that long again for each so many unfinished actions, because it then costs much and changes little.
const ACTIONS_PER_REVIEW: usize = 400;

/// The decisions of one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Planner {
    /// Why the last decision is out of date, if it is.
    dirty: Option<String>,
    run: Option<Run>,
    /// The last one is the current one.
    transitions: Vec<Transition>,
    waits: Waits,
    /// What was unfinished when the scheduler last began to run.
    unfinished: Vec<Unfinished>,
    /// The part of that which no transition counts.
    foreign_load: Load,
    /// The families that the last decision has left alone because an aborted plan had work for them.
    awaited: BTreeSet<Option<Family>>,
    /// The operations of valid plans for which the last decision has left other families alone.
    causes: BTreeSet<Operation>,
    /// The last decision was made during the first half of a migration whose second half no plan has.
    has_lone_migration: bool,
    /// The last decision withholds actions on a node that is being fenced.
    awaits_fencing: bool,
    /// When completed actions get a second look, at the latest.
    review_ms: Option<u64>,
    overtaking: overtaking::Overtaking,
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

/// The name of a resource without its instance number, and that of an operation.
type Operation = (String, String);

#[derive(Clone, Debug)]
struct Run {
    id: RunId,
    /// News is the reason for it.
    follows_news: bool,
    /// There has been news since it began that concerns all.
    stale: bool,
    /// The other news since it began.
    news: BTreeSet<News>,
    /// What has ended since it began.
    ended: BTreeSet<Operation>,
    causes: Option<Causes>,
}

impl Planner {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let has_news = |run: &Run| run.stale || !run.news.is_empty();
        let holds = self
            .run
            .iter()
            .all(|run| has_news(run) == self.dirty.is_some());
        ensure(holds, "a change during a calculation leads to another one")?;
        let mut owners = BTreeMap::new();
        let holds = self.transitions.iter().all(|t| {
            let mut operations = t.under_way().filter(|a| a.operation != "notify");
            operations.all(|action| {
                let is_cloned = action.attributes.contains_key("CRM_meta_clone");
                let node = action.node.as_ref().filter(|_| is_cloned);
                let name = action.resource.as_ref().map(|it| &it.id);
                name.is_none_or(|name| *owners.entry((name, node)).or_insert(t.id) == t.id)
            })
        });
        ensure(holds, "one transition at a time works on a resource")
    }

    /// Takes over the ties that earlier coordinators have published.
    pub(in crate::lead) fn new(facts: &Facts) -> Self {
        let mut ties = Ties::default();
        for node in facts.state.members.keys() {
            ties.merge(facts.statuses().published(node).ties());
        }
        Self {
            dirty: Some("a new coordinator".to_owned()),
            waits: Waits::new(ties),
            ..Self::default()
        }
    }

    /// Marks the last decision as out of date, and aborts all plans.
    pub(crate) fn dirty(&mut self, reason: &str) {
        self.transitions.iter_mut().for_each(Transition::abort);
        if let Some(run) = &mut self.run {
            run.stale = true;
        }
        self.dirty.get_or_insert_with(|| reason.to_owned());
    }

    /// Marks the last decision as out of date, and aborts the plans that news concerns.
    pub(in crate::lead) fn note_news(&mut self, news: News, reason: &str) {
        for transition in &mut self.transitions {
            transition.abort_concerned(&news);
        }
        let relations = self.relations();
        let concerns_all = relations.is_none_or(|it| it.concerned_by(&news).is_none());
        if let Some(run) = &mut self.run {
            run.stale |= concerns_all;
            run.news.insert(news);
        }
        self.dirty.get_or_insert_with(|| reason.to_owned());
    }

    /// Asks for another decision when the valid transitions are over, or soon if they take long.
    pub(in crate::lead) fn review(&mut self, now_ms: u64) {
        let periods = 1 + (self.unfinished.len() / ACTIONS_PER_REVIEW) as u64;
        self.review_ms.get_or_insert(now_ms + periods * REVIEW_MS);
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
        let is_over = |t: &Transition| t.is_aborted() || t.is_over(gate);
        let is_due = |at_ms| at_ms <= now_ms || self.transitions.iter().all(is_over);
        if self.review_ms.is_some_and(is_due) {
            return Some("completed actions may require more");
        }
        let has_ended = !self.awaited.is_empty() && !self.awaited.is_subset(&self.busy(gate));
        has_ended.then_some("an operation that others waited for has ended")
    }

    /// The families for which an aborted plan still has work.
    fn busy(&self, gate: Gate<'_>) -> BTreeSet<Option<Family>> {
        let actions = self.transitions.iter();
        let actions = actions.flat_map(|t| t.remaining_despite_abort(gate));
        let resources = actions.filter_map(|action| action.resource.as_ref());
        resources.map(|it| self.family_of(&it.id)).collect()
    }

    /// Notes that the scheduler runs while this work is unfinished. `foreign_load` is the part that no transition has ordered.
    pub(in crate::lead) fn begin_run(
        &mut self,
        id: RunId,
        unfinished: Vec<Unfinished>,
        foreign_load: Load,
    ) {
        (self.unfinished, self.foreign_load) = (unfinished, foreign_load);
        self.review_ms = None;
        self.run = Some(Run {
            id,
            follows_news: self.dirty.take().is_some(),
            stale: false,
            news: BTreeSet::new(),
            ended: BTreeSet::new(),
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
        let relations = relations.map(Arc::new);
        if run.follows_news {
            self.abort_outdated(&decision, relations.as_deref());
        }
        self.last_transition += 1;
        self.recheck_at_s = decision.recheck_at_s.into_iter().chain(latest_s).min();
        self.fence_reasons = decision.fencing;
        self.left_alone = decision.left_alone;
        self.stuck = decision.stuck;

        let mut graph = decision.graph;
        if let Some(relations) = &relations {
            self.unfinished
                .extend(overdue_notifications(&graph, relations));
            let work = unfinished::plain(&self.unfinished);
            self.waits.update(relations.clone(), &mut graph, &work);
        }
        let mut transition = Transition::with_relations(self.last_transition, graph, relations);
        let held = self.held_up(&transition, &self.unfinished);
        let actions = transition.withhold(|id| held.contains_key(&id));
        run.news
            .iter()
            .for_each(|it| transition.abort_concerned(it));
        self.transitions.push(transition);
        self.await_work(&held);
        if !self.causes.is_disjoint(&run.ended) {
            self.review_ms = Some(0);
        }
        Some((self.transitions.last_mut()?, actions))
    }

    /// Aborts the earlier plans that news has made wrong in a way which only the scheduler knows, such as by `on-fail=standby`.
    fn abort_outdated(&mut self, decision: &Decision, relations: Option<&Relations>) {
        let mut fenced = decision.fencing.keys();
        let fences_more = fenced.any(|node| !self.fence_reasons.contains_key(node));
        let mut has_aborted = false;
        for t in self.transitions.iter_mut().filter(|t| !t.is_aborted()) {
            match relations.filter(|_| !fences_more) {
                Some(relations) => has_aborted |= t.abort_unwanted(relations),
                None => {
                    has_aborted |= !t.is_over(&|_| true);
                    t.abort();
                }
            }
        }
        if has_aborted {
            self.dirty
                .get_or_insert_with(|| "earlier plans are out of date".to_owned());
        }
    }

    /// The actions of the last decision that must wait, each with the position of the first piece of work that holds it up.
    fn held_up(&self, t: &Transition, work: &[Unfinished]) -> BTreeMap<u32, usize> {
        if t.relations().is_some() {
            return self.waits.held_up(t.graph(), &unfinished::plain(work));
        }
        // A shell that does not pass the relations on leaves all resources related.
        let all = t.actions().filter(|it| !work.is_empty() && !is_fencing(it));
        all.map(|action| (action.id, 0)).collect()
    }

    /// Notes which work must end before the next decision can do more than the last, whose actions are `held` up.
    fn await_work(&mut self, held: &BTreeMap<u32, usize>) {
        let mut causes = held.values().filter_map(|at| self.unfinished.get(*at));
        self.awaits_fencing =
            causes.any(|it| it.work.resource.is_none() || it.work.stage == Stage::Lost);
        let of = |source: Source| self.unfinished.iter().filter(move |it| it.source == source);
        let family_of = |it: &Unfinished| Some(self.family_of(it.work.name()?));
        // What a valid plan is doing is in the last decision again, and need not be decided a third time.
        let continued = of(Source::Continued).filter(|it| it.work.operation != "notify");
        let continued = BTreeSet::from_iter(continued.filter_map(family_of));
        let causes = held.iter().filter_map(|(id, at)| {
            let resource = self.current()?.action(*id)?.resource.as_ref()?;
            let cause = self.unfinished.get(*at)?;
            let is_new = !continued.contains(&self.family_of(&resource.id));
            let name = cause
                .work
                .name()
                .filter(|_| is_new && cause.source == Source::Continued)?;
            Some((name.to_owned(), cause.work.operation.clone()))
        });
        let (causes, awaited) = (
            causes.collect(),
            of(Source::Aborted).filter_map(family_of).collect(),
        );
        let mut lone = of(Source::Aborted).chain(of(Source::Foreign));
        self.has_lone_migration = lone.any(|it| it.work.operation == "migrate_to");
        (self.causes, self.awaited) = (causes, awaited);
        if !self.awaits_fencing {
            self.unfinished.retain(|it| it.work.stage != Stage::Lost);
        }
    }

    /// The transition with this id, if it has not ended.
    pub(in crate::lead) fn transition_mut(&mut self, id: u64) -> Option<&mut Transition> {
        self.transitions.iter_mut().find(|t| t.id == id)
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
        let ended = self.transition(transition).filter(|_| is_taken);
        if ended.is_some_and(|t| self.frees_instance(t, action)) {
            self.review_ms = Some(now_ms);
        }
        let ended = self.transition(transition).filter(|_| is_taken);
        if let Some(operation) = ended.and_then(|t| self.ends_wait(t, t.action(action)?)) {
            match &mut self.run {
                Some(run) => _ = run.ended.insert(operation),
                None => self.review_ms = Some(now_ms),
            }
        }
        is_taken
    }

    /// Whether an action that has ended was the last operation in progress of a clone's instance, and the last decision has waited for
    /// an aborted plan of that clone. The instance may then go on, although the clone's other instances are still busy.
    fn frees_instance(&self, t: &Transition, id: u32) -> bool {
        let Some(action) = t
            .action(id)
            .filter(|it| it.attributes.contains_key("CRM_meta_clone"))
        else {
            return false;
        };
        let family = action.resource.as_ref().map(|it| self.family_of(&it.id));
        let is_notifying = || {
            t.under_way()
                .any(|it| it.operation == "notify" && it.resource == action.resource)
        };
        family.is_some_and(|it| self.awaited.contains(&it)) && !is_notifying()
    }

    /// The operation of an action that has ended, if a decision waits for it or may do so. Notifications count as one.
    fn ends_wait(&self, t: &Transition, action: &Action) -> Option<Operation> {
        let operation_of = |it: &Action| {
            let name = base_name(&it.resource.as_ref()?.id);
            Some((name.to_owned(), it.operation.clone()))
        };
        let operation = operation_of(action)?;
        let has_more = || {
            let remaining = t.remaining(&|_| true).into_iter();
            let mut notifications = remaining.filter(|it| it.operation == "notify");
            notifications.any(|it| operation_of(it).as_ref() == Some(&operation))
        };
        let is_awaited = self.run.is_some() || self.causes.contains(&operation);
        (is_awaited && !(action.operation == "notify" && has_more())).then_some(operation)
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

/// The notifications that a graph has for earlier operations. Its other actions wait for them as for any work.
fn overdue_notifications(graph: &Graph, relations: &Relations) -> Vec<Unfinished> {
    let actions = graph.synapses.iter().flat_map(|it| &it.actions);
    let overdue = actions.filter(|it| relations.family_of_action(it.id).is_none());
    let work = overdue.filter_map(|it| Work::of(it, Stage::Planned));
    work.map(|it| Source::Continued.has(it)).collect()
}
