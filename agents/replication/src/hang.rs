//! Tells a server that hangs from one that is busy, and decides whether a server that hangs has failed.
//!
//! A failure gets a server stopped, and killed if it does not stop. So a silent server has failed only if another copy can take its place.

use crate::rule::Rule;

/// The usual time after which a server that neither answers nor does anything hangs. The cluster tolerates a silent node for as long.
pub const USUAL_TIMEOUT_MS: u64 = 6_000;

/// How long an operation waits for a server that has already been found silent.
const SECOND_CHANCE_MS: u64 = 1_000;
/// In a promotion, a busy server has so many times the time of a hang for each answer. That is about as long as in a monitor.
const BUSY_IN_PROMOTION: u64 = 5;

/// The wait for one answer of a server. It counts the silences that it is told of, because a clock also runs while the whole machine
/// is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    hang_ms: u64,
    busy_ms: u64,
    waited_ms: u64,
    /// The part of `waited_ms` since the server was last seen to do something.
    still_ms: u64,
}

impl Wait {
    /// A server that does nothing has `hang_ms`. Any other server has `busy_ms`.
    #[must_use]
    pub fn new(hang_ms: u64, busy_ms: u64) -> Self {
        Self {
            hang_ms,
            busy_ms,
            waited_ms: 0,
            still_ms: 0,
        }
    }

    /// The same in a promotion, whose timeout allows for a long replay, and is far too long for a single answer.
    #[must_use]
    pub fn in_promotion(hang_ms: u64, busy_ms: u64) -> Self {
        let most_ms = hang_ms
            .max(USUAL_TIMEOUT_MS)
            .saturating_mul(BUSY_IN_PROMOTION);
        Self::new(hang_ms, busy_ms.min(most_ms))
    }

    /// The wait for a server that has already been found silent. Only its monitor waits longer.
    #[must_use]
    pub fn second_chance(busy_ms: u64) -> Self {
        Self::new(u64::MAX, busy_ms.min(SECOND_CHANCE_MS))
    }

    /// How long to wait for the answer to the next question. The server may have begun to hang in the middle of the first question, so
    /// only the second one tells.
    #[must_use]
    pub fn next_question_ms(&self) -> u64 {
        let until_ms = match self.waited_ms {
            0 => self.hang_ms.div_ceil(3),
            waited_ms if waited_ms < self.hang_ms => self.hang_ms,
            _ => self.busy_ms,
        };
        until_ms.min(self.busy_ms).saturating_sub(self.waited_ms)
    }

    /// Notes that no answer has come for so long. `stands_still`: the server has done nothing since the silence before.
    pub fn note_silence(&mut self, ms: u64, stands_still: bool) {
        self.waited_ms += ms;
        self.still_ms = if stands_still { self.still_ms + ms } else { ms };
    }

    /// Whether the server has had its time.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.still_ms >= self.hang_ms || self.waited_ms >= self.busy_ms
    }
}

/// The copy that would be the primary without a silent server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Successor {
    /// There is none, or the cluster cannot be asked.
    None,
    /// It may be promoted, but does not receive the primary's writes now.
    Disconnected,
    /// It is the primary, or receives the primary's writes.
    Current,
}

/// What becomes of a server that has had its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The cluster stops it, and kills it if need be.
    Failed,
    /// The status shows the hang, and nothing else happens.
    LeftAlone,
}

/// `is_synchronous`: commits wait for the standbys, so a standby that may be promoted lacks nothing even while it is disconnected.
#[must_use]
pub fn verdict(successor: Successor, is_synchronous: bool) -> Verdict {
    let is_replaceable = match successor {
        Successor::None => !Rule::SpareOnlyCopy.holds(),
        Successor::Disconnected => is_synchronous,
        Successor::Current => true,
    };
    match is_replaceable && Rule::FailHungServer.holds() {
        true => Verdict::Failed,
        false => Verdict::LeftAlone,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long each question to a server that never answers is waited for.
    fn questions(mut wait: Wait, is_still: bool) -> Vec<u64> {
        let mut all = Vec::new();
        while !wait.is_over() {
            let ms = wait.next_question_ms();
            wait.note_silence(ms, is_still && !all.is_empty());
            all.push(ms);
        }
        all
    }

    #[test]
    fn a_server_that_does_nothing_has_the_time_of_a_hang_and_a_busy_one_has_more() {
        let monitor = Wait::new(6_000, 25_000);
        assert_eq!(questions(monitor, true), [2_000, 4_000]);
        assert_eq!(questions(monitor, false), [2_000, 4_000, 19_000]);
        let promotion = Wait::in_promotion(6_000, 500_000);
        assert_eq!(questions(promotion, false), [2_000, 4_000, 24_000]);
        assert_eq!(questions(Wait::second_chance(25_000), false), [1_000]);
    }

    #[test]
    fn a_disconnected_successor_counts_only_if_commits_have_waited_for_it() {
        assert_eq!(verdict(Successor::Disconnected, true), Verdict::Failed);
        assert_eq!(verdict(Successor::Disconnected, false), Verdict::LeftAlone);
    }
}
