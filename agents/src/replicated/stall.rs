//! Tells a primary that cannot write from one that is idle or busy.
//!
//! The agent commits nothing itself, because that would fill the log of an idle database. It watches those who try.

use crate::hang::Activity;
use serde::{Deserialize, Serialize};

/// The processes that have stood still at every look, while the log has not grown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Stall {
    position: u64,
    /// Each with the time since which it has done nothing.
    waiters: Vec<(Activity, u64)>,
}

impl Stall {
    /// Takes a look into account, and returns for how many milliseconds the server has been stuck. `position`: up to which the log is
    /// flushed. `waiters`: the processes that wait for the disk or for the log.
    pub(crate) fn judge(&mut self, position: u64, waiters: &[Activity], now_ms: u64) -> u64 {
        let has_moved = std::mem::replace(&mut self.position, position) != position;
        let since = |now: &Activity| {
            let mut earlier = self.waiters.iter().filter(|_| !has_moved);
            let same = earlier.find(|(then, _)| Activity::stands_still(Some(*then), Some(*now)));
            (*now, same.map_or(now_ms, |(_, since_ms)| *since_ms))
        };
        self.waiters = waiters.iter().map(since).collect();
        if self.waiters.is_empty() {
            // The state is written only when it changes.
            self.position = 0;
        }
        let times = self
            .waiters
            .iter()
            .map(|(_, ms)| now_ms.saturating_sub(*ms));
        times.max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long it has been stuck at the last of these looks, a second apart. Each has the position, and a waiter's context switches.
    fn stuck_ms(looks: &[(u64, u64)]) -> u64 {
        let mut stall = Stall::default();
        let judged = (0..).zip(looks).map(|(second, (position, switches))| {
            stall.judge(
                *position,
                &[Activity::new(1, 'D', *switches)],
                second * 1_000,
            )
        });
        judged.last().unwrap()
    }

    #[test]
    fn only_a_waiter_that_does_nothing_beside_a_log_that_stands_is_stuck() {
        assert_eq!(stuck_ms(&[(5, 1), (5, 1), (5, 1)]), 2_000);
        assert_eq!(stuck_ms(&[(5, 1), (5, 2), (5, 3)]), 0, "a long query reads");
        assert_eq!(stuck_ms(&[(5, 1), (6, 1), (7, 1)]), 0, "others commit");
    }
}
