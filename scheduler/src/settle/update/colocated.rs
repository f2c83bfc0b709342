//! Blocks what must run together with a resource whose start or promotion cannot run.

use super::Updater;
use crate::{
    ledger::ordering::{find_actions, first_action},
    model::{ActIx, ActReason, Cluster, Colocation, Kind, NodeIx, Role, RscIx, Task},
    place::colocation,
    value::{recursion, score::INFINITY},
};

impl Updater {
    /// If a start or promotion cannot run, blocks the resources that must run with this one.
    pub(super) fn block_dependents(&mut self, c: &mut Cluster, act: ActIx) {
        let a = &c.acts[act];
        if a.runnable || !matches!(a.task, Task::Start | Task::Promote) {
            return;
        }
        let Some(own) = a.rsc else {
            return;
        };
        let (mut rsc, task) = (own, a.task);
        while let Some(parent) = c.rscs[rsc].parent {
            rsc = parent;
        }
        // A collection blocks its dependents everywhere only if none of its parts can do what they need.
        let fails = |part: &RscIx| {
            first_action(c, *part, task, None).is_some_and(|ix| !c.acts[ix].runnable)
        };
        let is_everywhere = c.rscs[rsc].children.iter().all(fails);
        if !is_everywhere && (c.rscs[rsc].kind != Kind::Clone || a.optional) {
            return;
        }
        for ix in colocation::bound_to(c, rsc) {
            let col = &c.colocations[ix];
            let bears = (col.primary_role == Role::Promoted) == (task == Task::Promote);
            if col.score < INFINITY || !bears {
                continue;
            }
            let blocked = if col.dependent_role == Role::Promoted {
                Task::Promote
            } else {
                Task::Start
            };
            let nodes = (!is_everywhere).then(|| unserved(c, col, rsc, task));
            let dependent = col.dependent;
            recursion::step(|| self.mark_blocked(c, dependent, own, blocked, nodes.as_deref()));
        }
    }

    /// Blocks an operation of a resource on these nodes, or everywhere.
    fn mark_blocked(
        &mut self,
        c: &mut Cluster,
        rsc: RscIx,
        because: RscIx,
        task: Task,
        nodes: Option<&[NodeIx]>,
    ) {
        for act in find_actions(c, rsc, task, 0) {
            let a = &c.acts[act];
            let is_there = |nodes: &[NodeIx]| a.node.is_some_and(|node| nodes.contains(&node));
            if a.runnable && nodes.is_none_or(is_there) {
                c.acts[act].runnable = false;
                c.acts[act]
                    .reason
                    .get_or_insert(ActReason::Colocation(because));
                self.block_dependents(c, act);
                self.at_once(c, vec![act]);
                self.changed_indirectly.insert(act);
            }
        }
        for at in 0..c.rscs[rsc].children.len() {
            self.mark_blocked(c, c.rscs[rsc].children[at], because, task, nodes);
        }
    }
}

/// The nodes on which a dependent would be beside instances of a clone, none of which can be started or promoted.
fn unserved(c: &Cluster, col: &Colocation, clone: RscIx, task: Task) -> Vec<NodeIx> {
    let instances = c.rscs[clone].children.iter().filter_map(|instance| {
        let parts = c.primitives(*instance);
        let actions = parts.iter().map(|part| first_action(c, *part, task, None));
        let actions = Vec::from_iter(actions.flatten().map(|ix| &c.acts[ix]));
        let node = actions.first()?.node?;
        let is_blocked = actions.iter().any(|a| !a.runnable && !a.optional);
        let value = colocation::attribute(c, node, &col.attribute, clone);
        Some((value, is_blocked))
    });
    let instances = Vec::from_iter(instances);
    let is_unserved = |node: &NodeIx| {
        let value = colocation::attribute(c, *node, &col.attribute, col.dependent);
        instances.contains(&(value, true)) && !instances.contains(&(value, false))
    };
    c.node_order.iter().copied().filter(is_unserved).collect()
}
