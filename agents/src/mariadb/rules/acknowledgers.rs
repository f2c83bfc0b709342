//! MariaDB's rule of acknowledgement: which replicas are near enough to acknowledge, and how long commits wait for them.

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
