//! The notifications of an operation that no transition has sent: its coordinator was replaced, or a fencing has implied it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Lists, add_keys, keys, list_state, shown_id};
use crate::{
    ledger::{actions, ordering::order_actions},
    model::{ActIx, Cluster, NodeIx, Role, RscIx, Task, ar},
    value::{names::base_name, score::INFINITY},
};

/// The element of `<status>` that names such an operation, by its attributes `resource`, `node` and `operation`. With
/// `before="true"`, the notification before the operation is owed too.
pub const UNANNOUNCED: &str = "unannounced";

/// The operations of a clone, in the order in which a transition has them.
const IN_ORDER: [Task; 4] = [Task::Demote, Task::Stop, Task::Start, Task::Promote];

/// The instances that one kind of operation has changed.
#[derive(Default)]
struct Changed {
    places: BTreeSet<(RscIx, NodeIx)>,
    is_unwarned: bool,
}

/// Tells the running instances of each clone about the operations that have succeeded without a notification.
pub(super) fn create_all(c: &mut Cluster) {
    let mut changes: BTreeMap<RscIx, BTreeMap<Task, Changed>> = BTreeMap::new();
    let marks = c.cib.child("status").into_iter();
    for mark in marks.flat_map(|status| status.children_named(UNANNOUNCED)) {
        let text = |name: &str| mark.attr(name).unwrap_or_default();
        let task = Task::parse(text("operation"));
        if let Some(node) = c.node_names.get(text("node")).copied()
            && let Some(rsc) = changed_instance(c, text("resource"), node, task)
            && let Some(clone) = c.clone_of(rsc).filter(|it| c.rscs[*it].traits.notify)
        {
            let changed = changes.entry(clone).or_default().entry(task).or_default();
            changed.places.insert((rsc, node));
            changed.is_unwarned |= text("before") == "true";
        }
    }
    for (clone, changes) in changes {
        let mut earlier = Vec::new();
        for (task, changed) in IN_ORDER.iter().filter_map(|it| changes.get_key_value(it)) {
            for when in changed
                .is_unwarned
                .then_some("pre")
                .into_iter()
                .chain(["post"])
            {
                let round = announce(c, clone, (when, *task), &changed.places);
                for first in earlier {
                    for then in &round {
                        order_actions(c, first, *then, ar::ORDERED);
                    }
                }
                earlier = round;
            }
        }
    }
}

/// The instance that is in the state to which an operation on a node leads, if there is one.
fn changed_instance(c: &Cluster, name: &str, node: NodeIx, task: Task) -> Option<RscIx> {
    let is_named = |rsc: &RscIx| c.rscs[*rsc].id == name || base_name(&c.rscs[*rsc].id) == name;
    let mut instances = c.rscs.indices().filter(is_named);
    let mut all = c.rscs.indices().filter(is_named);
    let here = all.find(|rsc| c.rscs[*rsc].running_on.contains(&node));
    let is_in = |role: Role| move |rsc: &RscIx| c.rscs[*rsc].role == role;
    let here_online = here.filter(|_| c.clean_online(node));
    let healthy = here_online.filter(|rsc| !c.rscs[*rsc].has_failed());
    match task {
        Task::Start => healthy,
        Task::Promote => healthy.filter(is_in(Role::Promoted)),
        // The recovery of a failed primary begins with a demotion, after which the instance still counts as failed.
        Task::Demote if here.is_some() => here_online.filter(is_in(Role::Unpromoted)),
        Task::Demote | Task::Stop if here.is_none() => {
            instances.find(|rsc| c.rscs[*rsc].running_on.is_empty())
        }
        _ => None,
    }
}

/// Creates one round of notifications.
fn announce(
    c: &mut Cluster,
    clone: RscIx,
    (when, task): (&str, Task),
    changed: &BTreeSet<(RscIx, NodeIx)>,
) -> Vec<ActIx> {
    let (name, mut round) = (task.text(), Vec::new());
    let mut values = keys(c, clone, &lists_before(c, clone, task, changed));
    values.push(("notify_type", when.to_owned()));
    values.push(("notify_operation", name.to_owned()));
    for rsc in c.primitives(clone) {
        for node in c.rscs[rsc].running_on.clone() {
            let is_out = c.rscs[rsc].has_failed() && !changed.contains(&(rsc, node));
            if !c.clean_online(node) || is_out || c.rscs[rsc].due.replica_stop_pending {
                continue;
            }
            // The same decision may have the usual notification after another change of this kind.
            let key = format!("{}_overdue_{when}_notify_{name}_0", c.rscs[rsc].id);
            let act = actions::keyed_action(c, rsc, Task::Notify, key, Some(node), false);
            add_keys(c, act, &values);
            (c.acts[act].priority, c.acts[act].is_overdue) = (INFINITY, true);
            round.push(act);
        }
    }
    round
}

/// Agents work out the present state from the one before the change, and the change.
fn lists_before(
    c: &Cluster,
    clone: RscIx,
    task: Task,
    changed: &BTreeSet<(RscIx, NodeIx)>,
) -> Lists {
    let role_before = match task {
        Task::Start => Role::Stopped,
        Task::Demote => Role::Promoted,
        _ if c.rscs[clone].traits.promotable => Role::Unpromoted,
        _ => Role::Started,
    };
    let mut lists = Lists::default();
    for rsc in c.primitives(clone) {
        let r = &c.rscs[rsc];
        if changed.iter().all(|(instance, _)| *instance != rsc) {
            let here = r.running_on.first().copied();
            list_state(&mut lists, shown_id(c, rsc), r.role, here);
        }
    }
    for (rsc, node) in changed {
        let instance = (shown_id(c, *rsc), Some(*node));
        list_state(&mut lists, instance.0.clone(), role_before, instance.1);
        lists.lists.entry(task.text()).or_default().push(instance);
    }
    lists.lists.values_mut().for_each(|list| list.sort());
    lists
}
