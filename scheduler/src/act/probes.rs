//! Probes: finding out what is running on nodes where the history does not say.

use cib::{
    agents::{Agent, Capability},
    options::clone,
};

use crate::{
    act::{bundle, recurring::target_rc, remote, secrets, unfencing},
    ledger::{
        actions, fences,
        ordering::{Acts, find_actions, order_action_task, order_actions, order_tasks},
    },
    model::{ActIx, Cluster, Discover, Heard, Kind, NodeIx, Relation, Role, RscIx, Task, ar},
    place::{colocation, instances, repeated_failures},
    value::names,
};

/// Creates all probes.
pub(crate) fn schedule(c: &mut Cluster) {
    // Instances are sorted by number only if there are probes; otherwise they stay in the order of their placement.
    let probed = c.options.probes && c.nodes.iter().any(|n| n.online && !n.unclean && n.probes);
    for clone in c.rscs.indices() {
        if probed && c.rscs[clone].kind == Kind::Clone {
            instances::sort_by_number(c, clone);
        }
    }
    let open: Vec<RscIx> = c
        .top
        .iter()
        .copied()
        .filter(|rsc| !known_everywhere(c, *rsc))
        .collect();
    for at in 0..c.node_order.len() {
        let node = c.node_order[at];
        let n = &c.nodes[node];
        if !n.online {
            if remote::connection_is_lost(c, node) {
                fences::fence_node(c, node, "the connection is unrecoverable", false);
            }
            continue;
        }
        if n.unclean || !n.probes {
            continue;
        }
        for rsc in open.iter().copied() {
            probe(c, rsc, node);
        }
    }
}

/// Whether the state of a resource is known on every node.
fn known_everywhere(c: &Cluster, rsc: RscIx) -> bool {
    let r = &c.rscs[rsc];
    match r.kind {
        Kind::Primitive => r.known_on.len() >= c.nodes.len(),
        Kind::Group => r.children.iter().all(|member| known_everywhere(c, *member)),
        Kind::Clone | Kind::Bundle => false,
    }
}

/// Creates the probes that a resource needs on a node. Returns whether there are any.
pub(crate) fn probe(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    match c.rscs[rsc].kind {
        Kind::Primitive => primitive(c, rsc, node),
        Kind::Clone if !c.rscs[rsc].traits.unique => anonymous(c, rsc, node),
        Kind::Bundle => bundle::probe(c, rsc, node),
        _ => {
            let mut any = false;
            for at in 0..c.rscs[rsc].children.len() {
                any |= probe(c, c.rscs[rsc].children[at], node);
            }
            any
        }
    }
}

fn anonymous(c: &mut Cluster, clone: RscIx, node: NodeIx) -> bool {
    let excluded = c.rscs[clone].traits.exclusive_probes
        && c.rscs[clone]
            .allowed
            .get(node)
            .is_none_or(|e| e.discover != Discover::Exclusive);
    if excluded {
        return false;
    }
    // Prefer an instance whose state is known there, then the one that will run there.
    let is_known = |r: &&RscIx| c.rscs[**r].known_on.contains(node);
    let is_placed =
        |r: &&RscIx| !c.rscs[**r].is_removed() && colocation::location(c, **r) == Some(node);
    let children = &c.rscs[clone].children;
    let here = children.iter().find(is_known);
    let here = here.or_else(|| children.iter().find(is_placed));
    let Some(child) = here.or_else(|| children.first()).copied() else {
        return false;
    };
    probe(c, child, node)
}

fn primitive(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    if !c.options.probes || !wanted(c, rsc, node) {
        return false;
    }
    if secrets::must_defer_probe_until_enabled(c, rsc, node) || guest_settles_it(c, rsc, node) {
        return false;
    }
    let act = actions::action(c, rsc, Task::Monitor, 0, Some(node), false);
    c.acts[act].optional = false;
    unfencing::order(c, rsc, node, act, ar::ORDERED);
    if !c.rscs[rsc].running_on.contains(&node) {
        // If a crash were the expected result, the plan would go on to start and promote that copy.
        let is_expected_to_run = repeated_failures::may_have_crashed(c, rsc, node);
        target_rc(c, act, if is_expected_to_run { "0" } else { "7" });
    } else if c.rscs[rsc].role == Role::Promoted {
        target_rc(c, act, "8");
    }
    let top = probe_top(c, rsc);
    let mut flags = ar::ORDERED;
    if !c.acts[act].runnable && c.active_nodes(top).is_empty() {
        flags |= ar::UNRUNNABLE_FIRST_BLOCKS;
    }
    order_action_task(c, act, top, Task::Start, flags);
    order_action_task(c, act, top, Task::ReloadAgent, ar::ORDERED);
    true
}

/// Returns the resource whose start must wait for a probe: the resource itself, or its whole clone.
fn probe_top(c: &Cluster, rsc: RscIx) -> RscIx {
    let top = c.top_parent(rsc, false);
    if c.rscs[top].kind == Kind::Clone {
        top
    } else {
        rsc
    }
}

/// Whether the state of a resource on a node is unknown, and is to be found out.
pub(super) fn wanted(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    is_permitted(c, rsc, node) && !is_state_known(c, rsc, node)
}

/// Whether the kind of a resource and its constraints permit a probe on a node.
pub(crate) fn is_permitted(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    if c.is_remote_node(node) {
        if r.is_fence_device() || !r.traits.allow_remote || r.is_connection() {
            return false;
        }
        if c.is_guest(node) && (r.is_connection() || !r.contained.is_empty()) {
            return false;
        }
    }
    let top = c.top_parent(rsc, false);
    let entry = r.allowed.get(node);
    if r.traits.exclusive_probes || c.rscs[top].traits.exclusive_probes {
        match entry {
            Some(e) if e.discover == Discover::Exclusive => {}
            _ => return false,
        }
    }
    if entry.is_some_and(|e| e.discover == Discover::Never) {
        return false;
    }
    if c.nodes[node].bundle && !entry.is_some_and(|e| e.discover == Discover::Exclusive) {
        return false;
    }
    // A check can be asked where its container does not run. Otherwise a clean-up would leave it unknown.
    let is_check = || Agent::new(r.provider.as_deref(), &r.agent).has(Capability::AsksAsClient);
    let is_contained = r.container.is_some() && !r.is_connection() && !is_check();
    !is_contained && !r.is_removed()
}

fn is_state_known(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    if c.rscs[rsc].known_on.contains(node) {
        return true;
    }
    if !c.is_anonymous_instance(rsc) {
        return false;
    }
    // If the state of one instance is known, that of the clone is known.
    let base = names::base_name(&c.rscs[rsc].id);
    let top = c.top_parent(rsc, false);
    c.rscs[top].children.iter().any(|i| {
        let is_it = |p: &RscIx| {
            let p = &c.rscs[*p];
            p.known_on.contains(node) && names::base_name(&p.id) == base
        };
        match c.rscs[*i].kind {
            Kind::Primitive => is_it(i),
            _ => c.primitives(*i).iter().any(is_it),
        }
    })
}

/// Whether a guest node needs no probe, because its container is stopped, will be stopped or may restart. In the last
/// case, starts wait for the container.
fn guest_settles_it(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let Some(container) = c.nodes[node].connection.and_then(|r| c.rscs[r].container) else {
        return false;
    };
    let top = probe_top(c, rsc);
    let r = &c.rscs[container];
    if r.role == Role::Stopped {
        if r.assigned.is_some_and(|n| !r.known_on.contains(n)) {
            order_tasks(c, container, Task::Monitor, top, Task::Start, ar::ORDERED);
        }
        return true;
    }
    let is_off = matches!(c.nodes[node].heard, Some(Heard::Off | Heard::Waiting));
    if is_off && c.rscs[rsc].assigned != Some(node) {
        // Like a member that is off, it is probed once it is admitted. No start elsewhere waits for its boot.
        return true;
    }
    let moves = r.assigned.is_some_and(|n| !r.running_on.contains(&n));
    let n = &c.nodes[node];
    if n.remote_requires_reset
        || n.unclean
        || r.has_failed()
        || r.next_role == Role::Stopped
        || moves
    {
        // The container may restart: then the resources in it start afterwards. If it migrates, nothing in it stops.
        let flags = ar::ORDERED | ar::IF_FIRST_UNMIGRATABLE;
        order_tasks(c, container, Task::Stop, top, Task::Start, flags);
        return true;
    }
    false
}

/// Orders probes before all actions that depend on their results.
pub(crate) fn order(c: &mut Cluster) {
    for at in 0..c.top.len() {
        restarts(c, c.top[at]);
    }
    before_stops(c);
}

/// Makes actions that wait for the stop of a resource wait for its probes, too.
fn before_stops(c: &mut Cluster) {
    for at in 0..c.orderings.len() {
        let o = &c.orderings[at];
        let Some(first) = o.first.rsc.filter(|r| o.then.rsc != Some(*r)) else {
            continue;
        };
        let task = match o.first.act {
            Some(act) => c.acts[act].task,
            None => o.first.task,
        };
        if task != Task::Stop || o.flags.is_empty() {
            continue;
        }
        let then_task = o.then.act.map_or(o.then.task, |a| c.acts[a].task);
        if let Some(then_rsc) = o.then.rsc
            && c.rscs[first].container == Some(then_rsc)
            && then_task == Task::Stop
        {
            // This probe may run only after the container has started again.
            continue;
        }
        let probes = probes_of(c, first);
        if probes.is_empty() {
            continue;
        }
        let o = c.orderings[at].clone();
        let flags = match o.flags {
            ar::IF_REQUIRED_ON_SAME_NODE | ar::IF_ON_SAME_NODE_OR_TARGET => o.flags,
            flags => ar::ORDERED | flags & (ar::IF_FIRST_UNMIGRATABLE | ar::IF_ON_SAME_NODE),
        };
        let thens = match (o.then.act, o.then.rsc) {
            (Some(act), _) => [act].into(),
            (None, Some(rsc)) => find_actions(c, rsc, o.then.task, o.then.interval_ms),
            _ => continue,
        };
        for probe in probes {
            for then in &thens {
                order_actions(c, probe, *then, flags);
            }
        }
    }
}

fn probes_of(c: &Cluster, rsc: RscIx) -> Acts {
    find_actions(c, rsc, Task::Monitor, 0)
}

fn restarts(c: &mut Cluster, rsc: RscIx) {
    for at in 0..c.rscs[rsc].children.len() {
        restarts(c, c.rscs[rsc].children[at]);
    }
    if let Some(bundle) = &c.rscs[rsc].bundle {
        for part in bundle
            .replicas
            .iter()
            .flat_map(|r| [r.ip, Some(r.container), r.remote])
            .flatten()
            .collect::<Vec<_>>()
        {
            restarts(c, part);
        }
    }
    if c.rscs[rsc].kind != Kind::Primitive {
        return;
    }
    let mut chains: Vec<(ActIx, Vec<ActIx>)> = Vec::new();
    for probe in probes_of(c, rsc) {
        let after: Vec<(ActIx, Relation)> = c.acts[probe]
            .after
            .iter()
            .map(|l| (l.other, l.flags))
            .collect();
        for (then, flags) in after {
            starts_of_clone(c, probe, then, flags);
            let at = match chains.iter().position(|(from, _)| *from == then) {
                Some(at) => at,
                None => {
                    chains.push((then, restart_chain(c, rsc, then)));
                    chains.len() - 1
                }
            };
            for stop in &chains[at].1 {
                order_actions(c, probe, *stop, ar::ORDERED);
            }
        }
    }
}

/// Prevents all instances of a clone from starting if one of its probes cannot run.
fn starts_of_clone(c: &mut Cluster, probe: ActIx, after: ActIx, flags: Relation) {
    let (Some(clone), Some(probed)) = (c.acts[after].rsc, c.acts[probe].rsc) else {
        return;
    };
    if c.rscs[clone].kind <= Kind::Group
        || c.acts[after].task != Task::Start
        || c.acts[probe].runnable
        || flags.contains(ar::UNRUNNABLE_FIRST_BLOCKS)
        || c.top_parent(probed, false) != clone
    {
        return;
    }
    let nexts: Vec<ActIx> = c.acts[after].after.iter().map(|l| l.other).collect();
    for next in nexts {
        let Some(rsc) = c.acts[next].rsc else {
            continue;
        };
        let inside = c.top_parent(rsc, false) == clone;
        if c.active_nodes(rsc).is_empty() && inside && c.acts[next].task == Task::Start {
            order_actions(c, probe, next, ar::ORDERED | ar::UNRUNNABLE_FIRST_BLOCKS);
        }
    }
}

/// Finds the stops that must wait for a probe: those of resources that restart because of an action that the probe
/// comes before. They are the same for a resource's probes on all nodes.
fn restart_chain(c: &mut Cluster, probed: RscIx, from: ActIx) -> Vec<ActIx> {
    let mut stops = Vec::new();
    let mut seen = std::collections::BTreeSet::new();
    let mut todo = vec![from];
    while let Some(after) = todo.pop() {
        if !seen.insert(after) {
            continue;
        }
        let rsc = c.acts[after].rsc;
        let restarted = matches!(c.acts[after].task, Task::Start | Task::Promote);
        if let Some(rsc) = rsc.filter(|r| c.rscs[*r].kind == Kind::Primitive && *r != probed)
            && restarted
        {
            for stop in find_actions(c, rsc, Task::Stop, 0) {
                // A stop that is implied by fencing does not wait.
                if !c.acts[stop].pseudo {
                    stops.push(stop);
                }
            }
        }
        // In an interleaved clone, only the instance next to the probed resource matters.
        let collective = rsc.filter(|r| c.rscs[*r].kind > Kind::Group);
        let interleave = collective.filter(|r| clone::INTERLEAVE.is_on(&c.rscs[*r].meta));
        let beside = interleave
            .and_then(|clone| instances::compatible(c, probed, clone, Role::Unknown, false));
        let links: Vec<(ActIx, Relation)> = c.acts[after]
            .after
            .iter()
            .map(|l| (l.other, l.flags))
            .collect();
        for (next, flags) in links {
            if !flags.contains(ar::FIRST_IMPLIES_THEN) {
                let (Some(rsc), Some(part)) = (rsc, c.acts[next].rsc) else {
                    continue;
                };
                let to_part = c.rscs[rsc].kind >= Kind::Group
                    && c.rscs[probed].parent != Some(rsc)
                    && c.rscs[part].kind <= Kind::Group
                    && c.rscs[part].parent == Some(rsc);
                if !to_part || interleave.is_some() && beside != Some(part) {
                    continue;
                }
            }
            todo.push(next);
        }
    }
    stops
}
