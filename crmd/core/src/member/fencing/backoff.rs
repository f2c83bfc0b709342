//! When this node may next try to fence a target, as the coordinator or without a quorum.

use protocol::ids::NodeName;
use std::collections::BTreeMap;

/// Delay after the first failed attempt; doubled each time.
pub(super) const FIRST_MS: u64 = 1_000;
/// Longest delay after a failed attempt.
pub(crate) const LONGEST_MS: u64 = 30_000;

/// The failed attempts against each target.
///
/// Attempts with a quorum and without one do not add up. A takeover must not wait for what has failed long before it, nor a
/// coordinator for a takeover that is over.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backoff(BTreeMap<NodeName, Failures>);

#[derive(Clone, Debug, Default)]
struct Failures {
    count: u32,
    next_ms: u64,
    /// The attempts had no committed intent.
    were_alone: bool,
}

impl Backoff {
    /// Counts an attempt that has proven nothing. Returns how many there have been, and the delay before the next one.
    pub(crate) fn note_failure(
        &mut self,
        now_ms: u64,
        target: &NodeName,
        alone: bool,
    ) -> (u32, u64) {
        let failures = self.against(target, alone);
        let wait_ms = LONGEST_MS.min(FIRST_MS << failures.count.min(8));
        failures.count += 1;
        failures.next_ms = now_ms + wait_ms;
        (failures.count, wait_ms)
    }

    /// Delays the coordinator's next attempt at least until then.
    pub(crate) fn hold_until(&mut self, target: &NodeName, until_ms: u64) {
        let failures = self.against(target, false);
        failures.next_ms = failures.next_ms.max(until_ms);
    }

    /// Forgets the attempts against a node that has been fenced.
    pub(crate) fn note_success(&mut self, target: &NodeName) {
        self.0.remove(target);
    }

    /// Forgets the attempts against a node that is admitted again. A delay that still runs is kept: a device that has
    /// accepted a command may yet execute it.
    pub(crate) fn admitted(&mut self, now_ms: u64, node: &NodeName) {
        self.0
            .retain(|target, failures| target != node || failures.next_ms > now_ms);
    }

    /// Forgets the attempts that had no committed intent.
    pub(super) fn forget_alone(&mut self) {
        self.0.retain(|_, failures| !failures.were_alone);
    }

    pub(crate) fn allows(&self, now_ms: u64, target: &str) -> bool {
        self.0
            .get(target)
            .is_none_or(|failures| failures.next_ms <= now_ms)
    }

    pub(crate) fn has_failed(&self, target: &NodeName) -> bool {
        self.0
            .get(target)
            .is_some_and(|failures| failures.count > 0)
    }

    /// When each delay ends, or has ended.
    pub(crate) fn ends_ms(&self) -> impl Iterator<Item = u64> {
        self.0.values().map(|failures| failures.next_ms)
    }

    fn against(&mut self, target: &NodeName, alone: bool) -> &mut Failures {
        let failures = self.0.entry(target.clone()).or_default();
        if failures.were_alone != alone {
            *failures = Failures {
                were_alone: alone,
                ..Failures::default()
            };
        }
        failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_takeover_begins_with_the_first_delay_and_leaves_none_behind() {
        let (mut backoff, b, c) = (Backoff::default(), "b".into(), "c".into());
        backoff.note_failure(0, &b, false);
        backoff.note_failure(0, &c, false);
        assert_eq!(backoff.note_failure(0, &b, false), (2, 2_000));
        assert_eq!(backoff.note_failure(0, &b, true), (1, 1_000));
        backoff.forget_alone();
        assert_eq!(
            (backoff.allows(0, &b), backoff.allows(0, &c)),
            (true, false)
        );
    }

    #[test]
    fn a_delay_that_still_runs_outlasts_an_admission() {
        let (mut backoff, b) = (Backoff::default(), "b".into());
        backoff.note_failure(0, &b, false);
        backoff.hold_until(&b, LONGEST_MS);
        backoff.admitted(LONGEST_MS - 1, &b);
        assert!(!backoff.allows(LONGEST_MS - 1, &b));
        backoff.admitted(LONGEST_MS, &b);
        assert!(!backoff.has_failed(&b));
    }
}
