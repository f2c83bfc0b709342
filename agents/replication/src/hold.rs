//! Decides when a primary's answers to its clients are held back.
//!
//! PostgreSQL and MariaDB report a commit as done if a client cancels its wait for the standbys. That report must not leave the node
//! while the standbys are silent, because a failover would lose the commit.

/// The time between two samples.
pub const TICK_MS: u64 = 100;
/// Standbys that confirm nothing for so long, although they have something to confirm, are silent.
const SILENT_MS: u64 = 200;

/// The primary at one moment. The driver chooses the unit, and neither number may fall while the server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Every commit that the primary has made, waiting or not, lies at or before this position.
    pub committed: u64,
    /// The standbys have confirmed every commit up to this position. It is `None` if commits wait for no standby.
    pub confirmed: Option<u64>,
}

/// What is remembered from one sample to the next.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    last: Option<Sample>,
    /// Since when the standbys have had something to confirm, and have confirmed nothing.
    silent_since_ms: Option<u64>,
    is_holding: bool,
}

impl Watch {
    /// A watch may take over the hold of an earlier one.
    #[must_use]
    pub fn new(is_holding: bool) -> Self {
        Self {
            is_holding,
            ..Self::default()
        }
    }

    /// Returns whether the answers are to be held now.
    pub fn observe(&mut self, sample: Sample, now_ms: u64) -> bool {
        let last = self.last.replace(sample);
        let Some(confirmed) = sample.confirmed.filter(|it| *it < sample.committed) else {
            (self.silent_since_ms, self.is_holding) = (None, false);
            return false;
        };
        // A busy primary is always a little ahead, so the standbys need only have reached the last sample.
        if last.is_some_and(|it| confirmed >= it.committed) {
            self.is_holding = false;
        }
        if last.is_none_or(|it| it.confirmed < sample.confirmed) {
            self.silent_since_ms = None;
        }
        self.is_holding |= now_ms >= *self.silent_since_ms.get_or_insert(now_ms) + SILENT_MS;
        self.is_holding
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one sample in each tick, and returns `H` for each that holds the answers.
    fn holds(mut watch: Watch, samples: &[(u64, Option<u64>)]) -> String {
        let ticks = (0..).zip(samples).map(|(tick, &(committed, confirmed))| {
            match watch.observe(
                Sample {
                    committed,
                    confirmed,
                },
                tick * TICK_MS,
            ) {
                true => 'H',
                false => '-',
            }
        });
        ticks.collect()
    }

    #[test]
    fn a_standby_that_lags_but_answers_holds_nothing() {
        let samples = [
            (100, Some(1)),
            (200, Some(2)),
            (300, Some(2)),
            (400, Some(3)),
            (500, Some(4)),
        ];
        assert_eq!(holds(Watch::default(), &samples), "-----");
    }

    #[test]
    fn an_idle_primary_holds_nothing_and_its_next_commit_has_the_whole_time() {
        let samples = [[(5, Some(5)); 4], [(6, Some(5)); 4]].concat();
        assert_eq!(holds(Watch::default(), &samples), "------HH");
    }

    #[test]
    fn a_hold_lasts_until_the_standby_has_every_commit_that_was_made_in_it() {
        let samples = [
            (6, Some(5)),
            (7, Some(5)),
            (8, Some(5)),
            (9, Some(6)),
            (9, Some(8)),
            (10, Some(9)),
        ];
        assert_eq!(holds(Watch::default(), &samples), "--HHH-");
    }

    #[test]
    fn a_hold_ends_when_commits_no_longer_wait() {
        assert_eq!(holds(Watch::new(true), &[(6, Some(5)), (6, None)]), "H-");
    }
}
