//! Works out from the primary's counters whether a replica has every commit that may have been answered.
//!
//! Commits wait one after the other, in the order of the binary log, and are numbered in that order here. A wait ends with an
//! acknowledgement, which also covers all earlier commits, or without one, as after `KILL QUERY`.

use replication::hold::Sample;

/// The status variables of semi-synchronous replication.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) commits_wait: bool,
    /// How often the waiting has been switched off.
    pub(crate) releases: u64,
    /// How many waits have ended with an acknowledgement, and how many without.
    pub(crate) acknowledged: u64,
    pub(crate) unacknowledged: u64,
    /// A commit waits that these counts do not include.
    pub(crate) is_waiting: bool,
}

/// `confirmed <= ended <= committed` always holds, and none of them falls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    last: Option<Counts>,
    /// The number of the last commit that has begun to wait, whose wait has ended, and that needs no hold.
    committed: u64,
    ended: u64,
    confirmed: u64,
}

impl Tally {
    pub(crate) fn note(&mut self, now: Counts) -> Sample {
        let last = self.last.replace(now);
        let since = |last: Counts| {
            let acknowledged = now.acknowledged.checked_sub(last.acknowledged);
            acknowledged.zip(now.unacknowledged.checked_sub(last.unacknowledged))
        };
        let (acknowledged, unacknowledged) = match last {
            None => (0, now.unacknowledged.min(1)),
            // `FLUSH STATUS` resets the counts, and may hide a cancelled commit.
            Some(last) => since(last).unwrap_or((0, 1)),
        };
        self.ended += acknowledged + unacknowledged;
        // The agent ends the waiting only after the record has dropped all standbys.
        let is_released = !now.commits_wait || last.is_some_and(|it| it.releases < now.releases);
        if is_released {
            self.ended = self.ended.max(self.committed);
        }
        // If waits have ended in both ways, it is not known which was the last.
        if is_released || acknowledged > 0 && unacknowledged == 0 {
            self.confirmed = self.ended;
        }
        self.committed = self.committed.max(self.ended + u64::from(now.is_waiting));
        Sample {
            committed: self.committed,
            confirmed: now.commits_wait.then_some(self.confirmed),
        }
    }

    /// Whether only another commit can show that a replica has the last one, because nothing waits any more.
    pub(crate) fn needs_commit(&self) -> bool {
        self.confirmed < self.committed && self.last.is_some_and(|it| !it.is_waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(acknowledged: u64, unacknowledged: u64, waiting: u8) -> Counts {
        Counts {
            commits_wait: true,
            releases: 0,
            acknowledged,
            unacknowledged,
            is_waiting: waiting > 0,
        }
    }

    /// For each sample: `-` if all is confirmed, `w` if a commit waits, and `?` if another commit is needed.
    fn story(samples: &[Counts]) -> String {
        let mut tally = Tally::default();
        let tell = |counts: &Counts| {
            let sample = tally.note(*counts);
            let is_open = sample.confirmed.is_some_and(|it| it < sample.committed);
            match (is_open, tally.needs_commit()) {
                (_, true) => '?',
                (true, false) => 'w',
                (false, false) => '-',
            }
        };
        samples.iter().map(tell).collect()
    }

    #[test]
    fn a_cancelled_commit_is_confirmed_only_by_a_later_acknowledgement() {
        let samples = [(5, 0, 0), (5, 0, 1), (5, 1, 0), (5, 1, 1), (6, 1, 0)];
        assert_eq!(story(&samples.map(|(a, b, c)| counts(a, b, c))), "-w?w-");
    }

    #[test]
    fn a_cancellation_is_not_hidden_by_the_way_in_which_the_counts_are_read() {
        let start = [counts(5, 0, 0), counts(5, 0, 1)];
        // It is counted only in the next sample, comes with an acknowledgement, or is followed by `FLUSH STATUS`.
        for next in [counts(5, 0, 0), counts(9, 1, 0), counts(0, 0, 0)] {
            assert_eq!(story(&[&start[..], &[next]].concat()), "-w?");
        }
        assert_eq!(story(&[counts(9, 1, 0), counts(10, 1, 0)]), "?-");
    }

    #[test]
    fn the_end_of_the_waiting_settles_all_earlier_commits_even_if_no_sample_sees_it() {
        let off = Counts {
            commits_wait: false,
            ..counts(5, 1, 0)
        };
        assert_eq!(story(&[counts(5, 0, 1), off, counts(5, 1, 0)]), "w--");
        let on_again = Counts {
            releases: 1,
            ..counts(5, 1, 0)
        };
        assert_eq!(story(&[counts(5, 1, 0), on_again]), "?-");
    }
}
