//! Decides whether a copy has the same prepared XA transactions as its primary, or the same tables.
//!
//! MariaDB logs each step of an XA transaction apart from taking it, and its recovery from a crash does not reconcile the two. So a copy
//! can have the GTID of an `XA COMMIT` without its rows, or that of an `XA PREPARE` without the transaction.

use super::gtid::Position;
use replication::Position as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How long a difference must last after the copy has caught up. A commit can wait for a slow replica for ten seconds.
const LASTING_MS: u64 = 12_000;

/// The ids of prepared transactions, or the names of tables.
pub(crate) type Names = BTreeSet<String>;

/// Something that only the copy has, or only the primary.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Difference {
    Surplus(String),
    Missing(String),
}

/// The differences that every look has shown. Those that are only due to the copy's lag vanish from one look to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Differences {
    surplus: Names,
    missing: Names,
    /// The primary's position after the first look, and when the copy was first seen there.
    due: Position,
    reached_ms: Option<u64>,
}

impl Differences {
    /// The first look. What the copy lacks counts only if it `may_lack` something, because the primary also lists transactions that have
    /// written nothing, and no copy ever gets those.
    pub(crate) fn between(own: &Names, primary: &Names, due: Position, may_lack: bool) -> Self {
        Self {
            surplus: own - primary,
            missing: if may_lack {
                primary - own
            } else {
                Names::new()
            },
            due,
            reached_ms: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.surplus.is_empty() && self.missing.is_empty()
    }

    /// Takes another look into account. Returns a difference, once it is certain.
    pub(crate) fn narrow(
        &mut self,
        own: &Names,
        primary: &Names,
        position: &Position,
        now_ms: u64,
    ) -> Option<Difference> {
        self.surplus = &self.surplus & &(own - primary);
        self.missing = &self.missing & &(primary - own);
        if !position.covers(&self.due)
            || now_ms < *self.reached_ms.get_or_insert(now_ms) + LASTING_MS
        {
            return None;
        }
        let surplus = self.surplus.first().cloned().map(Difference::Surplus);
        surplus.or_else(|| self.missing.first().cloned().map(Difference::Missing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn xids(names: &str) -> Names {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn first(own: &str, primary: &str, may_lack: bool) -> Differences {
        Differences::between(
            &xids(own),
            &xids(primary),
            Position::read("0-7-20"),
            may_lack,
        )
    }

    #[test]
    fn a_difference_counts_only_if_it_lasts_after_the_copy_has_caught_up() {
        for (own, primary, difference) in [
            ("a b", "b", Difference::Surplus("a".to_owned())),
            ("", "c", Difference::Missing("c".to_owned())),
        ] {
            let mut differences = first(own, primary, true);
            let mut look = |position, ms| {
                differences.narrow(&xids(own), &xids(primary), &Position::read(position), ms)
            };
            assert_eq!(look("0-7-19", 0).or(look("0-7-19", 60_000)), None);
            assert_eq!(look("0-7-20", 61_000).or(look("0-7-25", 72_000)), None);
            assert_eq!(look("0-7-25", 73_000), Some(difference));
        }
    }

    #[test]
    fn transactions_that_come_and_go_are_no_difference() {
        assert!(first("a", "a", true).is_empty() && first("", "a", false).is_empty());
        let mut differences = first("a", "b", true);
        assert!(!differences.is_empty());
        differences.narrow(&xids("b"), &xids("a c"), &Position::read("0-7-15"), 0);
        assert!(differences.is_empty());
    }
}
