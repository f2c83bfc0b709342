//! Decides when the processes that a stop has left get which signal, and when the stop fails.

use std::time::Duration;

/// How long processes may take to end by themselves before they count as left behind.
pub(super) const SETTLING: Duration = Duration::from_millis(500);

/// The time that there is even if the agent has used up the stop's timeout. The coordinator waits for `cluster-delay` longer.
const SHORTEST: Duration = Duration::from_secs(4);

/// The time that there is if the stop has no timeout.
const WITHOUT_TIMEOUT: Duration = Duration::from_secs(60);

/// What is due for processes that are still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Each gets SIGTERM once.
    Terminate,
    Kill,
    Fail,
}

/// Divides the rest of a stop's timeout: one half for an orderly end, and the other for SIGKILL, which can be slow for a large server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeline {
    length: Duration,
}

impl Timeline {
    /// `used` is the time until the agent's answer.
    pub(super) fn new(timeout_ms: u64, used: Duration) -> Self {
        let length = match timeout_ms {
            0 => WITHOUT_TIMEOUT,
            ms => Duration::from_millis(ms).saturating_sub(used).max(SHORTEST),
        };
        Self { length }
    }

    /// Returns what is due this long after the agent's answer.
    pub(super) fn step(self, elapsed: Duration) -> Step {
        match elapsed {
            _ if elapsed < SETTLING => Step::Wait,
            _ if elapsed < self.length / 2 => Step::Terminate,
            _ if elapsed < self.length => Step::Kill,
            _ => Step::Fail,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Step::*, *};

    fn steps(timeout_ms: u64, used_s: u64, at_ms: [u64; 4]) -> [Step; 4] {
        let timeline = Timeline::new(timeout_ms, Duration::from_secs(used_s));
        at_ms.map(|ms| timeline.step(Duration::from_millis(ms)))
    }

    #[test]
    fn half_of_the_remaining_time_is_for_an_orderly_end() {
        let all = [Wait, Terminate, Kill, Fail];
        assert_eq!(steps(20_000, 4, [499, 7_999, 8_000, 16_000]), all);
        assert_eq!(steps(0, 4, [0, 500, 59_999, 60_000]), all);
    }

    #[test]
    fn a_slow_agent_does_not_take_the_time_that_signals_need() {
        let all = [Wait, Terminate, Kill, Fail];
        assert_eq!(steps(20_000, 25, [0, 1_999, 3_999, 4_000]), all);
    }
}
