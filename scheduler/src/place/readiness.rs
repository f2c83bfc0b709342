//! Finds the nodes on which a resource would have to wait for the local instance of a clone that it needs.
//!
//! This only breaks ties between nodes with the same score, and never takes a resource from a node on which it works.
//!
//! Pacemaker has no such preference. A clone counts only if one of our coordinators has written a history of it, so that Pacemaker's
//! saved documents give its decisions.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    model::{Cluster, Colocation, Kind, NodeIx, Role, RscIx},
    place::colocation,
    read::histories::{self, recovery},
    value::score::INFINITY,
};

/// Notes those nodes for every resource that needs a clone, and for the resources that choose its node.
pub(super) fn find(c: &mut Cluster) {
    let binds = |it: &&Colocation| it.score >= INFINITY;
    let mut bonds = BTreeMap::<RscIx, Vec<&Colocation>>::new();
    for bond in c.colocations.iter().filter(binds) {
        let dependent = c.top_parent(bond.dependent, true);
        if c.top_parent(bond.primary, true) != dependent {
            bonds.entry(dependent).or_default().push(bond);
        }
    }
    let (mut ready, mut unready) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for (dependent, own) in &bonds {
        for bond in own.iter().filter(|it| !has_one_node(c, it)) {
            let clone = c.top_parent(bond.primary, true);
            let ready = ready.entry(clone).or_insert_with(|| ready_nodes(c, clone));
            let nodes = unserved(c, bond, ready);
            if !nodes.is_empty() && c.rscs[*dependent].next_role != Role::Stopped {
                for top in leaders(c, &bonds, *dependent) {
                    unready.entry(top).or_default().extend(&nodes);
                }
            }
        }
    }
    c.unready = unready;
}

/// Whether a resource that is not part of a clone would have to wait on a node for something that it needs.
pub(crate) fn delays_start(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    lacks_something(c, rsc, node)
        && c.clone_of(rsc).is_none()
        && (c.rscs[rsc].has_failed() || !c.rscs[rsc].running_on.contains(&node))
}

/// Whether an instance that is not promoted is still starting, or lacks something that its promoted role needs on its node.
pub(super) fn delays_promotion(c: &Cluster, instance: RscIx) -> bool {
    let is_starting = |node| {
        let mut parts = c.primitives(instance).into_iter();
        parts.any(|part| c.rscs[part].due.start_pending && is_ours(c, part, node))
    };
    let node = colocation::location(c, instance);
    c.state(instance, true) != Role::Promoted
        && node.is_some_and(|node| lacks_something(c, instance, node) || is_starting(node))
}

fn lacks_something(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let nodes = || c.unready.get(&c.top_parent(rsc, true));
    !c.unready.is_empty() && nodes().is_some_and(|all| all.contains(&node))
}

/// Whether the primary of a colocation leaves its dependent no choice, because it is no clone or is meant in its promoted role.
fn has_one_node(c: &Cluster, bond: &Colocation) -> bool {
    c.rscs[c.top_parent(bond.primary, true)].kind < Kind::Clone
        || bond.primary_role == Role::Promoted
}

/// Returns an outermost resource, and those whose node decides its own.
fn leaders(c: &Cluster, bonds: &BTreeMap<RscIx, Vec<&Colocation>>, top: RscIx) -> BTreeSet<RscIx> {
    let (mut all, mut open) = (BTreeSet::from([top]), vec![top]);
    while let Some(next) = open.pop() {
        let own = bonds.get(&next).into_iter().flatten();
        let primaries = own.filter(|it| has_one_node(c, it));
        let primaries = primaries.map(|it| c.top_parent(it.primary, true));
        open.extend(primaries.filter(|it| all.insert(*it)));
    }
    all
}

/// Returns the nodes on which all parts of an instance have started and have not failed.
fn ready_nodes(c: &Cluster, clone: RscIx) -> Vec<NodeIx> {
    let node_of = |instance: &RscIx| {
        let parts = c.primitives(*instance);
        let node = *c.rscs[*parts.first()?].running_on.first()?;
        let works = |part: &RscIx| {
            let r = &c.rscs[*part];
            r.running_on == [node] && !r.has_failed() && !r.due.start_pending
        };
        (c.can_run(node) && parts.iter().all(works)).then_some((parts[0], node))
    };
    let instances = c.rscs[clone].children.iter();
    let instances = instances.filter(|_| c.rscs[clone].kind == Kind::Clone);
    let ready = Vec::from_iter(instances.filter_map(node_of));
    let counts = ready.iter().any(|(part, node)| is_ours(c, *part, *node));
    Vec::from_iter(ready.iter().filter(|_| counts).map(|(_, node)| *node))
}

/// Returns the nodes that match none of the `ready` ones in a colocation. If no node is ready, all are alike.
fn unserved(c: &Cluster, bond: &Colocation, ready: &[NodeIx]) -> Vec<NodeIx> {
    let value = |node, rsc| colocation::attribute(c, node, &bond.attribute, rsc);
    let nodes = c.nodes.indices().filter(|it| c.can_run(*it));
    let mut nodes = Vec::from_iter(nodes.filter(|it| !ready.is_empty() && !ready.contains(it)));
    nodes.retain(|node| {
        let own = value(*node, bond.dependent);
        !ready.iter().any(|it| value(*it, bond.primary) == own)
    });
    nodes
}

fn is_ours(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    histories::on_node(c, node, c.history_id(rsc)).is_some_and(recovery::is_ours)
}
