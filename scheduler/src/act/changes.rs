//! Detects configuration changes: recurring operations to cancel, and parameters that require a reload or a restart.

use cib::Element;
use indexmap::IndexMap;

use crate::{
    act::{create, recurring, unfencing},
    ledger::{
        actions,
        ordering::{order_action_task, order_task_action},
    },
    model::{Cluster, Kind, NodeIx, RscIx, Task, ar, recall::NodeHistories},
    read::{
        compare::{compare, interval_ms},
        failures,
        histories::{self, word},
    },
};

/// Compares the history of every active resource with its configuration.
pub(crate) fn check(c: &mut Cluster) {
    let cib = c.cib;
    let Some(status) = cib.child("status") else {
        return;
    };
    let others = others_by_name(c);
    for state in status.children_named("node_state") {
        let Some(node) = state.id().and_then(|id| c.node_ids.get(id)).copied() else {
            continue;
        };
        if !c.can_run(node) && !c.nodes[node].maintenance {
            continue;
        }
        let Some(resources) = histories::histories_in(state) else {
            continue;
        };
        let key = state.id().unwrap_or("");
        let known = c.recall.as_mut().and_then(|r| r.histories.remove(key));
        match known {
            Some(mut known) if known.are_of(resources) => {
                check_known(c, node, &mut known, &others);
                if let Some(recall) = &mut c.recall {
                    recall.histories.insert(key.to_owned(), known);
                }
            }
            _ => {
                for xml in resources.children().filter(|x| x.is(word::LRM_RESOURCE)) {
                    check_history(c, node, xml, &others);
                }
            }
        }
    }
}

/// Compares the histories of a node, except those for which this is known to have no effect.
fn check_known(c: &mut Cluster, node: NodeIx, known: &mut NodeHistories, others: &ByName) {
    let skipped = c.recall.as_ref().and_then(|recall| recall.skipped.as_ref());
    for at in known.to_look_at(skipped) {
        let Some(history) = known.get_mut(at) else {
            continue;
        };
        if history.is_settled(c, node) {
            continue;
        }
        let found = check_history(c, node, &history.xml, others);
        if found != Found::Changes && history.resource().is_some() {
            history.settle(c, node, found == Found::Same);
            known.learnt();
        }
    }
}

/// The result of comparing a history with the configuration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// There was nothing to compare.
    Nothing,
    /// The operations match the configuration.
    Same,
    Changes,
}

/// Compares a history with all resources it may belong to.
fn check_history(c: &mut Cluster, node: NodeIx, xml: &Element, others: &ByName) -> Found {
    let mut found = Found::Nothing;
    for rsc in named(c, xml, others) {
        // A resource without operations has no history.
        if concerns(c, rsc, node, xml) && xml.children().any(|x| x.is(word::LRM_RSC_OP)) {
            let changed = check_resource(c, rsc, node, xml);
            if changed {
                found = Found::Changes;
            } else if found == Found::Nothing {
                found = Found::Same;
            }
        }
    }
    found
}

/// Whether a history needs comparing. Most belong to unchanged resources that are not running there.
fn concerns(c: &Cluster, rsc: RscIx, node: NodeIx, xml: &Element) -> bool {
    let r = &c.rscs[rsc];
    r.is_removed() || r.running_on.contains(&node) || agent_changed(c, rsc, xml)
}

/// Resources by names.
type ByName = IndexMap<String, Vec<RscIx>>;

/// Finds primitives whose name differs from their key in the table of ids: those with another name in histories, and
/// those whose id now refers to another resource.
fn others_by_name(c: &Cluster) -> ByName {
    let mut out = ByName::new();
    for (ix, r) in c.rscs.indexed() {
        if r.kind != Kind::Primitive {
            continue;
        }
        if c.rsc_ids.get(&r.id) != Some(&ix) {
            out.entry(r.id.clone()).or_default().push(ix);
        }
        if let Some(name) = r.history_id.as_ref().filter(|name| **name != r.id) {
            out.entry(name.clone()).or_default().push(ix);
        }
    }
    out
}

/// Returns the primitives that a history may belong to, in table order.
fn named(c: &Cluster, history: &Element, others: &ByName) -> Vec<RscIx> {
    let Some(id) = history.id() else {
        return Vec::new();
    };
    let own = c.rsc_ids.get(id).copied();
    let own = own.filter(|rsc| c.rscs[*rsc].kind == Kind::Primitive);
    let mut all: Vec<RscIx> = own.into_iter().collect();
    all.extend(others.get(id).into_iter().flatten());
    all.sort_unstable();
    all
}

/// Compares a history with the configuration. Returns whether they differ.
fn check_resource(c: &mut Cluster, rsc: RscIx, node: NodeIx, xml: &Element) -> bool {
    if c.rscs[rsc].is_removed() {
        let top = c.top_parent(rsc, false);
        let anonymous = c.rscs[top].kind == Kind::Clone && !c.rscs[top].traits.unique;
        // A surplus instance shares its name in histories with other instances.
        if !anonymous {
            create::clean_up(c, rsc, node, false);
        }
        return true;
    }
    if !c.rscs[rsc].running_on.contains(&node) {
        if agent_changed(c, rsc, xml) {
            create::clean_up(c, rsc, node, false);
        }
        return true;
    }
    let mut changed = agent_changed(c, rsc, xml);
    if changed {
        unfencing::device_changed(c, rsc, node, "definition changed");
        actions::stop(c, rsc, node, false);
        c.rscs[rsc].due.start_pending = true;
        create::clean_up(c, rsc, node, false);
    }
    for op in histories::live(xml) {
        let name = op.attr("operation").unwrap_or("");
        let interval_ms = interval_ms(op);
        if interval_ms > 0 && (c.rscs[rsc].is_in_maintenance() || c.nodes[node].maintenance) {
            schedule_cancel(c, rsc, node, op, name, interval_ms);
            changed = true;
        } else if interval_ms > 0 && !c.rscs[rsc].managed && is_superseded(op, xml) {
            // The failures of an unmanaged resource are not cleared, so this entry keeps its old parameters for ever.
        } else if (interval_ms > 0
            || matches!(
                name,
                "monitor" | "start" | "promote" | "demote" | "migrate_from"
            ))
            && check_op(c, rsc, node, op, name, interval_ms)
        {
            changed = true;
            if failures::count(c, rsc, node, true).count > 0 {
                // The changed operation may succeed where the old one failed.
                actions::clear_failcount(c, rsc, node, "action definition changed");
            }
        }
    }
    changed
}

/// Whether a history has a later call of the same recurring operation.
fn is_superseded(op: &Element, history: &Element) -> bool {
    let call = |op: &Element| op.attr("call-id").and_then(cib::value::integer);
    history
        .children()
        .any(|other| interval_ms(other) == interval_ms(op) && call(other) > call(op))
}

fn agent_changed(c: &Cluster, rsc: RscIx, xml: &Element) -> bool {
    let r = &c.rscs[rsc];
    xml.get(word::TYPE).is_some_and(|v| v != &*r.agent)
        || xml.get(word::CLASS).is_some_and(|v| v != &*r.class)
        || xml.get(word::PROVIDER) != r.provider.as_deref()
}

fn schedule_cancel(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    op: &Element,
    name: &str,
    interval_ms: u32,
) {
    let cancel = recurring::cancel(c, rsc, name, interval_ms, node);
    let call = op.attr("call-id").unwrap_or("").to_owned();
    // The latest call id in the history.
    let extra = &mut c.acts[cancel].extra;
    extra.retain(|(name, _)| *name != "call_id");
    extra.push(("call_id", call));
    // A stop cancels the operation anyway.
    order_task_action(c, rsc, Task::Stop, cancel, ar::ORDERED);
}

/// Compares one operation with the configuration. Returns whether it changed.
fn check_op(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    op: &Element,
    name: &str,
    interval_ms: u32,
) -> bool {
    if interval_ms > 0 && actions::find_op(c, rsc, name, interval_ms, false).is_none() {
        if c.options.cancel_removed {
            schedule_cancel(c, rsc, node, op, name, interval_ms);
        }
        return true;
    }
    let expired = c.rscs[rsc].monitors_to_renew.iter();
    let mut expired = expired.filter(|(n, id)| *n == node && Some(id.as_str()) == op.id());
    if expired.next().is_some() {
        force(c, rsc, Task::parse(name), interval_ms);
        return true;
    }
    let Some(d) = compare(c, rsc, node, op, name, interval_ms) else {
        return false;
    };
    // Changed parameters take effect with a start, whichever operation ran last: probing or promoting again is not
    // enough.
    let task = match interval_ms {
        0 => Task::Start,
        _ => Task::parse(name),
    };
    let changed = |c: &mut Cluster, what| unfencing::device_changed(c, rsc, node, what);
    if d.restart_changed {
        changed(c, "parameters changed");
        force(c, rsc, task, interval_ms);
    } else if !d.all_changed {
        return false;
    } else if interval_ms > 0 {
        changed(c, "parameters changed (reschedule)");
        let ix = actions::action(c, rsc, task, interval_ms, Some(node), true);
        c.acts[ix].reschedule = true;
    } else if d.reloadable {
        changed(c, "parameters changed (reload)");
        reload(c, rsc, node);
    } else {
        changed(c, "parameters changed");
        // Parameters that cannot be reloaded require a restart, even if the last operation was a promotion.
        force(c, rsc, Task::Start, 0);
    }
    true
}

/// Schedules running an operation again, wherever the resource will be.
fn force(c: &mut Cluster, rsc: RscIx, task: Task, interval_ms: u32) {
    let ix = actions::action(c, rsc, task, interval_ms, None, false);
    actions::set_reason(c, ix, "resource definition change", true);
}

fn reload(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    let r = &c.rscs[rsc];
    if !r.managed || r.running_on.len() > 1 || r.has_failed() || r.due.reload {
        return;
    }
    if c.nodes[node].unclean || !c.nodes[node].online {
        return;
    }
    if c.rscs[rsc].due.start_pending {
        // It is unknown with which parameters the pending start runs.
        actions::stop(c, rsc, node, false);
        return;
    }
    c.rscs[rsc].due.reload = true;
    let ix = actions::action(c, rsc, Task::ReloadAgent, 0, Some(node), false);
    actions::set_reason(c, ix, "resource definition change", false);
    // A start or stop makes the reload unnecessary.
    order_action_task(c, ix, rsc, Task::Stop, ar::ORDERED | ar::THEN_CANCELS_FIRST);
    order_action_task(
        c,
        ix,
        rsc,
        Task::Demote,
        ar::ORDERED | ar::THEN_CANCELS_FIRST,
    );
}
