//! Of two nodes whose devices are known to be quick, the second need not wait the whole delay (safety.md, 19).

use super::Half;
use crate::{member::Facts, settings::Settings};

/// Covers how much later than the other a node may notice the same cut, twice.
const MARGIN_MS: u64 = 3_000;

impl Facts {
    /// The time that the preferred half is given if both halves know the same preference entry, and so the same times. A
    /// delay that somebody has set is never shortened.
    pub(super) fn agreed_turn_ms(&self, half: &Half) -> u64 {
        let (settings, whole_ms) = (&self.settings, self.one_turn_ms());
        let is_set = self.options.priority_fencing_delay_ms > 0
            || settings.takeover_delay_ms != Settings::default().takeover_delay_ms;
        let mut pair = half.rivals.iter().chain([self.me()]);
        let is_measured = pair.all(|node| {
            self.state
                .fence_times
                .agreed_ms(&self.devices, node)
                .is_some()
        });
        match &self.state.preferred {
            Some(preferred) if is_measured && !is_set && half.with.is_empty() => {
                // The preferred node fires only when its device has answered, which may be after the loss.
                let lost_ms = self.membership.failure_timeout_ms();
                let asks_ms = settings.power_timeout_ms.saturating_sub(lost_ms);
                whole_ms.min(2 * preferred.slowest_ms + MARGIN_MS + asks_ms)
            }
            _ => whole_ms,
        }
    }
}
