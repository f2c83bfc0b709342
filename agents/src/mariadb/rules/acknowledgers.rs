//! Decides when the primary's commits wait for a replica, and which replicas the record names.
//!
//! While the record names a standby, every acknowledged commit is on at least one of the record's acknowledgers. That holds at every
//! moment, whichever step is cut short.

use crate::record::{Nodes, Record};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A replica begins to acknowledge when it lacks at most so many transactions. It syncs every event from then on, which is slow.
pub(crate) const JOINING_BACKLOG: u64 = 1_000;
/// Commits do not begin to wait for a replica that lacks more transactions than this.
pub(crate) const LARGEST_BACKLOG: u64 = 3_000;
/// How long commits wait while no replica receives anything.
const SILENT_MS: u64 = 2_000;
/// How long commits wait for replicas that are still receiving earlier transactions.
const SLOW_MS: u64 = 10_000;

/// What the primary knows without asking a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Look<'l> {
    pub(crate) record: &'l Record,
    /// Semi-synchronous replication is switched on, so commits wait for an acknowledgement.
    pub(crate) commits_wait: bool,
    /// Since the standbys were recorded, a commit may have been acknowledged that no acknowledger has.
    pub(crate) is_in_doubt: bool,
    /// No replica is connected that could acknowledge, or none has done so in time.
    pub(crate) is_deserted: bool,
    /// The acknowledgers that are known to acknowledge nothing more without entering the record again.
    pub(crate) departed: &'l Nodes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Write the record without standbys, and only then let commits go on alone. The record is written even if it names no standby, so
    /// that an earlier change whose outcome is unknown can no longer happen.
    Release,
    /// Write the record without standbys. They return when they have reached the primary's present position.
    Distrust,
    /// Take the departed replicas out of the record, with [`without`].
    Remove,
    /// Make commits wait, if a replica is near enough.
    Require,
    /// Record the acknowledgers that have reached the primary's present position, with [`with_confirmed`].
    Confirm,
}

pub(crate) fn next(look: &Look) -> Option<Step> {
    let (standbys, acknowledgers) = (&look.record.standbys, &look.record.acknowledgers);
    let is_alone = look.is_deserted || acknowledgers.is_subset(look.departed);
    if look.commits_wait && is_alone {
        Some(Step::Release)
    } else if !standbys.is_empty() && (look.is_in_doubt || !look.commits_wait) {
        Some(Step::Distrust)
    } else if !look.departed.is_disjoint(acknowledgers) {
        Some(Step::Remove)
    } else if !look.commits_wait {
        (!is_alone).then_some(Step::Require)
    } else {
        (standbys != acknowledgers).then_some(Step::Confirm)
    }
}

/// The next record, without the departed replicas. `confirmed` have reached a position that the primary had after the departure, so
/// they have whatever the departed replicas have acknowledged. If no replica has confirmed, no standby remains.
pub(crate) fn without(record: &Record, departed: &Nodes, confirmed: &Nodes) -> Record {
    let acknowledgers = &record.acknowledgers - departed;
    let standbys = match confirmed.is_disjoint(&acknowledgers) {
        true => Nodes::new(),
        false => &record.standbys - departed,
    };
    Record {
        acknowledgers,
        ..record.with_standbys(standbys)
    }
}

/// The next record, if some acknowledgers have reached `position`, which the primary had when its commits already waited.
pub(crate) fn with_confirmed(
    record: &Record,
    confirmed: &Nodes,
    position: String,
) -> Option<Record> {
    let confirmed = confirmed & &record.acknowledgers;
    let is_news = !confirmed.is_subset(&record.standbys) || position != record.gtid;
    (!confirmed.is_empty() && is_news).then(|| Record {
        gtid: position,
        ..record.with_standbys(&record.standbys | &confirmed)
    })
}

/// Measures how long a commit has waited for its acknowledgement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Wait {
    /// The server's count of acknowledged commits when the wait was first seen.
    pub(crate) acknowledged: u64,
    since_ms: u64,
    /// How far each replica had read at the last look, and when that last changed.
    read: BTreeMap<String, String>,
    moved_ms: u64,
}

impl Wait {
    pub(crate) fn begin(acknowledged: u64, now_ms: u64) -> Self {
        Self {
            acknowledged,
            since_ms: now_ms,
            read: BTreeMap::new(),
            moved_ms: now_ms,
        }
    }

    /// Takes into account how far the replicas have read, and returns whether the commit has waited long enough.
    pub(crate) fn is_overdue(&mut self, read: BTreeMap<String, String>, now_ms: u64) -> bool {
        let has_moved = |(node, place)| self.read.get(node).is_some_and(|last| last != place);
        if read.iter().any(has_moved) {
            self.moved_ms = now_ms;
        }
        self.read = read;
        now_ms >= self.moved_ms + SILENT_MS || now_ms >= self.since_ms + SLOW_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{nodes, record};

    fn naming(standbys: &str, acknowledgers: &str) -> Record {
        Record {
            acknowledgers: nodes(acknowledgers),
            ..record().with_standbys(nodes(standbys))
        }
    }

    #[test]
    fn no_standby_stays_while_commits_may_have_passed_every_replica() {
        for (number, departed) in (0..8).flat_map(|n| ["", "b", "b c"].map(|it| (n, nodes(it)))) {
            let look = Look {
                record: &naming("b", "b c"),
                commits_wait: number & 1 != 0,
                is_in_doubt: number & 2 != 0,
                is_deserted: number & 4 != 0,
                departed: &departed,
            };
            let is_sound = look.commits_wait && !look.is_in_doubt && !look.is_deserted;
            let empties = matches!(next(&look), Some(Step::Release | Step::Distrust));
            assert_eq!(empties, !is_sound || departed.len() == 2, "{look:?}");
        }
    }

    #[test]
    fn a_standby_outlasts_a_departure_only_if_what_the_departed_had_is_elsewhere() {
        let both = naming("b c", "b c");
        let after = |confirmed| without(&both, &nodes("c"), &nodes(confirmed));
        assert_eq!(after("b").standbys, nodes("b"));
        assert!(after("").standbys.is_empty() && after("c").standbys.is_empty());
        assert_eq!(after("").acknowledgers, nodes("b"));
    }

    #[test]
    fn only_an_acknowledger_becomes_a_standby() {
        let after = |confirmed| with_confirmed(&naming("", "b"), &nodes(confirmed), "0-1-5".into());
        assert_eq!(after("b c").map(|it| it.standbys), Some(nodes("b")));
        assert_eq!(after("c"), None);
    }

    #[test]
    fn commits_wait_longer_for_a_replica_that_makes_progress() {
        let read = |place: u64| BTreeMap::from([("b".to_owned(), place.to_string())]);
        let mut silent = Wait::begin(0, 0);
        assert!(!silent.is_overdue(read(1), 1_000) && silent.is_overdue(read(1), 2_000));
        let mut slow = Wait::begin(0, 0);
        let first = (1..).find(|second| slow.is_overdue(read(*second), second * 1_000));
        assert_eq!(first, Some(10));
    }
}
