//! When the cluster may next try to fence a node.

use crate::{
    command::Severity,
    ids::NodeName,
    member::{Facts, Outbox, fencing::boots::Boots},
    membership::Reach,
};
use std::collections::BTreeMap;

/// Delay after the first failed attempt; doubled each time.
const BACKOFF_MS: u64 = 1_000;
/// Longest delay after a failed attempt.
pub(super) const BACKOFF_MAX_MS: u64 = 30_000;

/// The delays of one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backoff {
    /// Failed attempts at fencing a node, and when to try again.
    backoff: BTreeMap<NodeName, (u32, u64)>,
    /// No fencing before this time: several nodes were lost at once.
    fence_hold_ms: u64,
}

impl Backoff {
    pub(crate) fn allows(&self, now_ms: u64, target: &str) -> bool {
        let next_ms = self.backoff.get(target).map_or(0, |(_, ms)| *ms);
        next_ms.max(self.fence_hold_ms) <= now_ms
    }

    /// Whether the next attempt against any node is being delayed.
    pub(crate) fn delays_any(&self, now_ms: u64) -> bool {
        self.backoff.values().any(|(_, next_ms)| *next_ms > now_ms)
    }

    pub(crate) fn has_failed(&self, node: &NodeName) -> bool {
        self.backoff.get(node).is_some_and(|(count, _)| *count > 0)
    }

    pub(crate) fn deadlines(&self) -> impl Iterator<Item = u64> {
        let attempts = self.backoff.values().map(|(_, ms)| *ms);
        attempts.chain([self.fence_hold_ms])
    }

    /// Forgets the attempts against a node that is admitted again. A delay that still runs is kept: a device that has
    /// accepted a command may yet execute it.
    pub(crate) fn admitted(&mut self, now_ms: u64, node: &NodeName) {
        self.backoff.retain(|n, (_, ms)| n != node || *ms > now_ms);
    }

    /// Records whether an attempt succeeded, and delays the next one if not. `accepted`: a device has accepted the
    /// command and may still execute it, so each further command could hit the node when it is back.
    pub(crate) fn count_attempt(
        &mut self,
        facts: &Facts,
        boots: &Boots,
        target: &NodeName,
        frees: bool,
        accepted: bool,
        out: &mut Outbox,
    ) {
        let ms = facts.ms();
        if frees {
            self.backoff.remove(target);
            return;
        }
        let (count, next_ms) = self.backoff.entry(target.clone()).or_default();
        let doubled_ms = BACKOFF_MS.saturating_mul(1 << (*count).min(8));
        let wait_ms = match accepted {
            true => BACKOFF_MAX_MS,
            false => doubled_ms.min(BACKOFF_MAX_MS),
        };
        *count += 1;
        *next_ms = ms + wait_ms;
        let wait_ms = wait_ms.max(boots.left_ms(&facts.proofs(), target));
        let text = format!(
            "{target} is not confirmed down after fencing attempt {count}; retrying in {wait_ms} ms"
        );
        out.log(Severity::Warning, text);
    }

    /// Delays the next attempt.
    pub(crate) fn hold_attempt(&mut self, facts: &Facts, target: &NodeName, wait_ms: u64) {
        let next_ms = facts.ms() + wait_ms;
        let (_, held_ms) = self.backoff.entry(target.clone()).or_default();
        *held_ms = next_ms.max(*held_ms);
    }

    pub(crate) fn many_losses(&mut self, facts: &Facts, out: &mut Outbox) {
        let lost = facts.membership.peers().filter(|(name, p)| {
            matches!(p.reach, Reach::Lost { .. })
                && facts
                    .state
                    .members
                    .get(*name)
                    .is_some_and(|m| m.is_active())
        });
        let count = lost.count();
        let hold_ms = facts.ms() + facts.settings.mass_loss_delay_ms;
        let threshold = facts.settings.mass_loss_threshold as usize;
        if count > threshold && self.fence_hold_ms < facts.now.mono_ms {
            self.fence_hold_ms = hold_ms;
            let text = format!(
                "{count} nodes lost at once: delaying fencing by {} ms; check the network",
                facts.settings.mass_loss_delay_ms
            );
            out.log(Severity::Error, text);
        }
    }
}
