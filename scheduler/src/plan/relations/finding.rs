//! Finds the relations in a finished decision.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Family, Name, Relations, Resource, alternatives, attributes,
    capacity::Capacity,
    instances,
    ties::{self, Change},
};
use crate::{
    ledger::families::Families,
    model::{Act, ActIx, Cluster, Kind, NodeIx, Role, RscIx, Table, Task},
    place::routes,
    plan::produce::number,
    value::names::base_name,
};

/// What is known of the tables of a cluster while its relations are found.
pub(super) struct Index {
    pub(super) names: Table<RscIx, Name>,
    pub(super) families: Table<RscIx, Family>,
    pub(super) nodes: Table<NodeIx, Name>,
}

/// Finds the relations in a finished decision.
pub(crate) fn find(c: &Cluster) -> Relations {
    let mut relations = Relations::default();
    let index = add_resources(c, &mut relations);
    add_actions(c, &index, &mut relations);
    add_states(c, &index, &mut relations);
    instances::add(c, &index, &mut relations);
    ties::add(c, &index, &mut relations);
    alternatives::add(c, &index, &mut relations);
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

/// Adds where each primitive is to run, which families are down, and where clones and routes stay.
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
        if let Some(node) = routes::stays_on(c, rsc) {
            let node = index.nodes[node].clone();
            relations.staying_routes.insert(name.clone(), node);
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

pub(super) fn is_probe(act: &Act) -> bool {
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
