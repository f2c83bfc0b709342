//! The rules for a server that acknowledges a write before any replica has it, as Redis does.
//!
//! Every copy in the record has every write that all of them have confirmed, for as long as its server runs. A replica cannot tell a dead
//! primary from one that it does not reach. So the primary judges its replicas while it serves, and its last verdict outlasts it.

use crate::{Nodes, Position, Record, Step, rule::Rule};
use std::collections::BTreeMap;

/// The replicas that belong into the record. `confirmed` has the positions of those whose links work. One that is not `recorded` yet must
/// have reached the `barrier`, which is a position that the primary had a moment ago.
#[must_use]
pub fn standbys<P: Position>(
    recorded: &Nodes,
    confirmed: &BTreeMap<String, P>,
    barrier: &P,
) -> Nodes {
    let has_caught_up = |it: &P| it.covers(barrier) || !Rule::CatchUpBeforeEntering.holds();
    let all = confirmed.iter();
    let current = all.filter(|(node, it)| recorded.contains(*node) || has_caught_up(it));
    current.map(|(node, _)| node.clone()).collect()
}

/// What a copy says about itself while there is no primary.
#[derive(Clone, Debug)]
pub struct Copy<P> {
    /// How much it has, if that is known and belongs to the record's history.
    pub position: Option<P>,
    /// It cannot have lost a write: its server has run ever since it followed a primary, or it has reached the end of a sealed record.
    pub has_lasted: bool,
    /// Its last write came from the record's primary.
    pub is_latest: bool,
}

/// The copies that run while there is no primary. Every copy comes to the same result from the same reports.
#[derive(Clone, Debug)]
pub struct Candidates<'c, P> {
    /// The record, or what stands in for it.
    pub record: &'c Record,
    /// The copies, by their nodes.
    pub copies: BTreeMap<String, Copy<P>>,
}

impl<P: Position> Candidates<'_, P> {
    /// The copies that may be promoted: the one that a person has chosen, or else the [complete](Self::complete) ones with the most writes.
    ///
    /// # Errors
    /// Those of `from_disks`.
    pub fn promotable<E>(&self, from_disks: impl FnOnce() -> Result<Nodes, E>) -> Result<Nodes, E> {
        let complete = match self.is_chosen(&self.record.primary) {
            true => self.those(|node, _| node == self.record.primary),
            false => self.complete(from_disks)?,
        };
        let is_outrun = |node: &str| complete.iter().any(|other| self.is_ahead(other, node));
        Ok(complete
            .iter()
            .filter(|node| !is_outrun(node))
            .cloned()
            .collect())
    }

    /// The copies that have every confirmed write, as far as any has. If none has [lasted](Self::lasting), the driver judges what the
    /// restarted servers have loaded from their disks. Any copy that has all writes of a complete one is complete too.
    ///
    /// # Errors
    /// Those of `from_disks`.
    pub fn complete<E>(&self, from_disks: impl FnOnce() -> Result<Nodes, E>) -> Result<Nodes, E> {
        let mut first = self.lasting();
        if first.is_empty() {
            first = from_disks()?;
        }
        let covers_one = |own: &P| {
            let mut others = first.iter().filter_map(|node| self.copies.get(node));
            others.any(|other| other.position.iter().any(|it| own.covers(it)))
        };
        Ok(self.those(|node, copy| first.contains(node) || copy.position.iter().any(covers_one)))
    }

    /// The copies that are complete whatever the others have.
    #[must_use]
    pub fn lasting(&self) -> Nodes {
        self.those(|node, copy| {
            let is_recorded = self.record.is_stand_in() || self.record.admits(node);
            let has_lasted = copy.has_lasted || !Rule::DistrustRestartedCopies.holds();
            is_recorded && has_lasted && copy.position.is_some()
        })
    }

    /// The record with which the copy on `me` becomes the primary. Of the copies that are `live`, the `complete` ones stay current until
    /// the new primary has seen them. A person's choice leaves no other copy current.
    #[must_use]
    pub fn claim(&self, me: &str, complete: &Nodes, live: &Nodes, wall_ms: u64) -> Record {
        let standbys = match Rule::KeepOnlyCurrentStandbys.holds() {
            _ if self.is_chosen(me) => Nodes::new(),
            true => complete & live,
            false => live.clone(),
        };
        Record {
            timeline: self.record.timeline.saturating_add(1),
            ..self.record.promoting(me, standbys, wall_ms)
        }
    }

    fn is_chosen(&self, node: &str) -> bool {
        self.record.chooses(node) && !self.record.is_stand_in()
    }

    /// Whether one copy has more than another. Of two that have parted, the one that has followed the last primary counts.
    fn is_ahead(&self, one: &str, other: &str) -> bool {
        let known = |node| {
            let copy = self.copies.get(node)?;
            Some((copy.position.as_ref()?, copy.is_latest))
        };
        let Some(((one, is_latest), (other, is_other_latest))) = known(one).zip(known(other))
        else {
            return false;
        };
        !other.covers(one) && (one.covers(other) || is_latest && !is_other_latest)
    }

    fn those(&self, is_meant: impl Fn(&str, &Copy<P>) -> bool) -> Nodes {
        let meant = self.copies.iter().filter(|(node, it)| is_meant(node, it));
        meant.map(|(node, _)| node.clone()).collect()
    }
}

/// The steps that must have succeeded before the primary of a [claimed](Candidates::claim) record takes a write.
#[must_use]
pub fn before_promotion(new: Record) -> Vec<Step> {
    Step::promotion(new)
}
