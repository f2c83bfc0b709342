//! Orderings: those between operations are kept until all actions exist, those between two actions become edges at
//! once.

use smallvec::SmallVec;

use crate::model::{ActIx, Cluster, End, Link, NodeIx, Ordering, Relation, RscIx, Task};

/// Adds an edge between two actions. Returns whether it is new.
pub(crate) fn order_actions(c: &mut Cluster, first: ActIx, then: ActIx, flags: Relation) -> bool {
    if flags.is_empty() || first == then {
        return false;
    }
    if c.acts[first]
        .after
        .iter()
        .any(|l| l.other == then && l.flags.intersects(flags))
    {
        return false;
    }
    c.acts[first].after.push(Link { other: then, flags });
    c.acts[then].before.push(Link {
        other: first,
        flags,
    });
    true
}

pub(crate) fn task_end(rsc: RscIx, task: Task) -> End {
    End {
        rsc: Some(rsc),
        task,
        interval_ms: 0,
        act: None,
    }
}

fn act_end(c: &Cluster, act: ActIx) -> End {
    End {
        rsc: c.acts[act].rsc,
        act: Some(act),
        ..End::default()
    }
}

/// Orders the operations of two resources.
pub(crate) fn order_tasks(
    c: &mut Cluster,
    first: RscIx,
    first_task: Task,
    then: RscIx,
    then_task: Task,
    flags: Relation,
) {
    push(
        c,
        task_end(first, first_task),
        task_end(then, then_task),
        flags,
    );
}

/// Orders a resource's operation before an action.
pub(crate) fn order_task_action(
    c: &mut Cluster,
    first: RscIx,
    first_task: Task,
    then: ActIx,
    flags: Relation,
) {
    let end = act_end(c, then);
    push(c, task_end(first, first_task), end, flags);
}

/// Orders an action before a resource's operation.
pub(crate) fn order_action_task(
    c: &mut Cluster,
    first: ActIx,
    then: RscIx,
    then_task: Task,
    flags: Relation,
) {
    let end = act_end(c, first);
    push(c, end, task_end(then, then_task), flags);
}

fn push(c: &mut Cluster, first: End, then: End, flags: Relation) {
    c.orderings.push(Ordering { first, then, flags });
}

/// A short list of actions: a resource rarely has more than one of a kind.
pub(crate) type Acts = SmallVec<ActIx, 4>;

/// Returns the actions of a resource for an operation.
pub(crate) fn find_actions(c: &Cluster, rsc: RscIx, task: Task, interval_ms: u32) -> Acts {
    actions_for(c, rsc, task, interval_ms).collect()
}

/// Like [`find_actions`], as an iterator.
pub(crate) fn actions_for(
    c: &Cluster,
    rsc: RscIx,
    task: Task,
    interval_ms: u32,
) -> impl Iterator<Item = ActIx> {
    c.rscs[rsc].actions_of(task).filter(move |ix| {
        let a = &c.acts[*ix];
        a.interval_ms == interval_ms && a.key.is_none() && a.name.is_none()
    })
}

/// Returns the newest action of a resource for an operation, on `node` if given.
pub(crate) fn first_action(
    c: &Cluster,
    rsc: RscIx,
    task: Task,
    node: Option<NodeIx>,
) -> Option<ActIx> {
    c.rscs[rsc].actions_of(task).rev().find(|ix| {
        let a = &c.acts[*ix];
        let keyed = a.key.is_some() && !matches!(task, Task::Notify | Task::Notified);
        !keyed && (node.is_none() || a.node == node)
    })
}
