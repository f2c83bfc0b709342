//! Bundles. Each replica consists of a container and, as configured, an IP address, a connection that makes the
//! container a guest node, and the resource that runs inside.
//!
//! The parts are ordinary resources. This module handles how they relate to each other and to the bundle as a whole.

use crate::{
    act::{create, probes},
    ledger::ordering::{self, order_tasks},
    model::{
        Cluster, NodeIx, Replica, Role, RscIx, Task, ar,
        replicas::{bundled, replicas},
    },
    read::constraints,
    value::score::INFINITY,
};

/// Adds the orderings within a bundle.
pub(crate) fn internal(c: &mut Cluster, bundle: RscIx) {
    for replica in replicas(c, bundle) {
        internal_replica(c, bundle, &replica);
    }
    let Some(child) = bundled(c, bundle) else {
        return;
    };
    let (begin, done) = (
        ar::THEN_IMPLIES_FIRST_GRAPHED,
        ar::FIRST_IMPLIES_THEN_GRAPHED,
    );
    order_tasks(c, bundle, Task::Start, child, Task::Start, begin);
    order_tasks(c, child, Task::Running, bundle, Task::Running, done);
    order_tasks(c, bundle, Task::Stop, child, Task::Stop, begin);
    order_tasks(c, child, Task::Stopped, bundle, Task::Stopped, done);
    create::internal(c, child);
    if c.rscs[child].traits.promotable {
        create::promotable_restart(c, bundle);
        order_tasks(c, bundle, Task::Demote, child, Task::Demote, begin);
        order_tasks(c, child, Task::Demoted, bundle, Task::Demoted, done);
        order_tasks(c, bundle, Task::Promote, child, Task::Promote, begin);
        order_tasks(c, child, Task::Promoted, bundle, Task::Promoted, done);
    }
}

fn internal_replica(c: &mut Cluster, bundle: RscIx, replica: &Replica) {
    let container = replica.container;
    create::internal(c, container);
    let (begin, done) = (
        ar::THEN_IMPLIES_FIRST_GRAPHED,
        ar::FIRST_IMPLIES_THEN_GRAPHED,
    );
    let blocks = ar::UNRUNNABLE_FIRST_BLOCKS;
    order_tasks(
        c,
        bundle,
        Task::Start,
        container,
        Task::Start,
        blocks | begin,
    );
    if let Some(child) = replica.child {
        order_tasks(c, bundle, Task::Stop, child, Task::Stop, begin);
    }
    order_tasks(c, bundle, Task::Stop, container, Task::Stop, begin);
    order_tasks(c, container, Task::Start, bundle, Task::Running, done);
    order_tasks(c, container, Task::Stop, bundle, Task::Stopped, done);
    if let Some(ip) = replica.ip {
        create::internal(c, ip);
        order_tasks(c, ip, Task::Start, container, Task::Start, blocks);
        order_tasks(
            c,
            container,
            Task::Stop,
            ip,
            Task::Stop,
            ar::THEN_IMPLIES_FIRST,
        );
        let (dependent, primary) = ((ip, Role::Unknown), (container, Role::Unknown));
        let id = "#ip-with-container".into();
        constraints::new(c, &id, None, INFINITY, dependent, primary, true);
    }
    if let Some(remote) = replica.remote {
        create::internal(c, remote);
    }
}

/// Creates the actions of a bundle.
pub(crate) fn create(c: &mut Cluster, bundle: RscIx) {
    for replica in replicas(c, bundle) {
        let parts = [replica.ip, Some(replica.container), replica.remote];
        for part in parts.into_iter().flatten() {
            create::create(c, part);
        }
    }
    create::collective(c, bundle);
    let Some(child) = bundled(c, bundle) else {
        return;
    };
    create::create(c, child);
    if c.rscs[child].traits.promotable {
        for task in [Task::Promote, Task::Promoted, Task::Demote, Task::Demoted] {
            let ix = create::pseudo(c, bundle, task, true, true);
            if matches!(task, Task::Promoted | Task::Demoted) {
                c.acts[ix].priority = INFINITY;
            }
        }
    }
}

/// Creates the probes of a bundle on a node. Returns whether there are any.
pub(crate) fn probe(c: &mut Cluster, bundle: RscIx, node: NodeIx) -> bool {
    let per_host = c.rscs[bundle].bundle.as_ref().map_or(1, |b| b.per_host);
    let all = replicas(c, bundle);
    let mut any = false;
    for (at, replica) in all.iter().enumerate() {
        if let Some(ip) = replica.ip {
            any |= probes::probe(c, ip, node);
        }
        if let Some(child) = replica.child.filter(|_| replica.node == Some(node)) {
            any |= probes::probe(c, child, node);
        }
        if probes::probe(c, replica.container, node) {
            any = true;
            let others = all.iter().enumerate().filter(|(o, _)| *o != at);
            for (_, other) in others.filter(|_| per_host == 1) {
                // A second container must not start there until it is known that none is running.
                order_tasks(
                    c,
                    replica.container,
                    Task::Monitor,
                    other.container,
                    Task::Start,
                    ar::ORDERED | ar::IF_ON_SAME_NODE,
                );
            }
        }
        if let Some(remote) = replica.remote
            && probes::probe(c, remote, node)
        {
            any = true;
            // The connection can be probed only once the container's location is known.
            let Some(probe) = c.rscs[remote].probes.get(node).copied().flatten() else {
                continue;
            };
            ordering::order_task_action(
                c,
                replica.container,
                Task::Start,
                probe,
                ar::NESTED_REMOTE_PROBE,
            );
        }
    }
    any
}
