//! Tells people about lost members that nothing proves down, once for each (safety.md, 24 and 27).

use super::cycle::planner::Planner;
use crate::{
    command::Severity,
    document::Standing,
    ids::NodeName,
    member::{Facts, Outbox},
};
use std::collections::BTreeSet;

/// The lost members that nothing proves down, as far as that has been logged.
#[derive(Clone, Debug, Default)]
pub(super) struct Unproven {
    /// Lost members that nothing can fence.
    unfenceable: BTreeSet<NodeName>,
    /// Lost members whose resources count as stopped, without proof.
    taken_for_stopped: BTreeSet<NodeName>,
}

impl Unproven {
    pub(super) fn is_unfenceable(&self, node: &NodeName) -> bool {
        self.unfenceable.contains(node)
    }

    /// Logs once if a lost node cannot be fenced: its resources then wait for an operator.
    pub(super) fn tell_unfenceable(&mut self, facts: &Facts, planner: &Planner, out: &mut Outbox) {
        if !facts.options.fencing {
            return;
        }
        let fenced = |node: &NodeName| planner.fence_reasons().contains_key(&**node);
        let members = facts.state.members.keys();
        let open = members.filter(|n| facts.standing(n) == Standing::Unclean && !fenced(n));
        let open: BTreeSet<NodeName> = open.cloned().collect();
        let before = std::mem::replace(&mut self.unfenceable, open.clone());
        for name in open.difference(&before) {
            let text = format!(
                "{name} is lost and no device can fence it: its resources are not recovered; make sure that it is off, \
                 then run: stonith_admin --confirm {name}"
            );
            out.log(Severity::Error, text);
        }
    }

    /// The lost nodes whose resources count as stopped.
    pub(super) fn taken_for_stopped(&self) -> &BTreeSet<NodeName> {
        &self.taken_for_stopped
    }

    /// Logs when a lost node's resources have come to count as stopped. Returns whether any have.
    pub(super) fn take_for_stopped(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        let mut taken = facts.unfenced();
        taken.retain(|name| facts.is_taken_for_stopped(name));
        let taken: BTreeSet<NodeName> = taken.into_iter().collect();
        let before = std::mem::replace(&mut self.taken_for_stopped, taken.clone());
        for name in taken.difference(&before) {
            let text = format!(
                "{name} is lost and fencing is disabled: assuming that its resources have stopped, UNPROVEN"
            );
            out.log(Severity::Error, text);
        }
        !taken.is_subset(&before)
    }
}
