//! Commits the option `stall-tolerance`, step by step (safety.md, 31).
//!
//! Must never propose a step before every member that may run something has applied the one before.

use crate::{
    entry::Entry,
    lead::Lead,
    member::{
        Local,
        findings::{Finding, LASTING_MS, finding},
    },
    tolerance::Tolerance,
};
use cib::options::cluster::STALL_TOLERANCE;
use protocol::ids::NodeName;

impl Lead<'_> {
    pub(in crate::lead) fn tolerance_step(&mut self) {
        if let Some(tolerance) = next_step(self.local)
            && awaited(self.local).is_none()
            && self.once("", "tolerance")
        {
            let after = self.local.facts.state.tolerance_index();
            self.propose(Entry::Tolerance { after, tolerance });
        }
    }
}

fn next_step(local: &Local) -> Option<Tolerance> {
    let may = local.facts.settings.follows.failure_timeout;
    let wanted_ms = may.then_some(local.facts.options.stall_tolerance_ms)?;
    local.facts.state.tolerance().towards(wanted_ms)
}

/// A member that has not confirmed the last step.
fn awaited(local: &Local) -> Option<&NodeName> {
    let last = Some(local.facts.state.tolerance_index()).filter(|index| *index > 0)?;
    let applied = |node: &NodeName| local.facts.statuses().published(node).tolerance();
    let members = local.facts.state.members.iter();
    let serving = members.filter(|(n, m)| m.is_active() && !local.facts.is_witness(n));
    let mut others = serving
        .map(|(node, _)| node)
        .filter(|n| *n != local.facts.me());
    others.find(|node| applied(node) != Some(last))
}

/// The concern that the option is set but does not apply.
pub(in crate::lead) fn held_back(local: &Local) -> Option<Finding> {
    let (wanted_ms, ms) = (
        local.facts.options.stall_tolerance_ms,
        local.facts.state.tolerance().ms,
    );
    next_step(local).filter(|_| wanted_ms != ms)?;
    let node = awaited(local)?;
    let what = format!(
        "{} is set to {wanted_ms} ms, but {ms} ms apply: {node} has not confirmed the change",
        STALL_TOLERANCE.name
    );
    let next = format!("bring {node} back, or have it fenced");
    Some(finding("option", node, LASTING_MS, what, next).hidden())
}
