//! Live migration: moving a resource without stopping it, where possible.

use crate::{
    ledger::{actions, ordering::order_tasks},
    model::{Cluster, NodeIx, Role, RscIx, Task, ar},
};

/// Whether a resource can migrate from its current node to its planned one.
pub(crate) fn possible(c: &Cluster, rsc: RscIx, current: Option<NodeIx>) -> bool {
    let r = &c.rscs[rsc];
    let (Some(current), Some(target)) = (current, r.assigned) else {
        return false;
    };
    r.managed
        && !r.has_failed()
        && !r.due.start_pending
        && current != target
        && r.next_role > Role::Stopped
        && (r.running_on.len() <= 1 || r.partial_target.is_some())
        && !c.nodes[current].unclean
        && c.nodes[current].online
        // Source and target agree on a migration through their statuses, which a remote node does not get.
        && [current, target].iter().all(|node| c.nodes[*node].heard.is_none())
        // A machine whose guest does not answer is booted anew.
        && !(c.have_remote && c.rscs.iter().any(|guest| guest.container == Some(rsc) && guest.has_failed()))
        && migratable_here(c, rsc)
}

fn migratable_here(c: &Cluster, rsc: RscIx) -> bool {
    c.rscs[rsc].traits.migratable
}

/// Creates the two halves of a migration. The stop and start remain around them.
pub(crate) fn create(c: &mut Cluster, rsc: RscIx, current: Option<NodeIx>) {
    let (Some(current), Some(target)) = (current, c.rscs[rsc].assigned) else {
        return;
    };
    let start = actions::start(c, rsc, Some(target), true);
    let stop = actions::stop(c, rsc, current, true);
    let partial = c.rscs[rsc].partial_target.is_some();
    let from = actions::action(
        c,
        rsc,
        Task::MigrateFrom,
        0,
        Some(target),
        c.acts[start].optional,
    );
    let to = (!partial).then(|| {
        actions::action(
            c,
            rsc,
            Task::MigrateTo,
            0,
            Some(current),
            c.acts[start].optional,
        )
    });
    let source_name = c.nodes[current].name.clone();
    let target_name = c.nodes[target].name.clone();
    let needs = c.acts[start].needs;
    c.acts[start].migratable = true;
    c.acts[stop].migratable = true;
    c.acts[start].pseudo = true;
    for act in to.into_iter().chain([from]) {
        let a = &mut c.acts[act];
        a.migratable = true;
        a.extra.push(("migrate_source", source_name.clone()));
        a.extra.push(("migrate_target", target_name.clone()));
    }
    // If only `migrate_from` remains, it has the requirements of the start; otherwise `migrate_to` has them.
    c.acts[to.unwrap_or(from)].needs = needs;
    if let Some(to) = to {
        if !c.rscs[rsc].is_connection() {
            c.acts[to].extra.push(("record_pending", "true".to_owned()));
        }
        order_tasks(c, rsc, Task::Monitor, rsc, Task::MigrateTo, ar::ORDERED);
        order_tasks(
            c,
            rsc,
            Task::MigrateTo,
            rsc,
            Task::MigrateFrom,
            ar::ORDERED | ar::UNMIGRATABLE_THEN_BLOCKS,
        );
    } else {
        order_tasks(c, rsc, Task::Monitor, rsc, Task::MigrateFrom, ar::ORDERED);
    }
    order_tasks(
        c,
        rsc,
        Task::MigrateFrom,
        rsc,
        Task::Stop,
        ar::ORDERED | ar::UNMIGRATABLE_THEN_BLOCKS,
    );
    order_tasks(
        c,
        rsc,
        Task::MigrateFrom,
        rsc,
        Task::Start,
        ar::ORDERED | ar::UNMIGRATABLE_THEN_BLOCKS | ar::FIRST_ELSE_THEN,
    );
}
