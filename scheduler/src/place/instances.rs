//! Distributes the instances of a clone (or the replicas of a bundle) over nodes.

use std::cmp::Ordering;

use crate::{
    ledger::{reasons, scores::add_node_score},
    model::{
        Cluster, Kind, NodeIx, NodeTable, Role, Rsc, RscIx,
        causes::{Cause, InstanceBan},
        replicas,
    },
    place::{
        assign::{self, available, place, unassign},
        colocation, promotion,
    },
    value::{merge_sort, score::INFINITY},
};

/// Places all instances of a clone and assigns roles if it is promotable.
pub(crate) fn assign_clone(c: &mut Cluster, clone: RscIx, stop_if_fail: bool) {
    if !c.rscs[clone].placing.unassigned || c.rscs[clone].placing.assigning {
        return;
    }
    c.rscs[clone].placing.assigning = true;
    if c.rscs[clone].traits.promotable {
        promotion::add_scores(c, clone);
    }
    for ix in colocation::this_with(c, clone) {
        let primary = c.colocations[ix].primary;
        assign::assign(c, primary, None, stop_if_fail);
    }
    for ix in colocation::with_this(c, clone) {
        colocation::add_dependent_scores(c, ix, clone);
    }
    assign::show_scores(c, clone);
    let mut instances = c.rscs[clone].children.clone();
    sort(c, &mut instances);
    c.rscs[clone].children = instances.clone();
    let (max, per_node) = (c.rscs[clone].clone.max, c.rscs[clone].clone.node_max);
    assign_instances(c, clone, &instances, max, per_node);
    undo_shuffle(c, clone);
    if c.rscs[clone].traits.promotable {
        promotion::set_roles(c, clone);
    }
    c.rscs[clone].placing.unassigned = false;
    c.rscs[clone].placing.assigning = false;
}

/// Leaves the instances of an anonymous clone where they are if they would only take each other's nodes. They cannot be told
/// apart, so the next transition would find the same state and restart them again.
fn undo_shuffle(c: &mut Cluster, clone: RscIx) {
    let instances = c.rscs[clone].children.clone();
    let all = || instances.iter().map(|instance| &c.rscs[*instance]);
    let is_plain = |r: &Rsc| {
        r.kind == Kind::Primitive && !r.has_failed() && !r.is_removed() && r.running_on.len() <= 1
    };
    if c.rscs[clone].traits.unique || !all().all(is_plain) {
        return;
    }
    let mut current: Vec<NodeIx> = all()
        .filter_map(|r| r.running_on.first().copied())
        .collect();
    let mut planned: Vec<NodeIx> = all().filter_map(|r| r.assigned).collect();
    current.sort_unstable();
    planned.sort_unstable();
    if current != planned {
        return;
    }
    let role = all()
        .find(|r| r.managed && r.assigned.is_some())
        .map(|r| r.next_role);
    for instance in instances {
        let here = c.rscs[instance].running_on.first().copied();
        if let Some(role) = role.filter(|_| c.rscs[instance].assigned != here) {
            c.rscs[instance].next_role = role;
            place(c, instance, here, true, true);
        }
    }
}

/// Places up to `max` instances in the given order. An instance stays where it is if the distribution remains even.
pub(crate) fn assign_instances(
    c: &mut Cluster,
    owner: RscIx,
    instances: &[RscIx],
    max: u32,
    per_node: u32,
) {
    let mut usable = 0;
    let mut table = std::mem::take(&mut c.rscs[owner].allowed);
    for (node, entry) in table.entries_mut() {
        entry.count = 0;
        if c.can_run(node) {
            usable += 1;
        }
    }
    c.rscs[owner].allowed = table;
    let optimal = max.checked_div(usable).map_or(0, |share| share.max(1));
    let mut assigned = 0;
    for instance in instances {
        if assigned >= max {
            break;
        }
        if let Some(here) = preferred(c, owner, *instance, optimal)
            && assign_early(c, owner, *instance, here, per_node, max - assigned)
        {
            assigned += 1;
        }
    }
    for instance in instances {
        if !c.rscs[*instance].placing.unassigned {
            continue;
        }
        if assigned >= max {
            add_node_score(c, *instance, None, -INFINITY, "collective_limit_reached");
        } else if assign_one(c, owner, *instance, None, per_node).is_some() {
            assigned += 1;
        }
    }
}

/// Returns the current node of an instance, if it can stay there without crowding the node.
fn preferred(c: &Cluster, owner: RscIx, instance: RscIx, optimal: u32) -> Option<NodeIx> {
    if c.active_nodes(instance).is_empty()
        || !c.rscs[instance].placing.unassigned
        || c.rscs[instance].has_failed()
    {
        return None;
    }
    let here = c.current_node_of(instance)?;
    if !available(c, instance, here, false, false) {
        return None;
    }
    let entry = c.rscs[owner].allowed.get(here);
    if entry.is_some_and(|e| e.count >= optimal) {
        return None;
    }
    Some(here)
}

fn assign_early(
    c: &mut Cluster,
    owner: RscIx,
    instance: RscIx,
    here: NodeIx,
    per_node: u32,
    left: u32,
) -> bool {
    if c.rscs[instance].allowed.get(here).is_none() || !available(c, instance, here, true, false) {
        return false;
    }
    let (saved, mark) = (tables(c, instance), reasons::mark(c));
    let mut reserved = Vec::new();
    let mut done = false;
    while (reserved.len() as u32) < left {
        let chosen = assign_one(c, owner, instance, Some(here), per_node);
        if chosen == Some(here) {
            done = true;
            break;
        }
        // Another resource with a stronger claim would move this instance to another node: reserve that node and try
        // again.
        restore(c, &saved);
        reasons::rewind(c, mark, &saved);
        let Some(other) = chosen else {
            // The members of a cloned group keep the nodes found for them.
            c.rscs[instance].placing.unassigned = true;
            break;
        };
        unassign(c, instance);
        if let Some(entry) = c.rscs[owner].allowed.get_mut(other) {
            entry.count += 1;
        }
        reserved.push(other);
    }
    for node in reserved {
        if let Some(entry) = c.rscs[owner].allowed.get_mut(node) {
            entry.count = entry.count.saturating_sub(1);
        }
    }
    done
}

fn tables(c: &Cluster, rsc: RscIx) -> Vec<(RscIx, NodeTable)> {
    let mut out = vec![(rsc, c.rscs[rsc].allowed.clone())];
    for child in &c.rscs[rsc].children {
        out.extend(tables(c, *child));
    }
    out
}

fn restore(c: &mut Cluster, saved: &[(RscIx, NodeTable)]) {
    for (rsc, table) in saved {
        c.rscs[*rsc].allowed = table.clone();
    }
}

fn assign_one(
    c: &mut Cluster,
    owner: RscIx,
    instance: RscIx,
    prefer: Option<NodeIx>,
    per_node: u32,
) -> Option<NodeIx> {
    if !c.rscs[instance].placing.unassigned {
        return colocation::location(c, instance);
    }
    if c.rscs[instance].placing.assigning {
        return None;
    }
    ban_unusable(c, owner, instance, per_node);
    // The attempt to keep it on its current node can be undone.
    let for_good = prefer.is_none();
    let chosen = assign::assign(c, instance, prefer, for_good);
    let chosen = chosen.or_else(|| colocation::location(c, instance));
    if let Some(chosen) = chosen {
        if prefer.is_some() && prefer != Some(chosen) {
            return Some(chosen);
        }
        if let Some(entry) = c.rscs[owner].allowed.get_mut(chosen) {
            entry.count += 1;
        }
    }
    chosen
}

/// Bans an instance, and what it contains, from nodes that are down or full.
fn ban_unusable(c: &mut Cluster, owner: RscIx, instance: RscIx, per_node: u32) {
    let removed = c.rscs[instance].is_removed();
    let nodes: Vec<NodeIx> = c.rscs[instance].allowed.nodes().collect();
    for node in nodes {
        let room = c.rscs[owner].allowed.get(node).copied();
        if !removed && c.can_run(node) && room.is_some_and(|e| e.score >= 0 && e.count < per_node) {
            continue;
        }
        let parts = std::iter::once(instance).chain(c.rscs[instance].children.clone());
        for part in parts {
            if let Some(entry) = c.rscs[part].allowed.get_mut(node) {
                entry.score = -INFINITY;
                let why = match room {
                    _ if removed => InstanceBan::Removed,
                    _ if !c.can_run(node) => InstanceBan::Down,
                    Some(room) if room.score >= 0 => InstanceBan::Full,
                    _ => InstanceBan::Banned,
                };
                reasons::set(c, part, node, -INFINITY, Cause::InstanceBan(why));
            }
        }
    }
}

/// Sorts instances: those that should keep their node come first.
pub(crate) fn sort(c: &mut Cluster, instances: &mut [RscIx]) {
    let sorted = merge_sort::sort_by(instances.to_vec(), &mut |a, b| compare(c, *a, *b));
    instances.copy_from_slice(&sorted);
}

/// Compares two instances; the one to be placed first is less.
pub(crate) fn compare(c: &mut Cluster, a: RscIx, b: RscIx) -> Ordering {
    let (nodes_a, nodes_b) = (c.active_nodes(a), c.active_nodes(b));
    if !nodes_a.is_empty() && !nodes_b.is_empty() && nodes_a.len() != nodes_b.len() {
        return nodes_a.len().cmp(&nodes_b.len());
    }
    let (mut here_a, mut here_b) = (nodes_a.first().copied(), nodes_b.first().copied());
    let can_a = usable_here(c, a, &mut here_a);
    let can_b = usable_here(c, b, &mut here_b);
    if can_a != can_b {
        return if can_a {
            Ordering::Less
        } else {
            Ordering::Greater
        };
    }
    // A promotion score that is higher than the priority replaces it.
    let priority = |rsc: RscIx| c.rscs[rsc].priority.max(c.rscs[rsc].promotion_priority);
    let by_priority = priority(b).cmp(&priority(a));
    if by_priority.is_ne() {
        return by_priority;
    }
    let (Some(node_a), Some(node_b)) = (here_a, here_b) else {
        return match (here_a, here_b) {
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            // Instances without a node stay in their current order.
            _ => Ordering::Equal,
        };
    };
    let run = |c: &Cluster, node: NodeIx| c.can_run(node);
    match (run(c, node_a), run(c, node_b)) {
        (true, false) => return Ordering::Less,
        (false, true) => return Ordering::Greater,
        _ => {}
    }
    let parent_allows = |c: &Cluster, rsc: RscIx, node: NodeIx| {
        c.rscs[rsc]
            .parent
            .and_then(|p| c.rscs[p].allowed.get(node))
            .map(|e| (e.count, e.score))
    };
    let (pa, pb) = (parent_allows(c, a, node_a), parent_allows(c, b, node_b));
    match (&pa, &pb) {
        (Some(_), None) => return Ordering::Less,
        (None, Some(_)) => return Ordering::Greater,
        (Some(x), Some(y)) => {
            let by_count = x.0.cmp(&y.0);
            if by_count.is_ne() {
                return by_count;
            }
        }
        _ => {}
    }
    let by_health = failed(c, a).cmp(&failed(c, b));
    if by_health.is_ne() {
        return by_health;
    }
    let by_colocation = compare_colocated(c, a, node_a, b, node_b);
    if by_colocation.is_ne() {
        return by_colocation;
    }
    number(c, a).cmp(&number(c, b))
}

fn usable_here(c: &Cluster, rsc: RscIx, node: &mut Option<NodeIx>) -> bool {
    let Some(at) = *node else {
        return true;
    };
    let fine = c.rscs[rsc].allowed.get(at).is_some_and(|e| e.score >= 0);
    if !fine {
        *node = None;
    }
    fine
}

fn failed(c: &Cluster, rsc: RscIx) -> bool {
    c.rscs[rsc].has_failed() || c.rscs[rsc].children.iter().any(|r| failed(c, *r))
}

fn compare_colocated(
    c: &mut Cluster,
    a: RscIx,
    node_a: NodeIx,
    b: RscIx,
    node_b: NodeIx,
) -> Ordering {
    let score_a = colocation::colocated_score(c, a, node_a);
    let score_b = colocation::colocated_score(c, b, node_b);
    score_b.cmp(&score_a)
}

/// Sorts the instances of a clone by number.
pub(crate) fn sort_by_number(c: &mut Cluster, clone: RscIx) {
    let mut children = std::mem::take(&mut c.rscs[clone].children);
    children.sort_by_key(|child| number(c, *child));
    c.rscs[clone].children = children;
}

/// Returns the number in the name of an instance.
pub(crate) fn number(c: &Cluster, rsc: RscIx) -> i64 {
    c.rscs[rsc]
        .id
        .rsplit_once(':')
        .and_then(|(_, n)| n.parse().ok())
        .unwrap_or(0)
}

/// Returns the instance of a clone on the dependent's node, or on the best possible node.
pub(crate) fn compatible(
    c: &mut Cluster,
    dependent: RscIx,
    clone: RscIx,
    role: Role,
    current: bool,
) -> Option<RscIx> {
    let place = if current {
        c.current_node_of(dependent)
    } else {
        colocation::location(c, dependent)
    };
    if let Some(node) = place {
        return instance_on(c, clone, node, role, current);
    }
    let mut nodes: Vec<NodeIx> = c.rscs[dependent].allowed.nodes().collect();
    assign::sort_table(c, &c.rscs[dependent].allowed, &mut nodes, None);
    nodes
        .into_iter()
        .find_map(|node| instance_on(c, clone, node, role, current))
}

/// Returns the instance of a clone that has a given role on a node.
pub(crate) fn instance_on(
    c: &Cluster,
    clone: RscIx,
    node: NodeIx,
    role: Role,
    current: bool,
) -> Option<RscIx> {
    let list = replicas::instances(c, clone);
    list.into_iter()
        .find(|instance| fits(c, *instance, node, role, current))
}

fn fits(c: &Cluster, instance: RscIx, node: NodeIx, role: Role, current: bool) -> bool {
    if role != Role::Unknown
        && c.state(
            replicas::bundled_in_container(c, instance).unwrap_or(instance),
            current,
        ) != role
    {
        return false;
    }
    if colocation::blocked_anywhere(c, instance) {
        return false;
    }
    if current {
        c.active_nodes(instance).contains(&node)
    } else {
        !c.rscs[instance].placing.unassigned && colocation::location(c, instance) == Some(node)
    }
}

impl Cluster<'_> {
    /// Returns the node on which a primitive, or the first active part of a group, is running.
    pub(crate) fn current_node_of(&self, rsc: RscIx) -> Option<NodeIx> {
        match self.rscs[rsc].kind {
            Kind::Primitive => self.current_node(rsc),
            _ => self.active_nodes(rsc).first().copied(),
        }
    }
}

/// Leaves an instance without a node. Returns whether it had one.
pub(crate) fn give_up(c: &mut Cluster, instance: RscIx) -> bool {
    place(c, instance, None, true, true)
}
