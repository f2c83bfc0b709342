//! Turns the recorded score changes into reasons that users can act on.

use cib::{
    Element,
    options::{clone, cluster, resource},
};

use crate::{
    explain::{Contribution, Reason, Why, decided},
    model::{
        self, Cluster, Kind, NodeIx, RscIx,
        causes::{Amount, Cause, InstanceBan, Moved, total},
        pauses::Pause,
    },
    place::pauses,
    read::failures,
    value::{
        document, names,
        score::{self, INFINITY},
    },
};

/// Returns the parts of a resource's score for a node. Identical bans are listed once.
pub(crate) fn contributions(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Vec<Contribution> {
    let mut out: Vec<Contribution> = Vec::new();
    let base = c.nodes[node].score;
    if base != 0 && c.rscs[rsc].allowed.get(node).is_some() {
        out.push(contribution(
            &Amount::Add(base),
            reason(c, rsc, node, &Cause::Base),
        ));
    }
    for moved in moved(c, rsc, node) {
        let reason = reason(c, rsc, node, &moved.cause);
        let new = contribution(&moved.amount, reason);
        let known = new.amount <= -INFINITY && out.contains(&new);
        if !known {
            out.push(new);
        }
    }
    out
}

fn contribution(amount: &Amount, reason: Reason) -> Contribution {
    let (amount, replaces) = match *amount {
        Amount::Add(amount) => (amount, false),
        Amount::Set(amount) => (amount, true),
    };
    Contribution {
        amount,
        replaces,
        reason,
    }
}

fn moved(c: &Cluster, rsc: RscIx, node: NodeIx) -> Vec<Moved> {
    let Some(recorder) = &c.explain else {
        return Vec::new();
    };
    let here = |m: &&Moved| m.node == node;
    match c.rscs[rsc].kind {
        Kind::Clone | Kind::Bundle => recorder.of_shown(rsc).filter(here).cloned().collect(),
        _ => recorder.of(rsc).filter(here).cloned().collect(),
    }
}

/// Returns the parts of an instance's own promotion priority.
pub(crate) fn priorities(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Vec<Contribution> {
    let all = c.explain.as_ref().map(|r| r.priority_of(rsc).to_vec());
    let all = all.unwrap_or_default().into_iter();
    let parts = all.map(|(amount, cause)| {
        let reason = match (&amount, &cause) {
            (Amount::Set(-1), Cause::Promotion) => {
                let name = format!("master-{}", base(c, rsc));
                let text = "its agent has set no promotion score here";
                Reason::new(Why::Promotion, text).id(name)
            }
            (_, Cause::Named(_)) => {
                let text = "target-role keeps it from being promoted";
                Reason::new(Why::TargetRole, text).id(resource::TARGET_ROLE.name)
            }
            _ => reason(c, rsc, node, &cause),
        };
        // The priority was set, not added, but it is added to the scores of the clone.
        let amount = match amount {
            Amount::Set(score) if cause == Cause::Promotion => Amount::Add(score),
            amount => amount,
        };
        contribution(&amount, reason)
    });
    parts.collect()
}

/// Returns the promotion scores of the other instances on the node; `own` is that of this instance. Instances on the
/// same node are promoted by the sum of their scores.
pub(crate) fn beside(c: &Cluster, clone: RscIx, node: NodeIx, own: i32) -> Vec<Contribution> {
    let Some(recorder) = &c.explain else {
        return Vec::new();
    };
    let here = recorder.of_roles(clone).filter(|m| m.node == node);
    let mut sums: Vec<Amount> = here
        .filter(|m| m.cause == Cause::Promotion)
        .map(|m| m.amount)
        .collect();
    if let Some(at) = sums.iter().position(|sum| *sum == Amount::Add(own)) {
        sums.remove(at);
    }
    let text = "promotion score of another instance on the node";
    sums.iter()
        .map(|sum| contribution(sum, Reason::new(Why::Promotion, text)))
        .collect()
}

/// Returns the preferences of other resources for the promoted instances of a clone, and missing tickets.
pub(crate) fn role_wishes(c: &mut Cluster, clone: RscIx, node: NodeIx) -> Vec<Contribution> {
    let all: Vec<Moved> = match &c.explain {
        None => Vec::new(),
        Some(recorder) => recorder.of_roles(clone).cloned().collect(),
    };
    let here = all
        .into_iter()
        .filter(|m| m.node == node && m.cause != Cause::Promotion);
    here.map(|m| contribution(&m.amount, reason(c, clone, node, &m.cause)))
        .collect()
}

/// Returns the score of a clone or bundle before its instances were placed.
pub(crate) fn shown_score(c: &Cluster, rsc: RscIx, node: NodeIx) -> Option<i32> {
    c.rscs[rsc].allowed.get(node)?;
    Some(total(c.nodes[node].score, moved(c, rsc, node).iter()))
}

/// Describes one cause.
fn reason(c: &mut Cluster, rsc: RscIx, node: NodeIx, cause: &Cause) -> Reason {
    match cause {
        Cause::Base => Reason::new(Why::NodeScore, "base score of the node"),
        Cause::Named(why) => named(c, rsc, node, why),
        Cause::Location(ix) => location(c, *ix),
        Cause::Exclusive => discovery(c, rsc),
        Cause::With(ix) => with(c, rsc, *ix),
        Cause::Wish(ix) => wish(c, *ix),
        Cause::Promotion => {
            let name = format!("master-{}", base(c, rsc));
            Reason::new(Why::Promotion, "promotion score set by its agent").id(name)
        }
        Cause::InstanceBan(ban) => crowded(c, rsc, *ban),
        Cause::Bundle => {
            let text = "the parts of a bundle replica stay together";
            Reason::new(Why::Bundle, text)
        }
        Cause::Remote => Reason::new(Why::Remote, "it cannot run on this remote node"),
        Cause::MultipleActive => {
            let text = "it was found active on several nodes and multiple-active is stop_only";
            Reason::new(Why::MultipleActive, text).id(resource::MULTIPLE_ACTIVE.name)
        }
        Cause::Capacity(amounts) => {
            let short: Vec<String> = amounts
                .iter()
                .map(|(name, need, free)| format!("{name}: {need} needed, {free} free"))
                .collect();
            let text = format!("not enough capacity: {}", short.join("; "));
            let mut reason = Reason::new(Why::Capacity, text);
            reason.amounts = amounts.clone();
            reason
        }
    }
}

fn base(c: &Cluster, rsc: RscIx) -> String {
    names::base_name(c.history_id(rsc)).to_owned()
}

fn named(c: &mut Cluster, rsc: RscIx, node: NodeIx, why: &str) -> Reason {
    let node_name = c.nodes[node].name.clone();
    match why {
        "stickiness" => {
            let text = "resource-stickiness: it is running here and prefers to stay";
            Reason::new(Why::Stickiness, text).id(resource::RESOURCE_STICKINESS.name)
        }
        "__fail_limit__" => fail_count(c, rsc, node),
        pauses::CAUSE => match pauses::of_start(c, rsc, node) {
            Some(found) => pause(c, node, found),
            None => Reason::new(Why::FailureBan, "it has failed there").about(node_name),
        },
        crate::place::repeated_failures::GIVES_WAY => {
            let text = "it has failed there, and starts again once another copy is promoted";
            Reason::new(Why::FailureBan, text).about(node_name)
        }
        _ if why == resource::MOVE_AFTER_FAILURES.name => {
            let text = format!("{why}: {} keeps failing on another node", base(c, rsc));
            Reason::new(Why::Other, text).id(why)
        }
        crate::place::routes::CAUSE => {
            let text = format!("its address is routed to {node_name}, and a switch takes time");
            Reason::new(Why::Other, text).id(cib::routes::FOLLOWED)
        }
        _ if why == resource::TARGET_ROLE.name => stopped(c, rsc),
        "__loss_of_ticket__" => ticket(c, rsc),
        _ if why == cluster::SHUTDOWN_LOCK.name => {
            let home = c.rscs[rsc].lock_node.map(|n| c.nodes[n].name.clone());
            let home = home.unwrap_or_default();
            let text = format!("shutdown-lock reserves it for {home}, which was shut down cleanly");
            Reason::new(Why::ShutdownLock, text).about(home)
        }
        "collective_limit_reached" => clone_max(c, rsc),
        "__stop_fail__" => {
            let text = format!("its stop failed on {node_name}");
            Reason::new(Why::StopFailed, text).about(node_name)
        }
        "hard-error" | "fatal-error" | "masked-probe-failure" => {
            let failed = failure(c, rsc, node).unwrap_or_else(|| "its agent failed".to_owned());
            let text = format!("{failed}: retrying will not fix this");
            Reason::new(Why::HardError, text).about(node_name)
        }
        "__action_migration_auto__" => {
            let failed = failure(c, rsc, node).unwrap_or_else(|| "a failure".to_owned());
            let text = format!("{failed}, which bans it from the node");
            Reason::new(Why::FailureBan, text).about(node_name)
        }
        "not_managed_default" => {
            let text = "it runs here and the cluster may not move it";
            Reason::new(Why::Unmanaged, text)
        }
        "removed" => Reason::new(Why::Removed, "its configuration was removed"),
        other => Reason::new(Why::Other, other),
    }
}

/// Explains why a node is not tried again yet.
pub(super) fn pause(c: &Cluster, node: NodeIx, pause: Pause) -> Reason {
    let node = &c.nodes[node].name;
    let (operation, until) = (pause.operation, cib::dates::show(pause.until_s));
    let text = match pause.is_strict {
        true if pause.is_restart => {
            format!("restarts have not helped on {node}, so the next one waits until {until}")
        }
        true => {
            format!("{operation} keeps failing on {node}, and is not tried there before {until}")
        }
        false => format!("{operation} failed on {node}, so other nodes come first until {until}"),
    };
    Reason::new(Why::FailureBan, text).about(node.clone())
}

fn fail_count(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Reason {
    let failing = failing_part(c, rsc, node);
    let count = failures::count_with_fillers(c, failing, node).count;
    let limit = c.rscs[failing].migration_threshold;
    let name = base(c, failing);
    let node = c.nodes[node].name.clone();
    let text = format!(
        "{name} failed on {node}: fail-count {}, migration-threshold {}",
        score::show(count),
        score::show(limit)
    );
    let mut reason = Reason::new(Why::FailCount, text).about(node);
    reason.id = Some(format!("fail-count-{name}"));
    reason.amounts = vec![(
        resource::MIGRATION_THRESHOLD.name.to_owned(),
        count.into(),
        limit.into(),
    )];
    reason
}

/// Returns the primitive whose failures ban a resource from a node. Instances may share their failures.
fn failing_part(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> RscIx {
    let top = c.top_parent(rsc, false);
    let mut candidates = vec![rsc];
    candidates.extend(c.primitives(top));
    let reached = |c: &mut Cluster, r: &RscIx| {
        c.rscs[*r].kind == Kind::Primitive && failures::threshold_reached(c, *r, node).is_some()
    };
    let found = candidates.iter().copied().find(|r| reached(c, r));
    found.unwrap_or(rsc)
}

/// Explains why a resource must be stopped: because of its `target-role` or a failure.
pub(crate) fn stopped(c: &Cluster, rsc: RscIx) -> Reason {
    let r = &c.rscs[rsc];
    let configured = r.meta.get(resource::TARGET_ROLE.name);
    if configured.is_some_and(|role| role.eq_ignore_ascii_case("stopped")) {
        let text = "target-role is Stopped";
        return Reason::new(Why::TargetRole, text).id(resource::TARGET_ROLE.name);
    }
    let failed = c.failed_ops.iter().find(|(failed, ..)| *failed == rsc);
    let (what, node) = match failed {
        Some((rsc, node, op)) => (of_op(c, *rsc, *node, op), c.nodes[*node].name.clone()),
        None => ("a failure".to_owned(), String::new()),
    };
    let text = format!("{what}, and on-fail keeps it stopped until it is cleaned up");
    let reason = Reason::new(Why::FailureStop, text);
    if node.is_empty() {
        reason
    } else {
        reason.about(node)
    }
}

fn ticket(c: &Cluster, rsc: RscIx) -> Reason {
    let mut at = Some(rsc);
    while let Some(rsc) = at {
        for ix in &c.rscs[rsc].tickets {
            let u = &c.ticket_uses[*ix];
            let state = c.tickets.get(&u.ticket).cloned().unwrap_or_default();
            if state.granted && !state.standby {
                continue;
            }
            let how = if state.granted {
                "on standby"
            } else {
                "not granted to this cluster"
            };
            let text = format!("ticket {} is {how}", u.ticket);
            return Reason::new(Why::Ticket, text)
                .id(&*u.id)
                .about(u.ticket.clone());
        }
        at = c.rscs[rsc].parent;
    }
    Reason::new(Why::Ticket, "a ticket is not held by this cluster")
}

fn location(c: &Cluster, ix: usize) -> Reason {
    let id = c.locations[ix].id.to_string();
    let xml = c.ids.find(&id);
    match xml.map(Element::name) {
        Some("rsc_location") => {
            let how = match id.as_str() {
                id if id.starts_with("cli-ban-") => ", made by crm_resource --ban",
                id if id.starts_with(crate::value::names::MOVE) => ", made by crm_resource --move",
                _ => "",
            };
            Reason::new(Why::Location, format!("location constraint{how}")).id(id)
        }
        Some("rule") => rule(c, &id),
        _ if id == c.options.health_strategy => {
            let text = format!("health of the node (node-health-strategy {id})");
            Reason::new(Why::Health, text).id(cluster::NODE_HEALTH_STRATEGY.name)
        }
        _ => Reason::new(Why::Location, "location constraint").id(id),
    }
}

fn rule(c: &Cluster, rule: &str) -> Reason {
    let constraints = document::section(c.cib, "constraints");
    let mut all = constraints.into_iter().flat_map(Element::children);
    let names = |r: &Element| r.id() == Some(rule) || r.attr("id-ref") == Some(rule);
    let owner = all.find(|xml| xml.children_named("rule").any(names));
    let id = owner.and_then(Element::id).unwrap_or(rule).to_owned();
    let mut parts = owner.into_iter().flat_map(Element::descendants);
    let end = parts.find_map(|e| e.attr("end").filter(|_| e.name() == "date_expression"));
    let mut text = format!("rule {rule}");
    if id.starts_with("cli-") {
        let made = if id.starts_with("cli-ban-") {
            "ban"
        } else {
            "move"
        };
        text.push_str(&format!(", made by crm_resource --{made}"));
    }
    if let Some(end) = end {
        text.push_str(&format!(", until {end}"));
    }
    let mut reason = Reason::new(Why::Location, text).id(id);
    reason.rule = Some(rule.to_owned());
    reason
}

/// Returns the constraint with `resource-discovery="exclusive"` that allows only other nodes.
fn discovery(c: &Cluster, rsc: RscIx) -> Reason {
    let mut at = Some(rsc);
    let text = "resource-discovery is exclusive and does not include this node";
    while let Some(rsc) = at {
        let mut mine = c.rscs[rsc]
            .locations
            .iter()
            .map(|ix| (*ix, &c.locations[*ix]));
        let exclusive = |l: &model::Location| l.discover == model::Discover::Exclusive;
        if let Some((ix, _)) = mine.find(|(_, l)| exclusive(l)) {
            let found = location(c, ix);
            return Reason {
                why: Why::Discovery,
                text: text.to_owned(),
                ..found
            };
        }
        at = c.rscs[rsc].parent;
    }
    Reason::new(Why::Discovery, text)
}

/// Describes where a resource will be, or where it will be promoted, as part of a sentence.
fn whereabouts(c: &Cluster, rsc: RscIx, role: model::Role) -> String {
    let mut places = decided(c, rsc);
    if role == model::Role::Promoted && !places.is_empty() {
        places.retain(|place| place.role == super::Role::Promoted);
        if places.is_empty() {
            return "which will not be promoted".to_owned();
        }
    }
    let mut nodes: Vec<String> = places.into_iter().map(|p| p.node).collect();
    nodes.dedup();
    match nodes.as_slice() {
        [] => "which will not run".to_owned(),
        nodes => format!("which will be on {}", nodes.join(", ")),
    }
}

/// Returns the name by which users know a resource.
fn plain(c: &Cluster, rsc: RscIx) -> String {
    let id = &c.rscs[rsc].id;
    if c.clone_of(rsc).is_some_and(|clone| clone != rsc) {
        return names::base_name(id).to_owned();
    }
    id.clone()
}

fn with(c: &Cluster, rsc: RscIx, ix: usize) -> Reason {
    let col = &c.colocations[ix];
    let primary = plain(c, col.primary);
    let place = whereabouts(c, col.primary, col.primary_role);
    if col.id.starts_with('#') {
        let text = format!("it is in a group with {primary}, {place}");
        return Reason::new(Why::Group, text).about(primary);
    }
    let way = if col.score < 0 { "away from" } else { "with" };
    let whose = if col.dependent == rsc {
        String::new()
    } else {
        format!("{} ", plain(c, col.dependent))
    };
    let role = match col.primary_role {
        model::Role::Unknown => String::new(),
        role => format!(" {}", role.text()),
    };
    let text = format!("colocation: {whose}{way} {primary}{role}, {place}");
    Reason::new(Why::Colocation, text)
        .id(&*col.id)
        .about(primary)
}

fn wish(c: &Cluster, ix: usize) -> Reason {
    let col = &c.colocations[ix];
    let dependent = plain(c, col.dependent);
    if col.id.starts_with('#') {
        let text = format!("preference of {dependent}, which is in a group with it");
        return Reason::new(Why::Group, text).about(dependent);
    }
    let way = if col.score < 0 { "away from" } else { "with" };
    let text = format!("preference of {dependent}, which is placed {way} it");
    Reason::new(Why::Dependent, text)
        .id(&*col.id)
        .about(dependent)
}

fn crowded(c: &Cluster, rsc: RscIx, ban: InstanceBan) -> Reason {
    let owner = c.top_parent(rsc, true);
    let owner = c.rscs[owner].id.clone();
    match ban {
        InstanceBan::Removed => Reason::new(Why::Removed, "its configuration was removed"),
        InstanceBan::Down => Reason::new(Why::Offline, "nothing can run on the node"),
        InstanceBan::Banned => {
            let text = format!("{owner} is banned from this node");
            Reason::new(Why::CloneBanned, text).about(owner)
        }
        InstanceBan::Full => {
            let text =
                format!("the node already has all instances of {owner} that clone-node-max allows");
            Reason::new(Why::CloneNodeMax, text)
                .id(clone::CLONE_NODE_MAX.name)
                .about(owner)
        }
    }
}

pub(crate) fn clone_max(c: &Cluster, rsc: RscIx) -> Reason {
    let top = c.top_parent(rsc, true);
    let max = c.rscs[top].clone.max;
    let owner = c.rscs[top].id.clone();
    let text = format!("{owner} already has all {max} instances that clone-max allows");
    let mut reason = Reason::new(Why::CloneMax, text)
        .id(clone::CLONE_MAX.name)
        .about(owner);
    reason.amounts = vec![(
        clone::CLONE_MAX.name.to_owned(),
        i64::from(max) + 1,
        max.into(),
    )];
    reason
}

/// Describes the last failure of a resource on a node.
pub(super) fn failure(c: &Cluster, rsc: RscIx, node: NodeIx) -> Option<String> {
    let name = base(c, rsc);
    let mut all = c.failed_ops.iter().rev();
    let (rsc, node, op) = all.find(|(failed, on, _)| *on == node && base(c, *failed) == name)?;
    Some(of_op(c, *rsc, *node, op))
}

/// Describes a failed operation.
pub(crate) fn of_op(c: &Cluster, rsc: RscIx, node: NodeIx, op: &Element) -> String {
    let what = op.attr("operation").unwrap_or("an operation");
    let rc = op.attr("rc-code").unwrap_or("?");
    let exit_reason = match op.attr("exit-reason") {
        Some(reason) if !reason.is_empty() => format!(": {reason}"),
        _ => String::new(),
    };
    let node = &c.nodes[node].name;
    format!(
        "{what} of {} failed on {node} (rc {rc}{exit_reason})",
        plain(c, rsc)
    )
}
