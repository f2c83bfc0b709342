//! Turns orderings into edges between actions, and propagates along them which actions are required or cannot run,
//! until nothing changes.

mod flags;
mod update;

use crate::{
    act::probes,
    ledger::{
        actions,
        ordering::{actions_for, find_actions, order_actions, task_end},
    },
    model::{ActIx, Cluster, End, Ordering, Relation, Role, RscIx, Task, ar},
    place::routes,
    settle::update::Updater,
};

/// Applies all orderings: first the edges, then their consequences.
pub(crate) fn apply_all(c: &mut Cluster) {
    let mut all = std::mem::take(&mut c.orderings);
    for (at, ordering) in all.iter().enumerate() {
        let is_configured = at < c.configured_orderings;
        let spared = is_configured.then(|| routes::without_restart(c, ordering));
        apply_one(c, spared.flatten().as_ref().unwrap_or(ordering));
    }
    let mut extras = Vec::new();
    let migratable = c.rscs.iter().any(|r| r.traits.migratable);
    for ordering in all.iter().filter(|_| migratable) {
        for extra in for_migrations(c, ordering) {
            let exists = |c: &Cluster, end: &End| {
                end.rsc
                    .is_some_and(|r| actions_for(c, r, end.task, 0).next().is_some())
            };
            if exists(c, &extra.first) && exists(c, &extra.then) {
                apply_one(c, &extra);
                extras.push(extra);
            }
        }
    }
    all.append(&mut extras);
    c.orderings = all;
    let mut updater = Updater::default();
    updater.block_all_dependents(c);
    probes::order(c);
    updater.update_all(c);
    flags::settle(c);
}

/// Returns the orderings of migrations that follow from an ordering of starts and stops.
fn for_migrations(c: &Cluster, o: &Ordering) -> Vec<Ordering> {
    let (Some(first), Some(then)) = (o.first.rsc, o.then.rsc) else {
        return Vec::new();
    };
    if first == then || !c.rscs[then].traits.migratable {
        return Vec::new();
    }
    if is_parent(c, first, then) || is_parent(c, then, first) {
        return Vec::new();
    }
    let mut flags = o.flags;
    let both = c.rscs[first].traits.migratable;
    let make = |a: Task, b: Task, flags: Relation| Ordering {
        first: task_end(first, a),
        then: task_end(then, b),
        flags,
    };
    let partial = c.rscs[then].partial_target.is_some();
    let mut out = Vec::new();
    let task = |end: &End| end.act.map_or(end.task, |act| c.acts[act].task);
    match (task(&o.first), task(&o.then)) {
        (Task::Start, Task::Start) => {
            if both {
                out.push(make(Task::MigrateFrom, Task::MigrateTo, flags));
                flags |= ar::IF_FIRST_UNMIGRATABLE;
            }
            out.push(make(Task::Start, Task::MigrateTo, flags));
        }
        (Task::Stop, Task::Stop) => {
            if both {
                flags |= ar::IF_FIRST_UNMIGRATABLE;
            }
            out.push(make(Task::Stop, Task::MigrateTo, flags));
            if partial {
                out.push(make(Task::Stop, Task::MigrateFrom, flags));
            }
        }
        (Task::Promote, Task::Start) => out.push(make(Task::Promote, Task::MigrateTo, flags)),
        (Task::Demote, Task::Stop) => {
            out.push(make(Task::Demote, Task::MigrateTo, flags));
            if partial {
                out.push(make(Task::Demote, Task::MigrateFrom, flags));
            }
        }
        _ => {}
    }
    out
}

fn apply_one(c: &mut Cluster, o: &Ordering) {
    match (o.first.rsc, o.first.act) {
        (Some(rsc), None) => {
            let mut firsts = find_actions(c, rsc, o.first.task, o.first.interval_ms);
            if firsts.is_empty() {
                if o.then.rsc == Some(rsc) {
                    return;
                }
                let state = c.state(rsc, true);
                if o.first.task == Task::Stop && state <= Role::Stopped {
                    return;
                }
                if o.first.task == Task::Demote && state == Role::Unpromoted {
                    return;
                }
                firsts.push(actions::action(
                    c,
                    rsc,
                    o.first.task,
                    o.first.interval_ms,
                    None,
                    true,
                ));
            }
            for first in firsts {
                order_then(c, Some(first), o);
            }
        }
        (_, Some(first)) => order_then(c, Some(first), o),
        (None, None) => order_then(c, None, o),
    }
}

fn order_then(c: &mut Cluster, first: Option<ActIx>, o: &Ordering) {
    let thens = match (o.then.act, o.then.rsc) {
        (Some(act), _) => [act].into(),
        (None, Some(rsc)) => find_actions(c, rsc, o.then.task, o.then.interval_ms),
        _ => return,
    };
    let mut flags = o.flags;
    if let (Some(first), Some(rsc)) = (first, o.then.rsc) {
        let dangling = c.acts[first].rsc == Some(rsc)
            && c.acts[first].task == Task::Stop
            && is_dangling(c, first);
        if dangling {
            flags.remove(ar::FIRST_IMPLIES_THEN);
        }
    }
    for then in thens {
        match first {
            Some(first) => {
                order_actions(c, first, then, flags);
            }
            None => c.acts[then].runnable = false,
        }
    }
}

fn is_dangling(c: &Cluster, act: ActIx) -> bool {
    let a = &c.acts[act];
    match (a.rsc, a.node) {
        (Some(rsc), Some(node)) => c.rscs[rsc].dangling_migrations.contains(&node),
        _ => false,
    }
}

/// Whether `parent` contains `child`, directly or indirectly.
fn is_parent(c: &Cluster, parent: RscIx, child: RscIx) -> bool {
    let mut at = c.rscs[child].parent;
    while let Some(ix) = at {
        if ix == parent {
            return true;
        }
        at = c.rscs[ix].parent;
    }
    false
}

/// Returns the operation that a completion belongs to.
pub(crate) fn original_task(task: Task) -> Task {
    match task {
        Task::Running => Task::Start,
        Task::Stopped => Task::Stop,
        Task::Promoted => Task::Promote,
        Task::Demoted => Task::Demote,
        other => other,
    }
}
