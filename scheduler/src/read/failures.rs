//! Fail counts: how often a resource failed on a node, and when the failures expire.
//!
//! Nodes keep two attributes for each failed operation: `fail-count-RESOURCE#OPERATION_INTERVAL`, and `last-failure-…` with
//! the time in seconds. Expiry is decided here alone: all counts of a resource on a node expire together ([`is_old`]), then the
//! entries of its history do ([`entry_expired`], which also says when to look again). The time is `failure_timeout_ms`: the
//! resource's `failure-timeout`, or the `reconnect_interval` of a remote node; 0 means never. Nothing expires while its
//! [`Recovery`] is unfinished.

use std::{ops::Bound, sync::Arc};

use cib::{Element, options::operation, value};

use crate::{
    ledger::{actions, fences, ordering, params},
    model::{Cluster, NodeIx, OnFail, RscIx, Task, ar},
    read::{
        compare,
        histories::{self, Entry, recovery::Recovery},
    },
    value::{
        names::base_name,
        score::{self, INFINITY},
    },
};

/// The failures of a resource according to a node's attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FailCount {
    pub(crate) count: i32,
    pub(crate) last_s: i64,
}

/// When the failures of a resource on a node stop counting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    /// At this time, in seconds since the epoch.
    At(i64),
    /// The time is not known until the cluster has recovered the resource.
    AfterRecovery,
    /// Time alone does not end them.
    Never,
}

/// Returns when the failures of a resource on a node expire, or `None` if the node has counted none.
pub(crate) fn expiry(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Option<Expiry> {
    let found = Some(total(c, rsc, node)).filter(|found| found.count > 0)?;
    let history = histories::on_node(c, node, c.history_id(rsc));
    let entries = history.map(histories::read_entries).unwrap_or_default();
    let lasts = entries.iter().any(Entry::agent_missing) || failure_blocks(c, rsc, node, None);
    if lasts || found.last_s <= 0 || !can_expire(c, rsc) {
        return Some(Expiry::Never);
    }
    let until_s = counts_until_s(c, rsc, node, found);
    Some(until_s.map_or(Expiry::AfterRecovery, |s| Expiry::At(s.saturating_add(1))))
}

/// Adds up the fail counts of a resource on a node. With `effective`, failures older than `failure-timeout` are
/// ignored, unless one of the node's failures blocks the resource (`on-fail=block`).
pub(crate) fn count(c: &mut Cluster, rsc: RscIx, node: NodeIx, effective: bool) -> FailCount {
    let mut out = total(c, rsc, node);
    if effective && is_old(c, rsc, node, out) && !failure_blocks(c, rsc, node, None) {
        out.count = 0;
    }
    out
}

/// The same for the question whether an entry has expired: only this entry can block the resource.
fn count_for(c: &mut Cluster, rsc: RscIx, node: NodeIx, entry: &Element) -> FailCount {
    let mut out = total(c, rsc, node);
    if is_old(c, rsc, node, out) && !failure_blocks(c, rsc, node, Some(entry)) {
        out.count = 0;
    }
    out
}

/// How long the failures of a resource count; 0: for ever.
fn timeout_s(c: &Cluster, rsc: RscIx) -> i64 {
    c.rscs[rsc].failure_timeout_ms / 1000
}

/// Whether time alone can change what a resource's failures mean. If so, that is never remembered from run to run.
pub(crate) fn can_expire(c: &Cluster, rsc: RscIx) -> bool {
    timeout_s(c, rsc) > 0
}

/// Whether the failures have had their time.
fn is_old(c: &mut Cluster, rsc: RscIx, node: NodeIx, found: FailCount) -> bool {
    counts_until_s(c, rsc, node, found).is_some_and(|until_s| c.now_s > until_s)
}

/// The last second in which the failures count, if time alone ends them.
///
/// An unfinished recovery has no such time: a new decision would interrupt it, and repeat the notifications that hold it
/// up. The coordinator decides again when it has ended.
fn counts_until_s(c: &mut Cluster, rsc: RscIx, node: NodeIx, found: FailCount) -> Option<i64> {
    if found.count <= 0 || found.last_s <= 0 || !can_expire(c, rsc) {
        return None;
    }
    let bars_node = (1..=found.count).contains(&c.rscs[rsc].migration_threshold);
    let since_s = match Recovery::of(c, rsc, node) {
        Recovery::Unfinished => return None,
        // Otherwise a slow stop would use up the time in which another node is to take over.
        Recovery::Stopped { at_s } if bars_node => at_s.max(found.last_s),
        Recovery::Stopped { .. } | Recovery::NotNeeded => found.last_s,
    };
    Some(since_s.saturating_add(timeout_s(c, rsc)))
}

fn total(c: &Cluster, rsc: RscIx, node: NodeIx) -> FailCount {
    sum(c, rsc, node, "")
}

/// Returns the failures of one operation of a resource on a node, however old they are.
pub(crate) fn of_operation(
    c: &Cluster,
    rsc: RscIx,
    node: NodeIx,
    operation: &str,
    interval_ms: u32,
) -> FailCount {
    sum(c, rsc, node, &format!("#{operation}_{interval_ms}"))
}

/// Returns the name under which a node records the failures of a resource.
pub(crate) fn name<'c>(c: &'c Cluster, rsc: RscIx) -> &'c str {
    match c.has_own_name(rsc) {
        true => &c.rscs[rsc].id,
        false => base_name(&c.rscs[rsc].id),
    }
}

/// Adds up the attributes of a resource whose names have this ending.
fn sum(c: &Cluster, rsc: RscIx, node: NodeIx, ending: &str) -> FailCount {
    let (unique, name) = (c.has_own_name(rsc), name(c, rsc));
    let mut out = FailCount::default();
    for (key, value) in c.nodes[node].attrs.range("fail-count-".to_owned()..) {
        let Some(rest) = key.strip_prefix("fail-count-") else {
            break;
        };
        if matches(rest, name, unique) && rest.ends_with(ending) {
            out.count = score::add(out.count, value::score(value).unwrap_or(0));
        }
    }
    for (key, value) in c.nodes[node].attrs.range("last-failure-".to_owned()..) {
        let Some(rest) = key.strip_prefix("last-failure-") else {
            break;
        };
        if matches(rest, name, unique) && rest.ends_with(ending) {
            out.last_s = out.last_s.max(value::integer(value).unwrap_or(0));
        }
    }
    out
}

/// Adds up the fail counts of a container and of the guests in it.
pub(crate) fn count_with_fillers(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> FailCount {
    let mut out = count(c, rsc, node, true);
    for filler in c.rscs[rsc].contained.clone() {
        let more = count(c, filler, node, true);
        out.count = score::add(out.count, more.count);
        out.last_s = out.last_s.max(more.last_s);
    }
    out
}

fn matches(rest: &str, name: &str, unique: bool) -> bool {
    let Some(after) = rest.strip_prefix(name) else {
        return false;
    };
    if after.is_empty() || after.starts_with('#') {
        return true;
    }
    // Instances of an anonymous clone share their fail counts.
    if unique {
        return false;
    }
    after.strip_prefix(':').is_some_and(|number| {
        let digits = number.split('#').next().unwrap_or("");
        !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
    })
}

/// Whether a failure on the node, or the one in this history entry, blocks the resource (`on-fail=block`): such fail
/// counts do not expire.
fn failure_blocks(c: &mut Cluster, rsc: RscIx, node: NodeIx, entry: Option<&Element>) -> bool {
    let ops: Arc<_> = c.rscs[rsc].ops.clone();
    let blocking: Vec<(String, u32)> = ops
        .iter()
        .filter(|op| {
            let inline = op.xml.attr(operation::ON_FAIL.name);
            inline.is_some_and(|v| v == "block")
                || inline.is_none() && op.xml.child("meta_attributes").is_some()
        })
        .map(|op| (op.name.clone(), op.interval_ms))
        .collect();
    let id = c.history_id(rsc).to_owned();
    blocking.into_iter().any(|(name, interval_ms)| {
        let task = Task::parse(&name);
        if task == Task::Other
            || actions::op_meta(c, rsc, task, interval_ms).on_fail != OnFail::Block
        {
            return false;
        }
        match entry {
            Some(entry) => is_failure_of(entry, &name, &interval_ms.to_string()),
            None => node_failed_op(c, node, &id, &name, interval_ms),
        }
    })
}

fn node_failed_op(c: &Cluster, node: NodeIx, rsc: &str, name: &str, interval_ms: u32) -> bool {
    let interval = interval_ms.to_string();
    histories::on_node(c, node, rsc)
        .into_iter()
        .flat_map(|r| r.children_named("lrm_rsc_op"))
        .any(|op| is_failure_of(op, name, &interval))
}

fn is_failure_of(entry: &Element, operation: &str, interval: &str) -> bool {
    entry.attr("operation") == Some(operation)
        && entry.attr("interval").unwrap_or("0") == interval
        && entry_failed(entry)
}

/// Whether a history entry records a failure.
pub(crate) fn entry_failed(op: &Element) -> bool {
    let target = op
        .attr("transition-key")
        .and_then(|key| key.split(':').nth(2))
        .unwrap_or("0");
    op.attr("rc-code").is_some_and(|rc| rc != target)
        || op.attr("op-status").is_some_and(|s| s != "0" && s != "-1")
}

/// Whether a failed operation has expired. May schedule clearing the fail count.
pub(crate) fn entry_expired(c: &mut Cluster, rsc: RscIx, node: NodeIx, entry: &Entry) -> bool {
    if entry.agent_missing() {
        // Waiting does not help if the agent is missing.
        return false;
    }
    let timeout_s = timeout_s(c, rsc);
    let mut expired = false;
    let mut recent = FailCount::default();
    if let Some(at) = entry.changed_s.filter(|_| timeout_s > 0) {
        expired = c.now_s >= at.saturating_add(timeout_s) && !waits_for_fencing(c, rsc, entry);
        recent = count_for(c, rsc, node, entry.xml);
        if let Some(until_s) = counts_until_s(c, rsc, node, recent).filter(|s| c.now_s <= *s) {
            c.recheck.note(c.now_s, until_s.saturating_add(1));
        }
        // Failed probes and migrations have no fail count that would keep them.
        let is_answer = entry.is_probe() && histories::can_tell(entry.rc);
        if expired && !is_answer && entry_failed(entry.xml) {
            expired = Recovery::of(c, rsc, node) != Recovery::Unfinished;
        }
    }
    let reconnects = c.rscs[rsc].remote_reconnect_ms > 0;
    let mut clear = None;
    if expired {
        if count(c, rsc, node, false).count > 0 {
            if recent.count == 0 {
                clear = Some("it expired");
            } else {
                expired = false;
            }
        } else if entry.is_last_failure() && reconnects {
            clear = Some("reconnect interval is set");
        }
    } else if matches!(entry.task, Task::Start | Task::Monitor) && entry.is_last_failure() {
        if params::needs_remote_name(c, rsc) {
            c.compare_later.push((rsc, node, entry.xml.clone()));
        } else if compare::params_changed(c, rsc, node, entry.xml) {
            clear = Some(CHANGED);
        }
    }
    if let Some(reason) = clear {
        let ix = actions::clear_failcount(c, rsc, node, reason);
        let remote = c.rscs[rsc]
            .remote_node
            .filter(|_| reconnects && c.options.fencing);
        if let Some(remote) = remote {
            // If the remote node is fenced, the fail count is cleared afterwards.
            let fence = fences::fence_op(c, remote, None, true, None, false);
            ordering::order_actions(c, fence, ix, ar::ORDERED);
        }
    }
    if entry.is_probe() && histories::can_tell(entry.rc) {
        expired = false;
    }
    expired
}

/// The reason for clearing fail counts when a resource's parameters have changed.
const CHANGED: &str = "resource parameters have changed";

/// Compares operations that could not be compared before the containers were placed.
pub(crate) fn compare_rest(c: &mut Cluster) {
    for (rsc, node, entry) in std::mem::take(&mut c.compare_later) {
        if compare::params_changed(c, rsc, node, &entry) {
            actions::clear_failcount(c, rsc, node, CHANGED);
        }
    }
}

/// Whether a failed recurring monitor of a connection with `reconnect_interval` still counts, because the node has not
/// been fenced yet.
fn waits_for_fencing(c: &Cluster, rsc: RscIx, entry: &Entry) -> bool {
    let r = &c.rscs[rsc];
    let recurring = entry.task == Task::Monitor && entry.interval_ms > 0;
    recurring
        && r.remote_reconnect_ms > 0
        && c.options.fencing
        && r.remote_node.is_some_and(|n| !c.nodes[n].remote_was_fenced)
}

/// Returns the resource to ban from a node if its migration threshold is reached there, and the number of failures left
/// (zero or less).
pub(crate) fn threshold_reached(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> Option<(RscIx, i32)> {
    if !has_failures(c, node) {
        return None;
    }
    if c.rscs[rsc].migration_threshold == 0 {
        return None;
    }
    // If one failure of a resource is ignored, its fail counts ban it from no node.
    if c.rscs[rsc].ignored_failure || will_be_wiped(c, rsc, node) {
        return None;
    }
    let found = count_with_fillers(c, rsc, node);
    if found.count <= 0 {
        return None;
    }
    let limit = c.rscs[rsc].migration_threshold;
    let remaining = if limit >= INFINITY && found.count >= INFINITY {
        0
    } else {
        limit.saturating_sub(found.count)
    };
    let to_force = if c.is_anonymous_instance(rsc) {
        c.top_parent(rsc, false)
    } else {
        rsc
    };
    (remaining <= 0).then_some((to_force, remaining))
}

/// Whether a node's attributes contain any fail count.
pub(crate) fn has_failures(c: &Cluster, node: NodeIx) -> bool {
    let from = (Bound::Included("fail-count-"), Bound::Unbounded);
    let mut counts = c.nodes[node].attrs.range::<str, _>(from);
    counts
        .next()
        .is_some_and(|(name, _)| name.starts_with("fail-count-"))
}

/// Whether a fail count is about to be cleared, and so no longer counts.
pub(crate) fn will_be_wiped(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let mut actions = c.rscs[rsc].actions.iter().map(|ix| &c.acts[*ix]);
    actions.any(|a| a.task == Task::ClearFailCount && a.node == Some(node))
}
