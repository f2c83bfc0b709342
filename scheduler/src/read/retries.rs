//! When a start or a promotion that has failed on a node is tried there again, if no ban settles that. The same for a restart, if
//! the restarts before it have not helped.
//!
//! A retry that takes a serving resource away waits long, and one that interrupts nothing waits briefly. Both pauses double with
//! every failure. They follow from the fail counts and the time alone, so they outlast a coordinator, and end with a clean-up or
//! an expiry.
//!
//! Pacemaker has no such pauses. A history that none of our coordinators has written has none either, so that its saved documents
//! give its decisions.

use cib::{Element, value};

use crate::{
    model::{
        Cluster, Failed, NodeIx, Role, RscIx,
        pauses::{self, Pause},
    },
    read::{
        failures::{self, Expiry},
        histories::{self, recovery},
    },
    value::{names::base_name, score::INFINITY},
};

/// From this many failures on, a failure is taken to be no accident.
const REPEATED: i32 = 3;

/// The attribute of a history (`<lrm_resource>`) in which its node counts how many times in a row a monitor has failed soon after the
/// resource was started or promoted. It outlasts the expiry of those failures, so that a short `failure-timeout` allows no new burst.
pub const EARLY_FAILURES: &str = "early-failures";

/// So many of those failures are answered without a pause.
const IMMEDIATE_RESTARTS: i32 = 5;

/// The first and the longest pause in which a node is tried only if no other can take the resource, in seconds.
const LAST_RESORT_S: (i64, i64) = (300, 86_400);

/// The first and the longest pause in which a node is not tried at all, in seconds.
const STRICT_S: (i64, i64) = (5, 60);

/// Returns the pause before a primitive is given a role on a node. The role is `Started` or `Promoted`.
pub(crate) fn pause(c: &mut Cluster, rsc: RscIx, node: NodeIx, role: Role) -> Option<Pause> {
    let is_promotable = |clone: RscIx| c.rscs[clone].traits.promotable;
    if role == Role::Promoted && !c.clone_of(rsc).is_some_and(is_promotable)
        || !has_open_failures(c, rsc, node)
    {
        return None;
    }
    let found = [
        after(c, rsc, node, role, Attempt::Start),
        after(c, rsc, node, role, Attempt::Promotion),
        after(c, rsc, node, role, Attempt::Primary),
        after_restarts(c, rsc, node, role),
    ];
    let mut pause = pauses::strongest(found.into_iter().flatten())?;
    if let Some(Expiry::At(at_s)) = failures::expiry(c, rsc, node) {
        pause.until_s = pause.until_s.min(at_s);
    }
    Some(pause)
}

/// What can fail on the way to a role.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    Start,
    Promotion,
    /// The monitor of the promoted role.
    Primary,
}

/// Whether the node has failures of the primitive that count, and that the cluster would answer with another attempt there.
fn has_open_failures(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    // A remote node is fenced if its connection does not start.
    let is_exempt = !r.managed || r.ignored_failure || r.is_connection() || !c.can_run(node);
    !is_exempt
        && failures::count(c, rsc, node, true).count > 0
        && !failures::will_be_wiped(c, rsc, node)
        && failures::threshold_reached(c, rsc, node).is_none()
        && histories::on_node(c, node, failures::name(c, rsc)).is_some_and(recovery::is_ours)
}

/// Returns the pause for a role that follows from the failures of one attempt.
fn after(c: &Cluster, rsc: RscIx, node: NodeIx, role: Role, attempt: Attempt) -> Option<Pause> {
    let (operation, aim, interval_ms) = match attempt {
        Attempt::Start => ("start", Role::Started, 0),
        Attempt::Promotion => ("promote", Role::Promoted, 0),
        Attempt::Primary => ("monitor", Role::Promoted, primary_interval_ms(c, rsc)?),
    };
    let mut found = failures::of_operation(c, rsc, node, operation, interval_ms);
    if attempt == Attempt::Primary {
        // A primary that has crashed once or twice may well return.
        found.count = found.count.saturating_sub(REPEATED - 1);
    }
    if aim > role || found.count <= 0 || works_on(c, rsc, node, aim) {
        return None;
    }
    // A `migration-threshold` says how often to try. A failed primary is restarted, because another copy may lack its writes.
    let is_repeated = found.count >= REPEATED && !has_limit(c, rsc) && attempt != Attempt::Primary;
    let pause = |is_strict, length_s: i64| {
        let until_s = found.last_s.saturating_add(length_s);
        (c.now_s < until_s).then_some(Pause {
            role,
            operation,
            is_strict,
            is_restart: false,
            until_s,
        })
    };
    let strict = pause(true, doubled(STRICT_S, found.count - REPEATED)).filter(|_| is_repeated);
    let last_resort = pause(false, doubled(LAST_RESORT_S, found.count - 1));
    strict.or(last_resort.filter(|_| is_repeated || serves_elsewhere(c, rsc, node, role)))
}

/// Returns the pause for a role after restarts that have not helped.
fn after_restarts(c: &Cluster, rsc: RscIx, node: NodeIx, role: Role) -> Option<Pause> {
    let r = &c.rscs[rsc];
    let history = histories::on_node(c, node, failures::name(c, rsc))?;
    let in_a_row: i32 = history.attr(EARLY_FAILURES)?.parse().ok()?;
    // A failover may need the fence device.
    if in_a_row <= IMMEDIATE_RESTARTS || has_limit(c, rsc) || r.is_fence_device() {
        return None;
    }
    let interval_ms = failed_monitor_ms(history)?;
    let failed_s = failures::of_operation(c, rsc, node, "monitor", interval_ms).last_s;
    let until_s = failed_s.saturating_add(doubled(STRICT_S, in_a_row - IMMEDIATE_RESTARTS - 1));
    if c.now_s >= until_s || works_on(c, rsc, node, role) || has_moved(c, rsc, node, failed_s) {
        return None;
    }
    let is_left_running = |copy: &RscIx| {
        let copy = &c.rscs[*copy];
        copy.running_on.contains(&node) && copy.failed != Failed::NeedsStop
    };
    let all = copies(c, rsc, c.is_anonymous_instance(rsc));
    let keeps_running = all.iter().any(is_left_running);
    let was_primary = primary_interval_ms(c, rsc) == Some(interval_ms);
    let applies = match (role, keeps_running) {
        // With `on-fail=demote`, the promotion is all of the restart.
        (Role::Promoted, true) => was_primary,
        // No other copy waits for this one. But a failed primary keeps its claim, because another copy may lack its writes.
        (Role::Promoted, false) => !was_primary || serves_elsewhere(c, rsc, node, role),
        _ => !keeps_running,
    };
    applies.then_some(Pause {
        role,
        operation: "monitor",
        is_strict: true,
        is_restart: true,
        until_s,
    })
}

/// Returns the interval of the recurring monitor whose failure is the last one in a history.
fn failed_monitor_ms(history: &Element) -> Option<u32> {
    let failure = history.children().find(|it| histories::is_last_failure(it));
    let monitor = failure.filter(|it| it.attr("operation") == Some("monitor"))?;
    monitor.attr("interval")?.parse().ok().filter(|ms| *ms > 0)
}

/// Whether the primitive has run on another node since it failed on this one. Its next start here is then a move, and no restart.
fn has_moved(c: &Cluster, rsc: RscIx, node: NodeIx, failed_s: i64) -> bool {
    let is_later_run = |entry: &Element| {
        let at_s = entry.attr("last-rc-change").and_then(value::integer);
        matches!(entry.attr("operation"), Some("start" | "stop")) && at_s > Some(failed_s)
    };
    let has_run_on = |other: NodeIx| {
        let history = histories::on_node(c, other, failures::name(c, rsc));
        c.rscs[rsc].running_on.contains(&other)
            || history.is_some_and(|it| it.children().any(is_later_run))
    };
    let mut others = c.nodes.indices().filter(|other| *other != node);
    !c.is_anonymous_instance(rsc) && others.any(has_run_on)
}

fn has_limit(c: &Cluster, rsc: RscIx) -> bool {
    (1..INFINITY).contains(&c.rscs[rsc].migration_threshold)
}

fn doubled((first_s, longest_s): (i64, i64), times: i32) -> i64 {
    longest_s.min(first_s << times.clamp(0, 20))
}

fn primary_interval_ms(c: &Cluster, rsc: RscIx) -> Option<u32> {
    let mut ops = c.rscs[rsc].ops.iter();
    let monitor = ops.find(|op| {
        op.enabled && op.name == "monitor" && op.interval_ms > 0 && op.role == Some(Role::Promoted)
    });
    Some(monitor?.interval_ms)
}

/// Whether the primitive has the role on this node in spite of its earlier failures. Anonymous instances share their failures.
fn works_on(c: &Cluster, rsc: RscIx, node: NodeIx, role: Role) -> bool {
    let mut all = copies(c, rsc, c.is_anonymous_instance(rsc)).into_iter();
    all.any(|copy| serves_on(c, copy, role) == Some(node))
}

/// Whether a retry would take the role from another node. Any instance of a clone may lose the promoted role to another.
fn serves_elsewhere(c: &Cluster, rsc: RscIx, node: NodeIx, role: Role) -> bool {
    let mut all = copies(c, rsc, role == Role::Promoted).into_iter();
    all.any(|copy| serves_on(c, copy, role).is_some_and(|other| other != node))
}

/// Returns the primitive, and if asked the same one in the other instances of its clone.
fn copies(c: &Cluster, rsc: RscIx, with_instances: bool) -> Vec<RscIx> {
    let clone = c.clone_of(rsc).filter(|_| with_instances);
    let mut all = c.primitives(clone.unwrap_or(rsc));
    all.retain(|copy| base_name(&c.rscs[*copy].id) == base_name(&c.rscs[rsc].id));
    all
}

/// Returns the node on which a primitive has at least this role, has not failed, and may stay.
fn serves_on(c: &Cluster, rsc: RscIx, role: Role) -> Option<NodeIx> {
    let r = &c.rscs[rsc];
    let node = r.running_on.first().copied();
    node.filter(|node| r.role >= role && !r.has_failed() && c.can_run(*node))
}
