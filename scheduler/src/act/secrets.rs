//! Keeps operations that would only look for a resource off a remote node that has no other use for its secrets (safety.md, 44).
//!
//! Tools delete a resource in steps: they disable it, delete its constraints, and then delete it. So a disabled resource may have
//! lost the ban that kept its password from a remote node. It starts nowhere, so its probe can wait until it is enabled.

use std::collections::BTreeMap;

use cib::{options::resource, secrets::is_guarded};

use crate::{
    act::probes,
    ledger::{actions::read_op_meta, params},
    model::{Cluster, NodeIx, Role, RscIx},
};

/// Whether a primitive is not looked for on a remote node until it is enabled.
pub(crate) fn waits_until_enabled(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    let is_disabled = r.traits.has_target_role
        && resource::TARGET_ROLE.text(&r.meta).and_then(Role::parse) == Some(Role::Stopped);
    is_disabled && would_be_disclosed(c, rsc, node)
}

/// Whether the monitor of a stopped primitive must not begin on a remote node, because a probe must not run there either.
pub(crate) fn forbid_monitor(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    waits_until_enabled(c, rsc, node)
        || !probes::is_permitted(c, rsc, node) && would_be_disclosed(c, rsc, node)
}

/// Whether an operation would give a secret to a remote node on which the primitive is not active.
fn would_be_disclosed(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    let is_active = r.running_on.contains(&node) || r.pending_node == Some(node);
    if !c.is_remote_node(node) || is_active {
        return false;
    }
    let has_secret =
        |values: &BTreeMap<String, String>| values.iter().any(|it| is_guarded(it.0, it.1));
    has_secret(&params::params(c, rsc, Some(node))) || of_operations(c, rsc).iter().any(has_secret)
}

/// The parameters and options of a resource's operations, and the defaults of those that every resource has.
pub(crate) fn of_operations(c: &mut Cluster, rsc: RscIx) -> Vec<BTreeMap<String, String>> {
    let ops = c.rscs[rsc].ops.clone();
    let configured = ops.iter().enumerate();
    let configured = configured.map(|(at, op)| (Some(at), op.name.as_str(), op.interval_ms));
    let usual = ["monitor", "start", "stop"].map(|name| (None, name, 0));
    let read = configured
        .chain(usual)
        .map(|(at, name, interval_ms)| read_op_meta(c, rsc, at, name, interval_ms));
    read.flat_map(|it| [it.params, it.meta]).collect()
}
