//! Chooses a node for every primitive and group, from scores, capacity and priorities.

use std::cmp::Reverse;

use cib::{
    options::{Setting, cluster, resource},
    value,
};

use crate::{
    ledger::{reasons, scores::add_node_score},
    model::{
        self, Cluster, Discover, Heard, Kind, NodeIx, Role, RscIx, Table, Task, causes,
        trace::{Fact, TraceLine},
    },
    place::{
        colocation, containers, instances, pauses, readiness, repeated_failures, routes,
        utilization,
    },
    read::{failures, histories},
    value::{
        merge_sort, names,
        options::{NoQuorum, Placement},
        recursion,
        score::{self, INFINITY},
    },
};

/// Returns the cluster option that keeps a resource stopped for as long as it is true, if there is one.
///
/// Placement, explanations and the tools all ask here, for primitives and for what contains them, so a new option needs
/// no change elsewhere. (They read `stop_all` directly only to say that *everything* is stopped.)
/// `c.clone_of(rsc)` is `Some` for a clone and everything in it, also inside a bundle.
pub(crate) fn stopped_by(c: &Cluster, _rsc: RscIx) -> Option<Setting> {
    c.options.stop_all.then_some(cluster::STOP_ALL_RESOURCES)
}

/// Turns node health, constraints, failures and stickiness into scores.
pub(crate) fn apply_criteria(c: &mut Cluster) {
    apply_health(c);
    suspend_moves(c);
    for at in 0..c.top.len() {
        apply_locations(c, c.top[at]);
    }
    for at in 0..c.top.len() {
        apply_lock(c, c.top[at]);
    }
    routes::find(c);
    readiness::find(c);
    let nodes = c.nodes.indices();
    let failed: Table<NodeIx, bool> = nodes.map(|node| failures::has_failures(c, node)).collect();
    let any_failed = failed.contains(&true);
    for at in 0..c.top.len() {
        let rsc = c.top[at];
        // A copy may have crashed although no failure is counted.
        let traits = &c.rscs[rsc].traits;
        if !any_failed && !traits.exclusive_probes && !traits.promotable {
            continue;
        }
        for (node, failed) in failed.indexed() {
            if *failed {
                apply_failures(c, rsc, node);
            }
            apply_exclusive(c, rsc, node);
        }
        repeated_failures::apply(c, rsc);
    }
    for at in 0..c.top.len() {
        apply_stickiness(c, c.top[at]);
    }
}

/// Turns only the location constraints into scores, without what passes: health, locks, failures and stickiness.
pub(crate) fn apply_constraints(c: &mut Cluster) {
    for at in 0..c.top.len() {
        apply_locations(c, c.top[at]);
        for node in c.nodes.indices() {
            apply_exclusive(c, c.top[at], node);
        }
    }
}

/// A move to a guest that is down counts once the guest runs, like a move to any other node. Until then it would only make the
/// resource wait for the boot.
fn suspend_moves(c: &mut Cluster) {
    let dead = Vec::from_iter(c.nodes.indices().filter(|node| c.is_dead_guest(*node)));
    let moves = c.locations.iter_mut();
    let moves = moves.filter(|location| location.id.starts_with(names::MOVE));
    for (node, score) in moves.flat_map(|location| &mut location.nodes) {
        if dead.contains(node) {
            *score = (*score).min(0);
        }
    }
}

fn apply_health(c: &mut Cluster) {
    let strategy = c.options.health_strategy;
    if strategy == "none" {
        return;
    }
    for node in c.nodes.indices() {
        let score = health_score(c, node);
        c.nodes[node].health = worst_health(c, node);
        if score == 0 {
            continue;
        }
        for at in 0..c.top.len() {
            let rsc = c.top[at];
            let tolerant = resource::ALLOW_UNHEALTHY_NODES.is_on(&c.rscs[rsc].meta);
            if score < 0 && tolerant {
                continue;
            }
            let ix = c.locations.len();
            c.locations.push(model::Location {
                id: strategy.into(),
                role: Role::Unknown,
                discover: Discover::Always,
                nodes: vec![(node, score)],
            });
            c.rscs[rsc].locations.push(ix);
        }
    }
}

/// Returns the score of a health attribute under the configured strategy.
fn health_value(c: &Cluster, text: &str) -> i32 {
    let o = &c.options;
    let (green, yellow, red) = match o.health_strategy {
        "migrate-on-red" => (0, 0, -INFINITY),
        "only-green" => (0, -INFINITY, -INFINITY),
        _ => (o.health_green, o.health_yellow, o.health_red),
    };
    match text.to_ascii_lowercase().as_str() {
        "green" => green,
        "yellow" => yellow,
        "red" => red,
        other => value::score(other).unwrap_or(0),
    }
}

fn health_score(c: &Cluster, node: NodeIx) -> i32 {
    let base = if c.options.health_strategy == "progressive" {
        c.options.health_base
    } else {
        0
    };
    c.nodes[node]
        .attrs
        .iter()
        .filter(|(name, _)| name.starts_with("#health"))
        .fold(base, |sum, (_, value)| {
            score::add(sum, health_value(c, value))
        })
}

/// Returns the worst health of a node according to its attributes: -1 red, 0 yellow, 1 green.
pub(crate) fn worst_health(c: &Cluster, node: NodeIx) -> i32 {
    let attributes = c.nodes[node].attrs.iter();
    let attributes = attributes.filter(|(name, _)| name.starts_with("#health"));
    attributes
        .map(|(_, value)| colour(c, value))
        .min()
        .unwrap_or(1)
}

/// Returns the colour of a health value. A number has the colour whose score it reaches; if yellow scores the same as
/// green, no number is yellow.
fn colour(c: &Cluster, text: &str) -> i32 {
    let (value, red, yellow, green) = match text.to_ascii_lowercase().as_str() {
        "red" => return -1,
        "yellow" => return 0,
        "green" => return 1,
        number => (
            health_value(c, number),
            health_value(c, "red"),
            health_value(c, "yellow"),
            health_value(c, "green"),
        ),
    };
    if value <= red {
        -1
    } else if value <= yellow && yellow != green {
        0
    } else {
        1
    }
}

fn apply_locations(c: &mut Cluster, rsc: RscIx) {
    for at in 0..c.rscs[rsc].locations.len() {
        let ix = c.rscs[rsc].locations[at];
        apply_location(c, rsc, ix, false);
    }
    for at in 0..c.rscs[rsc].children.len() {
        apply_locations(c, c.rscs[rsc].children[at]);
    }
}

fn apply_location(c: &mut Cluster, rsc: RscIx, ix: usize, zero: bool) {
    apply_location_here(c, rsc, ix, zero);
    let children = c.rscs[rsc].children.clone();
    match c.rscs[rsc].kind {
        Kind::Group if c.is_group_colocated(rsc) => {
            for (at, child) in children.into_iter().enumerate() {
                apply_location(c, child, ix, zero || at > 0);
            }
        }
        Kind::Bundle => containers::apply_location(c, rsc, ix),
        _ => {
            for child in children {
                apply_location(c, child, ix, zero);
            }
        }
    }
}

/// Adds a constraint's scores to one resource only. `zero`: only adds the nodes, with a score of 0.
pub(crate) fn apply_location_here(c: &mut Cluster, rsc: RscIx, ix: usize, zero: bool) {
    let location = &c.locations[ix];
    if location.role > Role::Started && location.role != c.rscs[rsc].next_role {
        return;
    }
    let r = &mut c.rscs[rsc];
    for (node, score) in &location.nodes {
        let score = if zero { 0 } else { *score };
        let entry = r.allowed.entry(*node, 0);
        entry.score = score::add(entry.score, score);
        let stronger = match (entry.discover, location.discover) {
            (Discover::Always, other) => other,
            (Discover::Never, Discover::Exclusive) => Discover::Exclusive,
            (known, _) => known,
        };
        entry.discover = stronger;
        if location.discover == Discover::Exclusive {
            r.traits.exclusive_probes = true;
        }
    }
    if !zero {
        reasons::located(c, rsc, ix);
    }
}

fn apply_lock(c: &mut Cluster, rsc: RscIx) {
    if !c.options.shutdown_lock {
        return;
    }
    let r = &c.rscs[rsc];
    if r.kind == Kind::Group {
        for child in r.children.clone() {
            apply_lock(c, child);
        }
        return;
    }
    if r.kind != Kind::Primitive
        || r.is_fence_device()
        || r.is_connection()
        || c.clone_of(rsc).is_some()
    {
        return;
    }
    if let Some(node) = r.lock_node {
        if !r.running_on.is_empty() {
            // The resource was started elsewhere since, so the history that locks it to this node is outdated.
            c.rscs[rsc].lock_node = None;
            c.rscs[rsc].lock_time_s = 0;
            histories::clear_history(c, rsc, node);
        }
    } else if r.running_on.len() == 1 {
        let node = r.running_on[0];
        if c.nodes[node].shutdown && !c.nodes[node].unclean {
            c.rscs[rsc].lock_node = Some(node);
            c.rscs[rsc].lock_time_s = match c.nodes[node].shutdown_at_s {
                at if at > 1 => at,
                _ => c.now_s,
            };
        }
    }
    let Some(home) = c.rscs[rsc].lock_node else {
        return;
    };
    let limit_s = c.options.shutdown_lock_limit_ms / 1000;
    if limit_s > 0 {
        let until = c.rscs[rsc].lock_time_s.saturating_add(limit_s);
        c.recheck.note(c.now_s, until.saturating_add(1));
    }
    for node in c.nodes.indices() {
        if node != home {
            add_node_score(c, rsc, Some(node), -INFINITY, cluster::SHUTDOWN_LOCK.name);
        }
    }
}

fn apply_failures(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    if c.rscs[rsc].kind == Kind::Primitive {
        if !routes::is_banned_later(c, rsc, node) {
            repeated_failures::ban_at_threshold(c, rsc, node);
        }
        pauses::note(c, rsc, node);
        return;
    }
    for at in 0..c.rscs[rsc].children.len() {
        apply_failures(c, c.rscs[rsc].children[at], node);
    }
}

fn apply_exclusive(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    let top = c.top_parent(rsc, false);
    if !c.rscs[rsc].traits.exclusive_probes && !c.rscs[top].traits.exclusive_probes {
        return;
    }
    for at in 0..c.rscs[rsc].children.len() {
        apply_exclusive(c, c.rscs[rsc].children[at], node);
    }
    if let Some(entry) = c.rscs[rsc].allowed.get_mut(node)
        && entry.discover != Discover::Exclusive
    {
        entry.score = -INFINITY;
        reasons::set(c, rsc, node, -INFINITY, causes::Cause::Exclusive);
    }
}

fn apply_stickiness(c: &mut Cluster, rsc: RscIx) {
    if !c.rscs[rsc].children.is_empty() {
        for at in 0..c.rscs[rsc].children.len() {
            apply_stickiness(c, c.rscs[rsc].children[at]);
        }
        return;
    }
    let r = &c.rscs[rsc];
    if !r.managed || r.stickiness < 1 || r.running_on.len() != 1 {
        return;
    }
    let node = r.running_on[0];
    // Stickiness spares a resource an interruption. In a dead guest, it would only make it wait for the boot.
    if !c.options.symmetric && r.allowed.get(node).is_none() || c.is_dead_guest(node) {
        return;
    }
    let stickiness = r.stickiness;
    add_node_score(c, rsc, Some(node), stickiness, "stickiness");
}

/// Places all resources: connections of remote nodes first, then by priority.
pub(crate) fn assign_all(c: &mut Cluster) {
    let order = resource_order(c);
    utilization::show(c, "Original");
    if c.have_remote {
        for rsc in &order {
            if c.rscs[*rsc].is_connection() && c.rscs[*rsc].kind == Kind::Primitive {
                let prefer = c.rscs[*rsc].partial_target;
                assign(c, *rsc, prefer, true);
            }
        }
    }
    for rsc in order {
        if !(c.rscs[rsc].is_connection() && c.rscs[rsc].kind == Kind::Primitive) {
            if let Some(entry) = utilization::cycle_entry(c, rsc) {
                assign(c, entry, None, true);
            }
            assign(c, rsc, None, true);
        }
    }
    utilization::show(c, "Remaining");
}

/// Returns the order in which resources are placed: by priority, then as configured (or by utilization, if that
/// counts).
fn resource_order(c: &mut Cluster) -> Vec<RscIx> {
    let mut order = c.top.clone();
    if c.options.placement != Placement::Default {
        utilization::sort_resources(c, &mut order);
        c.top = order.clone();
    } else {
        order.sort_by_key(|rsc| std::cmp::Reverse(c.rscs[*rsc].priority));
    }
    order
}

/// Places a resource of any kind. Returns its node, if it has exactly one.
pub(crate) fn assign(
    c: &mut Cluster,
    rsc: RscIx,
    prefer: Option<NodeIx>,
    stop_if_fail: bool,
) -> Option<NodeIx> {
    // Resources that this one must be colocated with are placed first, which may recurse.
    recursion::step(|| match c.rscs[rsc].kind {
        Kind::Primitive => primitive(c, rsc, prefer, stop_if_fail),
        Kind::Group => group(c, rsc, prefer, stop_if_fail),
        Kind::Clone => {
            instances::assign_clone(c, rsc, stop_if_fail);
            None
        }
        Kind::Bundle => {
            containers::assign(c, rsc, stop_if_fail);
            None
        }
    })
}

fn primitive(
    c: &mut Cluster,
    rsc: RscIx,
    prefer: Option<NodeIx>,
    stop_if_fail: bool,
) -> Option<NodeIx> {
    if let Some(parent) = c.rscs[rsc].parent
        && !c.rscs[parent].placing.assigning
        && c.rscs[parent].placing.unassigned
    {
        assign(c, parent, prefer, stop_if_fail);
    }
    if !c.rscs[rsc].placing.unassigned {
        return c.rscs[rsc].assigned;
    }
    if c.rscs[rsc].placing.assigning {
        return None;
    }
    c.rscs[rsc].placing.assigning = true;
    let is_disabled = c.rscs[rsc].next_role == Role::Stopped || stopped_by(c, rsc).is_some();
    colocation::apply_all(c, rsc);
    if c.rscs[rsc].next_role == Role::Stopped {
        add_node_score(c, rsc, None, -INFINITY, resource::TARGET_ROLE.name);
    }
    let r = &mut c.rscs[rsc];
    if r.next_role > r.role && !c.quorate && c.options.no_quorum == NoQuorum::Freeze {
        r.next_role = r.role;
    }
    show_scores(c, rsc);
    if c.options.fencing && !c.have_fence_device {
        // If fencing is enabled but impossible, nothing is changed.
        c.rscs[rsc].managed = false;
    }
    if !c.rscs[rsc].managed {
        c.rscs[rsc].next_role = c.rscs[rsc].role;
        let here = c.current_node(rsc);
        place(c, rsc, here, true, stop_if_fail);
    } else if stopped_by(c, rsc).is_some() {
        place(c, rsc, None, true, stop_if_fail);
    } else {
        best_node(c, rsc, prefer, stop_if_fail);
    }
    c.rscs[rsc].placing.assigning = false;
    if c.rscs[rsc].is_connection() {
        connection_assigned(c, rsc, is_disabled);
    }
    c.rscs[rsc].assigned
}

fn best_node(c: &mut Cluster, rsc: RscIx, prefer: Option<NodeIx>, stop_if_fail: bool) -> bool {
    let roomiest = utilization::ban_full(c, rsc);
    routes::apply(c, rsc);
    pauses::avoid(c, rsc);
    let prefer = prefer.or(roomiest);
    let first = first_node(c, rsc);
    let mut chosen = arrival(c, rsc);
    let score_of =
        |c: &Cluster, node: NodeIx| c.rscs[rsc].allowed.get(node).map_or(-INFINITY, |e| e.score);
    if let (None, Some(prefer), Some(first)) = (chosen, prefer, first) {
        let known = c.rscs[rsc].allowed.get(prefer).is_some();
        let merit = |node| {
            (
                score_of(c, node),
                !is_unready(c, Some(rsc), node, c.current_node(rsc)),
            )
        };
        let worse = merit(prefer) < merit(first);
        if known && !worse && available(c, rsc, prefer, true, false) {
            chosen = Some(prefer);
        }
    }
    if chosen.is_none() {
        chosen = first;
        let unique_instance = c.rscs[rsc]
            .parent
            .is_some_and(|p| c.rscs[p].kind == Kind::Clone && c.rscs[p].traits.unique);
        if let Some(best) =
            chosen.filter(|best| !unique_instance && score_of(c, *best) > 0 && c.can_run(*best))
            && let Some(running) = c.current_node(rsc).filter(|n| c.can_run(*n))
            && score_of(c, running) == score_of(c, best)
            && !c.is_dead_guest(running)
        {
            chosen = Some(running);
        }
    }
    place(c, rsc, chosen, false, stop_if_fail);
    c.rscs[rsc].assigned.is_some()
}

/// Returns the target of a migration that has begun and can be finished. The resource stays with it even if another node has
/// become better, because a move before the stop on the source would be a restart.
fn arrival(c: &Cluster, rsc: RscIx) -> Option<NodeIx> {
    let r = &c.rscs[rsc];
    if !r.is_migration_ours {
        return None;
    }
    let target = match (&r.dangling_migrations[..], &r.running_on[..]) {
        ([source], [target]) if c.nodes[*source].online && !c.nodes[*source].unclean => *target,
        _ => r.partial_target?,
    };
    let can_finish = r.traits.migratable
        && !r.has_failed()
        && c.clone_of(rsc).is_none()
        && r.allowed.get(target).is_some()
        && available(c, rsc, target, true, false);
    can_finish.then_some(target)
}

/// Whether a resource can run on a node: the node is up and, if requested, the score and the guest's host allow it.
pub(crate) fn available(
    c: &Cluster,
    rsc: RscIx,
    node: NodeIx,
    by_score: bool,
    by_guest: bool,
) -> bool {
    if !c.can_run(node) {
        return false;
    }
    if by_score && c.rscs[rsc].allowed.get(node).is_some_and(|e| e.score < 0) {
        return false;
    }
    !by_guest || guest_usable(c, node)
}

/// Whether the container of a guest node will run.
pub(crate) fn guest_usable(c: &Cluster, node: NodeIx) -> bool {
    let container = c.nodes[node].connection.and_then(|r| c.rscs[r].container);
    container.is_none_or(|container| {
        let r = &c.rscs[container];
        r.placing.unassigned || r.assigned.is_some()
    })
}

/// Returns the nodes for a resource, best first.
pub(crate) fn sorted_nodes(c: &Cluster, rsc: RscIx) -> Vec<NodeIx> {
    let active = c.current_node(rsc);
    let mut nodes: Vec<NodeIx> = c.rscs[rsc].allowed.nodes().collect();
    sort_for(c, Some(rsc), &c.rscs[rsc].allowed, &mut nodes, active);
    nodes
}

/// Returns the first of [`sorted_nodes`].
fn first_node(c: &Cluster, rsc: RscIx) -> Option<NodeIx> {
    if !ranks(c) {
        return sorted_nodes(c, rsc).first().copied();
    }
    let (active, table) = (c.current_node(rsc), &c.rscs[rsc].allowed);
    // The best node is almost always the current one, which comparing scores alone confirms.
    let mut best = active.filter(|node| table.get(*node).is_some());
    let mut score = best.map_or(-INFINITY, |node| sort_score(c, table, node));
    for (node, entry) in table.entries() {
        if best == Some(node) || best.is_some() && entry.score.max(-INFINITY) < score {
            continue;
        }
        let key = |node| key(c, Some(rsc), table, active, node);
        let better = |best| key(node) < key(best);
        if best.is_none_or(better) {
            best = Some(node);
            score = sort_score(c, table, node);
        }
    }
    best
}

/// Whether nodes can be compared by a key: load is a plain number, and the nodes are sorted by name.
fn ranks(c: &Cluster) -> bool {
    c.options.placement == Placement::Default && c.node_order.len() == c.nodes.len()
}

/// Returns the sort key of a node; the best node has the smallest.
fn key(
    c: &Cluster,
    rsc: Option<RscIx>,
    table: &model::NodeTable,
    active: Option<NodeIx>,
    node: NodeIx,
) -> impl Ord + use<> {
    let n = &c.nodes[node];
    (
        Reverse(sort_score(c, table, node)),
        is_unready(c, rsc, node, active),
        n.placed,
        active != Some(node),
        n.rank,
    )
}

/// Whether a start on a node would have to wait for a guest's machine, or for something that the resource needs there.
fn is_unready(c: &Cluster, rsc: Option<RscIx>, node: NodeIx, active: Option<NodeIx>) -> bool {
    c.is_unready_guest(node, active) || rsc.is_some_and(|it| readiness::delays_start(c, it, node))
}

/// Returns the score by which a node is sorted. Nodes that cannot run resources come last.
fn sort_score(c: &Cluster, table: &model::NodeTable, node: NodeIx) -> i32 {
    if c.can_run(node) {
        table.get(node).map_or(-INFINITY, |e| e.score)
    } else {
        -INFINITY
    }
}

/// Sorts nodes by score, then the others before guests that are not ready, then by capacity and load, then by name.
pub(crate) fn sort_table(
    c: &Cluster,
    table: &model::NodeTable,
    nodes: &mut [NodeIx],
    active: Option<NodeIx>,
) {
    sort_for(c, None, table, nodes, active);
}

/// The same for a resource, for which a node is not ready either if something that it needs does not run there yet.
fn sort_for(
    c: &Cluster,
    rsc: Option<RscIx>,
    table: &model::NodeTable,
    nodes: &mut [NodeIx],
    active: Option<NodeIx>,
) {
    if ranks(c) {
        return nodes.sort_by_cached_key(|node| key(c, rsc, table, active, *node));
    }
    let score = |node: NodeIx| sort_score(c, table, node);
    let is_unready = |node: NodeIx| is_unready(c, rsc, node, active);
    // With `minimal`, as few nodes as possible are used: neither load nor the current node counts.
    let balances = c.options.placement != Placement::Minimal;
    let sorted = merge_sort::sort_by(nodes.to_vec(), &mut |a, b| {
        score(*b)
            .cmp(&score(*a))
            .then_with(|| is_unready(*a).cmp(&is_unready(*b)))
            .then_with(|| by_load(c, *a, *b))
            .then_with(|| match active.filter(|_| balances) {
                Some(active) if active == *a => std::cmp::Ordering::Less,
                Some(active) if active == *b => std::cmp::Ordering::Greater,
                _ => std::cmp::Ordering::Equal,
            })
            .then_with(|| names::compare(&c.nodes[*a].name, &c.nodes[*b].name))
    });
    nodes.copy_from_slice(&sorted);
}

fn by_load(c: &Cluster, a: NodeIx, b: NodeIx) -> std::cmp::Ordering {
    match c.options.placement {
        Placement::Minimal => std::cmp::Ordering::Equal,
        Placement::Balanced => utilization::compare_free(c, a, b)
            .then_with(|| c.nodes[a].placed.cmp(&c.nodes[b].placed)),
        _ => c.nodes[a].placed.cmp(&c.nodes[b].placed),
    }
}

/// Assigns a resource to a node, or to none. With `force`, scores are ignored.
pub(crate) fn place(
    c: &mut Cluster,
    rsc: RscIx,
    node: Option<NodeIx>,
    force: bool,
    stop_if_fail: bool,
) -> bool {
    if !c.rscs[rsc].children.is_empty() {
        let mut changed = false;
        for child in c.rscs[rsc].children.clone() {
            changed |= place(c, child, node, force, stop_if_fail);
        }
        return changed;
    }
    let was_assigned = !c.rscs[rsc].placing.unassigned;
    let before = c.rscs[rsc].assigned;
    let mut node = node;
    if let Some(wanted) = node
        && !force
        && !acceptable(c, rsc, wanted)
    {
        node = None;
        if stop_if_fail {
            c.rscs[rsc].next_role = Role::Stopped;
        }
    }
    unassign(c, rsc);
    c.rscs[rsc].placing.unassigned = false;
    let Some(node) = node else {
        if stop_if_fail {
            c.rscs[rsc].next_role = Role::Stopped;
        }
        for at in 0..c.rscs[rsc].actions.len() {
            let ix = c.rscs[rsc].actions[at];
            match c.acts[ix].task {
                Task::Stop => c.acts[ix].optional = false,
                Task::Start => c.acts[ix].runnable = false,
                // Cancellations are not needed either: the recurring operation ends with the resource.
                Task::Monitor | Task::Cancel if c.acts[ix].interval_ms > 0 => {
                    c.acts[ix].runnable = false;
                }
                _ => {}
            }
        }
        return was_assigned && before.is_some();
    };
    c.rscs[rsc].assigned = Some(node);
    c.nodes[node].placed += 1;
    c.nodes[node].assigned.push(rsc);
    if let Some(entry) = c.rscs[rsc].allowed.get_mut(node) {
        entry.count += 1;
    }
    utilization::consume(c, node, rsc);
    utilization::show_taken(c, node, rsc);
    !was_assigned || before != Some(node)
}

/// Whether a resource can be assigned to a node. Guest nodes without a heartbeat are assumed to come up.
fn acceptable(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let banned = c.rscs[rsc].allowed.get(node).is_some_and(|e| e.score < 0);
    !banned && (c.can_run(node) || c.is_guest(node) && c.nodes[node].heard.is_none())
}

/// Removes the assignment of a resource.
pub(crate) fn unassign(c: &mut Cluster, rsc: RscIx) {
    for child in c.rscs[rsc].children.clone() {
        unassign(c, child);
    }
    c.rscs[rsc].placing.unassigned = true;
    if let Some(node) = c.rscs[rsc].assigned.take() {
        c.nodes[node].placed = c.nodes[node].placed.saturating_sub(1);
        c.nodes[node].assigned.retain(|r| *r != rsc);
        utilization::release(c, node, rsc);
    }
}

fn group(
    c: &mut Cluster,
    rsc: RscIx,
    prefer: Option<NodeIx>,
    stop_if_fail: bool,
) -> Option<NodeIx> {
    if let Some(parent) = c.rscs[rsc].parent
        && !c.rscs[parent].placing.assigning
        && c.rscs[parent].placing.unassigned
    {
        assign(c, parent, prefer, stop_if_fail);
    }
    let first = c.rscs[rsc].children.first().copied();
    if !c.rscs[rsc].placing.unassigned {
        return first.and_then(|f| c.rscs[f].assigned);
    }
    if c.rscs[rsc].placing.assigning {
        return None;
    }
    let Some(first) = first else {
        c.rscs[rsc].placing.unassigned = false;
        return None;
    };
    c.rscs[rsc].placing.assigning = true;
    c.rscs[rsc].role = c.rscs[first].role;
    show_scores(c, rsc);
    for at in 0..c.rscs[rsc].children.len() {
        let member = c.rscs[rsc].children[at];
        assign(c, member, prefer, stop_if_fail);
    }
    c.rscs[rsc].next_role = c.rscs[first].next_role;
    c.rscs[rsc].placing.assigning = false;
    c.rscs[rsc].placing.unassigned = false;
    if !c.is_group_colocated(rsc) {
        return None;
    }
    c.rscs[first].assigned
}

/// Records the scores of a resource and of what it contains, if requested.
pub(crate) fn show_scores(c: &mut Cluster, rsc: RscIx) {
    if c.trace.is_none() && c.explain.is_none() {
        return;
    }
    let by = match c.rscs[rsc].kind {
        Kind::Primitive => "pcmk__primitive_assign",
        Kind::Group => "pcmk__group_assign",
        Kind::Clone => "pcmk__clone_assign",
        Kind::Bundle => "pcmk__bundle_assign",
    };
    show_scores_by(c, rsc, by);
}

fn show_scores_by(c: &mut Cluster, rsc: RscIx, by: &'static str) {
    show_one(c, rsc, by);
    for child in c.rscs[rsc].children.clone() {
        show_scores_by(c, child, by);
    }
}

fn show_one(c: &mut Cluster, rsc: RscIx, by: &'static str) {
    if c.rscs[rsc].is_removed() {
        return;
    }
    let scores = c.node_order.iter().filter_map(|node| {
        let entry = c.rscs[rsc].allowed.get(*node)?;
        Some(TraceLine(Fact::Allocation {
            step: by,
            resource: c.rscs[rsc].id.clone(),
            node: c.nodes[*node].name.clone(),
            score: entry.score,
        }))
    });
    let lines: Vec<TraceLine> = scores.collect();
    if let Some(trace) = &mut c.trace {
        trace.extend(lines);
    }
    reasons::shown(c, rsc, by);
}

/// Marks a remote node as usable if its connection will be up, and as shutting down if not. A node that is heard
/// goes on while a member is coming that may run the connection, as after a blackout of all members.
fn connection_assigned(c: &mut Cluster, rsc: RscIx, is_disabled: bool) {
    let Some(node) = c.rscs[rsc].remote_node else {
        return;
    };
    let r = &c.rscs[rsc];
    let up = r.assigned.is_some() && r.next_role != Role::Stopped;
    let (starts, is_guest) = (r.running_on.is_empty(), r.container.is_some());
    let has_hope = !up && !is_disabled && !is_guest && c.nodes.iter().any(|n| n.is_coming);
    let n = &mut c.nodes[node];
    if !up {
        n.shutdown |= !(has_hope && n.heard == Some(Heard::Online));
        return;
    }
    // A node with a heartbeat is expected only if the start of its connection will wait for it.
    n.online |= match n.heard {
        None => true,
        Some(Heard::Waiting) => starts,
        Some(Heard::Off) => starts && is_guest,
        Some(Heard::Online | Heard::Lost) => is_guest && n.remote_requires_reset,
        Some(Heard::Held) => false,
    };
    if n.unseen {
        n.unclean = false;
    }
}
