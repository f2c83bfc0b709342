//! Promotes a successor before other copies are stopped, if their agent makes that safe. A stop may take as long as a snapshot.
//!
//! The stops come after the promotion, and not beside it, because a stop in progress would hold up whatever a new decision plans.

use cib::agents::Capability;

use crate::{
    ledger::ordering::order_tasks,
    model::{Cluster, End, RscIx, Task, ar},
};

/// Whether [`order`] decides between the stops and the promotion of this clone.
pub(super) fn is_possible(c: &Cluster, clone: RscIx) -> bool {
    c.instances_have(clone, Capability::HandsOverInDemotion)
}

/// Orders the stops and the promotion of such a clone. Returns whether the stops come last.
pub(super) fn order(c: &mut Cluster, clone: RscIx, promotes_without_starts: bool) -> bool {
    if !is_possible(c, clone) {
        return false;
    }
    let stops_last = promotes_without_starts && is_orderly(c, clone) && !is_entangled(c, clone);
    let (first, then) = match stops_last {
        true => (Task::Promoted, Task::Stop),
        false => (Task::Stopped, Task::Promote),
    };
    order_tasks(c, clone, first, clone, then, ar::ORDERED);
    stops_last
}

/// Whether all instances are sound. Only its stop or a fencing shows that any other takes no writes.
fn is_orderly(c: &Cluster, clone: RscIx) -> bool {
    let mut instances = c.rscs[clone].children.iter().map(|it| &c.rscs[*it]);
    instances.all(|it| {
        let mut nodes = it.running_on.iter();
        !it.has_failed() && nodes.len() <= 1 && nodes.all(|node| c.clean_online(*node))
    })
}

/// Whether constraints could lead from its stop to its promotion, so that the opposite order would close a loop.
fn is_entangled(c: &Cluster, clone: RscIx) -> bool {
    let is = |end: &End, tasks: &[Task]| {
        let is_own = |rsc| rsc == clone || c.clone_of(rsc) == Some(clone);
        end.rsc.is_some_and(is_own) && tasks.contains(&end.task)
    };
    let mut configured = c.orderings.iter().take(c.configured_orderings);
    configured.any(|it| {
        is(&it.first, &[Task::Stop, Task::Stopped]) || is(&it.then, &[Task::Start, Task::Promote])
    })
}
