//! Finds what prevents a resource from running, bans it from a node, or makes it wait.

use cib::{
    Element,
    options::{cluster, operation, resource},
};

use crate::{
    explain::{self, Explanation, NodeReasons, Reason, Why, describe, show_score},
    ledger::ordering::find_actions,
    model::{ActIx, ActReason, Cluster, Kind, NodeIx, Requires, RscIx, Task, causes},
    place::{assign, readiness},
    value::{
        document,
        names::base_name,
        options::{self, NoQuorum},
        score::{self, INFINITY},
    },
};

/// Whether a primitive will be stopped on a node.
pub(crate) fn must_stop(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    on(c, rsc, Task::Stop, node).is_some_and(|ix| !c.acts[ix].optional && c.acts[ix].runnable)
}

/// Whether a primitive can be started on a node, or migrated to it.
pub(crate) fn can_come(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let starts = on(c, rsc, Task::Start, node).is_some_and(|ix| c.acts[ix].runnable);
    let migrates = on(c, rsc, Task::MigrateFrom, node)
        .is_some_and(|ix| c.acts[ix].runnable && !c.acts[ix].optional);
    starts || migrates
}

fn on(c: &Cluster, rsc: RscIx, task: Task, node: NodeIx) -> Option<ActIx> {
    let mut all = find_actions(c, rsc, task, 0).into_iter();
    all.find(|ix| c.acts[*ix].node == Some(node))
}

/// Returns what blocks a resource regardless of the node.
pub(crate) fn of_resource(c: &mut Cluster, rsc: RscIx) -> Vec<Reason> {
    let mut out = Vec::new();
    if let Some(found) = unwanted(c, rsc) {
        out.push(found);
    }
    if let Some(option) = assign::stopped_by(c, rsc) {
        let text = format!("{} is set", option.name);
        out.push(Reason::new(Why::StoppedByOption, text).id(option.name));
    }
    let runs = explain::runs_on(c, rsc).is_some();
    if !c.rscs[rsc].managed {
        out.push(unmanaged(c, rsc));
    }
    if let Some(found) = no_quorum(c, rsc).filter(|_| !runs) {
        out.push(found);
    }
    out.extend(missing_ticket(c, rsc).filter(|_| !runs));
    let placed = c.rscs[rsc].assigned.filter(|_| !runs && out.is_empty());
    if let Some(start) = placed.and_then(|node| on(c, rsc, Task::Start, node)) {
        out.extend(unrunnable(c, rsc, start));
    }
    out
}

/// Returns why a resource is meant to be stopped, if it is.
fn unwanted(c: &Cluster, rsc: RscIx) -> Option<Reason> {
    let configured = c.rscs[rsc].meta.get(resource::TARGET_ROLE.name);
    let stopped = configured.is_some_and(|role| role.eq_ignore_ascii_case("stopped"));
    let is_by_target_role = |m: &causes::Moved| matches!(&m.cause, causes::Cause::Named(why) if &**why == resource::TARGET_ROLE.name);
    let recorder = c.explain.as_ref()?;
    (stopped || recorder.of(rsc).any(is_by_target_role)).then(|| describe::stopped(c, rsc))
}

fn missing_ticket(c: &mut Cluster, rsc: RscIx) -> Option<Reason> {
    let node = c.rscs[rsc].allowed.nodes().next()?;
    let all = describe::contributions(c, rsc, node);
    let mut tickets = all.into_iter().map(|part| part.reason);
    tickets.find(|reason| reason.why == Why::Ticket)
}

fn no_quorum(c: &Cluster, rsc: RscIx) -> Option<Reason> {
    let policy = match c.options.no_quorum {
        _ if c.quorate => return None,
        NoQuorum::Ignore => return None,
        NoQuorum::Stop => "stop",
        NoQuorum::Freeze => "freeze",
        NoQuorum::Demote => "demote",
        NoQuorum::Fence => "fence",
    };
    if c.rscs[rsc].requires == Requires::Nothing {
        return None;
    }
    let text = format!("the cluster has no quorum, and no-quorum-policy is {policy}");
    Some(Reason::new(Why::NoQuorum, text).id(cluster::NO_QUORUM_POLICY.name))
}

/// Explains why the cluster does not manage a resource.
fn unmanaged(c: &Cluster, rsc: RscIx) -> Reason {
    let r = &c.rscs[rsc];
    let meta = |name: &str| r.meta.get(name).map(String::as_str);
    if r.blocked {
        return blocked(c, rsc);
    }
    let top = &c.rscs[c.top_parent(rsc, true)].meta;
    let maintenance = meta("maintenance").or(top.get("maintenance").map(String::as_str));
    if score::is_true(maintenance) {
        let text = "it is in maintenance: the cluster leaves it alone";
        return Reason::new(Why::Unmanaged, text).id("maintenance");
    }
    if c.options.maintenance {
        let text = "the whole cluster is in maintenance-mode";
        return Reason::new(Why::MaintenanceMode, text).id(cluster::MAINTENANCE_MODE.name);
    }
    let node = r.running_on.iter().find(|n| c.nodes[**n].maintenance);
    if let Some(node) = node {
        let name = c.nodes[*node].name.clone();
        let text = format!("node {name}, where it runs, is in maintenance");
        return Reason::new(Why::NodeMaintenance, text)
            .id("maintenance")
            .about(name);
    }
    if r.is_fence_device() && !c.have_fence_device {
        return Reason::new(Why::Unmanaged, "a fence device that cannot be used");
    }
    let text = "is-managed is false: the cluster neither starts nor stops it";
    Reason::new(Why::Unmanaged, text).id(resource::IS_MANAGED.name)
}

/// Explains which failure blocks a resource.
fn blocked(c: &Cluster, rsc: RscIx) -> Reason {
    let failed = c.failed_ops.iter().rev().find(|(r, ..)| *r == rsc);
    let Some((rsc, node, op)) = failed else {
        if c.rscs[rsc].running_on.len() > 1 {
            let text = "it was found active on several nodes and multiple-active is block";
            return Reason::new(Why::MultipleActive, text).id(resource::MULTIPLE_ACTIVE.name);
        }
        if let Some(ticket) = lost_ticket(c, rsc) {
            return ticket;
        }
        return Reason::new(Why::Blocked, "a failure blocks it");
    };
    let what = describe::of_op(c, *rsc, *node, op);
    let name = op.attr("operation").unwrap_or_default();
    let mut ops = c.rscs[*rsc].ops.iter().filter(|op| op.name == name);
    let said = ops.any(|op| op.xml.attr(operation::ON_FAIL.name) == Some("block"));
    let why = if name == "stop" && !c.options.fencing && !said {
        ", and without fencing the cluster cannot recover from a failed stop"
    } else {
        ", and on-fail is block"
    };
    let text = format!("{what}{why}: the cluster leaves it alone until it is cleaned up");
    Reason::new(Why::Blocked, text).about(c.nodes[*node].name.clone())
}

/// Finds a lost ticket with `loss-policy="freeze"`.
fn lost_ticket(c: &Cluster, rsc: RscIx) -> Option<Reason> {
    let uses = c.rscs[rsc].tickets.iter().map(|ix| &c.ticket_uses[*ix]);
    let mut lost = uses.filter(|u| c.tickets.get(&u.ticket).is_none_or(|t| !t.granted));
    let u = lost.next()?;
    let text = format!("ticket {} was lost, and loss-policy is freeze", u.ticket);
    let reason = Reason::new(Why::Ticket, text).id(&*u.id);
    Some(reason.about(u.ticket.clone()))
}

/// Explains why a planned operation of a primitive cannot run.
pub(crate) fn cannot(c: &Cluster, rsc: RscIx, task: Task) -> Option<Reason> {
    let act = find_actions(c, rsc, task, 0).into_iter().next()?;
    unrunnable(c, rsc, act)
}

/// Explains why an action cannot run.
fn unrunnable(c: &Cluster, rsc: RscIx, act: ActIx) -> Option<Reason> {
    if let Some(node) = c.acts[act].node.filter(|_| c.acts[act].task == Task::Start)
        && let Some(pause) = c.pauses.of_start(rsc, node)
    {
        return Some(describe::pause(c, node, pause));
    }
    let cause = c.acts[act].reason.as_ref();
    if let Some(ActReason::Colocation(primary)) = cause {
        let other = c.rscs[*primary].id.as_str();
        let text = format!("it must be with {other}, which cannot run");
        let reason = Reason::new(Why::Colocation, text).about(other);
        return Some(match colocation_id(c, rsc, other) {
            Some(id) => reason.id(id),
            None => reason,
        });
    }
    if let Some(found) = blocking(c, rsc, act) {
        return Some(found);
    }
    let text = cause.map(|cause| cause.text(c)).unwrap_or_default();
    (!c.acts[act].runnable).then(|| Reason::new(Why::Other, text))
}

fn colocation_id(c: &Cluster, rsc: RscIx, other: &str) -> Option<String> {
    let mine = names(c, rsc);
    let is = |rsc: RscIx, all: &[String]| all.contains(&c.rscs[rsc].id);
    let mut all = c.colocations.iter();
    let found = all.find(|col| is(col.dependent, &mine) && c.rscs[col.primary].id == other)?;
    Some(found.id.to_string())
}

/// Searches the actions that an action waits for, and finds one of another resource that cannot run.
fn blocking(c: &Cluster, rsc: RscIx, act: ActIx) -> Option<Reason> {
    let top = c.top_parent(rsc, true);
    let mut queue = vec![act];
    let mut seen = vec![act];
    let mut at = 0;
    while let Some(act) = queue.get(at).copied() {
        at += 1;
        for link in &c.acts[act].before {
            let first = &c.acts[link.other];
            if first.runnable || seen.contains(&link.other) {
                continue;
            }
            seen.push(link.other);
            if first.task == Task::Fence {
                let node = first.node.map(|n| c.nodes[n].name.clone())?;
                let text = format!("{node} must be fenced first, but cannot be");
                return Some(Reason::new(Why::Fencing, text).about(node));
            }
            let Some(other) = first.rsc.filter(|other| *other != rsc) else {
                queue.push(link.other);
                continue;
            };
            if c.top_parent(other, true) != top {
                return Some(ordered(c, rsc, other, first.task));
            }
            if c.rscs[other].kind == Kind::Primitive && explain::runs_on(c, other).is_none() {
                let other = c.rscs[other].id.clone();
                let text = format!("{other}, which comes before it in the group, will not run");
                return Some(Reason::new(Why::Group, text).about(other));
            }
            queue.push(link.other);
        }
    }
    None
}

fn ordered(c: &Cluster, then: RscIx, first: RscIx, task: Task) -> Reason {
    let name = c.rscs[first].id.clone();
    let task = match task {
        Task::Promote | Task::Promoted => "be promoted",
        Task::Stop | Task::Stopped => "stop",
        Task::Demote | Task::Demoted => "be demoted",
        _ => "start",
    };
    let text = format!("ordering: {name} must {task} first, but does not");
    let reason = Reason::new(Why::Ordering, text).about(name);
    match order_id(c, first, then) {
        Some(id) => reason.id(id),
        None => reason,
    }
}

/// Returns all names by which constraints may refer to a resource or to what contains it.
fn names(c: &Cluster, rsc: RscIx) -> Vec<String> {
    let mut out = Vec::new();
    let mut at = Some(rsc);
    while let Some(rsc) = at {
        let id = &c.rscs[rsc].id;
        out.extend([id.clone(), base_name(id).to_owned()]);
        at = c.rscs[rsc].parent;
    }
    for group in c.tags.iter().chain(c.templates.iter()) {
        if group.1.iter().any(|member| out.contains(member)) {
            out.push(group.0.clone());
        }
    }
    out
}

/// Finds the ordering constraint between two resources.
fn order_id(c: &Cluster, first: RscIx, then: RscIx) -> Option<String> {
    let constraints = document::section(c.cib, "constraints")?;
    let (first, then) = (names(c, first), names(c, then));
    let has = |text: Option<&str>, all: &[String]| text.is_some_and(|t| all.iter().any(|n| n == t));
    let orders = |xml: &&Element| {
        let plain = has(xml.attr("first"), &first) && has(xml.attr("then"), &then);
        let refs = || xml.descendants().filter(|e| e.name() == "resource_ref");
        plain || refs().any(|r| has(r.id(), &first)) && refs().any(|r| has(r.id(), &then))
    };
    let found = constraints.children_named("rsc_order").find(orders)?;
    found.id().map(str::to_owned)
}

/// Returns the fencing that must be complete before a primitive can start on its node, or one of `parts` can be promoted.
pub(crate) fn waits(c: &Cluster, rsc: RscIx, parts: &[RscIx]) -> Vec<Reason> {
    let start = explain::runs_on(c, rsc).and_then(|(node, _)| on(c, rsc, Task::Start, node));
    let promotions = parts
        .iter()
        .flat_map(|part| c.rscs[*part].actions_of(Task::Promote));
    let planned = start.into_iter().chain(promotions);
    let mut queue = Vec::from_iter(planned.filter(|ix| !c.acts[*ix].optional));
    let mut seen = queue.clone();
    let mut out: Vec<Reason> = Vec::new();
    let mut at = 0;
    while let Some(act) = queue.get(at).copied() {
        at += 1;
        for link in &c.acts[act].before {
            let first = &c.acts[link.other];
            if first.optional || seen.contains(&link.other) {
                continue;
            }
            seen.push(link.other);
            if let Some(node) = first.node.filter(|_| first.task == Task::Fence) {
                let node = c.nodes[node].name.clone();
                let why = first.reason.as_ref().map(|reason| reason.text(c));
                let why = why.as_deref().unwrap_or("its state is unknown");
                let text = format!("{node} must be fenced first ({why})");
                out.push(Reason::new(Why::Fencing, text).about(node));
            } else {
                queue.push(link.other);
            }
        }
    }
    out
}

/// Explains why an instance will not run on a node.
pub(crate) fn of_node(
    c: &Cluster,
    rsc: RscIx,
    who: RscIx,
    node: NodeIx,
    row: &NodeReasons,
) -> Vec<Reason> {
    let mut out = of_state(c, node);
    if row.score.is_none() {
        if !c.options.symmetric {
            let text = "symmetric-cluster is off, and no location constraint allows the node";
            out.push(Reason::new(Why::OptIn, text).id(cluster::SYMMETRIC_CLUSTER.name));
        }
        return out;
    }
    let general = [
        Why::TargetRole,
        Why::FailureStop,
        Why::Ticket,
        Why::Unmanaged,
    ];
    let bans = row.contributions.iter().filter(|part| {
        let why = part.reason.why;
        let is_explained = why == Why::Offline && !out.is_empty();
        part.amount <= -INFINITY && !general.contains(&why) && !is_explained
    });
    let bans: Vec<Reason> = bans.map(|part| part.reason.clone()).collect();
    for ban in bans {
        if !out.contains(&ban) {
            out.push(ban);
        }
    }
    let score = row.score.unwrap_or(0);
    if out.is_empty() && score < 0 && score > -INFINITY {
        out.push(negative(row, score));
    }
    let collective = matches!(c.rscs[rsc].kind, Kind::Clone | Kind::Bundle);
    if out.is_empty() && collective && who == rsc {
        out.push(describe::clone_max(c, rsc));
    }
    out
}

fn negative(row: &NodeReasons, score: i32) -> Reason {
    let worst = row.contributions.iter().min_by_key(|part| part.amount);
    let text = format!("the sum of its scores is {}, below 0", show_score(score));
    let reason = Reason::new(Why::Negative, text);
    match worst.and_then(|part| part.reason.id.clone()) {
        Some(id) => reason.id(id),
        None => reason,
    }
}

/// Explains why nothing can run on a node.
fn of_state(c: &Cluster, node: NodeIx) -> Vec<Reason> {
    let n = &c.nodes[node];
    if c.can_run(node) {
        return Vec::new();
    }
    let (why, text) = if n.unclean {
        (Why::Unclean, "its state is unknown: it must be fenced")
    } else if !n.online {
        (Why::Offline, "the node is offline")
    } else if n.pending {
        // Such a node is treated like one on standby, but nobody put it there.
        (Why::Pending, "the node is up, but has not joined")
    } else if n.standby_onfail {
        (Why::StandbyOnFail, "a failure put the node on standby")
    } else if n.standby {
        (Why::Standby, "the node is on standby")
    } else if n.maintenance {
        (Why::NodeMaintenance, "the node is in maintenance")
    } else {
        (Why::Leaving, "the node is shutting down")
    };
    vec![Reason::new(why, text).about(n.name.clone())]
}

/// Explains why the chosen node was preferred to the other possible nodes.
pub(crate) fn compare(c: &Cluster, rsc: RscIx, out: &mut Explanation) {
    let best = out.nodes.iter().find(|row| row.is_chosen);
    let Some((name, best)) = best.and_then(|row| Some((row.node.clone(), row.score?))) else {
        return;
    };
    for row in out.nodes.iter_mut().filter(|row| !row.is_chosen) {
        let Some(score) = row.score.filter(|_| row.blockers.is_empty()) else {
            continue;
        };
        let reason = if score < best {
            let text = format!(
                "{name} scores {} and {} only {}",
                show_score(best),
                row.node,
                show_score(score)
            );
            Reason::new(Why::Outscored, text)
        } else if score == best {
            let text = format!(
                "{name} has the same score but was chosen because {}",
                tie(c, rsc, &name, &row.node)
            );
            Reason::new(Why::Tie, text)
        } else if out.blockers.is_empty() {
            let text = format!("{name} was chosen for the resource that contains it");
            Reason::new(Why::Other, text)
        } else {
            continue;
        };
        row.blockers.push(reason.about(name.clone()));
    }
}

fn tie(c: &Cluster, rsc: RscIx, winner: &str, loser: &str) -> &'static str {
    let delays = |name| {
        let node = c.node_names.get(name);
        node.is_some_and(|node| readiness::delays_start(c, rsc, *node))
    };
    let is_dead = c
        .node_names
        .get(loser)
        .is_some_and(|node| c.is_dead_guest(*node));
    match c.options.placement {
        _ if is_dead => "this guest would have to boot first",
        _ if delays(loser) && !delays(winner) => "the clones that this one needs already run there",
        options::Placement::Balanced => {
            "it has more free capacity, or fewer resources, or comes first by name"
        }
        options::Placement::Minimal => "it already runs this one, or comes first by name",
        _ => "it has fewer resources, or already runs this one, or comes first by name",
    }
}
