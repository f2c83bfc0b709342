//! Requests to fence a node: whether it can be fenced, and the action that fences it.

use crate::{
    ledger::{actions, devices},
    model::{self, ActIx, Cluster, Failed, NodeIx, NodeKind, OnFail, Presence, Requires, Task},
    value::options::NoQuorum,
};

/// Whether the cluster is able and allowed to fence a node.
pub(crate) fn can_fence(c: &Cluster, node: NodeIx) -> bool {
    if c.is_guest(node) {
        // A guest is fenced by stopping its container, which needs the container's nodes to be clean or fenceable.
        let container = c.nodes[node].connection.and_then(|r| c.rscs[r].container);
        let Some(container) = container else {
            return false;
        };
        return c.rscs[container]
            .running_on
            .iter()
            .all(|host| c.nodes[*host].online || can_fence(c, *host));
    }
    if !c.options.fencing {
        return false;
    }
    if !c.have_fence_device && !watchdog_fencing(c) {
        return false;
    }
    // Without quorum, only nodes in our own partition can be fenced: another partition may have quorum.
    c.quorate || c.options.no_quorum == NoQuorum::Ignore || is_among_us(c, node)
}

/// Whether a node is in our partition. A remote node is, if its connection is not on a lost node.
fn is_among_us(c: &Cluster, node: NodeIx) -> bool {
    let connection = c.nodes[node].connection.and_then(|r| c.current_node(r));
    c.nodes[node].online && connection.is_none_or(|host| c.nodes[host].online)
}

fn watchdog_fencing(c: &Cluster) -> bool {
    c.options.have_watchdog && c.options.watchdog_timeout_ms != 0
}

/// Marks a node as one that must be fenced.
pub(crate) fn fence_node(c: &mut Cluster, node: NodeIx, reason: &str, lost_contact: bool) {
    if c.is_guest(node) {
        fence_guest(c, node);
        return;
    }
    let removed_guest = c.nodes[node].kind == NodeKind::Remote
        && c.nodes[node]
            .connection
            .is_some_and(|r| c.rscs[r].presence == Presence::RemovedGuest);
    if removed_guest {
        c.nodes[node].remote_requires_reset = true;
        return;
    }
    if c.nodes[node].kind == NodeKind::Remote {
        if c.nodes[node].connection.is_none_or(|r| c.rscs[r].managed) {
            c.nodes[node].remote_requires_reset = true;
        }
        c.nodes[node].unclean = true;
        fence_op(c, node, None, true, Some(reason), false);
        return;
    }
    if !c.nodes[node].unclean {
        c.nodes[node].unclean = true;
        fence_op(c, node, None, true, Some(reason), lost_contact);
    }
}

fn fence_guest(c: &mut Cluster, node: NodeIx) {
    let container = c.nodes[node].connection.and_then(|r| c.rscs[r].container);
    if let Some(container) = container
        && !c.rscs[container].has_failed()
        && c.rscs[container].managed
    {
        c.nodes[node].remote_requires_reset = true;
        c.rscs[container].fail(Failed::NeedsStop);
    }
}

/// Finds or creates the fencing action for a node. `op` is `on` for unfencing; the default is the cluster's fencing
/// action.
pub(crate) fn fence_op(
    c: &mut Cluster,
    node: NodeIx,
    op: Option<&str>,
    optional: bool,
    reason: Option<&str>,
    lost_contact: bool,
) -> ActIx {
    let op = op.unwrap_or(c.options.fencing_action).to_owned();
    let key = format!("stonith-{}-{op}", c.nodes[node].name);
    let full = format!("{key}@{}", c.nodes[node].id);
    let known = c.singletons.get(&full).copied();
    let ix = actions::singleton(c, &key, Task::Fence, Some(node), true);
    if known.is_none() {
        c.acts[ix].extra.push(("stonith_action", op.clone()));
        if c.is_guest(node) {
            c.acts[ix].runnable = true;
        }
        if c.unfencing {
            let digests = devices::digests(c, node);
            let a = &mut c.acts[ix];
            a.extra.push(("digests_all", digests.all));
            a.extra.push(("digests_secure", digests.secure));
            a.optional &= op != "on" || !digests.changed;
        }
        if op == "on" {
            c.acts[ix].needs = Requires::Quorum;
        } else {
            c.nodes[node].fence_action = Some(ix);
        }
    }
    if c.options.priority_fencing_delay_ms > 0 {
        let extras = &mut c.acts[ix].extra;
        let known = extras
            .iter()
            .position(|(name, _)| *name == "priority_fencing_delay");
        if known.is_some() || lost_contact {
            if let Some(at) = known {
                extras.remove(at);
            }
            let delay_s = priority_delay_s(c, node).to_string();
            c.acts[ix].extra.push(("priority_fencing_delay", delay_s));
        }
    }
    if !optional && can_fence(c, node) {
        c.acts[ix].optional = false;
    }
    if let Some(reason) = reason {
        actions::set_reason(c, ix, reason, false);
    }
    ix
}

/// The delay before a lost member is fenced, so that the partition with the more important resources wins.
fn priority_delay_s(c: &Cluster, node: NodeIx) -> i64 {
    let member = |n: &&model::Node| n.kind == NodeKind::Member;
    let target = &c.nodes[node];
    if target.kind != NodeKind::Member || target.online {
        return 0;
    }
    let members: Vec<_> = c.nodes.iter().filter(member).collect();
    let online = members.iter().filter(|n| n.online).count();
    let top = members.iter().map(|n| n.priority).max().unwrap_or(0);
    let lowest = members.iter().map(|n| n.priority).min().unwrap_or(0);
    if online > members.len() / 2 || lowest == top || target.priority < top {
        return 0;
    }
    c.options.priority_fencing_delay_ms / 1000
}

/// Ranks what to do about a failure, to choose the most severe.
pub(crate) fn severity(on_fail: OnFail) -> u8 {
    match on_fail {
        OnFail::Ignore => 0,
        OnFail::Demote => 1,
        OnFail::Restart => 2,
        OnFail::ResetRemote => 3,
        OnFail::RestartContainer => 4,
        OnFail::Ban => 5,
        OnFail::Block => 6,
        OnFail::Stop => 7,
        OnFail::Standby => 8,
        OnFail::Fence => 9,
    }
}
