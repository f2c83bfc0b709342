//! Decides when the cluster postpones fencing a node that still answers, for example after a failed stop (safety.md, 48).
//!
//! Fencing by reboot switches the node off and then on, and another node has to order both steps. If a stop failed on every node and all
//! nodes were fenced at once, no node would be left to switch the others on. Fencing a lost node is never postponed, and neither is a
//! fencing that an administrator has requested.

use super::operations::Operations;
use crate::member::Local;
use protocol::{cause::Cause, ids::NodeName};
use std::collections::BTreeSet;

/// The reason why the cluster postpones fencing a node that still answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::lead) enum FencingPostponeReason {
    /// The node to be fenced may itself be fencing the node named here, and may still have to switch that node on again.
    Fences(NodeName),
    /// No node would be left to run resources: every other node is absent, is leaving the cluster, or is being fenced too.
    NobodyWouldRemain,
}

impl FencingPostponeReason {
    /// Returns the reason why fencing `target` must be postponed, or `None` if the fencing may go ahead now.
    pub(in crate::lead) fn of(
        target: &NodeName,
        local: &Local,
        operations: &Operations,
    ) -> Option<Self> {
        let (facts, roster) = (&local.facts, local.facts.roster());
        if !roster.may_return(target) {
            return None;
        }
        // Other fencings normally count even before their log entries are committed. But if the target's disk is failing, that disk can
        // block those commits for ever, so the target's fencing must not wait for them (safety.md, 37).
        let counts_uncommitted = !facts.storage_fails(target);
        let mut being_fenced = operations.targets(&roster, counts_uncommitted);
        being_fenced.remove(target);

        // Postpone the fencing if the target may be executing another fencing. The coordinator (`me`) executes every fencing of another
        // node, and any other node may be executing the fencing of the coordinator.
        let me = facts.me();
        let mut fenced = being_fenced.iter();
        if let Some(other) = fenced.find(|other| target == me || *other == me) {
            return Some(Self::Fences(other.clone()));
        }
        // The target may have started fencing another node while it had no quorum. Such an order is not in the replicated log, so look for
        // it in the status that the target publishes.
        let own_orders = facts.statuses().published(target).open_orders();
        if let Some((other, _)) = own_orders.into_values().next() {
            return Some(Self::Fences(other));
        }
        // Postpone the fencing if the target has switched a node off for a reboot and has yet to switch it on. Wait no longer than the
        // fencing timeout: by then the power-on has failed, and the remaining nodes can retry it, because the log still lists the reboot as
        // unfinished.
        let timeout_ms = facts.fencing_policy().timeout_ms;
        let mut reboots = facts.open_reboots().into_iter();
        if let Some(reboot) = reboots.find(|it| {
            let is_by_target = target == me || it.record.by.as_ref() == Some(target);
            is_by_target
                && it.record.target != *target
                && it.has_awaited_power_on_for_less_than(timeout_ms)
        }) {
            return Some(Self::Fences(reboot.record.target));
        }

        (!would_another_node_remain(target, local, &being_fenced))
            .then_some(Self::NobodyWouldRemain)
    }

    /// Returns the reason as text for messages such as "NODE must be fenced, but ...". In that text, "it" is the node to be fenced.
    pub(in crate::lead) fn reason(&self) -> String {
        match self {
            Self::Fences(other) => format!("it may have to switch {other} on again first"),
            Self::NobodyWouldRemain => "no other member would stay running".to_owned(),
        }
    }
}

/// Whether the node `leaver`, which wants to leave the cluster, must stay because it is the only node that can fence another running node.
/// If `leaver` left, the other node would have to switch itself off, and nobody could switch it on again.
pub(in crate::lead) fn must_stay_to_finish_fencing(
    leaver: &NodeName,
    local: &Local,
    operations: &Operations,
) -> bool {
    let roster = local.facts.roster();
    let being_fenced = operations.targets(&roster, true);
    // A target that is being fenced for a resource failure counts as running even if it no longer answers. It stops answering as soon as it
    // is switched off, which is before the result of the fencing is committed.
    let was_running = |target: &NodeName| {
        let intent = local.facts.state.intent_against(target);
        let cause = intent.map(|(id, it)| Cause::of(id, target, &it.origin));
        roster.may_return(target) || cause == Some(Cause::Resources)
    };
    let mut others = being_fenced.iter().filter(|target| *target != leaver);
    others.any(was_running) && !would_another_node_remain(leaver, local, &being_fenced)
}

/// Whether at least one node other than `this` will remain to run resources. Such a node is online, is not a witness, is not leaving the
/// cluster, and is not being fenced.
fn would_another_node_remain(
    this: &NodeName,
    local: &Local,
    being_fenced: &BTreeSet<NodeName>,
) -> bool {
    let roster = local.facts.roster();
    roster.members.iter().any(|(node, member)| {
        node != this
            && member.is_active()
            && roster.is_present(node)
            && !roster.is_witness(node)
            && !local.facts.is_leaving(node)
            && !being_fenced.contains(node)
            && !local.is_under_order(node)
    })
}
