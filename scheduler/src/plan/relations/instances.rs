//! Finds the instances of clones that need not wait for the other instances of their clone.
//!
//! The graph orders a clone's phases as Pacemaker does, so all stops come before all starts. This module names the edges that are
//! dropped when the graph is executed, and the edges between single instances that take their place.

use std::collections::BTreeSet;

use cib::Element;

use super::{
    Monitor, Relations,
    finding::{Index, is_probe},
    ties::Change,
};
use crate::{
    act::stopping_replicas,
    model::{ActIx, Cluster, Kind, NodeIx, NodeKind, RscIx, Task},
    plan::produce::number,
    value::names::base_name,
};

/// A start or a stop of a primitive in a clone.
pub(super) struct InstanceAction {
    /// The child of the clone. In a cloned group, that is the group and not the primitive.
    instance: RscIx,
    pub(super) node: NodeIx,
    pub(super) id: u32,
}

/// Adds what is known about the instances of all clones.
pub(super) fn add(c: &Cluster, index: &Index, relations: &mut Relations) {
    let clones = c.top.iter().filter(|it| c.rscs[**it].kind == Kind::Clone);
    for clone in clones.copied() {
        add_monitors(c, index, relations, clone);
        add_replica_stops(c, index, relations, clone);
        let members = &relations.families[index.families[clone].0];
        if is_plain(c, clone) && !members.decides_on_node {
            separate_instances(c, index, relations, clone);
        }
    }
}

/// The starts or the stops of a clone's primitives that are in the graph.
pub(super) fn instance_actions(c: &Cluster, clone: RscIx, task: Task) -> Vec<InstanceAction> {
    let mut found = Vec::new();
    for instance in c.rscs[clone].children.iter().copied() {
        for primitive in c.primitives(instance) {
            found.extend(in_graph(c, primitive, task).filter_map(|act| {
                Some(InstanceAction {
                    instance,
                    node: c.acts[act].node?,
                    id: number(act),
                })
            }));
        }
    }
    found
}

fn in_graph<'c>(c: &'c Cluster, rsc: RscIx, task: Task) -> impl Iterator<Item = ActIx> + 'c {
    let actions = c.rscs[rsc].actions_of(task);
    actions.filter(|act| c.acts[*act].in_graph)
}

/// Notes the clone's monitors and probes. The monitor of an instance that does not change is freed from the clone's notifications,
/// unless it is the first one after that instance's start.
fn add_monitors(c: &Cluster, index: &Index, relations: &mut Relations, clone: RscIx) {
    for instance in c.rscs[clone].children.iter().copied() {
        let primitives = c.primitives(instance);
        let actions = primitives.iter().flat_map(|it| &c.rscs[*it].actions);
        let actions = Vec::from_iter(actions.copied().filter(|it| c.acts[*it].in_graph));
        let changes = |act: &ActIx| Change::of(c.acts[*act].task).is_some();
        let is_steady = !actions.iter().any(changes);
        for act in actions {
            let a = &c.acts[act];
            let Some(node) = a.node.filter(|_| a.task == Task::Monitor) else {
                continue;
            };
            let monitor = Monitor {
                node: index.nodes[node].clone(),
                needs_no_other_resource: !is_probe(a) && c.nodes[node].kind == NodeKind::Member,
                follows_start: c.rscs[clone].traits.notify
                    && a.rsc.is_some_and(|it| was_started_last(c, it, node)),
            };
            let is_freed = is_steady && !is_probe(a) && !monitor.follows_start;
            relations.monitors.insert(number(act), monitor);
            if is_freed {
                let inputs = a.before.iter().map(|link| link.other);
                let of_clone = inputs.filter(|input| c.acts[*input].rsc == Some(clone));
                let edges = of_clone.map(|input| (number(input), number(act)));
                relations.needless_inputs.extend(edges);
            }
        }
    }
}

/// Whether the last operation in a primitive's history on a node, apart from recurring monitors, is a start.
fn was_started_last(c: &Cluster, primitive: RscIx, node: NodeIx) -> bool {
    let status = c.cib.child("status").into_iter();
    let states = status.flat_map(|it| it.children_named("node_state"));
    let states = states.filter(|it| it.attr("uname") == Some(&c.nodes[node].name));
    let lists = states.filter_map(|it| it.child("lrm")?.child("lrm_resources"));
    let name = base_name(&c.rscs[primitive].id);
    let histories = lists.flat_map(Element::children);
    let histories = histories.filter(|it| it.id().map(base_name) == Some(name));
    histories.flat_map(Element::children).any(|entry| {
        entry.id().is_some_and(|id| id.ends_with("_last_0"))
            && entry.attr("operation") == Some(Task::Start.text())
    })
}

fn add_replica_stops(c: &Cluster, index: &Index, relations: &mut Relations, clone: RscIx) {
    let copies = c.rscs[clone].children.iter().copied();
    for copy in copies.filter(|copy| stopping_replicas::can_be_left_out(c, *copy)) {
        let stops = in_graph(c, copy, Task::Stop).map(number);
        relations.replica_stops.extend(stops);
        if stopping_replicas::is_left_out(c, copy) {
            let nodes = c.rscs[copy].running_on.iter();
            let members = &mut relations.families[index.families[clone].0];
            members
                .left_out_on
                .extend(nodes.map(|node| index.nodes[*node].clone()));
        }
    }
}

/// Whether nothing in a clone's settings makes one instance depend on another.
///
/// A surplus instance counts against `clone-max` until it has stopped, and a live migration involves two nodes. Clones with either keep
/// the order of their phases.
fn is_plain(c: &Cluster, clone: RscIx) -> bool {
    let r = &c.rscs[clone];
    let is_ordinary = |primitive: &RscIx| {
        let it = &c.rscs[*primitive];
        !it.traits.migratable && (!it.is_removed() || it.running_on.is_empty())
    };
    !(r.clone.ordered || r.traits.notify || r.traits.promotable)
        && c.primitives(clone).iter().all(is_ordinary)
}

/// Lets each start wait only for the stops that free its place, instead of for all stops of the clone.
fn separate_instances(c: &Cluster, index: &Index, relations: &mut Relations, clone: RscIx) {
    let starts = instance_actions(c, clone, Task::Start);
    let members = &mut relations.families[index.families[clone].0];
    members.is_plain_clone = true;
    members.starts_on = starts
        .iter()
        .map(|it| index.nodes[it.node].clone())
        .collect();

    for all_stopped in in_graph(c, clone, Task::Stopped) {
        let edges = in_graph(c, clone, Task::Start).map(|it| (number(all_stopped), number(it)));
        relations.needless_inputs.extend(edges);
    }
    // The scheduler may let failed instances swap their nodes. Such a move frees no place that the start needs.
    let has_room = has_room_for_all(c, clone);
    if has_room {
        for instance in c.rscs[clone].children.iter().copied() {
            relations.needless_inputs.extend(restart_edges(c, instance));
        }
    }
    let stops = instance_actions(c, clone, Task::Stop);
    for start in &starts {
        // The stop on a lost node stands for that node's fencing, which every start still waits for.
        let frees_place = |stop: &&InstanceAction| {
            stop.node == start.node
                || stop.instance == start.instance && !has_room
                || !c.clean_online(stop.node)
        };
        for stop in stops.iter().filter(frees_place) {
            relations
                .added_inputs
                .entry(start.id)
                .or_default()
                .insert(stop.id);
        }
    }
}

/// Whether `clone-max` allows an instance on every node that has one or is to get one, all at the same time. That is of no use to a
/// globally unique clone, because each of its instances may run only once.
fn has_room_for_all(c: &Cluster, clone: RscIx) -> bool {
    let r = &c.rscs[clone];
    let primitives = c.primitives(clone).into_iter().map(|it| &c.rscs[it]);
    let nodes = primitives.flat_map(|it| it.running_on.iter().copied().chain(it.assigned));
    !r.traits.unique && BTreeSet::from_iter(nodes).len() <= r.clone.max as usize
}

/// The edges from an instance's stops to its own starts, each as the ids of the stop and of the start.
fn restart_edges(c: &Cluster, instance: RscIx) -> Vec<(u32, u32)> {
    let mut parts = c.primitives(instance);
    parts.push(instance);
    let is_own_stop = |act: &ActIx| {
        let a = &c.acts[*act];
        matches!(a.task, Task::Stop | Task::Stopped) && a.rsc.is_some_and(|it| parts.contains(&it))
    };
    let starts = parts
        .iter()
        .flat_map(|part| in_graph(c, *part, Task::Start));
    let edges = starts.flat_map(|start| {
        let stops = c.acts[start].before.iter().map(|link| link.other);
        stops
            .filter(is_own_stop)
            .map(move |stop| (number(stop), number(start)))
    });
    edges.collect()
}
