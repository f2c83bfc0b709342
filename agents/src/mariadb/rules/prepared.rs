//! Decides whether a copy has the same prepared XA transactions as its primary.
//!
//! MariaDB logs each step of such a transaction apart from taking it, and its recovery from a crash does not reconcile the two. So a copy
//! can have the GTID of an `XA COMMIT` without its rows, or that of an `XA PREPARE` without the transaction.

use super::gtid::Position;
use replication::Position as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How long a difference must last after the copy has caught up. A commit can wait for a slow replica for ten seconds.
const LASTING_MS: u64 = 12_000;

/// The ids of prepared transactions.
pub(crate) type Xids = BTreeSet<String>;

/// The differences that every look has shown. Those that are only due to the copy's lag vanish from one look to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Differences {
    surplus: Xids,
    missing: Xids,
    /// The primary's position after the first look, and when the copy was first seen there.
    due: Position,
    reached_ms: Option<u64>,
}

impl Differences {
    /// The first look. What the copy lacks counts only if it `may_lack` something, because the primary also lists transactions that have
    /// written nothing, and no copy ever gets those.
    pub(crate) fn between(own: &Xids, primary: &Xids, due: Position, may_lack: bool) -> Self {
        Self {
            surplus: own - primary,
            missing: if may_lack { primary - own } else { Xids::new() },
            due,
            reached_ms: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.surplus.is_empty() && self.missing.is_empty()
    }

    /// Takes another look into account. Returns why the copy has diverged, once that is certain.
    pub(crate) fn narrow(
        &mut self,
        own: &Xids,
        primary: &Xids,
        position: &Position,
        now_ms: u64,
    ) -> Option<String> {
        self.surplus = &self.surplus & &(own - primary);
        self.missing = &self.missing & &(primary - own);
        if !position.covers(&self.due)
            || now_ms < *self.reached_ms.get_or_insert(now_ms) + LASTING_MS
        {
            return None;
        }
        let surplus = self
            .surplus
            .first()
            .map(|xid| format!("it has not finished the XA transaction {xid}, as the primary has"));
        surplus.or_else(|| {
            Some(format!(
                "it lacks the prepared XA transaction {}",
                self.missing.first()?
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn xids(names: &str) -> Xids {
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
        for (own, primary, words) in [
            ("a b", "b", "finished the XA transaction a"),
            ("", "c", "lacks"),
        ] {
            let mut differences = first(own, primary, true);
            let mut look = |position, ms| {
                differences.narrow(&xids(own), &xids(primary), &Position::read(position), ms)
            };
            assert_eq!(look("0-7-19", 0).or(look("0-7-19", 60_000)), None);
            assert_eq!(look("0-7-20", 61_000).or(look("0-7-25", 72_000)), None);
            assert!(look("0-7-25", 73_000).unwrap().contains(words));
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
