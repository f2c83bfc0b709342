//! How the resources and actions of one decision are related. [`super::waits`] derives from that what waits for unfinished work.
//!
//! Groups, clones, bundles and containers join resources into a *family*, whose actions wait together. Constraints, node attributes
//! and capacity join nothing. They hold in one direction, and often for one node only: otherwise one clone on every node, or one
//! rule that all services share, would make the whole cluster one family.

mod attributes;
pub(super) mod capacity;
mod news;
pub(super) mod ties;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use news::News;

use crate::{
    ledger::families::Families,
    model::{
        Act, ActIx, Cluster, Kind, NodeIx, Role, RscIx, Table, Task,
        graph::{Action, Graph},
    },
    plan::produce::number,
    value::names::base_name,
};
use capacity::Capacity;
use ties::{Change, Tie};

/// The name of a node, or that of a resource without its instance number.
pub(super) type Name = Arc<str>;

/// Resources that are parts of one whole. It has a meaning only within its [`Relations`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Family(usize);

/// Why an action gets a free slot before others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Urgency {
    /// It completes a live migration that has begun.
    Migration,
    /// Its family is down, has failed, or lacks a promoted instance.
    Recovery,
}

/// How the resources and actions of one decision are related.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Relations {
    resources: BTreeMap<Name, Resource>,
    families: Vec<Members>,
    /// By the ids of the actions, less one.
    actions: Vec<Option<Family>>,
    /// The ids of the actions that complete a migration.
    second_halves: BTreeSet<u32>,
    /// Those of them whose migration has begun. They do not wait with the rest of their family.
    pub(super) lone_halves: BTreeSet<u32>,
    /// The second family waits for all operations of the first.
    followers: BTreeSet<(Family, Family)>,
    /// The second family waits for the operations of the first on the nodes where it changes itself.
    local_followers: BTreeSet<(Family, Family)>,
    /// Edges of the graph that need not be kept, each from an input to its action.
    pub(super) needless_inputs: BTreeSet<(u32, u32)>,
    /// The families that read a transient attribute which any resource may set.
    pub(super) watchers: BTreeSet<Family>,
    /// The families that read each node attribute.
    readers: BTreeMap<String, BTreeSet<Family>>,
    /// What waits for every operation on a node: its connection and its unfencing.
    of_nodes: BTreeMap<String, Vec<Family>>,
    pub(super) capacity: Capacity,
}

/// All instances of a primitive or a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Resource {
    family: Family,
    parent: Option<Name>,
    is_primitive: bool,
    /// The constraints that name it. They hold for its parts too.
    ties: Vec<Tie>,
    /// What the graph does to it or to its parts.
    changes: Vec<(Change, Name)>,
    /// The nodes on which it is to run, and whether it is to be promoted there.
    goals: Vec<(Name, bool)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Members {
    names: Vec<Name>,
    actions: Vec<u32>,
    /// For a clone or a bundle, the nodes on which an instance runs and stays.
    steady_on: BTreeSet<Name>,
    is_down: bool,
    /// Whether a node is fenced, or is there at all, depends on it.
    decides_on_node: bool,
}

impl Relations {
    /// The family of a resource or of an instance, if the decision knew the resource.
    #[must_use]
    pub fn family_of(&self, resource: &str) -> Option<Family> {
        Some(self.resources.get(base_name(resource))?.family)
    }

    /// The family of an action of the graph. The fencing of a member has none, and neither has an overdue notification.
    #[must_use]
    pub fn family_of_action(&self, id: u32) -> Option<Family> {
        *self.actions.get((id as usize).checked_sub(1)?)?
    }

    /// The ids of a family's actions in the graph.
    #[must_use]
    pub fn actions_of(&self, family: Family) -> &[u32] {
        self.families.get(family.0).map_or(&[], |it| &it.actions)
    }

    /// The names of all resources, each with its family.
    pub fn resources(&self) -> impl Iterator<Item = (&str, Family)> {
        self.resources.iter().map(|(name, it)| (&**name, it.family))
    }

    /// The families whose actions may have to wait for an unfinished operation of a resource on a node. [`crate::Waits`] says
    /// which of them do.
    pub fn waiting_for(&self, resource: &str, node: &str) -> impl Iterator<Item = Family> {
        let name = base_name(resource);
        let tied = self
            .ties_of(name)
            .filter_map(|it| self.family_of(&it.other));
        let others = self.watchers.iter().copied();
        let others = others.chain(self.capacity.gate_for(name, node));
        self.always_waiting_for(name, node)
            .chain(tied)
            .chain(others)
    }

    /// The actions of the graph that go before others when slots are scarce. What a recovery waits for is as urgent as that itself.
    #[must_use]
    pub fn urgent_actions(&self, graph: &Graph) -> BTreeMap<u32, Urgency> {
        let steps = graph.synapses.iter();
        let inputs = steps.flat_map(|it| it.actions.iter().map(|action| (action.id, &it.inputs)));
        let mut inputs = BTreeMap::from_iter(inputs);
        let down = self.families.iter().filter(|it| it.is_down);
        let mut found = Vec::from_iter(down.flat_map(|it| &it.actions).copied());
        let mut families = BTreeSet::new();
        while let Some(id) = found.pop() {
            families.extend(self.family_of_action(id));
            found.extend(inputs.remove(&id).into_iter().flatten());
        }
        let recoveries = families.into_iter().flat_map(|it| self.actions_of(it));
        let recoveries = recoveries.map(|id| (*id, Urgency::Recovery));
        let migrations = self
            .second_halves
            .iter()
            .map(|id| (*id, Urgency::Migration));
        let mut urgent = BTreeMap::from_iter(recoveries);
        urgent.extend(migrations);
        urgent
    }

    fn is_down(&self, name: &str) -> bool {
        let members = self.family_of(name).and_then(|it| self.families.get(it.0));
        members.is_some_and(|it| it.is_down)
    }

    /// Whether an action of an earlier decision is still a step toward what this one wants. A start is not if something else is now
    /// to happen to a resource that it needs.
    #[must_use]
    pub fn still_wants(&self, action: &Action, earlier: &Self) -> bool {
        let (Some(resource), Some(node)) = (&action.resource, action.node.as_deref()) else {
            return true;
        };
        let name = base_name(&resource.id);
        let resource = self.resources.get(name);
        let has_new_ground = || {
            let mut needed = self.ties_of(name).filter(|tie| !tie.kind.is_needed());
            needed.any(|tie| {
                let mut changes = self.changes_of(&tie.other).iter();
                changes.any(|it| !earlier.changes_of(&tie.other).contains(it))
            })
        };
        let is_goal = |node: &str, is_promoted: bool| {
            let mut goals = resource.iter().flat_map(|it| &it.goals);
            goals.any(|goal| *goal.0 == *node && (goal.1 || !is_promoted)) && !has_new_ground()
        };
        let is_planned = |change: Change| {
            let mut changes = resource.iter().flat_map(|it| &it.changes);
            changes.any(|it| it.0 == change && *it.1 == *node)
        };
        match Task::parse(&action.operation) {
            Task::Start => is_goal(node, false),
            Task::Promote => is_goal(node, true),
            Task::MigrateTo => {
                let target = action.attributes.get("CRM_meta_migrate_target");
                target.is_some_and(|target| is_goal(target, false))
            }
            Task::Stop => is_planned(Change::Stop),
            Task::Demote => is_planned(Change::Demote),
            _ => true,
        }
    }

    /// The families that wait for every operation of a resource on a node.
    pub(super) fn always_waiting_for(
        &self,
        name: &str,
        node: &str,
    ) -> impl Iterator<Item = Family> {
        let own = self.family_of(name);
        let followers = own
            .into_iter()
            .flat_map(|it| followers_in(&self.followers, it));
        let local = own
            .into_iter()
            .flat_map(|it| followers_in(&self.local_followers, it));
        let local = local.filter(move |family| {
            let mut changes = self
                .names_of(*family)
                .iter()
                .flat_map(|it| self.changes_of(it));
            changes.any(|(_, at)| **at == *node)
        });
        let of_node = self.of_nodes.get(node).into_iter().flatten().copied();
        own.into_iter().chain(followers).chain(local).chain(of_node)
    }

    /// The names of a family's resources, collections included.
    pub(super) fn names_of(&self, family: Family) -> &[Name] {
        self.families.get(family.0).map_or(&[], |it| &it.names)
    }

    /// A resource and the collections that it is in, with their names.
    fn with_parents(&self, name: &str) -> impl Iterator<Item = (&Name, &Resource)> {
        let parent =
            |(_, it): &(&Name, &Resource)| self.resources.get_key_value(it.parent.as_deref()?);
        std::iter::successors(self.resources.get_key_value(name), parent)
    }

    /// The constraints that hold for a resource.
    pub(super) fn ties_of(&self, name: &str) -> impl Iterator<Item = &Tie> {
        self.with_parents(name).flat_map(|(_, it)| &it.ties)
    }

    /// The primitives in a resource, or the resource itself if it is one.
    pub(super) fn primitives_of(&self, whole: &str) -> impl Iterator<Item = &Name> {
        let names = self.family_of(whole).into_iter();
        let names = names.flat_map(|family| self.names_of(family));
        names.filter(move |name| {
            self.is_primitive(name) && self.with_parents(name).any(|(it, _)| **it == *whole)
        })
    }

    pub(super) fn is_primitive(&self, name: &str) -> bool {
        self.resources.get(name).is_some_and(|it| it.is_primitive)
    }

    /// What the graph does to a resource or to its parts, and on which nodes.
    pub(super) fn changes_of(&self, name: &str) -> &[(Change, Name)] {
        self.resources.get(name).map_or(&[], |it| &it.changes)
    }

    /// The nodes on which an instance of a clone or a bundle runs and stays.
    pub(super) fn steady_on(&self, family: Family) -> impl Iterator<Item = &str> {
        let members = self.families.get(family.0).into_iter();
        members.flat_map(|it| &it.steady_on).map(|node| &**node)
    }

    /// Whether both have the same resources, collections and constraints.
    pub(super) fn has_ties_of(&self, other: &Self) -> bool {
        let mut pairs = self.resources.iter().zip(&other.resources);
        self.resources.len() == other.resources.len()
            && pairs.all(|((name, one), (other_name, other))| {
                (name, one.family, &one.parent, &one.ties)
                    == (other_name, other.family, &other.parent, &other.ties)
            })
    }

    fn new_family(&mut self) -> Family {
        self.families.push(Members::default());
        Family(self.families.len() - 1)
    }
}

fn followers_in(pairs: &BTreeSet<(Family, Family)>, first: Family) -> impl Iterator<Item = Family> {
    let all = (first, Family(0))..=(first, Family(usize::MAX));
    pairs.range(all).map(|(_, then)| *then)
}

/// What is known of the tables of a cluster while its relations are found.
struct Index {
    names: Table<RscIx, Name>,
    families: Table<RscIx, Family>,
    nodes: Table<NodeIx, Name>,
}

/// Finds the relations in a finished decision.
pub(crate) fn find(c: &Cluster) -> Relations {
    let mut relations = Relations::default();
    let index = add_resources(c, &mut relations);
    add_actions(c, &index, &mut relations);
    add_states(c, &index, &mut relations);
    ties::add(c, &index, &mut relations);
    attributes::add(c, &index, &mut relations);
    add_remote_nodes(c, &index, &mut relations);
    relations.capacity = Capacity::of(c, &index, &relations);
    relations
}

fn add_resources(c: &Cluster, relations: &mut Relations) -> Index {
    let mut parts = Families::of_parts(c);
    let mut firsts: BTreeMap<&str, (RscIx, Name)> = BTreeMap::new();
    // A deleted instance may be outside its clone, but has the same name.
    let names = c.rscs.indexed().map(|(rsc, r)| {
        let name = base_name(&r.id);
        let (first, name) = firsts.entry(name).or_insert_with(|| (rsc, name.into()));
        parts.join_resources(*first, rsc);
        name.clone()
    });
    let names: Table<RscIx, Name> = names.collect();
    let mut numbered = vec![None; c.rscs.len()];
    let families = c.rscs.indices().map(|rsc| {
        *numbered[parts.number_of_resource(rsc)].get_or_insert_with(|| relations.new_family())
    });
    let families: Table<RscIx, Family> = families.collect();
    let resources = firsts.into_values().map(|(rsc, name)| {
        let (r, family) = (&c.rscs[rsc], families[rsc]);
        relations.families[family.0].names.push(name.clone());
        let resource = Resource {
            family,
            parent: r
                .parent
                .map(|it| names[it].clone())
                .filter(|it| *it != name),
            is_primitive: r.kind == Kind::Primitive,
            ties: Vec::new(),
            changes: Vec::new(),
            goals: Vec::new(),
        };
        (name, resource)
    });
    relations.resources = resources.collect();
    Index {
        names,
        families,
        nodes: c.nodes.iter().map(|n| Name::from(&*n.name)).collect(),
    }
}

fn add_actions(c: &Cluster, index: &Index, relations: &mut Relations) {
    for (act, a) in c.acts.indexed() {
        let family = a.in_graph.then(|| family_of_act(c, index, act, relations));
        relations.actions.push(family.flatten());
        let Some(family) = family.flatten() else {
            continue;
        };
        relations.families[family.0].actions.push(number(act));
        let Some(node) = a.node else {
            continue;
        };
        if is_unfencing(a) {
            let name = c.nodes[node].name.clone();
            relations.of_nodes.entry(name).or_default().push(family);
        }
        let Some(rsc) = a.rsc.filter(|it| c.rscs[*it].kind == Kind::Primitive) else {
            continue;
        };
        let is_left_behind = a.migratable || c.rscs[rsc].dangling_migrations.contains(&node);
        if a.task == Task::MigrateFrom || a.task == Task::Stop && is_left_behind {
            relations.second_halves.insert(number(act));
            let r = &c.rscs[rsc];
            let has_begun = r.partial_target.is_some() || r.dangling_migrations.contains(&node);
            relations.lone_halves.extend(has_begun.then(|| number(act)));
        }
        // The start and the stop of a migration are in the graph too, as are the stops that a fencing implies.
        let Some(change) = Change::of(a.task) else {
            continue;
        };
        for part in std::iter::successors(Some(rsc), |it| c.rscs[*it].parent) {
            if let Some(resource) = relations.resources.get_mut(&index.names[part]) {
                resource.changes.push((change, index.nodes[node].clone()));
            }
        }
    }
}

fn family_of_act(
    c: &Cluster,
    index: &Index,
    act: ActIx,
    relations: &mut Relations,
) -> Option<Family> {
    let a = &c.acts[act];
    match (a.rsc, a.task) {
        _ if a.is_overdue => None,
        (Some(rsc), _) => Some(index.families[rsc]),
        (None, Task::Fence) if !is_unfencing(a) => {
            Some(index.families[connection_behind_fencing(c, a.node?)?])
        }
        _ => Some(relations.new_family()),
    }
}

/// Adds where each primitive is to run, which families are down, and where clones stay.
fn add_states(c: &Cluster, index: &Index, relations: &mut Relations) {
    let (mut wanted, mut served, mut unsteady) = (Vec::new(), BTreeSet::new(), Vec::new());
    for (rsc, r) in c.rscs.indexed().filter(|(_, r)| r.kind == Kind::Primitive) {
        let (name, family) = (&index.names[rsc], index.families[rsc]);
        let members = &mut relations.families[family.0];
        members.decides_on_node |= r.is_connection();
        members.is_down |= r.has_failed();
        if r.running_on.iter().any(|node| c.clean_online(*node)) {
            served.insert((name, false));
            served.extend((r.role == Role::Promoted).then_some((name, true)));
        }
        if c.rscs[c.top_parent(rsc, true)].kind >= Kind::Clone {
            let stops = r.actions_of(Task::Stop).any(|it| c.acts[it].in_graph);
            for node in r.running_on.iter().map(|it| &index.nodes[*it]) {
                members.steady_on.insert(node.clone());
                unsteady.extend(
                    (stops || r.has_failed() || r.due.start_pending).then_some((family, node)),
                );
            }
        }
        if let Some(node) = r.assigned.filter(|_| r.next_role > Role::Stopped)
            && let Some(resource) = relations.resources.get_mut(name)
        {
            let is_promoted = r.next_role == Role::Promoted;
            resource
                .goals
                .push((index.nodes[node].clone(), is_promoted));
            wanted.push((family, (name, is_promoted)));
        }
    }
    for (family, node) in unsteady {
        relations.families[family.0].steady_on.remove(node);
    }
    for (family, goal) in wanted {
        relations.families[family.0].is_down |= !served.contains(&goal);
    }
    for rsc in c.nodes.iter().filter_map(|n| n.fenced_for) {
        relations.families[index.families[rsc].0].decides_on_node = true;
    }
}

/// What runs on a remote or guest node waits for its connection, and the connection waits for the operations there.
fn add_remote_nodes(c: &Cluster, index: &Index, relations: &mut Relations) {
    if !c.have_remote {
        return;
    }
    // A family that only stays there, such as a clone, does not wait with its actions on other nodes.
    let planned = c.acts.iter().filter(|a| a.in_graph && !is_probe(a));
    for (rsc, node) in planned.filter_map(|a| a.rsc.zip(a.node)) {
        if let Some(connection) = c.nodes[node].connection {
            let pair = (index.families[connection], index.families[rsc]);
            relations.followers.insert(pair);
        }
    }
    // The stop of a failed guest is its fencing, which waits for nothing inside it.
    for (node, n) in c.nodes.indexed().filter(|(_, n)| !n.remote_requires_reset) {
        // Orders reach a remote node without its connection, which may move meanwhile.
        let is_needed = c.is_guest(node) || n.shutdown || n.heard.is_none();
        if let Some(connection) = n.connection.filter(|_| is_needed) {
            let of_node = relations.of_nodes.entry(n.name.clone()).or_default();
            of_node.push(index.families[connection]);
        }
    }
}

fn is_probe(act: &Act) -> bool {
    act.task == Task::Monitor && act.interval_ms == 0
}

fn is_unfencing(act: &Act) -> bool {
    let says_on = |(name, value): &(&str, String)| *name == "stonith_action" && value == "on";
    act.task == Task::Fence && act.extra.iter().any(says_on)
}

/// The connection on which the fencing of a node depends. A guest is fenced by stopping its machine, and a remote node that has never
/// been heard is fenced only if its connection does not start.
fn connection_behind_fencing(c: &Cluster, node: NodeIx) -> Option<RscIx> {
    let n = &c.nodes[node];
    n.connection
        .filter(|_| c.is_guest(node) || n.heard.is_none())
}
