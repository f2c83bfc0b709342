//! Leaves a replica out of its clone's plan while the replica is being stopped, if its agent allows that.
//!
//! The stop of a database can take minutes. The clone's other copies are meanwhile stopped, started, promoted and notified as if the replica
//! were already gone. The replica's own stop stays in the graph, so that the shutdown of its node still waits for that stop.
//!
//! A copy that is starting is never left out, because it may turn out to have confirmed writes that the other copies lack.

use cib::agents::Capability;

use crate::{
    act::create,
    model::{Cluster, End, NodeIx, Role, RscIx},
    value::names::base_name,
};

/// The element of `<status>` that names a replica whose stop is in progress, by the attributes `resource` and `node`.
pub const STOPPING_REPLICA: &str = "stopping_replica";

/// Whether the other copies of a clone need not wait for this copy's stop.
///
/// A copy that has failed may still be a primary, and only the end of its stop shows that it takes no more writes. A healthy primary is
/// stopped only after its demotion has succeeded. A copy that is to start again keeps its place in the clone's plan.
pub(crate) fn can_be_left_out(c: &Cluster, copy: RscIx) -> bool {
    let r = &c.rscs[copy];
    let allows_it = |clone: RscIx| {
        c.instances_have(clone, Capability::FailsOverWhileReplicaStops)
            && c.rscs[clone].traits.promotable
            && !c.rscs[clone].clone.ordered
            && c.rscs[clone].children.len() > 1
    };
    r.parent.is_some_and(allows_it)
        && r.managed
        && !r.has_failed()
        && r.assigned.is_none()
        && matches!(r.running_on[..], [node] if c.clean_online(node))
}

/// Whether this decision leaves the copy out of its clone's plan.
pub(crate) fn is_left_out(c: &Cluster, copy: RscIx) -> bool {
    let r = &c.rscs[copy];
    r.due.replica_stop_pending && r.role == Role::Unpromoted && can_be_left_out(c, copy)
}

/// Creates the stops of the replicas that the input names, and takes those replicas out of their clones. Returns the replicas.
pub(crate) fn take_out(c: &mut Cluster) -> Vec<RscIx> {
    let mut replicas = named_in_input(c);
    for replica in &replicas {
        c.rscs[*replica].due.replica_stop_pending = true;
    }
    replicas.retain(|replica| is_left_out(c, *replica));
    for replica in replicas.iter().copied() {
        create::create(c, replica);
        let Some(clone) = c.rscs[replica].parent else {
            continue;
        };
        c.rscs[clone].children.retain(|child| *child != replica);
        let is_in_pair = |end: &End| end.rsc == Some(clone) || end.rsc == Some(replica);
        c.orderings.retain(|it| {
            it.first.rsc == it.then.rsc || !(is_in_pair(&it.first) && is_in_pair(&it.then))
        });
    }
    replicas
}

/// Returns the replicas to their clones, once all actions and edges exist.
pub(crate) fn put_back(c: &mut Cluster, replicas: &[RscIx]) {
    for replica in replicas {
        if let Some(clone) = c.rscs[*replica].parent {
            c.rscs[clone].children.push(*replica);
        }
    }
}

fn named_in_input(c: &Cluster) -> Vec<RscIx> {
    let instance_on = |name: &str, node: NodeIx| {
        let mut all = c.rscs.indexed();
        let found = all.find(|(_, r)| base_name(&r.id) == name && r.running_on.contains(&node));
        found.map(|(rsc, _)| rsc)
    };
    let status = c.cib.child("status").into_iter();
    let marks = status.flat_map(|status| status.children_named(STOPPING_REPLICA));
    let replicas = marks.filter_map(|mark| {
        let node = c.node_names.get(mark.attr("node")?)?;
        instance_on(mark.attr("resource")?, *node)
    });
    replicas.collect()
}
