//! The effects that the engine asks for.

use crate::{Nodes, Record, rule::Rule};

/// One effect. The shell carries out a list of them in order, and stops at the first that fails. It may also be killed between any two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Replace the cluster's record, provided that it is still the observed one. After a failure, the change may still happen, but
    /// only before any other change that is made from the same record.
    Store(Record),
    /// Write the record beside this copy's data.
    Remember(Record),
    /// Have the primary's commits wait for these replicas. With none, the primary commits alone.
    Await(Nodes),
}

impl Step {
    /// The steps by which a copy changes the record, and remembers that.
    #[must_use]
    pub fn record(next: Record) -> Vec<Self> {
        vec![Self::Store(next.clone()), Self::Remember(next)]
    }

    /// The steps after which commits wait only for `awaited`. The record comes first. It is stored even if it names the same standbys,
    /// so that an earlier change whose outcome is unknown can no longer happen.
    pub(crate) fn release(old: &Record, next: Record, awaited: Nodes) -> Vec<Self> {
        let is_stored = next.standbys != old.standbys || Rule::StoreUnchangedRecord.holds();
        let mut steps = Self::record(next);
        steps.retain(|_| is_stored);
        match Rule::StoreBeforeRelease.holds() {
            true => steps.push(Self::Await(awaited)),
            false => steps.insert(0, Self::Await(awaited)),
        }
        steps
    }

    /// The steps that must have succeeded before the primary of this new record takes a write.
    pub(crate) fn promotion(new: Record) -> Vec<Self> {
        let mut steps = Self::record(new);
        steps.retain(|step| Rule::StoreBeforePromotion.holds() || !matches!(step, Self::Store(_)));
        steps
    }
}
