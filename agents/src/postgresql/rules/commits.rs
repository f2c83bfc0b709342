//! Works out how far a primary's commits reach, and how far its standbys have confirmed them.
//!
//! The server does not tell where its last commit is. So the end of the log stands for that, whenever a transaction has ended or waits.

use replication::hold::Sample;
use serde::Deserialize;

/// What the primary says at one moment.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Reading {
    /// It changes whenever a transaction that has written ends, or is prepared.
    pub(crate) ended: String,
    /// A commit waits for the standbys.
    pub(crate) is_waiting: bool,
    /// The end of the flushed log, which was read after the two above.
    pub(crate) position: u64,
    /// The value of `synchronous_standby_names`.
    pub(crate) required: String,
    /// What each of the standbys that it names has flushed, the greatest position first.
    pub(crate) flushed: Vec<u64>,
}

/// What is remembered from one reading to the next.
#[derive(Debug)]
pub(crate) struct Commits {
    /// `None`: the commits before the first reading do not matter.
    ended: Option<String>,
    committed: u64,
    confirmed: u64,
}

impl Commits {
    /// Earlier commits matter only if their answers are still held.
    pub(crate) fn new(is_holding: bool) -> Self {
        Self {
            ended: is_holding.then(String::new),
            committed: 0,
            confirmed: 0,
        }
    }

    pub(crate) fn sample(&mut self, reading: Reading) -> Sample {
        let has_ended = self.ended.as_ref().is_some_and(|it| *it != reading.ended);
        if has_ended || reading.is_waiting {
            self.committed = reading.position;
        }
        self.ended = Some(reading.ended);
        let last = awaited(&reading.required).checked_sub(1);
        let confirmed = last.map_or(Some(&self.committed), |last| reading.flushed.get(last));
        self.confirmed = self.confirmed.max(confirmed.copied().unwrap_or(0));
        Sample {
            committed: self.committed,
            confirmed: last.map(|_| self.confirmed),
        }
    }
}

/// For how many standbys a commit waits with this value of `synchronous_standby_names`.
fn awaited(value: &str) -> usize {
    let count = value
        .split_once('(')
        .and_then(|(before, _)| before.split_whitespace().next_back()?.parse().ok());
    count.unwrap_or(usize::from(!value.trim().is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: &str = "2 (\"b\", \"c\")";

    fn reading(ended: &str, position: u64, required: &str, flushed: &[u64]) -> Reading {
        Reading {
            ended: ended.to_owned(),
            is_waiting: false,
            position,
            required: required.to_owned(),
            flushed: flushed.to_vec(),
        }
    }

    fn is_unconfirmed(commits: &mut Commits, reading: Reading) -> bool {
        let sample = commits.sample(reading);
        sample.confirmed.is_some_and(|it| it < sample.committed)
    }

    #[test]
    fn only_the_log_of_a_commit_has_to_be_confirmed_and_by_every_standby() {
        let mut commits = Commits::new(false);
        let mut look = |reading| is_unconfirmed(&mut commits, reading);
        assert!(!look(reading("1", 10, BOTH, &[])) && !look(reading("1", 20, BOTH, &[])));
        assert!(look(reading("2", 30, BOTH, &[30])) && look(reading("2", 30, BOTH, &[30, 29])));
        assert!(!look(reading("2", 40, BOTH, &[40, 30])));
        assert!(!look(reading("2", 50, BOTH, &[])), "they had confirmed it");
        let waiting = Reading {
            is_waiting: true,
            ..reading("2", 60, BOTH, &[])
        };
        assert!(look(waiting));
        assert!(!look(reading("3", 70, "", &[])) && !look(reading("3", 70, BOTH, &[])));
    }

    #[test]
    fn a_new_connection_does_not_end_a_hold() {
        let first = reading("1", 10, BOTH, &[9, 9]);
        assert!(is_unconfirmed(&mut Commits::new(true), first));
    }

    #[test]
    fn any_form_of_the_setting_is_counted() {
        let values = ["", "b, c", "*", BOTH, "ANY 3(*)", "first 2 (b,c)"];
        assert_eq!(values.map(awaited), [0, 1, 1, 2, 3, 2]);
    }
}
