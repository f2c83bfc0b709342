//! Has the members fenced that have lost their access to a fencing which the log does not have (safety.md, 39). The device finds
//! nothing left to do, and this time its result is committed.

use crate::{
    command::Severity,
    document,
    member::{
        Facts, Outbox, fencing::lost_access::LostAccess,
        reports::blocked_locks::obstacle_to_fencing,
    },
};
use cib::Element;
use protocol::ids::NodeName;
use std::collections::BTreeMap;

/// The nodes whose fencing is to be repeated, with the reason.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Unrecorded(BTreeMap<NodeName, String>);

impl Unrecorded {
    /// Returns whether the nodes have changed. One is added only while the scheduler `rests`: after a change of a device, a node may
    /// lack its access merely because it is yet to be unfenced again.
    pub(in crate::lead) fn step(
        &mut self,
        facts: &Facts,
        lost: &LostAccess,
        rests: bool,
        out: &mut Outbox,
    ) -> bool {
        let before = std::mem::take(&mut self.0);
        for (node, level) in lost.confirmed().cloned().chain(reported_cuts(facts)) {
            let is_new = !before.contains_key(&node) && !self.0.contains_key(&node);
            if is_new && !rests || obstacle_to_fencing(facts, &node).is_some() {
                continue;
            }
            let reason =
                format!("{node} has lost its access through {level}, but no fencing is on record");
            if is_new {
                out.log(Severity::Error, format!("{node} must be fenced: {reason}"));
            }
            self.0.insert(node, reason);
        }
        !before.keys().eq(self.0.keys())
    }

    pub(super) fn reason_to_fence(&self, node: &str) -> Option<&String> {
        self.0.get(node)
    }

    /// Asks the scheduler to fence these nodes, in the document for a decision.
    pub(in crate::lead) fn mark(&self, document: &mut Element) {
        for node in self.0.keys() {
            document::set_for_decision(document, node, "lost-access", ("terminate", "true"));
        }
    }
}

/// The members that the orders of earlier coordinators have cut off, each with the level. Only those nodes know that of a device which
/// cannot be asked.
fn reported_cuts(facts: &Facts) -> impl Iterator<Item = (NodeName, String)> {
    let present = facts.state.members.keys().filter(|it| facts.is_present(it));
    let cuts = present.flat_map(|it| facts.statuses().published(it).unrecorded_cuts());
    cuts.filter_map(|(node, (life_number, level))| {
        let member = facts.state.members.get(&node)?;
        let serves = member.is_active() && member.admitted.as_ref()?.number == life_number;
        serves.then_some((node, level))
    })
}
