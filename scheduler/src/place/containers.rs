//! Places bundles: the containers first, then the other parts of each replica, then the resources inside.

use crate::{
    ledger::reasons,
    model::{
        Cluster, Kind, NodeIx, Replica, Role, RscIx,
        causes::Cause,
        replicas::{bundled, instances, replicas},
    },
    place::{assign, colocation, instances},
    read::{constraints, failures},
    value::score::INFINITY,
};

/// Applies a location constraint to the parts of a bundle.
pub(crate) fn apply_location(c: &mut Cluster, bundle: RscIx, ix: usize) {
    for replica in replicas(c, bundle) {
        for part in std::iter::once(replica.container).chain(replica.ip) {
            assign::apply_location_here(c, part, ix, false);
        }
    }
    let role = c.locations[ix].role;
    if let Some(child) = bundled(c, bundle).filter(|_| role > Role::Started) {
        assign::apply_location_here(c, child, ix, false);
        if !c.rscs[child].locations.contains(&ix) {
            c.rscs[child].locations.push(ix);
        }
    }
}

/// Places a bundle: the containers first, then the other parts of each replica, then the resources inside.
pub(crate) fn assign(c: &mut Cluster, bundle: RscIx, stop_if_fail: bool) {
    if c.rscs[bundle].placing.assigning {
        return;
    }
    c.rscs[bundle].placing.assigning = true;
    assign::show_scores(c, bundle);
    let mut containers = instances(c, bundle);
    instances::sort(c, &mut containers);
    let (max, per_host) = c.rscs[bundle]
        .bundle
        .as_ref()
        .map_or((0, 1), |b| (b.replicas.len(), b.per_host));
    let max = u32::try_from(max).unwrap_or(u32::MAX);
    instances::assign_instances(c, bundle, &containers, max, per_host);
    for replica in replicas(c, bundle) {
        assign_replica(c, &replica, stop_if_fail);
    }
    if let Some(child) = bundled(c, bundle) {
        let guests: Vec<NodeIx> = replicas(c, bundle).iter().filter_map(|r| r.node).collect();
        let before = reasons::snapshot(c, child);
        for (node, entry) in c.rscs[child].allowed.entries_mut() {
            entry.score = if guests.contains(&node) { 0 } else { -INFINITY };
        }
        reasons::changed(c, child, before, &Cause::Bundle);
        assign::assign(c, child, None, stop_if_fail);
    }
    c.rscs[bundle].placing.assigning = false;
    c.rscs[bundle].placing.unassigned = false;
}

fn assign_replica(c: &mut Cluster, replica: &Replica, stop_if_fail: bool) {
    if let Some(ip) = replica.ip {
        assign::assign(c, ip, None, stop_if_fail);
    }
    let host = c.rscs[replica.container].assigned;
    if let Some(remote) = replica.remote {
        let beside = host
            .filter(|h| c.is_remote_node(*h))
            .and_then(|h| c.nodes[h].connection);
        if let Some(beside) = beside {
            // If the container runs on a remote node, the connection starts from the member connected to that node.
            let id = "#replica-remote-with-host-remote".into();
            let (dependent, primary) = ((remote, Role::Unknown), (beside, Role::Unknown));
            constraints::new(c, &id, None, INFINITY, dependent, primary, true);
        }
        assign::assign(c, remote, None, stop_if_fail);
    }
    let Some(child) = replica.child else {
        return;
    };
    let before = reasons::snapshot(c, child);
    for node in c.rscs[child].allowed.nodes().collect::<Vec<_>>() {
        let open =
            Some(node) == replica.node && failures::threshold_reached(c, child, node).is_none();
        if let Some(entry) = c.rscs[child].allowed.get_mut(node) {
            if open {
                entry.score = INFINITY;
            } else if Some(node) != replica.node {
                entry.score = -INFINITY;
            }
        }
    }
    reasons::changed(c, child, before, &Cause::Bundle);
    let parent = c.rscs[child].parent;
    for value in [true, false] {
        if let Some(parent) = parent {
            c.rscs[parent].placing.assigning = value;
        }
        if value {
            assign::assign(c, child, replica.node, stop_if_fail);
        }
    }
}

/// Applies a colocation with a bundle, based on the nodes of its containers.
pub(crate) fn as_primary(c: &mut Cluster, dependent: RscIx, bundle: RscIx, ix: usize) {
    if c.rscs[bundle].placing.unassigned {
        return;
    }
    let col = c.colocations[ix].clone();
    if matches!(c.rscs[col.dependent].kind, Kind::Clone | Kind::Bundle) {
        match compatible(c, dependent, bundle) {
            Some(container) => colocation::apply(c, dependent, container, ix, true),
            None if col.score >= INFINITY => {
                assign::place(c, dependent, None, true, true);
            }
            None => {}
        }
        return;
    }
    let mut hosts = Vec::new();
    for replica in replicas(c, bundle) {
        if col.score < INFINITY {
            colocation::apply(c, dependent, replica.container, ix, false);
            continue;
        }
        let Some(host) = c.rscs[replica.container].assigned else {
            continue;
        };
        let demoted = replica
            .child
            .is_none_or(|child| c.rscs[child].next_role < Role::Promoted);
        let unfit = col.primary_role >= Role::Promoted && demoted;
        if !unfit && !colocation::blocked_anywhere(c, replica.container) {
            hosts.push(host);
        }
    }
    if col.score >= INFINITY {
        colocation::keep_to(c, dependent, bundle, ix, &hosts);
    }
}

/// Returns the container of a bundle on the dependent's host, or on the best possible host.
fn compatible(c: &Cluster, dependent: RscIx, bundle: RscIx) -> Option<RscIx> {
    let on = |node: NodeIx| {
        let host = host_of(c, node)?;
        instances::instance_on(c, bundle, host, Role::Unknown, false)
    };
    if let Some(node) = colocation::location(c, dependent) {
        return on(node);
    }
    let mut nodes: Vec<NodeIx> = c.rscs[dependent].allowed.nodes().collect();
    assign::sort_table(c, &c.rscs[dependent].allowed, &mut nodes, None);
    nodes.into_iter().find_map(on)
}

/// Returns the node itself or, for a guest node in a bundle's container, the node of the container.
fn host_of(c: &Cluster, node: NodeIx) -> Option<NodeIx> {
    if !c.nodes[node].bundle {
        return Some(node);
    }
    let container = c.nodes[node].connection.and_then(|r| c.rscs[r].container)?;
    c.rscs[container].assigned
}
