//! Delays all fencing when many nodes are lost at once, because the network is then the likely cause (safety.md, 4).

use crate::{
    command::Severity,
    member::{Facts, Outbox},
    membership::Reach,
};

/// The delay of one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct MassLoss {
    until_ms: u64,
}

impl MassLoss {
    /// Nobody is fenced before this time.
    pub(crate) fn until_ms(&self) -> u64 {
        self.until_ms
    }

    /// Begins a delay if too many nodes are lost now.
    pub(crate) fn note_loss(&mut self, facts: &Facts, out: &mut Outbox) {
        let lost = facts.membership.peers().filter(|(name, p)| {
            // Guests are lost together with their host.
            matches!(p.reach, Reach::Lost { .. })
                && facts.remotes().machine_of(name).is_none()
                && facts
                    .state
                    .members
                    .get(*name)
                    .is_some_and(|m| m.is_active())
        });
        let count = lost.count();
        let hold_ms = facts.ms() + facts.settings.mass_loss_delay_ms;
        let threshold = facts.settings.mass_loss_threshold as usize;
        if count > threshold && self.until_ms < facts.now.mono_ms {
            self.until_ms = hold_ms;
            let text = format!(
                "{count} nodes lost at once: delaying fencing by {} ms; check the network",
                facts.settings.mass_loss_delay_ms
            );
            out.log(Severity::Error, text);
        }
    }
}
