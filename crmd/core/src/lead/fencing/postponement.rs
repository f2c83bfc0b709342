//! When the cluster postpones its own fencing of a node that still answers (safety.md, 48).
//!
//! A reboot is an "off" and then an "on", which another node has to order. If a stop fails on every node, and all of them are fenced
//! at once, nobody is left to give that order. A lost node and a person's request are never postponed.

use super::operations::Operations;
use crate::{cause::Cause, ids::NodeName, member::Local};
use std::collections::BTreeSet;

/// Why a node is not fenced yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::lead) enum Postponement {
    /// The node may be carrying out the fencing of this other node.
    Fences(NodeName),
    /// Every other member is away, is leaving, or is being fenced itself.
    NobodyWouldRemain,
}

impl Postponement {
    /// Returns why the cluster must not fence a node now.
    pub(in crate::lead) fn of(
        target: &NodeName,
        local: &Local,
        operations: &Operations,
    ) -> Option<Self> {
        let (facts, roster) = (&local.facts, local.facts.roster());
        if !roster.may_return(target) {
            return None;
        }
        // A failing disk can keep the other intents from ever being committed (safety.md, 37).
        let counts_uncommitted = !facts.storage_fails(target);
        let mut being_fenced = operations.targets(&roster, counts_uncommitted);
        being_fenced.remove(target);

        // The coordinator's fencing daemon carries out every order, except one against the coordinator. Any other may carry out that.
        let me = facts.me();
        let mut fenced = being_fenced.iter();
        if let Some(other) = fenced.find(|other| target == me || *other == me) {
            return Some(Self::Fences(other.clone()));
        }
        // An order that the target has given without a quorum is not in the log.
        let own_orders = facts.statuses().published(target).open_orders();
        if let Some((other, _)) = own_orders.into_values().next() {
            return Some(Self::Fences(other));
        }
        // After the timeout, the "on" has failed. The log keeps it open, so the nodes that remain can go on trying.
        let timeout_ms = facts.fencing_policy().timeout_ms;
        let mut reboots = facts.open_reboots().into_iter();
        if let Some(reboot) = reboots.find(|it| {
            let is_by_target = target == me || it.record.by.as_ref() == Some(target);
            is_by_target && it.record.target != *target && it.is_younger_than(timeout_ms)
        }) {
            return Some(Self::Fences(reboot.record.target));
        }

        (!another_stays(target, local, &being_fenced)).then_some(Self::NobodyWouldRemain)
    }

    /// Returns the reason as a clause about the target.
    pub(in crate::lead) fn reason(&self) -> String {
        match self {
            Self::Fences(other) => format!("it may have to switch {other} on again first"),
            Self::NobodyWouldRemain => "no other member would stay running".to_owned(),
        }
    }
}

/// Whether a leaving node has to wait, because only it can switch a running node off and on again. If it left, that node would
/// switch itself off, and stay off.
pub(in crate::lead) fn needs_leaver(
    leaver: &NodeName,
    local: &Local,
    operations: &Operations,
) -> bool {
    let roster = local.facts.roster();
    let being_fenced = operations.targets(&roster, true);
    // The target falls silent before the result of its "off" is committed.
    let was_running = |target: &NodeName| {
        let intent = local.facts.state.intent_against(target);
        let cause = intent.map(|(id, it)| Cause::of(id, target, &it.origin));
        roster.may_return(target) || cause == Some(Cause::Resources)
    };
    let mut others = being_fenced.iter().filter(|target| *target != leaver);
    others.any(was_running) && !another_stays(leaver, local, &being_fenced)
}

/// Whether a member other than this one can run resources, and is neither leaving nor being fenced.
fn another_stays(this: &NodeName, local: &Local, being_fenced: &BTreeSet<NodeName>) -> bool {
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
