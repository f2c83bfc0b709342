//! With an even number of voters, the half that runs the more important resources should survive if they lose each other. That is
//! committed in advance, because by then they can no longer agree ([`crate::member::view_change::takeover`]).

use crate::lead::Lead;

impl Lead<'_> {
    /// Commits which node is preferred, once the cluster is idle.
    pub(in crate::lead) fn prefer(&mut self) {
        if !self.rests() {
            return;
        }
        if let Some(entry) = self
            .local
            .view_change
            .takeover
            .weighing
            .new_preference(&self.local.facts.quorum(), self.local.facts.statuses())
            && self.once("", "preference")
        {
            self.propose(entry);
        }
    }
}
