//! Which actions of a decision wait for the work that is unfinished when it is made (safety.md, 8).
//!
//! An action waits for an operation of its own family. For one of another family it waits if it is ordered after it, is placed by
//! its outcome, or would take away what that operation relies on. A family waits as a whole, and so does whatever the graph orders
//! after one of its actions.
//!
//! Three kinds of actions wait only for their own instance on their own node: the monitors and probes of every clone, all actions of a
//! plain clone, and the stop of a replica that the decision has left out of its clone's plan.

mod work;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
pub use work::{Stage, Work};

use super::relations::{
    Family, Name, Relations,
    ties::{Change, Step, Tie, TieKind},
};
use crate::model::graph::{ActionKind, Graph, Synapse};

/// The constraints under which the unfinished operations of some resources have begun. They outlast their deletion, and a coordinator
/// passes them on to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ties(BTreeMap<Name, BTreeSet<Tie>>);

impl Ties {
    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds others to these.
    pub fn merge(&mut self, other: Self) {
        for (name, ties) in other.0 {
            self.add(&name, ties);
        }
    }

    fn add(&mut self, name: &str, mut ties: BTreeSet<Tie>) {
        if !ties.is_empty() {
            self.0.entry(name.into()).or_default().append(&mut ties);
        }
    }
}

/// The relations of the last decision, and what has to be remembered from earlier ones.
#[derive(Clone, Debug, Default)]
pub struct Waits {
    relations: Arc<Relations>,
    /// The ties that the last decision may lack, of resources that have had unfinished work ever since they held.
    former: Ties,
    /// For each watcher of an attribute, by its first name: the work that had begun when it first had something to do.
    watched: BTreeMap<Name, Arc<BTreeSet<Work>>>,
}

impl Waits {
    /// Begins with the ties that earlier coordinators have passed on.
    #[must_use]
    pub fn new(former: Ties) -> Self {
        Self {
            former,
            ..Self::default()
        }
    }

    /// Takes the relations of a new decision. Frees the starts in its graph from waiting for capacity or instances that they do not need.
    pub fn update(&mut self, relations: Arc<Relations>, graph: &mut Graph, work: &[&Work]) {
        let before = std::mem::replace(&mut self.relations, relations);
        let busy = BTreeSet::from_iter(work.iter().filter_map(|it| it.name()));
        self.former.0.retain(|name, _| busy.contains(&**name));
        if !busy.is_empty() && !self.relations.has_ties_of(&before) {
            for name in busy {
                let deleted = &ties_of(&before, name) - &ties_of(&self.relations, name);
                self.former.add(name, deleted);
            }
        }
        self.watch(work);

        let mut changing: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for work in work.iter().filter(|it| it.stage != Stage::Lost) {
            for (_, node) in work.changes() {
                changing.entry(node).or_default().extend(work.name());
            }
        }
        let mut needless = self.relations.capacity.passes(&changing);
        needless.extend(&self.relations.needless_inputs);
        for Synapse {
            actions, inputs, ..
        } in &mut graph.synapses
        {
            inputs.retain(|input| !actions.iter().any(|it| needless.contains(&(*input, it.id))));
            let added = actions
                .iter()
                .filter_map(|it| self.relations.added_inputs.get(&it.id));
            let added = Vec::from_iter(added.flatten().filter(|it| !inputs.contains(it)));
            inputs.extend(added);
        }
    }

    fn watch(&mut self, work: &[&Work]) {
        let (relations, mut before) = (&self.relations, std::mem::take(&mut self.watched));
        let begun = work.iter().filter(|it| it.stage == Stage::Begun);
        let begun = Arc::new(BTreeSet::from_iter(begun.map(|it| (*it).clone())));
        for names in relations.watchers.iter().map(|it| relations.names_of(*it)) {
            let has_changes = names.iter().any(|it| !relations.changes_of(it).is_empty());
            if let Some(first) = names.first().filter(|_| has_changes) {
                let earlier = before.remove(first).map(|it| Arc::new(&*it & &*begun));
                let awaited = earlier.unwrap_or_else(|| begun.clone());
                self.watched.insert(first.clone(), awaited);
            }
        }
    }

    /// Whether some work has begun under a constraint that may have been deleted since.
    #[must_use]
    pub fn has_former_ties(&self) -> bool {
        !self.former.is_empty()
    }

    /// What the next coordinator has to know about this work.
    #[must_use]
    pub fn ties(&self, work: &[&Work]) -> Ties {
        let mut all = self.former.clone();
        let begun = work.iter().filter(|it| it.stage != Stage::Planned);
        for name in BTreeSet::from_iter(begun.filter_map(|it| it.name())) {
            all.add(name, ties_of(&self.relations, name));
        }
        all
    }

    /// The actions of the last decision that must wait, each with the position of the first piece of work that holds it up.
    #[must_use]
    pub fn held_up(&self, graph: &Graph, work: &[&Work]) -> BTreeMap<u32, usize> {
        if work.is_empty() {
            return BTreeMap::new();
        }
        let mut search = Search::new(&self.relations, graph, work);
        for (cause, work) in work.iter().enumerate() {
            let Some(name) = work.name() else {
                let hit = search.actions_of(self.families_on(&work.node, graph));
                search.hold(hit, Vec::new(), (cause, work));
                continue;
            };
            let own = self.relations.family_of(name);
            // A new coordinator assumes that every operation of a clone still needs notifications, but a plain clone gets none.
            let is_plain = own.is_some_and(|it| self.relations.is_plain_clone(it));
            if is_plain && work.operation == "notify" && work.stage == Stage::Planned {
                continue;
            }
            let mut others = self.waiting_for(&search, name, work);
            let own = own.filter(|_| work.stage != Stage::Lost);
            let hit = match own.filter(|family| search.holds_only_its_instance(*family, work)) {
                Some(family) => {
                    others.retain(|other| *other != family);
                    let is_its_own = self.relations.waits_separately(family, &work.node);
                    let on_node = is_its_own.then(|| search.actions_on(family, &work.node));
                    on_node.unwrap_or_default()
                }
                None => search.actions_of(own),
            };
            search.hold(hit, others, (cause, work));
        }
        search.held
    }

    /// The families with an action on a node that is being fenced. It may be heard again, but a device is about to hit it.
    fn families_on(&self, node: &str, graph: &Graph) -> Vec<Family> {
        let actions = graph.synapses.iter().flat_map(|it| &it.actions);
        let there = actions.filter(|it| it.kind == ActionKind::Resource);
        let there = there.filter(|it| work::nodes_of(it).any(|at| at == node));
        there
            .filter_map(|it| self.relations.family_of_action(it.id))
            .collect()
    }

    fn waiting_for(&self, search: &Search<'_>, name: &str, work: &Work) -> Vec<Family> {
        let relations = &*self.relations;
        let former = self.former.0.get(name).into_iter().flatten();
        let mut families = search.tied_to(name, work, former);
        if work.stage == Stage::Lost {
            return families;
        }
        families.extend(search.tied_to(name, work, relations.ties_of(name)));
        for node in work.nodes() {
            families.extend(relations.always_waiting_for(name, node));
        }
        for (_, node) in work.changes() {
            families.extend(relations.capacity.gate_for(name, node));
        }
        if work.stage == Stage::Begun {
            let watchers = self.watched.iter().filter(|(_, all)| all.contains(work));
            families.extend(watchers.filter_map(|(name, _)| relations.family_of(name)));
        }
        families
    }
}

/// All that ties a resource to others, by the names of primitives, which outlast their collections.
fn ties_of(relations: &Relations, name: &str) -> BTreeSet<Tie> {
    let family = relations.family_of(name).into_iter();
    let parts = family.flat_map(|it| relations.names_of(it));
    let parts = parts.filter(|it| ***it != *name && relations.is_primitive(it));
    let tied = relations.ties_of(name).flat_map(|tie| {
        let others = relations.primitives_of(&tie.other);
        others.map(|other| (other, tie.kind))
    });
    let all = tied.chain(parts.map(|it| (it, TieKind::Part)));
    let tie = |(other, kind): (&Name, _)| Tie {
        other: other.clone(),
        kind,
    };
    all.map(tie).collect()
}

/// Follows the waits through one graph.
struct Search<'a> {
    relations: &'a Relations,
    /// The actions that wait for each action.
    followers: BTreeMap<u32, Vec<u32>>,
    /// Where families have an unfinished stop. The decision sees those instances running.
    stopping: BTreeSet<(Family, &'a str)>,
    /// Where families have an operation in progress.
    begun: BTreeSet<(Family, &'a str)>,
    /// The actions of each instance that waits separately from its family, by family and node.
    separate: BTreeMap<(Family, &'a str), Vec<u32>>,
    /// The node of each of those actions.
    separate_nodes: BTreeMap<u32, &'a str>,
    families: BTreeSet<Family>,
    held: BTreeMap<u32, usize>,
}

impl<'a> Search<'a> {
    fn new(relations: &'a Relations, graph: &'a Graph, work: &[&'a Work]) -> Self {
        let mut followers: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for synapse in &graph.synapses {
            for input in &synapse.inputs {
                let ids = synapse.actions.iter().map(|it| it.id);
                followers.entry(*input).or_default().extend(ids);
            }
        }
        let stopping = work.iter().flat_map(|work| {
            let family = work.name().and_then(|it| relations.family_of(it));
            let stops = work.changes().filter(|(change, _)| *change == Change::Stop);
            stops.filter_map(move |(_, node)| Some((family?, node)))
        });
        let begun = work.iter().filter(|it| it.stage == Stage::Begun);
        let begun = begun.filter_map(|it| Some((relations.family_of(it.name()?)?, &*it.node)));
        let (mut separate, mut separate_nodes) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for action in graph.synapses.iter().flat_map(|it| &it.actions) {
            let place = relations
                .family_of_action(action.id)
                .zip(action.node.as_deref());
            if let Some(place) = place.filter(|it| relations.waits_separately(it.0, it.1)) {
                separate.entry(place).or_default().push(action.id);
                separate_nodes.insert(action.id, place.1);
            }
        }
        Self {
            relations,
            followers,
            begun: begun.collect(),
            separate,
            separate_nodes,
            stopping: stopping.collect(),
            families: BTreeSet::new(),
            held: BTreeMap::new(),
        }
    }

    fn actions_of(&self, families: impl IntoIterator<Item = Family>) -> Vec<u32> {
        let families = BTreeSet::from_iter(families).into_iter();
        let actions = families.flat_map(|it| self.relations.actions_of(it));
        actions.copied().collect()
    }

    /// The actions of an instance that waits separately from its family.
    fn actions_on(&self, family: Family, node: &'a str) -> Vec<u32> {
        self.separate
            .get(&(family, node))
            .cloned()
            .unwrap_or_default()
    }

    /// Whether the other instances of a family can go on while this work of the family is unfinished.
    fn holds_only_its_instance(&self, family: Family, work: &'a Work) -> bool {
        // An earlier plan that has yet to begin something on another node still decides where the instances go.
        let is_busy_instance = self.relations.waits_separately(family, &work.node)
            && self.begun.contains(&(family, &*work.node))
            && work.nodes().count() == 1;
        // The notifications after a replica's stop are planned on all nodes, and cannot begin before that stop has ended.
        is_busy_instance
            || self.relations.leaves_out_replica(family) && work.is_planned_notification_of_stop()
    }

    /// The nodes on which the graph starts an instance of a clone whose instances do not wait for each other.
    fn starts_on(&self, name: &str) -> impl Iterator<Item = &str> {
        let family = self.relations.family_of(name).into_iter();
        family.flat_map(|it| self.relations.starts_on(it))
    }

    /// The nodes on which an instance of a clone runs and stays.
    fn steady_on(&self, name: &str) -> impl Iterator<Item = &str> {
        self.relations
            .family_of(name)
            .into_iter()
            .flat_map(move |family| {
                let nodes = self.relations.steady_on(family);
                nodes.filter(move |it| !self.stopping.contains(&(family, *it)))
            })
    }

    fn step<'n>(&self, (name, other): (&str, &str), change: Change, node: &'n str) -> Step<'n> {
        Step {
            change,
            node,
            is_one_of_several: self.steady_on(name).any(|it| it != node)
                || change == Change::Stop && self.starts_on(name).any(|it| it != node),
            is_beside_start: self.starts_on(other).any(|it| it == node),
            is_beside_steady: self.steady_on(other).any(|it| it == node),
        }
    }

    /// The families that some ties of a resource make wait for its work.
    fn tied_to<'t>(
        &self,
        name: &str,
        work: &Work,
        ties: impl Iterator<Item = &'t Tie>,
    ) -> Vec<Family> {
        let announced = work.announced_change();
        let holds_up = |tie: &&Tie| {
            let step = |(change, node)| self.step((name, &tie.other), change, node);
            let mut planned = self.relations.changes_of(&tie.other).iter();
            tie.kind == TieKind::Part
                || planned.any(|(change, node)| {
                    let planned = self.step((&tie.other, name), *change, node);
                    announced.is_some_and(|it| tie.kind.awaits_announcement(it, planned))
                        || work
                            .changes()
                            .any(|it| tie.kind.holds_up(step(it), planned))
                })
        };
        let is_spare_alternative = |tie: &Tie| {
            let pair = self
                .relations
                .family_of(name)
                .zip(self.relations.family_of(&tie.other));
            matches!(
                tie.kind,
                TieKind::Follower {
                    first: Change::Start,
                    ..
                }
            ) && pair.is_some_and(|it| self.relations.spare_alternatives.contains(&it))
        };
        // The provider may take minutes to switch a route to this node. A restart of the server here does not disturb that switch.
        let is_route_start = work.changes().eq([(Change::Start, &*work.node)])
            && self.relations.is_staying_route(name, &work.node);
        let ties = ties
            .filter(|tie| !is_spare_alternative(tie))
            .filter(|tie| !(is_route_start && tie.kind.only_relies_on_other()))
            .filter(holds_up);
        ties.filter_map(|tie| self.relations.family_of(&tie.other))
            .collect()
    }

    /// The families that are placed with a start or a promotion of this one, and so do not begin without it.
    fn placed_with(&self, family: Family) -> Vec<Family> {
        let names = self.relations.names_of(family).iter();
        let mut families = Vec::new();
        for name in names.filter(|it| self.relations.is_primitive(it)) {
            let changes = self.relations.changes_of(name).iter();
            for (change, node) in changes.filter(|(change, _)| change.brings_up()) {
                let ties = self.relations.ties_of(name);
                let ties = ties.filter(|tie| matches!(tie.kind, TieKind::Dependent(_)));
                families.extend(self.tied_to(name, &Work::planned(name, *change, node), ties));
            }
        }
        families
    }

    /// Holds up the actions that work has `hit`, and the actions of other `families`. Those families may still complete a migration.
    fn hold(&mut self, hit: Vec<u32>, mut families: Vec<Family>, (cause, work): (usize, &Work)) {
        let relations = self.relations;
        let own = work.name().and_then(|name| relations.family_of(name));
        let waits = |id: &u32| {
            !relations.monitor(*id).is_some_and(|monitor| {
                match relations.family_of_action(*id) == own {
                    true => work.lets_own_clone_monitor(monitor),
                    false => {
                        monitor.needs_no_other_resource
                            && work.lets_other_clone_monitor(&monitor.node)
                    }
                }
            })
        };
        let mut actions = Vec::from_iter(hit.into_iter().filter(waits));
        loop {
            if let Some(id) = actions.pop() {
                if let Entry::Vacant(place) = self.held.entry(id) {
                    place.insert(cause);
                    actions.extend(self.followers.get(&id).into_iter().flatten());
                    let Some(family) = relations.family_of_action(id) else {
                        continue;
                    };
                    match self.separate_nodes.get(&id) {
                        Some(node) => {
                            actions.extend(self.actions_on(family, node).into_iter().filter(waits));
                        }
                        // The pseudo-actions of a plain clone hold up only what follows them in the graph.
                        None if relations.is_plain_clone(family) => {}
                        None => families.push(family),
                    }
                }
            } else if let Some(family) = families.pop() {
                if self.families.insert(family) {
                    let all = relations.actions_of(family).iter().copied().filter(waits);
                    actions.extend(all.filter(|id| !relations.lone_halves.contains(id)));
                    families.extend(self.placed_with(family));
                }
            } else {
                return;
            }
        }
    }
}
