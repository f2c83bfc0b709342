//! Remote nodes: their connections, and the actions that depend on these.

use std::collections::BTreeMap;

use cib::options::resource;

use crate::{
    ledger::{
        actions, fences,
        ordering::{order_action_task, order_task_action, order_tasks},
        reasons,
    },
    model::{ActIx, Cluster, Heard, NodeIx, Relation, Role, RscIx, Task, ar, causes},
    read::constraints,
    value::score::INFINITY,
};

/// Adds the orderings and bans for connections and containers.
pub(crate) fn internal(c: &mut Cluster, rsc: RscIx) {
    if let Some(container) = c.rscs[rsc].container {
        with_container(c, rsc, container);
    }
    if c.rscs[rsc].is_connection() || c.rscs[rsc].is_fence_device() {
        ban_remote_nodes(c, rsc);
    }
}

/// Bans a resource from all remote and guest nodes.
fn ban_remote_nodes(c: &mut Cluster, rsc: RscIx) {
    for node in c.nodes.indices() {
        if c.nodes[node].connection.is_some()
            && let Some(entry) = c.rscs[rsc].allowed.get_mut(node)
        {
            entry.score = -INFINITY;
            reasons::set(c, rsc, node, -INFINITY, causes::Cause::Remote);
        }
    }
}

fn with_container(c: &mut Cluster, rsc: RscIx, container: RscIx) {
    let mut remote = None;
    if c.rscs[rsc].is_connection() {
        if !c.rscs[rsc].traits.nesting_allowed {
            // A guest node cannot run on another remote node.
            ban_remote_nodes(c, container);
        }
        // If the container's history was erased, the probe may find it running. Then the connection need not be
        // recovered.
        order_tasks(c, container, Task::Monitor, rsc, Task::Stop, ar::ORDERED);
    } else if c.rscs[container].is_connection() {
        remote = Some(container);
    } else {
        let contained = &c.rscs[container].contained;
        remote = contained
            .iter()
            .copied()
            .find(|f| c.rscs[*f].is_connection());
    }
    if let Some(remote) = remote {
        let only = c.rscs[remote].remote_node;
        let before = reasons::snapshot(c, rsc);
        for (node, entry) in c.rscs[rsc].allowed.entries_mut() {
            if Some(node) != only {
                entry.score = -INFINITY;
            }
        }
        reasons::changed(c, rsc, before, &causes::Cause::Remote);
        return;
    }
    let up = ar::FIRST_IMPLIES_THEN | ar::UNRUNNABLE_FIRST_BLOCKS;
    order_tasks(c, container, Task::Start, rsc, Task::Start, up);
    let down = ar::THEN_IMPLIES_FIRST;
    order_tasks(c, rsc, Task::Stop, container, Task::Stop, down);
    // The connection to a bundle's container may run on another node if necessary.
    let score = if c.rscs[rsc].traits.nesting_allowed {
        10_000
    } else {
        INFINITY
    };
    let id = "#resource-with-container".into();
    let (dependent, primary) = ((rsc, Role::Unknown), (container, Role::Unknown));
    constraints::new(c, &id, None, score, dependent, primary, true);
}

pub(crate) fn tell_maintenance(c: &mut Cluster) {
    if !maintenance_to_tell(c).is_empty() {
        let key = Task::MaintenanceNodes.text();
        let act = actions::pseudo(c, key, Task::MaintenanceNodes);
        c.acts[act].optional = false;
    }
}

/// Returns the remote nodes whose maintenance state in the status is wrong, with the correct state. Whoever manages
/// them there knows it only from the status.
pub(crate) fn maintenance_to_tell(c: &Cluster) -> Vec<(String, bool)> {
    let remote = c.nodes.iter().filter(|n| n.connection.is_some());
    let wrong = remote.filter(|n| n.maintenance != n.remote_maintenance);
    wrong.map(|n| (n.id.clone(), n.maintenance)).collect()
}

/// Orders actions on remote nodes relative to their connections.
pub(crate) fn order(c: &mut Cluster) {
    if !c.have_remote {
        return;
    }
    for act in c.acts.indices().rev() {
        order_one(c, act);
    }
}

/// Makes an action on a remote node wait for the connection, and the connection's stop wait for the action.
fn order_one(c: &mut Cluster, act: ActIx) {
    let a = &c.acts[act];
    let Some(rsc) = a.rsc else {
        return;
    };
    let task = a.task;
    if c.rscs[rsc].is_connection() && task == Task::ClearFailCount {
        return order_action_task(c, act, rsc, Task::Start, ar::ORDERED);
    }
    let Some(node) = a.node.filter(|n| c.is_remote_node(*n) && !a.pseudo) else {
        return;
    };
    let Some(connection) = c.nodes[node].connection else {
        return;
    };
    if task == Task::Stop && !c.rscs[rsc].managed {
        // An unmanaged resource is not stopped and must not block this, but its probes still come first.
        return order_action_task(c, act, connection, Task::Stop, ar::ORDERED);
    }
    if task == Task::Start && c.nodes[node].heard != Some(Heard::Online) {
        // If the connection fails, the resource stays where it was.
        for at in 0..c.rscs[rsc].actions.len() {
            let other = c.rscs[rsc].actions[at];
            if c.acts[other].task == Task::Stop && c.acts[other].node != Some(node) {
                order_task_action(c, connection, Task::Start, other, ar::ORDERED);
            }
        }
    }
    match c.rscs[connection].container {
        Some(container) => order_guest(c, act, node, connection, container),
        None if c.nodes[node].heard.is_some() => order_heard(c, act, node, connection),
        None => order_remote(c, act, node, connection),
    }
}

/// Orders reach a node with a heartbeat without its connection, which only admits it and lets it go.
fn order_heard(c: &mut Cluster, act: ActIx, node: NodeIx, connection: RscIx) {
    if c.nodes[node].heard == Some(Heard::Waiting) {
        after_start(c, connection, act, ar::empty());
    } else if c.nodes[node].shutdown && c.rscs[connection].assigned.is_none() {
        order_action_task(c, act, connection, Task::Stop, ar::ORDERED);
    }
}

fn after_start(c: &mut Cluster, connection: RscIx, act: ActIx, extra: Relation) {
    let flags = ar::UNRUNNABLE_FIRST_BLOCKS | extra;
    order_task_action(c, connection, Task::Start, act, flags);
}

fn before_stop(c: &mut Cluster, carrier: RscIx, act: ActIx, extra: Relation) {
    let flags = ar::UNRUNNABLE_FIRST_BLOCKS | extra;
    order_action_task(c, act, carrier, Task::Stop, flags);
}

fn order_guest(c: &mut Cluster, act: ActIx, node: NodeIx, connection: RscIx, container: RscIx) {
    let failed = c.rscs[container].has_failed();
    if failed {
        fences::fence_node(c, node, "container failed", false);
    }
    match c.acts[act].task {
        Task::Start | Task::Promote => {
            after_start(c, container, act, ar::FIRST_IMPLIES_THEN);
            after_start(c, connection, act, ar::empty());
        }
        // A failed container has already taken down everything in it.
        Task::Stop | Task::Demote | Task::MigrateTo | Task::MigrateFrom => {
            if failed {
                return;
            }
            before_stop(c, connection, act, ar::empty());
            // A guest with a heartbeat runs on without its connection, which a migration stops first.
            if c.nodes[node].heard == Some(Heard::Online)
                && c.nodes[node].online
                && c.rscs[connection].running_on.is_empty()
            {
                before_stop(c, container, act, ar::empty());
            }
        }
        // A cancellation only needs the existing connection.
        Task::Cancel => {}
        _ if is_watched(c, act) => after_start(c, connection, act, ar::FIRST_IMPLIES_THEN),
        _ => after_start(c, connection, act, ar::empty()),
    }
}

/// Whether an action is recurring and will continue. Nothing is monitored in maintenance, not even over a new
/// connection, and cancelled operations end.
fn is_watched(c: &Cluster, act: ActIx) -> bool {
    let a = &c.acts[act];
    let Some(rsc) = a.rsc.filter(|_| a.interval_ms > 0) else {
        return false;
    };
    let is_its_end = |ix: ActIx| {
        let end = &c.acts[ix];
        (end.interval_ms, end.node) == (a.interval_ms, a.node)
    };
    !c.rscs[rsc].is_in_maintenance() && !c.rscs[rsc].actions_of(Task::Cancel).any(is_its_end)
}

/// The planned state of the connection to a remote node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionState {
    /// It is up and stays up.
    Alive,
    /// Its host is lost, or it is moving to another node.
    Resting,
    /// It is being stopped cleanly and will not restart.
    Stopped,
    /// It is lost and will not be recovered.
    Failed,
    /// It is down now but may come up.
    Unknown,
}

fn connection_state(c: &Cluster, connection: RscIx, node: NodeIx) -> ConnectionState {
    let r = &c.rscs[connection];
    let host = c.current_node(connection);
    if r.next_role == Role::Stopped || r.assigned.is_none() {
        if host.is_some_and(|h| c.nodes[h].unclean) {
            return ConnectionState::Failed;
        }
        if !r.has_failed() {
            return ConnectionState::Stopped;
        }
        let n = &c.nodes[node];
        let waits = r.next_role == Role::Stopped && r.remote_reconnect_ms > 0;
        if waits && n.remote_was_fenced && !n.shutdown_requested() {
            return ConnectionState::Unknown;
        }
        return ConnectionState::Failed;
    }
    let Some(host) = host else {
        return ConnectionState::Unknown;
    };
    let moves = r.running_on.len() > 1 && r.partial_source.is_some() && r.partial_target.is_some();
    if moves || c.nodes[host].unclean || !c.nodes[host].online {
        return ConnectionState::Resting;
    }
    ConnectionState::Alive
}

/// Whether a remote node's connection is lost and will not be recovered.
pub(crate) fn connection_is_lost(c: &Cluster, node: NodeIx) -> bool {
    let connection = c.nodes[node]
        .connection
        .filter(|_| !c.is_guest(node) && c.nodes[node].heard.is_none());
    connection.is_some_and(|r| connection_state(c, r, node) == ConnectionState::Failed)
}

fn order_remote(c: &mut Cluster, act: ActIx, node: NodeIx, connection: RscIx) {
    use ConnectionState::{Alive, Failed, Resting, Stopped, Unknown};
    let state = connection_state(c, connection, node);
    let recurring = is_watched(c, act);
    match c.acts[act].task {
        Task::Start | Task::Promote => {
            // It is recovered together with its connection.
            let extra = if state == Failed {
                ar::FIRST_IMPLIES_THEN
            } else {
                ar::empty()
            };
            after_start(c, connection, act, extra);
        }
        Task::Stop | Task::MigrateTo | Task::MigrateFrom => match state {
            Alive => before_stop(c, connection, act, ar::THEN_IMPLIES_FIRST),
            Failed => {
                let reason = "resources are active but connection is unrecoverable";
                fences::fence_node(c, node, reason, false);
            }
            _ if c.rscs[connection].next_role == Role::Stopped => {
                before_stop(c, connection, act, ar::THEN_IMPLIES_FIRST);
            }
            _ => after_start(c, connection, act, ar::empty()),
        },
        Task::Demote => {
            if matches!(state, Resting | Unknown) {
                after_start(c, connection, act, ar::empty());
            }
        }
        _ if recurring => after_start(c, connection, act, ar::FIRST_IMPLIES_THEN),
        task => {
            if task == Task::Monitor && state == Failed {
                let reason = "resources are in unknown state and connection is unrecoverable";
                fences::fence_node(c, node, reason, false);
            }
            if c.current_node(connection).is_some() && state == Stopped {
                // Probe what is running there before the connection stops.
                before_stop(c, connection, act, ar::empty());
            } else {
                after_start(c, connection, act, ar::empty());
            }
        }
    }
}

/// Returns the member that relays an action to a remote node.
pub(crate) fn router(c: &Cluster, act: ActIx, node: NodeIx) -> Option<NodeIx> {
    let connection = c.nodes[node].connection?;
    let r = &c.rscs[connection];
    let (begin, end) = (c.current_node(connection), r.assigned);
    let (Some(b), Some(e)) = (begin, end) else {
        return begin.or(end);
    };
    if b == e {
        return Some(b);
    }
    let mut task = c.acts[act].task;
    if task == Task::Notify {
        let extras = c.acts[act].extra.iter();
        let mut extras = extras.filter(|(name, _)| *name == "notify_operation");
        task = extras.next().map_or(task, |(_, op)| Task::parse(op));
    }
    // While the connection moves, actions that stop something use the old member. If a migration is half done, all
    // actions wait for its end and use the new one.
    let half_moved = r.container.is_none() && r.partial_target.is_some();
    let old_way = matches!(
        task,
        Task::Stop | Task::Demote | Task::Cancel | Task::MigrateFrom | Task::MigrateTo
    );
    Some(if old_way && !half_moved { b } else { e })
}

/// Adds the host of the guest node that an action runs on, as agents expect it.
pub(crate) fn guest_meta(c: &Cluster, act: ActIx, out: &mut BTreeMap<String, String>) {
    let a = &c.acts[act];
    let (Some(node), Some(rsc)) = (a.node, a.rsc) else {
        return;
    };
    let Some(container) = c.nodes[node].connection.and_then(|r| c.rscs[r].container) else {
        return;
    };
    let mut extras = a.extra.iter().filter(|_| a.task == Task::Notify);
    let notified = extras.find(|(name, _)| *name == "notify_operation");
    let task = notified.map_or(a.task, |(_, op)| Task::parse(op));
    let host = match task {
        Task::Stop | Task::Demote => c.current_node(container),
        Task::Start | Task::Monitor | Task::Promote => c.rscs[container].assigned,
        _ => None,
    };
    let Some(host) = host else {
        return;
    };
    out.insert(
        "CRM_meta_physical_host".to_owned(),
        c.nodes[host].name.clone(),
    );
    if let Some(target) = c.rscs[rsc].meta.get("container-attribute-target") {
        out.insert(
            "CRM_meta_container_attribute_target".to_owned(),
            target.clone(),
        );
    }
}

/// Adds what an agent is told about remote nodes.
pub(crate) fn meta(c: &Cluster, rsc: RscIx, out: &mut std::collections::BTreeMap<String, String>) {
    let r = &c.rscs[rsc];
    if let Some(guest) = resource::REMOTE_NODE.text(&r.meta) {
        out.insert("CRM_meta_remote_node".to_owned(), guest.to_owned());
    }
    if let Some(container) = r.container {
        out.insert(
            "CRM_meta_container".to_owned(),
            c.rscs[container].id.clone(),
        );
    }
}

/// Returns the nodes that go down when a node is fenced.
pub(crate) fn downed_by_fencing(c: &Cluster, node: NodeIx) -> Vec<String> {
    let mut out = vec![c.nodes[node].id.clone()];
    for (ix, n) in c.nodes.indexed() {
        let container = n.connection.and_then(|r| c.rscs[r].container);
        if ix != node && container.is_some_and(|r| c.rscs[r].running_on.contains(&node)) {
            out.push(n.id.clone());
        }
    }
    out
}

/// Returns the remote node that goes down when its connection stops.
pub(crate) fn downed_by_stop(c: &Cluster, ix: ActIx) -> Vec<String> {
    let a = &c.acts[ix];
    let Some(rsc) = a.rsc else {
        return Vec::new();
    };
    if !c.rscs[rsc].is_connection() {
        return Vec::new();
    }
    let migrates = a.before.iter().any(|link| {
        let first = &c.acts[link.other];
        first.task == Task::MigrateFrom && first.rsc == Some(rsc)
    });
    match c.rscs[rsc].remote_node {
        Some(node) if !migrates => vec![c.nodes[node].id.clone()],
        _ => Vec::new(),
    }
}
