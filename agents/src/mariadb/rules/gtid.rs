//! Compares copies by their global transaction ids (GTIDs).
//!
//! Each promotion gives the server a new `server_id`, and so does a reset of the primary's binary log. So one GTID never names two
//! different transactions.

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

/// The id of one transaction, which MariaDB writes as `domain-server-sequence`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gtid {
    pub(crate) domain: u32,
    pub(crate) server: u32,
    pub(crate) sequence: u64,
}

/// The last transaction of each replication domain, as in `gtid_binlog_pos`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position(BTreeMap<u32, Gtid>);

/// The last transaction of each server that has ever written to a copy, as in `gtid_binlog_state`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History(Vec<Gtid>);

impl Gtid {
    pub(crate) fn read(text: &str) -> Option<Self> {
        let mut parts = text.trim().splitn(3, '-');
        Some(Self {
            domain: parts.next()?.parse().ok()?,
            server: parts.next()?.parse().ok()?,
            sequence: parts.next()?.parse().ok()?,
        })
    }
}

impl Position {
    pub(crate) fn read(text: &str) -> Self {
        text.split(',').filter_map(Gtid::read).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of transactions up to this position.
    pub(crate) fn count(&self) -> u64 {
        let sequences = self.0.values().map(|it| it.sequence);
        sequences.fold(0, u64::saturating_add)
    }

    /// The sequence number of the last transaction in a domain.
    pub(crate) fn sequence_in(&self, domain: u32) -> u64 {
        self.0.get(&domain).map_or(0, |it| it.sequence)
    }

    pub(crate) fn advance(&mut self, gtid: Gtid) {
        if self.sequence_in(gtid.domain) <= gtid.sequence {
            self.0.insert(gtid.domain, gtid);
        }
    }

    pub(crate) fn gtids(&self) -> impl Iterator<Item = Gtid> + '_ {
        self.0.values().copied()
    }
}

/// One position covers another if it is at or beyond that one in every domain.
impl replication::Position for Position {
    fn covers(&self, other: &Self) -> bool {
        other.0.values().all(|theirs| {
            let own = self.0.get(&theirs.domain);
            own.is_some_and(|own| own == theirs || own.sequence > theirs.sequence)
        })
    }
}

impl FromIterator<Gtid> for Position {
    fn from_iter<All: IntoIterator<Item = Gtid>>(all: All) -> Self {
        let mut position = Self::default();
        all.into_iter().for_each(|gtid| position.advance(gtid));
        position
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let written = |it: Gtid| format!("{}-{}-{}", it.domain, it.server, it.sequence);
        f.write_str(&Vec::from_iter(self.gtids().map(written)).join(","))
    }
}

impl History {
    pub(crate) fn read(text: &str) -> Self {
        Self(text.split(',').filter_map(Gtid::read).collect())
    }

    pub(crate) fn has_server(&self, server_id: u32) -> bool {
        self.0.iter().any(|it| it.server == server_id)
    }

    /// The server other than this one whose last transaction is the oldest.
    pub(crate) fn oldest_server_besides(&self, server_id: u32) -> Option<u32> {
        let others = self
            .0
            .iter()
            .filter(|it| ![0, server_id].contains(&it.server));
        others.min_by_key(|it| it.sequence).map(|it| it.server)
    }

    /// Whether the copy has the transactions at this position. Unlike a comparison of positions, this notices a copy that has diverged.
    pub(crate) fn contains(&self, position: &Position) -> bool {
        position.gtids().all(|wanted| {
            self.0.iter().any(|own| {
                (own.domain, own.server) == (wanted.domain, wanted.server)
                    && own.sequence >= wanted.sequence
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use replication::Position as _;

    #[test]
    fn a_position_covers_another_only_in_every_domain() {
        let covers = |one, other| Position::read(one).covers(&Position::read(other));
        assert!(covers("0-7-10", "0-7-10") && covers("0-8-11", "0-7-10") && covers("", ""));
        assert!(!covers("0-7-9", "0-7-10") && !covers("0-7-99", "0-7-10,1-7-1"));
        assert!(!covers("0-8-10", "0-7-10"), "another transaction");
        assert_eq!(Position::read("1-7-2,\n0-7-5").to_string(), "0-7-5,1-7-2");
    }

    #[test]
    fn a_former_primary_that_has_gone_further_is_not_in_the_history() {
        let history = History::read("0-7-10,0-8-500");
        assert!(history.contains(&Position::read("0-7-10")));
        assert!(!history.contains(&Position::read("0-7-11")));
        assert!(!history.contains(&Position::read("0-9-3")));
    }
}
