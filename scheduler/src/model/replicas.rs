//! The parts of bundles: which replica a resource belongs to, and which part represents another.

use crate::model::{Cluster, Kind, NodeIx, Replica, RscIx};

pub(crate) fn replicas(c: &Cluster, bundle: RscIx) -> Vec<Replica> {
    let settings = c.rscs[bundle].bundle.as_ref();
    settings.map_or_else(Vec::new, |s| s.replicas.clone())
}

/// Returns the clone of the bundled resource.
pub(crate) fn bundled(c: &Cluster, bundle: RscIx) -> Option<RscIx> {
    c.rscs[bundle].bundle.as_ref().and_then(|s| s.child)
}

/// Returns the replica that a part of a bundle belongs to.
pub(crate) fn replica_of<'c>(c: &'c Cluster, part: RscIx) -> Option<&'c Replica> {
    let top = c.top_parent(part, true);
    let settings = c.rscs[top].bundle.as_ref()?;
    settings.replicas.iter().find(|r| {
        r.container == part || r.remote == Some(part) || r.ip == Some(part) || r.child == Some(part)
    })
}

/// Returns what counts as the instances of a clone or bundle.
pub(crate) fn instances(c: &Cluster, rsc: RscIx) -> Vec<RscIx> {
    match &c.rscs[rsc].bundle {
        Some(bundle) => bundle.replicas.iter().map(|r| r.container).collect(),
        None if c.rscs[rsc].kind == Kind::Primitive => vec![rsc],
        None => c.rscs[rsc].children.clone(),
    }
}

/// Returns the resource inside a bundle's container.
pub(crate) fn bundled_in_container(c: &Cluster, rsc: RscIx) -> Option<RscIx> {
    replica_of(c, rsc)
        .filter(|r| r.container == rsc)
        .and_then(|r| r.child)
}

/// Returns the resources that make up a bundle, replica by replica.
pub(crate) fn parts(c: &Cluster, bundle: RscIx) -> Vec<RscIx> {
    replicas(c, bundle)
        .into_iter()
        .flat_map(|r| [r.ip, Some(r.container), r.remote, r.child])
        .flatten()
        .collect()
}

/// Whether a bundle's colocations apply to a part of it: always to its containers, and to promotable resources inside
/// once roles are assigned.
pub(crate) fn represents(c: &Cluster, bundle: RscIx, part: RscIx) -> bool {
    if bundle == part || replica_of(c, part).is_some_and(|r| r.container == part) {
        return true;
    }
    let inside = bundled(c, bundle).filter(|clone| c.rscs[*clone].traits.promotable);
    match inside {
        Some(clone) if clone == part => c.rscs[clone].placing.choosing_roles,
        Some(clone) => c.top_parent(part, false) == clone && !c.rscs[part].placing.unassigned,
        None => false,
    }
}

/// Returns the host whose name replaces `#uname` in the address of a connection to a container.
pub(crate) fn remote_address(c: &Cluster, rsc: RscIx) -> Option<NodeIx> {
    let replica = replica_of(c, rsc).filter(|r| r.remote == Some(rsc))?;
    let container = replica.container;
    c.rscs[container]
        .assigned
        .or_else(|| c.current_node(container))
}
