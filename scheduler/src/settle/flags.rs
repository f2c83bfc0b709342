//! Whether an action is required and whether it can run, as seen from an edge. For a collection, this follows from the
//! actions of its parts.

use crate::{
    ledger::ordering::first_action,
    model::{ActIx, Cluster, Kind, NodeIx, RscIx, Task, replicas},
    settle::original_task,
};

/// The state of an action as seen from an edge.
#[derive(Clone, Copy)]
pub(crate) struct Flags {
    pub(super) optional: bool,
    pub(super) runnable: bool,
}

/// Returns the state of an action, given the node of the other end.
pub(crate) fn of(c: &mut Cluster, act: ActIx, node: Option<NodeIx>) -> Flags {
    let Some(rsc) = c.acts[act].rsc else {
        return own(c, act);
    };
    let anywhere = of_rsc(c, rsc, act, None);
    if node.is_none() || c.rscs[rsc].kind != Kind::Clone {
        return anywhere;
    }
    let mut flags = of_rsc(c, rsc, act, node);
    // A clone's action can run if any instance can run it, on whatever node.
    flags.runnable |= anywhere.runnable;
    flags
}

fn own(c: &Cluster, act: ActIx) -> Flags {
    Flags {
        optional: c.acts[act].optional,
        runnable: c.acts[act].runnable,
    }
}

/// Returns the state of a resource's action, taking into account what the resource contains.
pub(crate) fn of_rsc(c: &mut Cluster, rsc: RscIx, act: ActIx, node: Option<NodeIx>) -> Flags {
    match c.rscs[rsc].kind {
        Kind::Primitive => own(c, act),
        Kind::Group => of_group(c, rsc, act, node),
        Kind::Clone | Kind::Bundle => of_collective(c, rsc, act, node),
    }
}

/// Returns the operation of the parts that an action of a collection stands for.
pub(crate) fn base_task(c: &Cluster, act: ActIx) -> Task {
    let a = &c.acts[act];
    if !matches!(a.task, Task::Notify | Task::Notified) {
        return original_task(a.task);
    }
    let named = a
        .extra
        .iter()
        .find(|(name, _)| *name == "notify_key_operation");
    named.map_or(a.task, |(_, op)| original_task(Task::parse(op)))
}

/// Updates the actions of clones from their instances once more, after everything else is settled: since the last
/// update, an action may have become required or impossible.
pub(crate) fn settle(c: &mut Cluster) {
    for rsc in c.rscs.indices() {
        if c.rscs[rsc].kind != Kind::Clone {
            continue;
        }
        for at in (0..c.rscs[rsc].actions.len()).rev() {
            of(c, c.rscs[rsc].actions[at], None);
        }
    }
}

/// Returns the instances whose actions an action of a collection stands for: containers are started and stopped, and
/// the resources inside are promoted, demoted and notified.
fn concerned(c: &Cluster, rsc: RscIx, task: Task) -> Vec<RscIx> {
    let inside = matches!(
        task,
        Task::Promote
            | Task::Promoted
            | Task::Demote
            | Task::Demoted
            | Task::Notify
            | Task::Notified
    );
    let child = c.rscs[rsc].bundle.as_ref().and_then(|b| b.child);
    match child.filter(|_| inside) {
        Some(child) => c.rscs[child].children.clone(),
        None => replicas::instances(c, rsc),
    }
}

/// Returns the operation of the instances that an action of a collection stands for. Groups have completions of their
/// own.
pub(crate) fn part_task(c: &Cluster, rsc: RscIx, act: ActIx) -> Task {
    let first = replicas::instances(c, rsc).first().copied();
    let a = &c.acts[act];
    if first.is_none_or(|r| c.rscs[r].kind == Kind::Primitive) {
        return base_task(c, act);
    }
    if !matches!(a.task, Task::Notify | Task::Notified) {
        return a.task;
    }
    let mut extras = a.extra.iter();
    let named = extras.find(|(name, _)| *name == "notify_key_operation");
    named.map_or(a.task, |(_, op)| Task::parse(op))
}

fn of_group(c: &mut Cluster, rsc: RscIx, act: ActIx, node: Option<NodeIx>) -> Flags {
    let mut flags = Flags {
        optional: true,
        runnable: true,
    };
    let task = base_task(c, act);
    for at in 0..c.rscs[rsc].children.len() {
        let member = c.rscs[rsc].children[at];
        let Some(found) = first_action(c, member, task, node) else {
            if !matches!(task, Task::Stop | Task::Demote) {
                flags.runnable = false;
            }
            continue;
        };
        let m = own(c, found);
        if flags.optional && !m.optional {
            flags.optional = false;
            c.acts[act].optional = false;
        }
        if c.acts[act].task != task && flags.runnable && !m.runnable {
            flags.runnable = false;
            c.acts[act].runnable = false;
        }
    }
    flags
}

fn of_collective(c: &mut Cluster, rsc: RscIx, act: ActIx, node: Option<NodeIx>) -> Flags {
    let mut flags = Flags {
        optional: true,
        runnable: true,
    };
    let mut any_runnable = false;
    let task = part_task(c, rsc, act);
    for instance in concerned(c, rsc, c.acts[act].task) {
        let wanted = node.filter(|_| c.rscs[instance].kind == Kind::Primitive);
        let Some(found) = first_action(c, instance, task, wanted) else {
            continue;
        };
        let m = of_rsc(c, instance, found, node);
        if flags.optional && !m.optional {
            flags.optional = false;
            c.acts[act].optional = false;
        }
        any_runnable |= m.runnable;
    }
    if !any_runnable {
        flags.runnable = false;
        if node.is_none() {
            c.acts[act].runnable = false;
        }
    }
    flags
}
