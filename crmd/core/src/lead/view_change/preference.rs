//! With an even number of voters, the half that runs the more important resources should survive if they lose each other. That is
//! committed in advance, because by then they can no longer agree ([`crate::member::view_change::takeover`]).

use crate::lead::Lead;

impl Lead<'_> {
    /// Commits which node is preferred, once the cluster is idle.
    pub(in crate::lead) fn prefer(&mut self) {
        if !self.rests() {
            return;
        }
        let (facts, takeover) = (&self.local.facts, &mut self.local.view_change.takeover);
        let entry = takeover.weighing.new_preference(
            &facts.quorum(),
            facts.statuses(),
            &facts.delays,
            facts.options.priority_fencing_delay_ms > 0,
        );
        if let Some(entry) = entry
            && self.once("", "preference")
        {
            self.propose(entry);
        }
    }
}
