//! Determines from the histories of two nodes where a migrating resource is.
//!
//! A migration consists of `migrate_to` on the source, `migrate_from` on the target and `stop` on the source. After the
//! first step alone it is partial. After the first two it is dangling: the resource must still be stopped on the
//! source.

use cib::{Element, value};

use crate::{
    model::{Cluster, Failed, NodeIx, Role, RscIx},
    read::histories::{Entry, exec, is_ours, newer, state::add_running, transition},
};

// Each half of a migration stays in a history until the next migration between the same nodes. A half that was
// scheduled before the other half belongs to an earlier migration.

/// `migrate_to` succeeded on `source`.
pub(crate) fn to_success(c: &mut Cluster, rsc: RscIx, source: NodeIx, entry: &Entry) {
    let Some((source_name, target_name)) = names(entry.xml) else {
        return;
    };
    let source_newer = non_monitor_after(c, rsc, source_name, entry.xml, true);
    let from = find_op(c, rsc, "migrate_from", target_name, Some(source_name), None);
    let from = from.filter(|from| belongs(entry.xml, from));
    if from.is_some() && source_newer {
        return;
    }
    let number = |attr: &str, fallback: i64| {
        from.map_or(fallback, |op| {
            op.attr(attr).and_then(value::integer).unwrap_or(fallback)
        })
    };
    let (rc, status) = (number("rc-code", 0), number("op-status", exec::PENDING));
    let target_newer = newer_state(c, rsc, target_name, Some(entry.xml), from);
    if source_newer && (target_newer || is_found_after(c, rsc, target_name, entry.xml)) {
        return;
    }
    if rc == 0 && status == exec::DONE {
        c.rscs[rsc].is_migration_ours = is_ours(entry.xml);
        return dangles(c, rsc, source);
    }
    c.rscs[rsc].role = Role::Started;
    let target = c.node_names.get(target_name).copied();
    if let Some(target) = target.filter(|t| c.nodes[*t].detached && !target_newer) {
        // The target cannot be queried. The resource may be running there, so assume that it is.
        c.rscs[rsc].managed = false;
        return add_running(c, rsc, target, false);
    }
    let up = target.filter(|t| c.nodes[*t].online);
    let active_on_target = up.filter(|_| !target_newer);
    if status != exec::PENDING {
        match active_on_target {
            Some(target) => add_running(c, rsc, target, true),
            None => unfinished(c, rsc),
        }
        return;
    }
    if up.is_some() && is_left_to_a_probe(c, rsc, target_name, source_newer) {
        // Its history on the target was erased: a probe will find its state.
        return;
    }
    if let Some(target) = active_on_target {
        add_running(c, rsc, target, false);
        let source = c.node_names.get(source_name).copied();
        if let Some(source) = source.filter(|s| c.nodes[*s].online) {
            c.rscs[rsc].partial_target = Some(target);
            c.rscs[rsc].partial_source = Some(source);
            c.rscs[rsc].is_migration_ours = is_ours(entry.xml);
        }
    } else if !source_newer {
        unfinished(c, rsc);
    }
}

/// `migrate_to` failed on `source`.
pub(crate) fn to_failure(c: &mut Cluster, rsc: RscIx, source: NodeIx, entry: &Entry) {
    let Some((source_name, target_name)) = names(entry.xml) else {
        return;
    };
    c.rscs[rsc].role = Role::Started;
    let from = find_op(
        c,
        rsc,
        "migrate_from",
        target_name,
        Some(source_name),
        Some(0),
    );
    let from = from.filter(|from| belongs(entry.xml, from));
    let source_newer = non_monitor_after(c, rsc, source_name, entry.xml, true);
    let unknown = is_left_to_a_probe(c, rsc, target_name, source_newer);
    if !unknown && !newer_state(c, rsc, target_name, Some(entry.xml), from) {
        let target = c.node_names.get(target_name).copied();
        if let Some(target) = target.filter(|t| c.nodes[*t].online) {
            add_running(c, rsc, target, false);
        }
    } else if !source_newer {
        c.rscs[rsc].dangling_migrations.push(source);
    }
}

/// `migrate_from` failed on its target.
pub(crate) fn from_failure(c: &mut Cluster, rsc: RscIx, _target: NodeIx, entry: &Entry) {
    let Some((source_name, target_name)) = names(entry.xml) else {
        return;
    };
    c.rscs[rsc].role = Role::Started;
    let to = find_op(
        c,
        rsc,
        "migrate_to",
        source_name,
        Some(target_name),
        Some(0),
    );
    if !unknown_on(c, rsc, source_name) && !newer_state(c, rsc, source_name, to, Some(entry.xml)) {
        let source = c.node_names.get(source_name).copied();
        if let Some(source) = source.filter(|s| c.nodes[*s].online) {
            add_running(c, rsc, source, true);
        }
    }
}

/// Whether a `migrate_from` belongs to this `migrate_to`. If both were scheduled in one transition it does, regardless
/// of the clocks of the two nodes.
fn belongs(to: &Element, from: &Element) -> bool {
    let ordered_together = transition(to).is_some_and(|t| Some(t) == transition(from));
    ordered_together || !newer(to, from, false).is_gt()
}

fn names(xml: &Element) -> Option<(&str, &str)> {
    Some((xml.attr("migrate_source")?, xml.attr("migrate_target")?))
}

fn dangles(c: &mut Cluster, rsc: RscIx, source: NodeIx) {
    c.rscs[rsc].role = Role::Stopped;
    if !c.rscs[rsc].dangling_migrations.contains(&source) {
        c.rscs[rsc].dangling_migrations.push(source);
    }
}

/// Marks a migration whose other node was lost: the resource must be stopped everywhere and is not migrated.
fn unfinished(c: &mut Cluster, rsc: RscIx) {
    let r = &mut c.rscs[rsc];
    r.fail(Failed::NeedsStop);
    r.traits.migratable = false;
}

/// Returns the entries of a resource's history on the named node.
fn history<'a>(c: &Cluster<'a>, rsc: RscIx, node: &str) -> Vec<&'a Element> {
    let id = c.history_id(rsc);
    let cib = c.cib;
    cib.child("status")
        .into_iter()
        .flat_map(|status| status.children_named("node_state"))
        .filter(|state| state.attr("uname") == Some(node))
        .filter_map(|state| state.child("lrm")?.child("lrm_resources"))
        .flat_map(|resources| resources.children_named("lrm_resource"))
        .filter(|resource| resource.id() == Some(id))
        .flat_map(|resource| resource.children_named("lrm_rsc_op"))
        .collect()
}

/// Finds a completed operation in a node's history that belongs to a migration from or to `other`.
fn find_op<'a>(
    c: &Cluster<'a>,
    rsc: RscIx,
    operation: &str,
    node: &str,
    other: Option<&str>,
    wanted_rc: Option<i64>,
) -> Option<&'a Element> {
    let other_attr = match operation {
        "migrate_to" => "migrate_target",
        _ => "migrate_source",
    };
    let found = history(c, rsc, node).into_iter().find(|op| {
        op.attr("operation") == Some(operation)
            && other.is_none_or(|other| op.attr(other_attr) == Some(other))
    })?;
    let number = |attr: &str| found.attr(attr).and_then(value::integer);
    let fits = wanted_rc
        .is_none_or(|rc| number("rc-code") == Some(rc) && number("op-status") == Some(exec::DONE));
    fits.then_some(found)
}

/// Whether a migration says nothing about its target, because the resource has no history there. Without probes, no
/// history is the normal state of a target: then the migration counts until something else has happened on its source.
fn is_left_to_a_probe(c: &Cluster, rsc: RscIx, target: &str, source_newer: bool) -> bool {
    unknown_on(c, rsc, target) && (c.options.probes || source_newer)
}

/// Whether a resource has no completed operation on a node.
fn unknown_on(c: &Cluster, rsc: RscIx, node: &str) -> bool {
    !history(c, rsc, node)
        .iter()
        .any(|op| op.attr("rc-code") != Some("193"))
}

/// Whether an operation other than a monitor ran on a node after an entry.
fn non_monitor_after(c: &Cluster, rsc: RscIx, node: &str, than: &Element, same_node: bool) -> bool {
    history(c, rsc, node).into_iter().any(|op| {
        let counts = matches!(
            op.attr("operation"),
            Some("start" | "stop" | "migrate_to" | "migrate_from")
        );
        counts && !std::ptr::eq(op, than) && newer(op, than, same_node).is_gt()
    })
}

/// Whether the state of the resource on a node was determined after a migration.
fn newer_state(
    c: &Cluster,
    rsc: RscIx,
    node: &str,
    to: Option<&Element>,
    from: Option<&Element>,
) -> bool {
    let Some(any) = to.or(from) else {
        return false;
    };
    let at_source = any.attr("migrate_source") == Some(node);
    // The half that ran on the same node can be compared by its position in that history.
    let (preferred, other) = if at_source { (to, from) } else { (from, to) };
    let (than, same_node) = match (preferred, other) {
        (Some(than), _) => (than, true),
        (None, Some(than)) => (than, false),
        (None, None) => return false,
    };
    if non_monitor_after(c, rsc, node, than, same_node) {
        return true;
    }
    history(c, rsc, node)
        .into_iter()
        .find(|op| {
            op.attr("operation") == Some("monitor")
                && op.attr("rc-code") == Some("7")
                && op.attr("op-status") == Some("0")
        })
        .is_some_and(|monitor| looked_after(monitor, than, same_node))
}

/// Whether a probe found the resource running on a node after another node's `migrate_to`. A clean-up erases the
/// `migrate_from` and leaves such a probe: that migration is not partial, it was over long ago.
fn is_found_after(c: &Cluster, rsc: RscIx, node: &str, to: &Element) -> bool {
    history(c, rsc, node).into_iter().any(|op| {
        op.attr("operation") == Some("monitor")
            && op.attr("interval") == Some("0")
            && op.attr("rc-code") == Some("0")
            && op.attr("op-status") == Some("0")
            && looked_after(op, to, false)
    })
}

/// Whether a monitor's result is newer than half of a migration. A probe scheduled in the same transition ran first,
/// regardless of the clocks of the two nodes.
fn looked_after(monitor: &Element, than: &Element, same_node: bool) -> bool {
    let is_probe = monitor.attr("interval") == Some("0");
    let ordered_together = transition(monitor).is_some_and(|t| Some(t) == transition(than));
    !(is_probe && ordered_together) && newer(monitor, than, same_node).is_gt()
}
