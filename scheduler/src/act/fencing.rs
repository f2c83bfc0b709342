//! Schedules the fencing and shutdown of nodes, and orders other actions around them.

use std::collections::BTreeSet;

use cib::options::resource;

use crate::{
    act::{notify, probes},
    ledger::{
        actions,
        families::Families,
        fences::{can_fence, fence_op},
        ordering,
    },
    model::{self, ActIx, Cluster, NodeIx, Requires, RscIx, Task, ar},
};

/// Creates the fencing and shutdown actions of this transition.
pub(crate) fn schedule(c: &mut Cluster) {
    let managed = c.rscs.iter().any(|r| r.managed);
    let mut dc_down: Option<ActIx> = None;
    let mut fencings: Vec<ActIx> = Vec::new();
    let mut shutdowns: Vec<ActIx> = Vec::new();
    for at in 0..c.node_order.len() {
        let node = c.node_order[at];
        if c.is_guest(node) {
            if c.nodes[node].remote_requires_reset && managed && can_fence(c, node) {
                fence_guest_order(c, node);
            }
        } else if managed && c.nodes[node].unclean && can_fence(c, node) {
            let op = fence_op(c, node, None, false, Some("node is unclean"), false);
            order_fencing(c, node, op);
            if c.nodes[node].is_dc {
                dc_down = Some(op);
                continue;
            }
            if let Some(last) = fencings.last().filter(|_| !c.options.concurrent_fencing) {
                ordering::order_actions(c, *last, op, ar::ORDERED);
            }
            fencings.push(op);
        } else if c.nodes[node].online && c.nodes[node].shutdown && !c.is_remote_node(node) {
            let down = shutdown_op(c, node);
            if c.nodes[node].is_dc {
                dc_down = Some(down);
            } else {
                shutdowns.push(down);
            }
        }
    }
    let Some(down) = dc_down else {
        return;
    };
    // The coordinator goes last, because it must see all other actions through.
    if c.acts[down].task == Task::Shutdown {
        for other in shutdowns {
            ordering::order_actions(c, other, down, ar::ORDERED);
        }
    }
    let before = if c.options.concurrent_fencing {
        fencings
    } else {
        fencings.pop().into_iter().collect()
    };
    for other in before {
        ordering::order_actions(c, other, down, ar::ORDERED);
    }
}

fn shutdown_op(c: &mut Cluster, node: NodeIx) -> ActIx {
    let key = format!("do_shutdown-{}", c.nodes[node].name);
    let ix = actions::singleton(c, &key, Task::Shutdown, Some(node), false);
    c.acts[ix].extra.push(("op_no_wait", "true".to_owned()));
    order_shutdown(c, node, ix);
    ix
}

/// Orders the stops on a node before its shutdown.
fn order_shutdown(c: &mut Cluster, node: NodeIx, shutdown: ActIx) {
    for ix in c.acts.indices() {
        let a = &c.acts[ix];
        let (Some(at), Some(rsc)) = (a.node, a.rsc) else {
            continue;
        };
        if a.task != Task::Stop || at != node {
            continue;
        }
        let r = &c.rscs[rsc];
        if r.is_in_maintenance() || c.nodes[node].maintenance || !r.managed && !r.blocked {
            continue;
        }
        c.acts[ix].optional = false;
        ordering::order_actions(c, ix, shutdown, ar::UNRUNNABLE_FIRST_BLOCKS | ar::ORDERED);
    }
}

/// Orders actions after the fencing of a node.
pub(crate) fn order_fencing(c: &mut Cluster, node: NodeIx, fence: ActIx) {
    let bystanders = bystanders(c, node);
    for rsc in c.rscs.indices() {
        if c.rscs[rsc].kind == model::Kind::Primitive && c.rscs[rsc].managed {
            if !bystanders.contains(&rsc) {
                order_starts(c, rsc, fence);
            }
            order_stops(c, rsc, node, fence);
        }
    }
}

/// The resources that start without waiting for the fencing of a remote or guest node, because nothing of their family can be
/// running there (safety.md, 44). A `requires` that somebody has set still holds.
fn bystanders(c: &Cluster, node: NodeIx) -> BTreeSet<RscIx> {
    if c.nodes[node].heard.is_none() {
        return BTreeSet::new();
    }
    let mut families = Families::of(c);
    let may_run_there = |rsc: &RscIx| {
        let r = &c.rscs[*rsc];
        r.kind == model::Kind::Primitive
            && (r.running_on.contains(&node) || probes::wanted(c, *rsc, node))
    };
    let concerned = c.rscs.indices().filter(may_run_there);
    let concerned = concerned.chain(c.nodes[node].connection);
    let concerned = BTreeSet::from_iter(concerned.map(|rsc| families.number_of_resource(rsc)));
    let is_bystander = |rsc: &RscIx| {
        resource::REQUIRES.text(&c.rscs[*rsc].meta).is_none()
            && !concerned.contains(&families.number_of_resource(*rsc))
    };
    c.rscs.indices().filter(is_bystander).collect()
}

fn order_starts(c: &mut Cluster, rsc: RscIx, fence: ActIx) {
    let target = c.acts[fence].node;
    for at in 0..c.rscs[rsc].actions.len() {
        let ix = c.rscs[rsc].actions[at];
        match c.acts[ix].needs {
            Requires::Fencing | Requires::Unfencing => {
                ordering::order_actions(c, fence, ix, ar::ORDERED);
            }
            Requires::Quorum => {
                let a = &c.acts[ix];
                let fits = a.task == Task::Start
                    && target.is_some_and(|t| c.rscs[rsc].allowed.get(t).is_some())
                    && !target.is_some_and(|t| is_known_on(c, rsc, t));
                // The state of the resource on that node is unknown until the node has been fenced.
                if fits {
                    let flags = ar::ORDERED | ar::UNRUNNABLE_FIRST_BLOCKS;
                    ordering::order_actions(c, fence, ix, flags);
                }
            }
            Requires::Nothing => {}
        }
    }
}

/// Whether the state of a resource, or of any instance of its anonymous clone, is known on a node.
fn is_known_on(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let clone = c.rscs[rsc].parent.filter(|p| {
        let parent = &c.rscs[*p];
        parent.kind == model::Kind::Clone && !parent.traits.unique
    });
    let known = |r: RscIx| c.rscs[r].known_on.contains(node);
    known(rsc) || clone.is_some_and(known)
}

/// Turns the stops on a fenced node into pseudo-actions: fencing stops the resources, and only the order remains.
fn order_stops(c: &mut Cluster, rsc: RscIx, node: NodeIx, fence: ActIx) {
    let needs = matches!(
        c.rscs[rsc].requires,
        Requires::Fencing | Requires::Unfencing
    );
    // A guest is fenced by stopping its container, which always comes first, whatever the resource requires.
    let after = needs || c.is_guest(node);
    let bundled = c.is_bundled(rsc);
    let top = c.top_parent(rsc, false);
    let there = |c: &Cluster, task: Task| -> Vec<ActIx> {
        let all = ordering::find_actions(c, rsc, task, 0);
        let here = all.into_iter().filter(|ix| c.acts[*ix].node == Some(node));
        here.collect()
    };
    for ix in there(c, Task::Stop) {
        c.acts[ix].pseudo = true;
        c.acts[ix].runnable = true;
        if after {
            if !bundled {
                ordering::order_actions(c, fence, ix, ar::GUEST_ALLOWED);
            }
            if let Some(whole) = ordering::first_action(c, top, Task::Stop, None) {
                ordering::order_actions(c, fence, whole, ar::GUEST_ALLOWED);
            }
        }
        if c.rscs[rsc].traits.notify {
            notify::order_fencing(c, rsc, ix, fence);
        }
    }
    for ix in there(c, Task::Demote) {
        if c.clean_online(node) && !c.rscs[rsc].has_failed() {
            continue;
        }
        c.acts[ix].pseudo = true;
        c.acts[ix].runnable = true;
        if after && !bundled {
            ordering::order_actions(c, fence, ix, ar::GUEST_ALLOWED | ar::ORDERED);
        }
    }
}

/// Creates the pseudo-fencing of a guest node, which is really fenced by stopping its container.
fn fence_guest_order(c: &mut Cluster, node: NodeIx) {
    let connection = c.nodes[node].connection;
    let Some(container) = connection.and_then(|r| c.rscs[r].container) else {
        return;
    };
    let stop = ordering::first_action(c, container, Task::Stop, None);
    let op = match ordering::first_action(c, container, Task::Start, None) {
        Some(_) => "reboot",
        None => "off",
    };
    let fence = fence_op(c, node, Some(op), false, Some("guest is unclean"), false);
    c.acts[fence].pseudo = true;
    c.acts[fence].runnable = true;
    let implied = ar::UNRUNNABLE_FIRST_BLOCKS | ar::FIRST_IMPLIES_THEN;
    match stop {
        Some(stop) if c.acts[stop].pseudo => {
            if let Some(host) = c.acts[stop].node {
                let of_host = fence_op(c, host, None, false, None, false);
                ordering::order_actions(c, of_host, fence, implied);
            }
        }
        Some(stop) => {
            ordering::order_actions(c, stop, fence, implied);
        }
        None if c.nodes[node].heard.is_some() => {
            // This ends the guest's life in the log, so it must be certain that its machine runs nowhere.
            c.acts[fence].runnable = c.rscs[container].running_on.is_empty();
            let flags = ar::ORDERED | ar::UNRUNNABLE_FIRST_BLOCKS;
            // It runs neither on a remote node nor on one that is not admitted, and their probes may wait for this fencing.
            for probe in ordering::find_actions(c, container, Task::Monitor, 0) {
                if !c.acts[probe]
                    .node
                    .is_some_and(|n| c.is_remote_node(n) || c.nodes[n].pending)
                {
                    ordering::order_actions(c, probe, fence, flags);
                }
            }
        }
        None => {
            // The guest may only seem to be down because its history was erased, so its connection stops after a probe.
            let stop = connection.and_then(|r| ordering::first_action(c, r, Task::Stop, None));
            if let Some(stop) = stop {
                ordering::order_actions(c, stop, fence, ar::ORDERED);
            }
        }
    }
    if c.nodes[node].heard.is_some() {
        // The next boot must not be taken for a sign that the stop has missed it.
        ordering::order_action_task(c, fence, container, Task::Start, ar::ORDERED);
    }
    order_fencing(c, node, fence);
}
