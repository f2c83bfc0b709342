//! Decides when a copy that cannot follow the primary is replaced: at once, after a pause, or only after a person has looked.

use serde::{Deserialize, Serialize};

/// The pause after a failed attempt. It doubles each time, because every attempt makes the primary read all its data.
const FIRST_PAUSE_MS: u64 = 5_000;
const LONGEST_PAUSE_MS: u64 = 600_000;
/// So many new copies in a row may arrive without following the primary. Each one sets a whole database aside.
const MOST_UNPROVEN_COPIES: u32 = 3;
/// A new copy that fails sooner than this was futile. The cause may be a job that runs once a day.
const PROBATION_MS: u64 = 2 * 86_400_000;

/// What has become of a node's attempts to get a new copy. A clean-up by a person resets it to its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Attempts {
    /// It is present if the last attempt has failed.
    setback: Option<Setback>,
    /// How many new copies have arrived since the node's copy last followed the primary.
    unproven_copies: u32,
    /// When the last of those has arrived.
    arrived_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Setback {
    text: String,
    /// How many attempts had failed just before this one.
    count: u32,
    at_ms: u64,
}

/// How an attempt has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A whole new copy has arrived, and the old data was set aside.
    Replaced,
    /// The old data was taken back to where it had parted from the primary.
    Rewound,
    /// It has failed, with these words.
    Failed(String),
    /// It was given up, because its source is no longer the primary.
    Abandoned,
}

/// Why no attempt begins now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The last attempt has failed with these words, and the pause after it is not over.
    Pause(String),
    /// Several new copies in a row could not follow the primary.
    GivenUp,
}

impl Attempts {
    /// Returns why no attempt may begin now, if there is a reason.
    #[must_use]
    pub fn obstacle(&self, now_ms: u64) -> Option<Obstacle> {
        if let Some(last) = &self.setback
            && now_ms < last.at_ms + LONGEST_PAUSE_MS.min(FIRST_PAUSE_MS << last.count.min(10))
        {
            return Some(Obstacle::Pause(last.text.clone()));
        }
        (self.unproven_copies >= MOST_UNPROVEN_COPIES).then_some(Obstacle::GivenUp)
    }

    /// Notes the end of an attempt.
    pub fn note_end(&mut self, outcome: Outcome, now_ms: u64) {
        if outcome == Outcome::Replaced {
            (self.unproven_copies, self.arrived_ms) = (self.unproven_copies + 1, now_ms);
        }
        let count = self.setback.take().map_or(0, |last| last.count + 1);
        if let Outcome::Failed(text) = outcome {
            self.setback = Some(Setback {
                text,
                count,
                at_ms: now_ms,
            });
        }
    }

    /// Notes that the copy follows the primary.
    pub fn note_following(&mut self) {
        *self = Self::default();
    }

    /// The same for a server whose new copy can follow at first, and then fail at the next write to something that it lacks.
    pub fn note_following_at(&mut self, now_ms: u64) {
        self.setback = None;
        if now_ms >= self.arrived_ms + PROBATION_MS {
            self.note_following();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_with_each_failure_up_to_ten_minutes() {
        let mut attempts = Attempts::default();
        let pauses_s = [(); 9].map(|()| {
            attempts.note_end(Outcome::Failed("no room".to_owned()), 0);
            assert_eq!(
                attempts.obstacle(0),
                Some(Obstacle::Pause("no room".to_owned()))
            );
            (0..)
                .find(|s| attempts.obstacle(s * 1_000).is_none())
                .unwrap()
        });
        assert_eq!(pauses_s, [5, 10, 20, 40, 80, 160, 320, 600, 600]);
        attempts.note_end(Outcome::Abandoned, 0);
        assert_eq!(attempts.obstacle(0), None);
    }

    #[test]
    fn a_copy_that_follows_only_for_a_while_was_futile() {
        let after_three = |following_ms| {
            let mut attempts = Attempts::default();
            for copy in 0..3 {
                attempts.note_end(Outcome::Replaced, copy * following_ms);
                attempts.note_following_at((copy + 1) * following_ms);
            }
            attempts.obstacle(u64::MAX)
        };
        assert_eq!(after_three(15_000), Some(Obstacle::GivenUp));
        assert_eq!(after_three(86_400_000), Some(Obstacle::GivenUp));
        assert_eq!(after_three(PROBATION_MS), None);
    }

    #[test]
    fn copying_ends_after_three_copies_that_could_not_follow() {
        let mut attempts = Attempts::default();
        for outcome in [
            Outcome::Replaced,
            Outcome::Rewound,
            Outcome::Replaced,
            Outcome::Replaced,
        ] {
            assert_eq!(attempts.obstacle(0), None);
            attempts.note_end(outcome, 0);
        }
        assert_eq!(attempts.obstacle(u64::MAX), Some(Obstacle::GivenUp));
        attempts.note_following();
        assert_eq!(attempts.obstacle(0), None);
    }
}
