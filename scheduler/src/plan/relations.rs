//! Which resources are related, so that the actions of one must wait for an unfinished operation of another.
//!
//! Groups, clones, bundles, containers, orderings and colocations join resources into a *family*. Other relations hold in one
//! direction only and join nothing: otherwise one clone on every node, or one rule that all services share, would make the whole
//! cluster one family.

mod attributes;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    act::capacity,
    ledger::families::Families,
    model::{Act, ActIx, Cluster, Kind, NodeIx, RscIx, Task},
    value::names::base_name,
};

/// Resources that are related to each other, directly or through others. It has a meaning only within its [`Relations`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Family(usize);

/// How the resources and actions of one decision are related.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Relations {
    /// By the names of the resources, without instance numbers.
    resources: BTreeMap<String, Family>,
    /// By the ids of the actions, less one.
    actions: Vec<Option<Family>>,
    /// The second family waits for the operations of the first, or of any resource.
    followers: BTreeSet<(Option<Family>, Family)>,
    /// What waits for every operation on a node: its connection and its unfencing.
    of_nodes: BTreeMap<String, Vec<Family>>,
    capacity: Capacity,
}

/// The capacity that a decision has counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Capacity {
    /// For each node, the family of the action that marks when its capacity is free.
    gates: BTreeMap<String, Family>,
    /// The nodes on which each resource is counted; `None` if it needs no capacity.
    counted: BTreeMap<String, Option<Vec<String>>>,
}

impl Relations {
    /// The family of a resource or of an instance, if the decision knew the resource.
    #[must_use]
    pub fn family_of(&self, resource: &str) -> Option<Family> {
        self.resources.get(base_name(resource)).copied()
    }

    /// The family of an action of the graph. The fencing of a member has none, and neither has an overdue notification.
    #[must_use]
    pub fn family_of_action(&self, id: u32) -> Option<Family> {
        *self.actions.get((id as usize).checked_sub(1)?)?
    }

    /// The names of all resources, each with its family.
    pub fn resources(&self) -> impl Iterator<Item = (&str, Family)> {
        self.resources.iter().map(|(name, of)| (&**name, *of))
    }

    /// The families whose actions wait for an unfinished operation of a resource on a node.
    pub fn waiting_for(&self, resource: &str, node: &str) -> impl Iterator<Item = Family> {
        let own = self.family_of(resource);
        let followers = [own, None].into_iter().flat_map(|first| {
            let all = (first, Family(0))..=(first, Family(usize::MAX));
            self.followers.range(all).map(|(_, then)| *then)
        });
        let of_node = self.of_nodes.get(node).into_iter().flatten().copied();
        let uncounted = self.capacity.gate_for(base_name(resource), node);
        followers.chain(own).chain(of_node).chain(uncounted)
    }
}

impl Capacity {
    /// The gate of a node, if a resource may be using capacity there that the decision takes for free.
    fn gate_for(&self, resource: &str, node: &str) -> Option<Family> {
        let gate = *self.gates.get(node)?;
        let is_counted = self.counted.get(resource).is_some_and(|nodes| {
            let nodes = nodes.as_ref();
            nodes.is_none_or(|nodes| nodes.iter().any(|it| it == node))
        });
        (!is_counted).then_some(gate)
    }
}

/// Finds the relations in a finished decision.
pub(crate) fn find(c: &Cluster) -> Relations {
    let mut families = Families::of(c);
    let mut resources = BTreeMap::new();
    // A deleted instance may be outside its clone, but has the same name.
    for (rsc, r) in c.rscs.indexed() {
        let first = *resources.entry(base_name(&r.id)).or_insert(rsc);
        families.join_resources(first, rsc);
    }
    let resources = resources.into_iter();
    let resources = resources.map(|(name, rsc)| (name.to_owned(), families.of_resource(rsc)));
    let mut relations = Relations {
        resources: resources.collect(),
        actions: Vec::from_iter(c.acts.indices().map(|act| families.of_action(c, act))),
        ..Relations::default()
    };
    for (setter, reader) in attributes::setters_and_readers(c) {
        let setter = setter.map(|rsc| families.of_resource(rsc));
        let reader = families.of_resource(reader);
        relations.followers.insert((setter, reader));
    }
    add_remote_nodes(c, &mut families, &mut relations);
    add_gates(c, &mut relations);
    relations
}

/// What runs on a remote or guest node waits for its connection, and the connection waits for the operations there.
fn add_remote_nodes(c: &Cluster, families: &mut Families, relations: &mut Relations) {
    if !c.have_remote {
        return;
    }
    let running = c.rscs.indexed();
    let running = running.flat_map(|(rsc, r)| r.running_on.iter().map(move |node| (rsc, *node)));
    let planned = c.acts.iter().filter(|a| a.in_graph && !is_probe(a));
    for (rsc, node) in running.chain(planned.filter_map(|a| a.rsc.zip(a.node))) {
        if let Some(connection) = c.nodes[node].connection {
            let (first, then) = (families.of_resource(connection), families.of_resource(rsc));
            relations.followers.insert((Some(first), then));
        }
    }
    // The stop of a failed guest is its fencing, which waits for nothing inside it.
    for (node, n) in c.nodes.indexed().filter(|(_, n)| !n.remote_requires_reset) {
        // Orders reach a remote node without its connection, which may move meanwhile.
        let is_needed = c.is_guest(node) || n.shutdown || n.heard.is_none();
        if let Some(connection) = n.connection.filter(|_| is_needed) {
            let of_node = relations.of_nodes.entry(n.name.clone()).or_default();
            of_node.push(families.of_resource(connection));
        }
    }
}

fn is_probe(act: &Act) -> bool {
    act.task == Task::Monitor && act.interval_ms == 0
}

/// Adds the actions that belong to a node: its unfencing, and the moment at which its capacity is free.
fn add_gates(c: &Cluster, relations: &mut Relations) {
    for (act, family) in c.acts.iter().zip(&relations.actions) {
        let (Some(node), Some(family), true) = (act.node, *family, act.in_graph) else {
            continue;
        };
        let name = || c.nodes[node].name.clone();
        if act.task == Task::LoadStopped {
            relations.capacity.gates.insert(name(), family);
        } else if is_unfencing(act) {
            relations.of_nodes.entry(name()).or_default().push(family);
        }
    }
    if relations.capacity.gates.is_empty() {
        return;
    }
    // Nobody knows any more what a deleted resource needs.
    let configured = c.rscs.indexed();
    for (rsc, r) in configured.filter(|(_, r)| r.kind == Kind::Primitive && !r.is_removed()) {
        let name = base_name(&r.id).to_owned();
        let nodes = capacity::matters(c, rsc).then(Vec::new);
        if let Some(nodes) = relations.capacity.counted.entry(name).or_insert(nodes) {
            nodes.extend(r.assigned.map(|node| c.nodes[node].name.clone()));
        }
    }
}

fn is_unfencing(act: &Act) -> bool {
    let says_on = |(name, value): &(&str, String)| *name == "stonith_action" && value == "on";
    act.task == Task::Fence && act.extra.iter().any(says_on)
}

impl Families {
    fn of_resource(&mut self, rsc: RscIx) -> Family {
        Family(self.number_of_resource(rsc))
    }

    fn of_action(&mut self, c: &Cluster, act: ActIx) -> Option<Family> {
        let a = &c.acts[act];
        match (a.rsc, a.task) {
            _ if a.is_overdue => None,
            (Some(rsc), _) => Some(self.of_resource(rsc)),
            (None, Task::Fence) if !is_unfencing(a) => {
                Some(self.of_resource(connection_behind_fencing(c, a.node?)?))
            }
            _ => Some(Family(self.number_of_action(act))),
        }
    }
}

/// The connection on which the fencing of a node depends. A guest is fenced by stopping its machine, and a remote node that has never
/// been heard is fenced only if its connection does not start.
fn connection_behind_fencing(c: &Cluster, node: NodeIx) -> Option<RscIx> {
    let n = &c.nodes[node];
    n.connection
        .filter(|_| c.is_guest(node) || n.heard.is_none())
}
