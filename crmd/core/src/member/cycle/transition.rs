//! Executes one transition graph: keeps track of which actions may start, are in progress or have ended.
//!
//! It never decides what the graph should contain. After an abort, it starts only actions that must not be left out
//! (notifications of completed actions), and actions in progress are completed.

mod abort;
mod load;

use crate::{
    broken::{self, Breakage},
    command::Progress,
};
pub(crate) use load::Load;
use scheduler::{
    Relations, Urgency,
    graph::{Action, ActionKind, Graph, Synapse},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Actions with this priority are executed even after an abort: instances that were notified before a promotion are
/// also notified after it, whatever has changed in the meantime.
const NEVER_LEFT_OUT: i32 = 1_000_000;

/// A transition graph being executed.
#[derive(Clone, Debug)]
pub(crate) struct Transition {
    /// Transition number in this coordinator's term.
    pub id: u64,
    graph: Graph,
    /// Without them, it is one plan. With them, it has one for each family.
    relations: Option<Arc<Relations>>,
    urgent: BTreeMap<u32, Urgency>,
    steps: BTreeMap<u32, Step>,
    /// For each synapse, the number of inputs that it still waits for.
    missing: Vec<usize>,
    /// Actions whose inputs are complete; they wait only for the limits and the gate. Those that need room on a node are
    /// kept by that node, so that the thousands that may wait for a full one are not looked at.
    open: BTreeMap<Option<String>, BTreeSet<Rank>>,
    /// Actions in progress, with their deadlines.
    under_way: BTreeMap<u32, Option<u64>>,
    /// Maximum number of agent operations in progress on one node; 0: no limit.
    pub node_limit: usize,
    is_aborted: bool,
    /// Actions whose completion requires another decision.
    more: Vec<u32>,
    /// Actions that promote something.
    promotions: Vec<u32>,
    /// Its end has been reported, or it was empty.
    end_reported: bool,
}

/// An action in its graph.
#[derive(Clone, Debug)]
struct Step {
    state: State,
    /// The plan of its family is aborted.
    is_aborted: bool,
    /// Its synapse, and its position there.
    at: (usize, usize),
    /// Synapses that wait for it.
    next: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// It is left to a later transition, and nothing that waits for it begins.
    Withheld,
    UnderWay,
    Done,
    Failed,
}

/// Sorts actions by start order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    class: Class,
    priority: Reverse<i32>,
    id: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Pseudo,
    Migration,
    NeverLeftOut,
    Recovery,
    Usual,
}

impl Rank {
    /// The part that can be compared with a rank in another transition.
    pub(crate) fn among_transitions(self) -> impl Ord {
        (self.class, self.priority)
    }
}

/// Whether an action only orders others. The fencing of a guest needs no device, but its end has to be committed.
fn is_passed_at_once(action: &Action) -> bool {
    action.kind == ActionKind::Pseudo && action.operation != "stonith"
}

/// Whether an action has a device fence or unfence a node.
pub(crate) fn is_fencing(action: &Action) -> bool {
    action.kind == ActionKind::Cluster && action.operation == "stonith"
}

/// The node whose `node-action-limit` an action counts against.
fn room_for(action: &Action) -> Option<&str> {
    let node = action.node.as_deref().unwrap_or_default();
    (action.kind == ActionKind::Resource).then_some(node)
}

/// The initial state of every action in a graph.
fn steps(graph: &Graph) -> BTreeMap<u32, Step> {
    let mut steps = BTreeMap::new();
    for (synapse, s) in graph.synapses.iter().enumerate() {
        for (place, action) in s.actions.iter().enumerate() {
            let step = Step {
                state: State::Waiting,
                is_aborted: false,
                at: (synapse, place),
                next: Vec::new(),
            };
            steps.insert(action.id, step);
        }
    }
    for (synapse, s) in graph.synapses.iter().enumerate() {
        for input in &s.inputs {
            if let Some(step) = steps.get_mut(input) {
                step.next.push(synapse);
            }
        }
    }
    steps
}

/// Actions whose completion requires another decision. A resource that is demoted and promoted again loses its
/// monitors, which the scheduler assumed to be active. A migrated resource keeps its old parameters, and may have to be
/// given new ones.
fn unforeseen(graph: &Graph) -> Vec<u32> {
    let all = || graph.synapses.iter().flat_map(|s| &s.actions);
    // The events of a whole clone have the same names.
    let actions = || all().filter(|a| a.kind == ActionKind::Resource);
    let demoted: Vec<&Action> = actions().filter(|a| a.operation == "demote").collect();
    let again = |a: &Action| {
        let same = |d: &&Action| d.node == a.node && d.resource == a.resource;
        a.operation == "promote" && demoted.iter().any(same)
    };
    let all = actions().filter(|a| a.operation == "migrate_from" || again(a));
    all.map(|a| a.id).collect()
}

fn promotions(graph: &Graph) -> Vec<u32> {
    let actions = graph.synapses.iter().flat_map(|s| &s.actions);
    let promotes = |a: &&Action| a.kind == ActionKind::Resource && a.operation == "promote";
    actions.filter(promotes).map(|a| a.id).collect()
}

/// Makes promotions wait for probes of the same resource on other nodes, which may find another promoted instance. Like
/// Pacemaker's, the scheduler makes only starts wait for them. Probes that wait for other actions are excluded, because
/// they may be waiting for the promotion.
fn look_before_promoting(graph: &mut Graph) {
    let once = |a: &&Action| {
        a.attributes
            .get("CRM_meta_interval")
            .is_none_or(|i| i == "0")
    };
    let looks = |a: &&Action| a.operation == "monitor" && once(a);
    let free = graph.synapses.iter().filter(|s| s.inputs.is_empty());
    let probes = free.flat_map(|s| &s.actions).filter(looks);
    let probes: Vec<(u32, String)> = probes
        .filter_map(|a| Some((a.id, base_name(a)?.to_owned())))
        .collect();
    for synapse in &mut graph.synapses {
        let mut actions = synapse.actions.iter();
        let promoted = actions.find(|a| a.operation == "promote" && a.kind == ActionKind::Resource);
        let Some(name) = promoted.and_then(base_name) else {
            continue;
        };
        let others = probes.iter().filter(|(_, probed)| probed == name);
        synapse.inputs.extend(others.map(|(id, _)| *id));
    }
}

/// The name of the resource an action is about, without an instance number.
fn base_name(action: &Action) -> Option<&str> {
    action.resource.as_ref()?.id.split(':').next()
}

/// Whether an action in this state no longer blocks those that wait for it.
fn passes(state: State) -> bool {
    state == State::Done || (broken::is(Breakage::DoubleStart) && state == State::UnderWay)
}

/// The same for this synapse.
fn passes_for(synapse: &Synapse, state: State) -> bool {
    passes(state) || state == State::Failed && tells(synapse)
}

/// Whether a synapse only sends notifications about what was done, or leads to them. It is executed even if the action
/// it waits for has failed; nothing else is.
fn tells(synapse: &Synapse) -> bool {
    let mut actions = synapse.actions.iter();
    synapse.priority >= NEVER_LEFT_OUT
        && actions.all(|a| a.kind == ActionKind::Pseudo || a.operation == "notify")
}

/// Decides whether an action may be started now; if not, it keeps waiting.
pub(crate) type Gate<'a> = &'a dyn Fn(&Action) -> bool;

impl Transition {
    /// Creates a transition in which nothing has started.
    pub(crate) fn new(id: u64, graph: Graph) -> Self {
        Self::with_relations(id, graph, None)
    }

    /// The same with the relations of its decision.
    pub(crate) fn with_relations(
        id: u64,
        mut graph: Graph,
        relations: Option<Arc<Relations>>,
    ) -> Self {
        look_before_promoting(&mut graph);
        let steps = steps(&graph);
        let known = |s: &Synapse| s.inputs.iter().filter(|id| steps.contains_key(id)).count();
        let missing: Vec<usize> = graph.synapses.iter().map(known).collect();
        let mut transition = Self {
            id,
            more: unforeseen(&graph),
            promotions: promotions(&graph),
            missing,
            steps,
            open: BTreeMap::new(),
            under_way: BTreeMap::new(),
            end_reported: graph.synapses.is_empty(),
            node_limit: 0,
            is_aborted: false,
            urgent: relations
                .as_ref()
                .map(|it| it.urgent_actions(&graph))
                .unwrap_or_default(),
            relations,
            graph,
        };
        let free = transition.missing.iter().enumerate();
        let free = free.filter(|(_, missing)| **missing == 0);
        for synapse in free.map(|(place, _)| place).collect::<Vec<_>>() {
            transition.open(synapse);
        }
        transition
    }

    /// Its graph.
    pub(crate) fn graph(&self) -> &Graph {
        &self.graph
    }

    /// The relations of its decision.
    pub(crate) fn relations(&self) -> Option<&Relations> {
        self.relations.as_deref()
    }

    /// Leaves actions to a later transition. Returns how many remain.
    pub(crate) fn withhold(&mut self, is_withheld: impl Fn(u32) -> bool) -> usize {
        let mut remaining = 0;
        for (id, step) in &mut self.steps {
            match is_withheld(*id) {
                true => step.state = State::Withheld,
                false => remaining += 1,
            }
        }
        for ranks in self.open.values_mut() {
            ranks.retain(|rank| !is_withheld(rank.id));
        }
        self.end_reported = remaining == 0;
        remaining
    }

    /// Returns all actions that may start now, highest priority first, and marks them as in progress. Pseudo actions
    /// are completed immediately.
    pub(crate) fn begin(&mut self, gate: Gate<'_>) -> Vec<Action> {
        let mut begun = Vec::new();
        while let Some(rank) = self.next(&Vec::from_iter(self.under_way()), &Load::default(), gate)
        {
            begun.extend(self.take(rank));
        }
        begun
    }

    /// Begins an open action. Returns it, unless it is completed at once.
    pub(crate) fn take(&mut self, rank: Rank) -> Option<Action> {
        let action = self.action(rank.id)?;
        let room = room_for(action).map(str::to_owned);
        let action = (!is_passed_at_once(action)).then(|| action.clone());
        self.open.get_mut(&room)?.remove(&rank);
        let state = match action {
            Some(_) => State::UnderWay,
            None => self.passed_as(rank.id),
        };
        self.under_way
            .extend(action.as_ref().map(|it| (it.id, None)));
        self.set(rank.id, state);
        action
    }

    /// The action that starts next, while the `busy` actions and `others` count against the limits.
    pub(crate) fn next(&self, busy: &[&Action], others: &Load, gate: Gate<'_>) -> Option<Rank> {
        let limit = self.graph.batch_limit as usize;
        let full = limit > 0 && busy.len() + others.total() >= limit;
        let has_room = |node: &str| {
            let there = busy.iter().filter(|a| room_for(a) == Some(node));
            !full && (self.node_limit == 0 || there.count() + others.on(node) < self.node_limit)
        };
        let is_within_limits = |a: &Action| !full && self.may_migrate(a, busy, others);
        let may_begin = |a: &Action| {
            is_passed_at_once(a) || ((a.operation == "stonith" || is_within_limits(a)) && gate(a))
        };
        let queues = self.open.iter().filter(|(_, ranks)| !ranks.is_empty());
        let queues = queues.filter(|(node, _)| node.as_deref().is_none_or(has_room));
        let mut first: Option<Rank> = None;
        for (_, ranks) in queues {
            let mut open = ranks
                .iter()
                .take_while(|it| first.is_none_or(|best| **it < best));
            let found = open.find(|rank| self.action(rank.id).is_some_and(may_begin));
            first = found.copied().or(first);
        }
        first
    }

    /// The state of a pseudo action when it is passed: it passes on the failure of its inputs.
    fn passed_as(&self, id: u32) -> State {
        let synapse = self.steps.get(&id).map(|step| step.at.0);
        let synapse = synapse.and_then(|place| self.graph.synapses.get(place));
        let mut inputs = synapse.into_iter().flat_map(|s| &s.inputs);
        let failed = |id: &u32| self.steps.get(id).is_some_and(|s| s.state == State::Failed);
        match inputs.any(failed) {
            true => State::Failed,
            false => State::Done,
        }
    }

    /// Sets the state of an action and updates the synapses that wait for it.
    fn set(&mut self, id: u32, state: State) {
        let Some(step) = self.steps.get_mut(&id) else {
            return;
        };
        let before = std::mem::replace(&mut step.state, state);
        for place in step.next.clone() {
            let (Some(synapse), Some(missing)) =
                (self.graph.synapses.get(place), self.missing.get_mut(place))
            else {
                continue;
            };
            if passes_for(synapse, state) && !passes_for(synapse, before) {
                *missing = missing.saturating_sub(1);
                if *missing == 0 {
                    self.open(place);
                }
            }
        }
    }

    /// Makes the actions of a synapse available once all its inputs have passed.
    fn open(&mut self, place: usize) {
        let Some(synapse) = self.graph.synapses.get(place) else {
            return;
        };
        for action in &synapse.actions {
            if self.is_waiting(action.id) && self.is_wanted(action.id, synapse.priority) {
                let rank = self.rank_of(action, synapse.priority);
                let room = room_for(action).map(str::to_owned);
                self.open.entry(room).or_default().insert(rank);
            }
        }
    }

    fn rank_of(&self, action: &Action, priority: i32) -> Rank {
        let class = match self.urgent.get(&action.id) {
            _ if action.kind == ActionKind::Pseudo => Class::Pseudo,
            Some(Urgency::Migration) => Class::Migration,
            _ if priority >= NEVER_LEFT_OUT => Class::NeverLeftOut,
            Some(Urgency::Recovery) => Class::Recovery,
            _ => Class::Usual,
        };
        Rank {
            class,
            priority: Reverse(priority),
            id: action.id,
        }
    }

    /// Whether `migration-limit` allows an action.
    fn may_migrate(&self, action: &Action, busy: &[&Action], others: &Load) -> bool {
        let most = usize::try_from(self.graph.migration_limit).unwrap_or(0);
        if most == 0 {
            // As in Pacemaker: no limit.
            return true;
        }
        let moving = busy.iter().filter(|a| is_migration(a));
        let ends = migration_ends(action);
        !is_migration(action)
            || ends.iter().all(|node| {
                let here = moving.clone().filter(|a| migration_ends(a).contains(node));
                here.count() + others.migrations_on(node) < most
            })
    }

    /// Sets the deadline of a started action.
    pub(crate) fn set_deadline(&mut self, id: u32, deadline_ms: u64) {
        if let Some(deadline) = self.under_way.get_mut(&id) {
            *deadline = Some(deadline_ms);
        }
    }

    /// Marks an action as successful. Returns whether it was in progress.
    pub(crate) fn complete(&mut self, id: u32) -> bool {
        self.end(id, State::Done)
    }

    /// Requires another decision once one of these actions is complete.
    pub(crate) fn call_for_more_after(&mut self, ids: impl IntoIterator<Item = u32>) {
        self.more.extend(ids);
    }

    /// Whether an action is complete and requires another decision, even though everything succeeded.
    pub(crate) fn calls_for_more(&self, id: u32) -> bool {
        self.more.contains(&id) && self.is_done(id)
    }

    /// Marks an action as failed: those that wait for it never start.
    pub(crate) fn fail(&mut self, id: u32) -> bool {
        self.end(id, State::Failed)
    }

    fn end(&mut self, id: u32, state: State) -> bool {
        let was_under_way = self.under_way.remove(&id).is_some();
        if was_under_way {
            self.set(id, state);
        }
        was_under_way
    }

    fn is_done(&self, id: u32) -> bool {
        let step = self.steps.get(&id);
        step.is_some_and(|s| s.state == State::Done)
    }

    /// The actions in progress.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = &Action> + Clone {
        self.under_way.keys().filter_map(|id| self.action(*id))
    }

    /// The actions that can begin once the limits and the gate let them.
    pub(crate) fn open_actions(&self) -> impl Iterator<Item = &Action> {
        let ranks = self.open.values().flatten();
        ranks.filter_map(|rank| self.action(rank.id))
    }

    /// The first of them. These include all that must not be left out.
    pub(crate) fn open_and_urgent(&self) -> impl Iterator<Item = &Action> {
        let is_urgent = |rank: &&Rank| rank.class <= Class::NeverLeftOut;
        let queues = self.open.values();
        let ranks = queues.flat_map(move |ranks| ranks.iter().take_while(is_urgent));
        ranks.filter_map(|rank| self.action(rank.id))
    }

    /// All its actions.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.graph.synapses.iter().flat_map(|s| &s.actions)
    }

    /// The actions in progress, and those that will still begin if these succeed. The gate counts only after an abort.
    pub(crate) fn remaining(&self, gate: Gate<'_>) -> Vec<&Action> {
        let open = self.open_actions().filter(|it| self.may_come(it, gate));
        self.reached_from(self.under_way().chain(open).collect(), &|_| true)
    }

    /// Whether an open action is going to begin. After an abort, nobody waits for a node that is missing.
    fn may_come(&self, action: &Action, gate: Gate<'_>) -> bool {
        !self.has_aborted(action.id) || is_passed_at_once(action) || gate(action)
    }

    /// Adds to some actions those that `count`, and that will begin if they succeed.
    fn reached_from<'t>(
        &'t self,
        mut remaining: Vec<&'t Action>,
        counts: &dyn Fn(u32) -> bool,
    ) -> Vec<&'t Action> {
        let mut passed: BTreeMap<usize, usize> = BTreeMap::new();
        let mut at = 0;
        while let Some(step) = remaining.get(at).and_then(|a| self.steps.get(&a.id)) {
            at += 1;
            for place in &step.next {
                let inputs = passed.entry(*place).or_default();
                *inputs += 1;
                let synapse = self.graph.synapses.get(*place);
                let Some(synapse) = synapse.filter(|_| self.missing.get(*place) == Some(&*inputs))
                else {
                    continue;
                };
                remaining.extend(synapse.actions.iter().filter(|a| {
                    self.is_waiting(a.id) && self.is_wanted(a.id, synapse.priority) && counts(a.id)
                }));
            }
        }
        remaining
    }

    /// Whether an action has neither begun nor been withheld.
    pub(crate) fn is_waiting(&self, id: u32) -> bool {
        let step = self.steps.get(&id);
        step.is_some_and(|s| s.state == State::Waiting)
    }

    pub(crate) fn is_withheld(&self, id: u32) -> bool {
        let step = self.steps.get(&id);
        step.is_some_and(|s| s.state == State::Withheld)
    }

    /// An action by id.
    pub(crate) fn action(&self, id: u32) -> Option<&Action> {
        let (synapse, place) = self.steps.get(&id)?.at;
        self.graph.synapses.get(synapse)?.actions.get(place)
    }

    /// The actions that wait for this one directly.
    pub(crate) fn followers(&self, id: u32) -> impl Iterator<Item = &Action> {
        let places = self.steps.get(&id).into_iter().flat_map(|step| &step.next);
        let synapses = places.filter_map(|place| self.graph.synapses.get(*place));
        synapses.flat_map(|synapse| &synapse.actions)
    }

    /// The actions in progress whose deadline has passed.
    pub(crate) fn overdue(&self, now_ms: u64) -> Vec<u32> {
        let due = |deadline: &Option<u64>| deadline.is_some_and(|d| d <= now_ms);
        let ids = self.under_way.iter().filter(|(_, d)| due(d));
        ids.map(|(id, _)| *id).collect()
    }

    /// The next deadline.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.under_way.values().flatten().copied().min()
    }

    /// Whether nothing is in progress and nothing more can start. The gate counts only after an abort.
    pub(crate) fn is_over(&self, gate: Gate<'_>) -> bool {
        self.under_way.is_empty() && !self.open_actions().any(|it| self.may_come(it, gate))
    }

    /// Returns the outcome once the transition has ended; only the first time.
    pub(crate) fn outcome(&mut self, gate: Gate<'_>) -> Option<Progress> {
        if self.end_reported || !self.is_over(gate) {
            return None;
        }
        self.end_reported = true;
        let actions = self.graph.synapses.iter().flat_map(|s| &s.actions);
        let real = actions.filter(|a| a.kind != ActionKind::Pseudo);
        let (mut done, mut failed, mut left) = (0, 0, 0);
        for action in real {
            match self.steps.get(&action.id).map(|step| step.state) {
                Some(State::Done) => done += 1,
                Some(State::Failed) => failed += 1,
                _ => left += 1,
            }
        }
        Some(Progress::Over {
            transition: self.id,
            done,
            failed,
            left,
        })
    }

    /// The promotions that have not ended.
    pub(crate) fn promotions(&self) -> impl Iterator<Item = &Action> {
        let open = self.promotions.iter().filter(|id| {
            let state = self.steps.get(*id).map(|s| s.state);
            !matches!(state, Some(State::Done | State::Failed))
        });
        open.filter_map(|id| self.action(*id))
    }

    /// Resources with an action that has not succeeded, without the numbers of instances.
    pub(crate) fn unfinished_resources(&self) -> BTreeSet<&str> {
        let actions = self.graph.synapses.iter().flat_map(|s| &s.actions);
        let open = actions.filter(|a| !self.is_done(a.id));
        open.filter_map(|a| a.resource.as_ref()?.id.split(':').next())
            .collect()
    }

    /// Nodes with an action that has not succeeded.
    pub(crate) fn unfinished_nodes(&self) -> BTreeSet<&str> {
        let actions = self.graph.synapses.iter().flat_map(|s| &s.actions);
        let open = actions.filter(|a| !self.is_done(a.id));
        open.filter_map(|a| a.node.as_deref()).collect()
    }
}

/// Whether an operation can leave a resource running or promoted where it was not before.
pub(crate) fn brings_up(operation: &str) -> bool {
    ["start", "promote", "migrate_to", "migrate_from"].contains(&operation)
}

fn is_migration(action: &Action) -> bool {
    migrates(&action.operation)
}

fn migrates(operation: &str) -> bool {
    ["migrate_to", "migrate_from"].contains(&operation)
}

/// The source and the target of a live migration.
pub(crate) fn migration_ends(action: &Action) -> Vec<&str> {
    let ends = ["CRM_meta_migrate_source", "CRM_meta_migrate_target"];
    let named = ends.iter().filter_map(|name| action.attributes.get(*name));
    named.map(String::as_str).collect()
}

#[cfg(test)]
mod tests;
