//! Promotes a successor before other copies are stopped, if their agent makes that safe. A stop may take as long as a snapshot.
//!
//! The stops come after the promotion and the new monitors, and not beside them, because a stop in progress holds up whatever a later
//! decision plans for the clone. Without its monitor, a primary would not record which replicas have fallen behind.

use std::collections::BTreeSet;

use cib::agents::Capability;

use crate::{
    ledger::ordering::{first_action, order_actions},
    model::{Act, ActIx, Cluster, RscIx, Task, ar},
};

/// Puts the stops of such clones last. All other edges must exist.
pub(crate) fn order_all(c: &mut Cluster) {
    for clone in c.top.clone() {
        if c.instances_have(clone, Capability::HandsOverInDemotion) && is_orderly(c, clone) {
            put_stops_last(c, clone);
        }
    }
}

/// Whether all instances are sound. Only its stop or a fencing shows that any other takes no writes.
fn is_orderly(c: &Cluster, clone: RscIx) -> bool {
    let mut instances = c.rscs[clone].children.iter().map(|it| &c.rscs[*it]);
    instances.all(|it| {
        let mut nodes = it.running_on.iter();
        it.managed
            && !it.has_failed()
            && nodes.len() <= 1
            && nodes.all(|node| c.clean_online(*node))
    })
}

/// Changes nothing if something else leads from the stops to the promotion, such as a start or a constraint.
fn put_stops_last(c: &mut Cluster, clone: RscIx) {
    let stop = Phase::of(c, clone, Task::Stop, Task::Stopped);
    let promotion = Phase::of(c, clone, Task::Promote, Task::Promoted);
    if stop.first.is_empty() {
        return;
    }
    let instances = c.rscs[clone].children.iter();
    let monitors = instances.flat_map(|it| c.rscs[*it].actions_of(Task::Monitor));
    let monitors = monitors.filter(|it| c.acts[*it].interval_ms > 0 && is_due(&c.acts[*it]));
    let monitors = Vec::from_iter(monitors);
    let freed = [&*promotion.first, &*monitors].concat();
    let is_dropped = |first, then| stop.last.contains(&first) && freed.contains(&then);
    let (mut open, mut later) = (stop.first.clone(), BTreeSet::new());
    while let Some(first) = open.pop() {
        let next = c.acts[first].after.iter().map(|link| link.other);
        let next = next.filter(|then| is_due(&c.acts[*then]) && !is_dropped(first, *then));
        open.extend(next.filter(|then| later.insert(*then)));
    }
    let awaited = [&*promotion.last, &*monitors].concat();
    if awaited.iter().any(|it| later.contains(it)) {
        return;
    }
    for first in &stop.last {
        let links = &mut c.acts[*first].after;
        links.retain(|link| !freed.contains(&link.other));
    }
    for then in &freed {
        let links = &mut c.acts[*then].before;
        links.retain(|link| !stop.last.contains(&link.other));
    }
    for first in awaited {
        for then in &stop.first {
            order_actions(c, first, *then, ar::ORDERED);
        }
    }
}

/// The pseudo-actions with which one kind of change of a clone begins and ends, with those of its notifications.
struct Phase {
    first: Vec<ActIx>,
    last: Vec<ActIx>,
}

impl Phase {
    fn of(c: &Cluster, clone: RscIx, begin: Task, end: Task) -> Self {
        let notices = c.rscs[clone].clone.notices.get(&begin);
        let due = |task, notice: Option<ActIx>| {
            let both = first_action(c, clone, task, None).into_iter().chain(notice);
            both.filter(|it| is_due(&c.acts[*it])).collect()
        };
        Self {
            first: due(begin, notices.and_then(|it| it.pre)),
            last: due(end, notices.map(|it| it.post_done)),
        }
    }
}

/// Whether an action may be in the graph.
fn is_due(act: &Act) -> bool {
    act.runnable && (!act.optional || act.print_always)
}
