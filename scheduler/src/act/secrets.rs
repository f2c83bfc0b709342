//! Suppresses probes and monitors on a remote node if they would be the only reason to send a resource's secrets to that node (safety.md, 44).
//!
//! Tools delete a resource in steps: they disable it, delete its constraints, and then delete the resource. So a disabled resource may have
//! lost the ban that kept its password away from a remote node. A disabled resource starts nowhere, so its probe can wait until it is
//! enabled again.

use std::collections::BTreeMap;

use cib::{options::resource, secrets::is_guarded};

use crate::{
    act::probes,
    ledger::{actions::read_op_meta, params},
    model::{Cluster, NodeIx, Role, RscIx},
};

/// Returns whether the probe of a primitive on a remote node must wait until the primitive is enabled. That is so if the primitive is
/// disabled (`target-role=Stopped`), and the probe would send one of its secrets to that node.
pub(crate) fn must_defer_probe_until_enabled(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    let is_disabled = r.traits.has_target_role
        && resource::TARGET_ROLE.text(&r.meta).and_then(Role::parse) == Some(Role::Stopped);
    is_disabled && would_disclose_secret_to_remote_node(c, rsc, node)
}

/// Returns whether a recurring monitor for the role Stopped must not be started on a remote node. That is so if the monitor would send a
/// secret to the node, and the primitive is disabled or may not be probed there.
pub(crate) fn must_skip_stopped_role_monitor(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    must_defer_probe_until_enabled(c, rsc, node)
        || !probes::is_permitted(c, rsc, node) && would_disclose_secret_to_remote_node(c, rsc, node)
}

/// Returns whether running an operation of the primitive on `node` would disclose a secret. That is so if the node is a remote node, the
/// primitive is not already active there, and the primitive or one of its operations has a secret.
fn would_disclose_secret_to_remote_node(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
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
