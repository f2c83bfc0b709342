//! Finds what the cluster has given up on: no later decision changes it until an administrator acts.

use std::collections::BTreeSet;

use cib::options::resource;

use crate::{
    model::{Cluster, Kind, Rsc},
    value::names::{SERVICE, base_name},
};

/// Something that waits for an administrator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stuck {
    /// Fencing is enabled, but nothing could fence: no resource starts.
    NoFenceDevice,
    /// A resource is left alone because it has failed, or is active more than once.
    Blocked {
        /// Its name, without an instance number.
        resource: String,
        /// A node on which it is active.
        node: String,
    },
    /// A resource has failed and may not start anywhere, and no person has chosen that its failures expire.
    GivenUp {
        /// Its name, without an instance number.
        resource: String,
    },
    /// A node is in standby because of a failure (`on-fail=standby`).
    Standby {
        /// Its name.
        node: String,
    },
}

/// Looks at a cluster whose resources have been placed.
pub(crate) fn find(c: &Cluster) -> BTreeSet<Stuck> {
    let name = |r: &Rsc| base_name(&r.id).to_owned();
    let primitives = || c.rscs.iter().filter(|r| r.kind == Kind::Primitive);
    let mut stuck = BTreeSet::new();
    if c.options.fencing && !c.have_fence_device && primitives().any(is_wanted) {
        stuck.insert(Stuck::NoFenceDevice);
    }
    for r in primitives().filter(|r| r.blocked && !r.is_in_maintenance()) {
        let is_cause = r.has_failed() || r.running_on.len() > 1;
        let node = r.running_on.first().filter(|_| is_cause);
        stuck.extend(node.map(|node| Stuck::Blocked {
            resource: name(r),
            node: c.nodes[*node].name.clone(),
        }));
    }
    let failed = c.failed_ops.iter().map(|(rsc, ..)| &c.rscs[*rsc]);
    let is_reported = |r: &Rsc| r.failure_timeout_ms == 0 || r.meta.contains_key(SERVICE);
    let lasting = failed.filter(|r| is_reported(r) && is_wanted(r));
    let mut nowhere: BTreeSet<&str> = lasting.map(|r| base_name(&r.id)).collect();
    if !nowhere.is_empty() {
        for r in primitives().filter(|r| r.assigned.is_some() || !r.managed) {
            nowhere.remove(base_name(&r.id));
        }
    }
    stuck.extend(nowhere.into_iter().map(|id| Stuck::GivenUp {
        resource: id.to_owned(),
    }));
    let in_standby = c.nodes.iter().filter(|n| n.standby_onfail && n.online);
    stuck.extend(in_standby.map(|n| Stuck::Standby {
        node: n.name.clone(),
    }));
    stuck
}

/// Whether the cluster is to keep a resource running.
fn is_wanted(r: &Rsc) -> bool {
    let role = resource::TARGET_ROLE.text(&r.meta);
    r.managed && !r.is_removed() && !role.is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}
