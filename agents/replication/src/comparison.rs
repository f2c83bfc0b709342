//! Decides how a replica's data is compared with the primary's in the background: at what pace, how often, and when a difference counts.
//!
//! A driver divides the data into pieces. A *round* compares all of them, one after the other.

use serde::{Deserialize, Serialize};

/// A round works for at most one part in so many of its time.
const PACE: u64 = 20;
/// A difference counts after it was found so often in a row.
const CONFIRMATIONS: u32 = 3;
/// A piece that cannot be judged after so many attempts is left to the next round.
const MOST_ATTEMPTS: u32 = 10;
const PAUSE_BEFORE_REPEAT_MS: u64 = 1_000;

/// A replica that has begun to follow is first compared after this time.
const FIRST_PAUSE_MS: u64 = 10_000;
const PAUSE_AFTER_FAILURE_MS: u64 = 30_000;
const SHORTEST_PAUSE_MS: u64 = 5 * 60_000;
const LONGEST_PAUSE_MS: u64 = 24 * 3_600_000;
/// So many rounds in a row may fail before that is a problem. A move of the primary makes one fail.
const TOLERATED_FAILURES: u32 = 2;
/// So many new copies in a row may turn out to differ. Each one sets a whole database aside.
const MOST_FUTILE_COPIES: u32 = 3;

/// What a driver has found in one piece.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// Both copies have the same, or the piece is of a kind that need not be equal.
    Equal,
    /// Writes came in between, or the replica lags.
    Unsettled,
    /// The copies differ, and no write can explain that. The words name the piece, and repeat none of its data.
    Different(String),
}

/// What a round does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// After so many milliseconds, it goes on with the next piece.
    Advance(u64),
    /// After so many milliseconds, it compares the same piece again.
    Repeat(u64),
    /// It ends with this difference.
    Differ(String),
}

/// How a round has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Every piece was equal.
    Equal,
    /// No piece differed, but some could not be judged.
    Incomplete,
    /// This piece differs.
    Different(String),
    /// It has failed, with these words.
    Failed(String),
}

/// A round in progress.
#[derive(Debug, Default)]
pub struct Round {
    /// How often the present piece has been compared, and how many of the last findings were differences.
    attempts: u32,
    differences: u32,
    has_gap: bool,
}

impl Round {
    /// Judges the finding in the present piece, which took so long.
    pub fn note(&mut self, finding: Finding, took_ms: u64) -> Next {
        let pause_ms = took_ms.max(1) * (PACE - 1);
        self.attempts += 1;
        match &finding {
            Finding::Different(what) if self.differences + 1 >= CONFIRMATIONS => {
                return Next::Differ(what.clone());
            }
            Finding::Different(_) => self.differences += 1,
            Finding::Equal | Finding::Unsettled => self.differences = 0,
        }
        if finding != Finding::Equal && self.attempts < MOST_ATTEMPTS {
            return Next::Repeat(pause_ms.max(PAUSE_BEFORE_REPEAT_MS));
        }
        self.has_gap |= finding != Finding::Equal;
        (self.attempts, self.differences) = (0, 0);
        Next::Advance(pause_ms)
    }

    /// The outcome after the last piece.
    #[must_use]
    pub fn end(self) -> Outcome {
        match self.has_gap {
            true => Outcome::Incomplete,
            false => Outcome::Equal,
        }
    }
}

/// What the rounds on a node have found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rounds {
    due_ms: Option<u64>,
    equal_at_s: Option<i64>,
    difference: Option<String>,
    /// How many copies that differed have been replaced since a round last found none.
    replaced: u32,
    /// How many rounds in a row have failed, and the words of the last.
    failures: u32,
    failure: String,
}

/// The replica's data is not the primary's, so the replica must not count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The piece that differs.
    pub what: String,
    /// Several new copies in a row have differed too, so the node gets no more until a person has looked.
    pub is_incurable: bool,
}

impl Rounds {
    /// Returns whether a replica that follows the primary is to begin a round.
    pub fn is_due(&mut self, now_ms: u64) -> bool {
        self.difference.is_none() && now_ms >= *self.due_ms.get_or_insert(now_ms + FIRST_PAUSE_MS)
    }

    /// Notes the end of a round that has taken so long. `began_at_s` is the time of day, and `now_ms` is the time since the boot.
    pub fn note_end(&mut self, outcome: Outcome, began_at_s: i64, took_ms: u64, now_ms: u64) {
        let mut pause_ms = (took_ms * PACE).clamp(SHORTEST_PAUSE_MS, LONGEST_PAUSE_MS);
        let failures = std::mem::take(&mut self.failures);
        match outcome {
            Outcome::Equal => (self.equal_at_s, self.replaced) = (Some(began_at_s), 0),
            Outcome::Incomplete => self.replaced = 0,
            Outcome::Different(what) => (self.equal_at_s, self.difference) = (None, Some(what)),
            Outcome::Failed(text) => {
                (self.failures, self.failure) = (failures + 1, text);
                pause_ms = PAUSE_AFTER_FAILURE_MS.max(took_ms);
            }
        }
        self.due_ms = Some(now_ms + pause_ms);
    }

    /// Notes that the node's data has been replaced by a new copy.
    pub fn note_new_copy(&mut self) {
        let replaced = self.replaced + u32::from(self.difference.is_some());
        *self = Self {
            replaced,
            ..Self::default()
        };
    }

    /// Notes that the copy has been stopped. Anything may happen to its files meanwhile, so it is compared soon after its return.
    pub fn note_stop(&mut self) {
        (self.due_ms, self.equal_at_s) = (None, None);
    }

    /// Notes that a person has cleaned up. The next round begins soon. A copy that differs still does, and is replaced once more.
    pub fn note_cleanup(&mut self) {
        *self = Self {
            difference: self.difference.take(),
            ..Self::default()
        };
    }

    /// When the last round that found every piece equal began, in seconds since the epoch.
    #[must_use]
    pub fn equal_at_s(&self) -> Option<i64> {
        self.equal_at_s
    }

    /// The difference that a round has found in the node's present data.
    #[must_use]
    pub fn difference(&self) -> Option<Difference> {
        Some(Difference {
            what: self.difference.clone()?,
            is_incurable: self.replaced >= MOST_FUTILE_COPIES,
        })
    }

    /// Why the data cannot be compared, if that lasts.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        (self.failures > TOLERATED_FAILURES).then_some(&self.failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn different() -> Finding {
        Finding::Different("orders".to_owned())
    }

    #[test]
    fn only_a_difference_that_is_found_three_times_in_a_row_counts() {
        let mut round = Round::default();
        for finding in [
            different(),
            different(),
            Finding::Unsettled,
            different(),
            different(),
        ] {
            assert_eq!(round.note(finding, 10), Next::Repeat(1_000));
        }
        assert_eq!(round.note(Finding::Equal, 10), Next::Advance(190));
        let next = [(); 3].map(|()| round.note(different(), 100));
        assert_eq!(
            next,
            [
                Next::Repeat(1_900),
                Next::Repeat(1_900),
                Next::Differ("orders".to_owned())
            ]
        );
    }

    #[test]
    fn a_round_with_a_piece_that_never_settles_has_not_found_the_copy_equal() {
        let mut round = Round::default();
        while matches!(round.note(Finding::Unsettled, 1), Next::Repeat(_)) {}
        round.note(Finding::Equal, 1);
        assert_eq!(round.end(), Outcome::Incomplete);
    }

    #[test]
    fn a_longer_round_is_followed_by_a_longer_pause() {
        let pauses_min = [1, 3_600, 86_400].map(|took_s| {
            let mut rounds = Rounds::default();
            rounds.note_end(Outcome::Equal, 7, took_s * 1_000, 0);
            assert_eq!(rounds.equal_at_s(), Some(7));
            (0..).find(|minute| rounds.is_due(minute * 60_000)).unwrap()
        });
        assert_eq!(pauses_min, [5, 20 * 60, 24 * 60]);
    }

    #[test]
    fn a_copy_that_returns_is_compared_soon() {
        let mut rounds = Rounds::default();
        rounds.note_end(Outcome::Equal, 7, 86_400_000, 0);
        rounds.note_stop();
        assert_eq!(
            [0, FIRST_PAUSE_MS].map(|ms| rounds.is_due(ms)),
            [false, true]
        );
    }

    #[test]
    fn copying_ends_after_three_new_copies_that_have_differed() {
        let mut rounds = Rounds::default();
        let incurable = [(); 4].map(|()| {
            rounds.note_new_copy();
            rounds.note_end(Outcome::Different("orders".to_owned()), 0, 0, 0);
            assert!(!rounds.is_due(u64::MAX / 2));
            rounds.difference().unwrap().is_incurable
        });
        assert_eq!(incurable, [false, false, false, true]);
        rounds.note_cleanup();
        assert!(rounds.difference().is_some_and(|it| !it.is_incurable));
    }

    #[test]
    fn the_third_failure_in_a_row_is_a_problem() {
        let mut rounds = Rounds::default();
        let failed = || Outcome::Failed("no room".to_owned());
        let told = [failed(), failed(), failed(), Outcome::Equal].map(|outcome| {
            rounds.note_end(outcome, 0, 0, 0);
            rounds.failure().is_some()
        });
        assert_eq!(told, [false, false, true, false]);
    }
}
