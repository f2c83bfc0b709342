//! Raft's data on disk: term, vote, entries, and the snapshot that replaces the oldest of them.

use crmd_core::{entry::Entry, state::Replicated};
use protocol::{
    ids::{Index, RaftId, Term},
    level::Level,
};
use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

/// The voters and learners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Config {
    /// One set of voters, or two during a membership change, when a majority of each is needed.
    pub voters: Vec<BTreeSet<RaftId>>,
    /// Followers without a vote.
    pub learners: BTreeSet<RaftId>,
}

impl Config {
    /// Returns all voters and learners.
    pub(crate) fn everybody(&self) -> BTreeSet<RaftId> {
        let voters = self.voters.iter().flatten();
        voters.chain(&self.learners).copied().collect()
    }

    /// Returns whether the node votes.
    pub(crate) fn votes(&self, id: RaftId) -> bool {
        self.voters.iter().any(|set| set.contains(&id))
    }

    /// Returns whether these nodes are a majority of each set.
    pub(crate) fn is_quorum(&self, holds: impl Fn(RaftId) -> bool) -> bool {
        let majority =
            |set: &BTreeSet<RaftId>| set.iter().filter(|id| holds(**id)).count() > set.len() / 2;
        !self.voters.is_empty() && self.voters.iter().all(majority)
    }
}

/// Content of an entry.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Payload {
    /// A leader's first entry.
    Blank,
    /// An entry for the core.
    Fact(Arc<Entry>),
    /// A membership, which applies as soon as it is appended.
    Config(Config),
}

/// An entry in the log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    /// Term of the leader that created it.
    pub term: Term,
    /// Its content.
    pub payload: Payload,
}

/// The state after `index`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Snapshot {
    /// Index of the last entry in it.
    pub index: Index,
    /// Term of that entry.
    pub term: Term,
    /// The membership at that point.
    pub config: Config,
    /// The core's serialized state.
    pub data: Vec<u8>,
}

/// Everything on disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    /// Current term.
    pub term: Term,
    /// The vote given in this term.
    pub voted: Option<RaftId>,
    /// The index up to which entries were known to be committed.
    pub committed: Index,
    /// Replaces the entries up to its index, some of which may still be there.
    pub snapshot: Arc<Snapshot>,
    /// Term and index of the entry before the first one that is kept.
    base: (Term, Index),
    base_config: Config,
    log: Vec<Record>,
}

impl Store {
    /// Creates a log with these committed entries, all of term 1.
    pub(crate) fn with(config: Config, facts: impl IntoIterator<Item = Entry>) -> Self {
        let mut store = Self {
            term: 1,
            ..Self::default()
        };
        store.append(Payload::Config(config));
        for fact in facts {
            store.append(Payload::Fact(Arc::new(fact)));
        }
        store.committed = store.last().1;
        store
    }

    /// Changes the log and the snapshot as if the feature level had never risen above `highest`.
    pub(crate) fn age(&mut self, highest: Level) {
        for record in &mut self.log {
            if let Payload::Fact(entry) = &mut record.payload
                && let Entry::FeatureLevel { level } = Arc::make_mut(entry)
            {
                *level = highest.min(*level);
            }
        }
        let field = |level: Level| format!("\"level\":{level}");
        let data = &mut Arc::make_mut(&mut self.snapshot).data;
        *data = String::from_utf8_lossy(data)
            .replace(&field(Level::SUPPORTED), &field(highest))
            .into_bytes();
    }

    /// Returns term and index of the last entry.
    pub(crate) fn last(&self) -> (Term, Index) {
        let index = self.base.1 + self.log.len() as u64;
        (self.log.last().map_or(self.base.0, |r| r.term), index)
    }

    /// Returns the state after the last entry.
    pub(crate) fn state(&self) -> Replicated {
        let mut state = Replicated::restore(&self.snapshot.data).unwrap_or_default();
        for index in state.applied + 1..=self.last().1 {
            if let Some(Payload::Fact(entry)) = self.get(index).map(|r| &r.payload) {
                state.apply_entry(index, entry);
            }
        }
        state
    }

    /// Returns the core's entries among those at these indexes.
    pub(crate) fn facts_in(&self, indexes: RangeInclusive<Index>) -> Vec<Entry> {
        let fact = |index| match &self.get(index)?.payload {
            Payload::Fact(entry) => Some((**entry).clone()),
            _ => None,
        };
        indexes.filter_map(fact).collect()
    }

    /// Returns an entry.
    pub(crate) fn get(&self, index: Index) -> Option<&Record> {
        let position = index.checked_sub(self.base.1 + 1)?;
        self.log.get(position as usize)
    }

    /// Returns the term of an entry, if it is known.
    pub(crate) fn term_of(&self, index: Index) -> Option<Term> {
        if index == self.base.1 {
            return Some(self.base.0);
        }
        self.get(index).map(|r| r.term)
    }

    /// Returns the entries after `index`, or `None` if they are no longer available.
    pub(crate) fn after(&self, index: Index) -> Option<&[Record]> {
        self.log.get(index.checked_sub(self.base.1)? as usize..)
    }

    /// Returns the latest membership and its index.
    pub(crate) fn config(&self) -> (Index, &Config) {
        let found = self
            .log
            .iter()
            .enumerate()
            .rev()
            .find_map(|(i, r)| match &r.payload {
                Payload::Config(config) => Some((self.base.1 + 1 + i as u64, config)),
                _ => None,
            });
        found.unwrap_or((self.base.1, &self.base_config))
    }

    /// Appends an entry in the current term.
    pub(crate) fn append(&mut self, payload: Payload) -> Index {
        self.log.push(Record {
            term: self.term,
            payload,
        });
        self.last().1
    }

    /// Stores a leader's entries. Returns the index up to which the logs now agree, or the index that the leader should try next.
    /// Committed entries are never removed.
    pub(crate) fn take(
        &mut self,
        prev: (Term, Index),
        records: Vec<Record>,
        committed: Index,
    ) -> Result<Index, Index> {
        let mut index = prev.1;
        if index < self.base.1 {
            // The leader's entries begin before the end of our snapshot.
            return Err(committed.max(self.base.1));
        }
        if self.term_of(index) != Some(prev.0) {
            return Err(committed.min(index.saturating_sub(1)));
        }
        for record in records {
            index += 1;
            if self.term_of(index) == Some(record.term) {
                continue;
            }
            self.log.truncate((index - self.base.1 - 1) as usize);
            self.log.push(record);
        }
        Ok(index)
    }

    /// Makes a snapshot of what was applied up to `index`, and drops older entries except for `keep`.
    pub(crate) fn compact(&mut self, index: Index, data: Vec<u8>, keep: u64) {
        let (Some(term), config) = (self.term_of(index), self.config_at(index)) else {
            return;
        };
        self.snapshot = Arc::new(Snapshot {
            index,
            term,
            config,
            data,
        });
        let base = index.saturating_sub(keep).max(self.base.1);
        let (Some(term), config) = (self.term_of(base), self.config_at(base)) else {
            return;
        };
        self.log.drain(..(base - self.base.1) as usize);
        self.base = (term, base);
        self.base_config = config;
    }

    /// Replaces everything by a leader's snapshot.
    pub(crate) fn install(&mut self, snapshot: Arc<Snapshot>) {
        self.log.clear();
        self.base = (snapshot.term, snapshot.index);
        self.base_config = snapshot.config.clone();
        self.committed = snapshot.index;
        self.snapshot = snapshot;
    }

    /// Returns the membership after this entry.
    pub(crate) fn config_at(&self, index: Index) -> Config {
        let upto = index.saturating_sub(self.base.1) as usize;
        let found = self
            .log
            .iter()
            .take(upto)
            .rev()
            .find_map(|r| match &r.payload {
                Payload::Config(config) => Some(config.clone()),
                _ => None,
            });
        found.unwrap_or_else(|| self.base_config.clone())
    }
}
