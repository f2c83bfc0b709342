//! Utilization: the capacity of nodes and the needs of resources, for placement strategies that consider it.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    ledger::{reasons, scores},
    model::{
        Cluster, Kind, NodeIx, NodeTable, Role, RscIx,
        trace::{Fact, TraceLine},
    },
    place::{assign, colocation},
    value::{options::Placement, recursion, score::INFINITY},
};

pub(crate) fn counts(c: &Cluster) -> bool {
    c.options.placement != Placement::Default
}

/// Subtracts a resource's needs from a node's free capacity.
pub(crate) fn consume(c: &mut Cluster, node: NodeIx, rsc: RscIx) {
    change(c, node, rsc, -1);
}

/// Adds a resource's needs back to a node's free capacity.
pub(crate) fn release(c: &mut Cluster, node: NodeIx, rsc: RscIx) {
    change(c, node, rsc, 1);
}

fn change(c: &mut Cluster, node: NodeIx, rsc: RscIx, sign: i64) {
    let needs = c.rscs[rsc].utilization.clone();
    for (name, amount) in needs.iter() {
        if let Some(room) = c.nodes[node].utilization.get_mut(name) {
            *room = room.saturating_add(amount.saturating_mul(sign));
        }
    }
}

/// Compares the free capacity of two nodes. The one with more capacity in more attributes comes first.
pub(crate) fn compare_free(c: &Cluster, a: NodeIx, b: NodeIx) -> Ordering {
    let (x, y) = (&c.nodes[a].utilization, &c.nodes[b].utilization);
    let mut names: Vec<&String> = x.keys().chain(y.keys()).collect();
    names.sort();
    names.dedup();
    let mut balance = 0;
    for name in names {
        let p = x.get(name).copied().unwrap_or(0);
        let q = y.get(name).copied().unwrap_or(0);
        match p.cmp(&q) {
            Ordering::Greater => balance -= 1,
            Ordering::Less => balance += 1,
            Ordering::Equal => {}
        }
    }
    balance.cmp(&0)
}

/// Sorts resources for placement by utilization: by priority, then by their score for the current node, then by their
/// scores for all nodes, from the best node down.
pub(crate) fn sort_resources(c: &mut Cluster, order: &mut [RscIx]) {
    let mut nodes: Vec<NodeIx> = c.nodes.indices().collect();
    let mut base = NodeTable::default();
    for node in &nodes {
        base.entry(*node, c.nodes[*node].score);
    }
    assign::sort_table(c, &base, &mut nodes, None);
    let mut keys: BTreeMap<RscIx, (i32, i32, Vec<i32>)> = BTreeMap::new();
    for rsc in order.iter().copied() {
        // The preferences of a group are those of its last member.
        let of = match c.rscs[rsc].kind {
            Kind::Group => c.rscs[rsc].children.last().copied(),
            _ => None,
        };
        let mut table = c.rscs[of.unwrap_or(rsc)].allowed.clone();
        let select = colocation::Select {
            this_with: true,
            nonnegative: false,
            active: true,
        };
        colocation::add_colocated(c, rsc, rsc, &mut table, None, 1.0, select);
        let score = |node: NodeIx| table.get(node).map_or(-INFINITY, |e| e.score);
        let place = match c.rscs[rsc].kind {
            Kind::Primitive => c.current_node(rsc),
            _ => c.rscs[rsc].running_on.first().copied(),
        };
        let here = place.map_or(-INFINITY, score);
        let all = nodes.iter().map(|node| score(*node)).collect();
        keys.insert(rsc, (c.rscs[rsc].priority, here, all));
    }
    order.sort_by(|a, b| keys.get(b).cmp(&keys.get(a)));
}

/// Returns the stopped resource with which placement must begin, if it forms a cycle of colocations with this active one.
///
/// Active resources are sorted first so that they keep their capacity. But the resource at which a cycle is entered is placed
/// last, so the two would take the capacity from each other in turn.
pub(crate) fn cycle_entry(c: &Cluster, rsc: RscIx) -> Option<RscIx> {
    if !counts(c) || !c.rscs[rsc].placing.unassigned || c.rscs[rsc].running_on.is_empty() {
        return None;
    }
    let primaries = |of: RscIx| {
        let all = c.rscs[of]
            .this_with
            .iter()
            .map(|ix| c.colocations[*ix].primary);
        all.filter(|primary| c.rscs[*primary].placing.unassigned)
    };
    let mut seen = BTreeSet::new();
    primaries(rsc)
        .filter(|primary| c.rscs[*primary].running_on.is_empty())
        .find(|primary| {
            let mut open = vec![*primary];
            while let Some(at) = open.pop() {
                if at == rsc {
                    return true;
                }
                open.extend(primaries(at).filter(|next| seen.insert(*next)));
            }
            false
        })
}

/// Bans nodes that lack capacity for a resource and everything that must run with it. If no node has enough for all of
/// them, only nodes that lack capacity for the resource itself are banned, and the node with the most capacity is
/// returned as the best one.
pub(crate) fn ban_full(c: &mut Cluster, rsc: RscIx) -> Option<NodeIx> {
    if !counts(c) {
        return None;
    }
    let mut all = vec![rsc];
    colocated(c, rsc, &mut all);
    let mut needs: BTreeMap<String, i64> = BTreeMap::new();
    for other in all {
        if c.rscs[other].placing.unassigned {
            add_needs(c, other, &mut needs);
        }
    }
    let table = c.rscs[rsc].allowed.nodes();
    let nodes: Vec<NodeIx> = table
        .filter(|n| assign::available(c, rsc, *n, true, false))
        .collect();
    let mut roomiest = None;
    if !nodes.iter().any(|n| fits(c, *n, &needs)) {
        needs = (*c.rscs[rsc].utilization).clone();
        roomiest = nodes.iter().copied().reduce(|best, node| {
            if compare_free(c, node, best).is_lt() {
                node
            } else {
                best
            }
        });
    }
    for node in nodes {
        if !fits(c, node, &needs) {
            scores::add_node_score(c, rsc, Some(node), -INFINITY, "not enough capacity");
            reasons::too_small(c, node, &needs);
        }
    }
    roomiest
}

fn fits(c: &Cluster, node: NodeIx, needs: &BTreeMap<String, i64>) -> bool {
    needs
        .iter()
        .all(|(name, amount)| c.nodes[node].utilization.get(name).copied().unwrap_or(0) >= *amount)
}

fn add_needs(c: &Cluster, rsc: RscIx, needs: &mut BTreeMap<String, i64>) {
    for (name, amount) in c.rscs[rsc].utilization.iter() {
        let sum = needs.entry(name.clone()).or_default();
        *sum = sum.saturating_add(*amount);
    }
}

/// Collects the resources that must run on the same node, directly or indirectly.
fn colocated(c: &Cluster, rsc: RscIx, out: &mut Vec<RscIx>) {
    for (ix, this) in colocation::this_with(c, rsc)
        .into_iter()
        .map(|ix| (ix, true))
        .chain(
            colocation::with_this(c, rsc)
                .into_iter()
                .map(|ix| (ix, false)),
        )
    {
        let col = &c.colocations[ix];
        let peer = if this { col.primary } else { col.dependent };
        if col.score < INFINITY
            || col.primary_role > Role::Started
            || col.dependent_role > Role::Started
        {
            continue;
        }
        // A resource that runs on one node does not need capacity next to every instance.
        if !this && c.rscs[rsc].kind == Kind::Clone && c.rscs[peer].kind != Kind::Clone {
            continue;
        }
        match c.rscs[peer].kind {
            Kind::Primitive => follow(c, peer, out),
            Kind::Group => {
                for member in c.rscs[peer].children.clone() {
                    follow(c, member, out);
                }
            }
            Kind::Clone => follow_clone(c, peer, out),
            Kind::Bundle => {}
        }
    }
}

fn follow(c: &Cluster, part: RscIx, out: &mut Vec<RscIx>) {
    if !out.contains(&part) {
        out.push(part);
        recursion::step(|| colocated(c, part, out));
    }
}

/// Adds one instance of a clone, which needs capacity there: the first one, unless an instance is already included.
fn follow_clone(c: &Cluster, clone: RscIx, out: &mut Vec<RscIx>) {
    if out.contains(&clone) {
        return;
    }
    let within = |part: &RscIx| c.clone_of(*part) == Some(clone);
    let asked = out.iter().any(within);
    out.push(clone);
    let first = c.rscs[clone].children.first().copied();
    if let Some(first) = first.filter(|_| !asked) {
        out.extend(c.primitives(first));
    }
    recursion::step(|| colocated(c, clone, out));
}

/// Records the free capacity of every node, if requested.
pub(crate) fn show(c: &mut Cluster, when: &'static str) {
    if c.utilization_trace.is_none() {
        return;
    }
    let mut lines = Vec::new();
    for node in c.node_order.iter().filter(|n| !in_bundle(c, **n)) {
        let n = &c.nodes[*node];
        lines.push(TraceLine(Fact::Capacity {
            when,
            node: n.name.clone(),
            amounts: n.utilization.clone(),
        }));
    }
    if let Some(trace) = &mut c.utilization_trace {
        trace.extend(lines);
    }
}

/// Whether a node is the guest node of a bundle, which has no capacity of its own.
fn in_bundle(c: &Cluster, node: NodeIx) -> bool {
    let connection = c.nodes[node].connection;
    let parent = connection.and_then(|r| c.rscs[r].parent);
    parent.is_some_and(|p| c.rscs[p].kind == Kind::Bundle)
}

/// Records how much capacity a resource takes from its node, if requested.
pub(crate) fn show_taken(c: &mut Cluster, node: NodeIx, rsc: RscIx) {
    if let Some(trace) = &mut c.utilization_trace {
        let line = TraceLine(Fact::Use {
            resource: c.rscs[rsc].id.clone(),
            node: c.nodes[node].name.clone(),
            amounts: c.rscs[rsc].utilization.clone(),
        });
        trace.push(line);
    }
}
