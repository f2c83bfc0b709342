//! How the resources and actions of one decision are related. [`super::waits`] derives from that what waits for unfinished work.
//!
//! Groups, clones, bundles and containers join resources into a *family*, whose actions wait together, unless [`instances`] finds that
//! the instances of a clone wait separately. Constraints, node attributes and capacity join nothing. They hold in one direction, and often for one node only: otherwise one clone on every node, or one
//! rule that all services share, would make the whole cluster one family.

mod alternatives;
mod attributes;
pub(super) mod capacity;
mod finding;
mod instances;
mod news;
pub(super) mod ties;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(crate) use finding::find;
pub use news::News;

use crate::{
    model::{
        Task,
        graph::{Action, Graph},
    },
    value::names::base_name,
};
use capacity::Capacity;
use ties::{Change, Tie};

/// The name of a node, or that of a resource without its instance number.
pub(super) type Name = Arc<str>;

/// Resources that are parts of one whole. It has a meaning only within its [`Relations`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Family(usize);

/// Why an action gets a free slot before others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// It completes a live migration that has begun.
    Migration,
    /// Its family is down, has failed, or lacks a promoted instance.
    Recovery,
}

/// How the resources and actions of one decision are related.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Relations {
    resources: BTreeMap<Name, Resource>,
    families: Vec<Members>,
    /// By the ids of the actions, less one.
    actions: Vec<Option<Family>>,
    /// The ids of the actions that complete a migration.
    second_halves: BTreeSet<u32>,
    /// Those of them whose migration has begun. They do not wait with the rest of their family.
    pub(super) lone_halves: BTreeSet<u32>,
    /// The monitors and probes of the instances of clones, by the ids of their actions.
    monitors: BTreeMap<u32, Monitor>,
    /// The ids of the stops of healthy replicas that the other copies need not wait for.
    replica_stops: BTreeSet<u32>,
    /// The ids of the starts of resources in an ordered set with `require-all=false`.
    alternative_starts: BTreeSet<u32>,
    /// The second family is ordered after the first by such a set, and another resource of that set already runs.
    pub(super) spare_alternatives: BTreeSet<(Family, Family)>,
    /// The followed routes that stay on their nodes, each with that node.
    staying_routes: BTreeMap<Name, Name>,
    /// The second family waits for all operations of the first.
    followers: BTreeSet<(Family, Family)>,
    /// The second family waits for the operations of the first on the nodes where it changes itself.
    local_followers: BTreeSet<(Family, Family)>,
    /// Edges of the graph that need not be kept, each from an input to its action.
    pub(super) needless_inputs: BTreeSet<(u32, u32)>,
    /// Edges between single instances that replace needless edges of a whole clone: the inputs of each action, by its id.
    pub(super) added_inputs: BTreeMap<u32, BTreeSet<u32>>,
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

/// A monitor or a probe of a clone's instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Monitor {
    pub(super) node: Name,
    /// The action starts a recurring monitor on a full member. A probe may be ordered after other resources, and an action on a remote
    /// node needs that node's connection.
    pub(super) needs_no_other_resource: bool,
    /// The instance gets notifications, and the last thing that it did was to start.
    pub(super) follows_start: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Members {
    names: Vec<Name>,
    actions: Vec<u32>,
    /// For a clone or a bundle, the nodes on which an instance runs and stays.
    steady_on: BTreeSet<Name>,
    /// The family is a clone whose instances do not wait for each other.
    is_plain_clone: bool,
    /// The nodes on which the graph starts an instance. It is filled only if `is_plain_clone` is true.
    starts_on: BTreeSet<Name>,
    /// The nodes of the replicas that are being stopped, and that the decision has left out of the clone's plan.
    left_out_on: BTreeSet<Name>,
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

    pub(super) fn monitor(&self, id: u32) -> Option<&Monitor> {
        self.monitors.get(&id)
    }

    /// Whether an action stops a healthy replica, and the other copies of its clone need not wait for that stop.
    #[must_use]
    pub fn is_replica_stop(&self, id: u32) -> bool {
        self.replica_stops.contains(&id)
    }

    /// Whether a decision that is made while this action is in progress may free actions that follow it in this decision's graph.
    #[must_use]
    pub fn can_be_overtaken(&self, id: u32) -> bool {
        self.is_replica_stop(id) || self.alternative_starts.contains(&id)
    }

    /// Whether a resource is a followed route that stays on this node.
    pub(super) fn is_staying_route(&self, name: &str, node: &str) -> bool {
        self.staying_routes
            .get(name)
            .is_some_and(|it| **it == *node)
    }

    /// Whether a family is a clone whose instances do not wait for each other.
    pub(super) fn is_plain_clone(&self, family: Family) -> bool {
        self.families
            .get(family.0)
            .is_some_and(|it| it.is_plain_clone)
    }

    /// Whether the decision has left out a replica of this family, because that replica is being stopped.
    pub(super) fn leaves_out_replica(&self, family: Family) -> bool {
        self.families
            .get(family.0)
            .is_some_and(|it| !it.left_out_on.is_empty())
    }

    /// Whether the family's instance on this node waits, and is waited for, separately from the rest of the family.
    pub(super) fn waits_separately(&self, family: Family, node: &str) -> bool {
        let members = self.families.get(family.0);
        members.is_some_and(|it| it.is_plain_clone || it.left_out_on.contains(node))
    }

    /// For a clone whose instances do not wait for each other, the nodes on which the graph starts an instance.
    pub(super) fn starts_on(&self, family: Family) -> impl Iterator<Item = &str> {
        let members = self.families.get(family.0).into_iter();
        members.flat_map(|it| &it.starts_on).map(|node| &**node)
    }

    /// The names of all resources, each with its family.
    pub fn resources(&self) -> impl Iterator<Item = (&str, Family)> {
        self.resources.iter().map(|(name, it)| (&**name, it.family))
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
