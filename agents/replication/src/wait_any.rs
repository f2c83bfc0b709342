//! The rules for a server whose commits wait for *any one* replica, as those of MariaDB do.
//!
//! The record names two sets of replicas. The *acknowledgers* are all that may acknowledge, and the *standbys* are the acknowledgers
//! that may be promoted. While the record names a standby, every acknowledged commit is on at least one acknowledger. That holds at
//! every moment, whichever step is cut short. A standby fetches what the other acknowledgers have before it is promoted.

use crate::{Nodes, Position, Record, Step, record::without, rule::Rule};
use std::{collections::BTreeMap, fmt::Display};

/// What the primary knows without asking a replica.
#[derive(Clone, Copy, Debug)]
pub struct Observation<'o> {
    /// The record, which was read before anything else here was observed.
    pub record: &'o Record,
    /// Commits wait for an acknowledgement.
    pub commits_wait: bool,
    /// Since the standbys were recorded, a commit may have been acknowledged that no acknowledger has.
    pub is_in_doubt: bool,
    /// No replica is connected that could acknowledge, or none has done so in time.
    pub is_deserted: bool,
    /// The acknowledgers that are known to acknowledge nothing more without entering the record again.
    pub departed: &'o Nodes,
}

/// What the primary does next. Asking a replica takes time, so the driver asks only when it is told to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Take these steps.
    Steps(Vec<Step>),
    /// Take these steps if a replica lacks so little that commits would not wait long for it.
    IfNear(Vec<Step>),
    /// Survey these replicas, and take the steps of [`remove`].
    Remove(Nodes),
    /// Survey these replicas, and take the steps of [`confirm`].
    Confirm(Nodes),
}

/// How far some replicas have come.
#[derive(Clone, Debug)]
pub struct Survey<P> {
    /// A position that the primary had after the [`Observation`].
    pub barrier: P,
    /// What each replica that answers has received.
    pub received: BTreeMap<String, P>,
}

impl<P: Position> Survey<P> {
    /// The acknowledgers that have caught up.
    fn caught_up(&self, record: &Record) -> Nodes {
        let all = self.received.iter();
        let those = all.filter(|(_, it)| it.covers(&self.barrier));
        &those.map(|(node, _)| node.clone()).collect() & &record.acknowledgers
    }
}

/// Returns what the primary does next, or nothing if the record and the commits are as they should be.
#[must_use]
pub fn next(seen: &Observation, wall_ms: u64) -> Option<Next> {
    let (record, departed) = (seen.record, seen.departed);
    let (standbys, acknowledgers) = (&record.standbys, &record.acknowledgers);
    let is_alone = seen.is_deserted || acknowledgers.is_subset(departed);
    let is_bypassed = seen.is_in_doubt || !seen.commits_wait;
    let newcomers = acknowledgers - standbys;
    if seen.commits_wait && is_alone {
        Some(Next::Steps(release(record)))
    } else if !standbys.is_empty() && is_bypassed && Rule::DistrustBypassedStandbys.holds() {
        // They return when they have reached the primary's present position.
        Some(Next::Steps(Step::record(
            record.with_standbys(Nodes::new()),
        )))
    } else if !departed.is_disjoint(acknowledgers) {
        Some(Next::Remove(standbys - departed))
    } else if !seen.commits_wait && Rule::AwaitBeforeEntering.holds() {
        (!is_alone).then(|| Next::IfNear(vec![Step::Await(acknowledgers.clone())]))
    } else if !newcomers.is_empty() {
        Some(Next::Confirm(newcomers))
    } else {
        record
            .is_old(wall_ms)
            .then(|| Next::Confirm(standbys.clone()))
    }
}

/// The steps after which the primary commits alone.
#[must_use]
pub fn release(record: &Record) -> Vec<Step> {
    Step::release(record, record.with_standbys(Nodes::new()), Nodes::new())
}

/// The steps that take the departed replicas out of the record. A replica that has caught up since their departure has whatever they
/// have acknowledged. Without such a replica, no standby remains.
#[must_use]
pub fn remove<P: Position>(record: &Record, departed: &Nodes, survey: &Survey<P>) -> Vec<Step> {
    let is_elsewhere = !survey.caught_up(record).is_subset(departed);
    let standbys = match !is_elsewhere && Rule::CatchUpBeforeRemoving.holds() {
        true => Nodes::new(),
        false => &record.standbys - departed,
    };
    Step::record(Record {
        acknowledgers: &record.acknowledgers - departed,
        ..record.with_standbys(standbys)
    })
}

/// The steps that record the acknowledgers that have caught up as standbys. There are none if that would be no news.
#[must_use]
pub fn confirm<P: Position + Display>(
    record: &Record,
    survey: &Survey<P>,
    wall_ms: u64,
) -> Vec<Step> {
    let caught_up = survey.caught_up(record);
    let gtid = survey.barrier.to_string();
    if caught_up.is_empty() || caught_up.is_subset(&record.standbys) && gtid == record.gtid {
        return Vec::new();
    }
    let next = record.with_standbys(&record.standbys | &caught_up);
    Step::record(Record { gtid, ..next }.at(wall_ms))
}

/// The steps by which a demoted primary records its last write, if a standby has that write. A successor that has it too then need not
/// ask any other copy.
#[must_use]
pub fn seal<P: Position + Display>(record: &Record, survey: &Survey<P>) -> Vec<Step> {
    let caught_up = survey.caught_up(record);
    if caught_up.is_disjoint(&record.standbys) {
        return Vec::new();
    }
    Step::record(Record {
        gtid: survey.barrier.to_string(),
        is_sealed: true,
        ..record.next()
    })
}

/// The steps that must have succeeded before a replica acknowledges a commit. The record is stored even if it names the replica,
/// because the primary may be about to remove it.
#[must_use]
pub fn before_acknowledging(me: &str, record: &Record) -> Vec<Step> {
    let mut entered = record.next();
    entered.acknowledgers.insert(me.to_owned());
    match Rule::EnterBeforeAcknowledging.holds() || record.acknowledgers.is_empty() {
        true => Step::record(entered),
        false => Vec::new(),
    }
}

/// Whether an acknowledger has departed that has said so at the record with this serial. It changes the record before it acknowledges
/// again, so its word cannot outlive its truth.
#[must_use]
pub fn has_departed(record: &Record, departed_at: Option<u64>) -> bool {
    departed_at.is_some_and(|serial| serial == record.serial || !Rule::DepartureExpires.holds())
}

/// Whether the data of a replica may be replaced. An acknowledger must first be removed by the primary.
#[must_use]
pub fn may_get_new_copy(me: &str, record: &Record) -> bool {
    !record.acknowledgers.contains(me)
}

/// Why a copy cannot be promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle<P> {
    /// The record does not name the copy.
    NotCurrent,
    /// This acknowledger does not say how far it is, and it may be the only replica with some acknowledged commits.
    Unheard(String),
    /// No copy at hand has reached this position.
    Missing(P),
}

/// A copy that may become the primary, while no primary runs.
#[derive(Clone, Copy, Debug)]
pub struct Successor<'s, P> {
    /// Its node.
    pub me: &'s str,
    /// The record.
    pub record: &'s Record,
    /// The position that the record names.
    pub recorded: &'s P,
    /// How much the copy has received.
    pub own: &'s P,
}

/// What a successor needs for its promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need<P> {
    /// The position that it must have reached.
    pub due: P,
    /// The node from which it fetches the commits up to there, if it lacks any.
    pub source: Option<String>,
}

impl<P: Position + Clone> Successor<'_, P> {
    /// The other nodes that it asks how much they have received.
    #[must_use]
    pub fn to_ask(&self) -> Nodes {
        let record = self.record;
        let others = without(&record.acknowledgers, self.me);
        let is_decided = record.is_sealed || others.is_empty();
        match record.primary == self.me || is_decided && self.own.covers(self.recorded) {
            true => Nodes::new(),
            false => &others | &Nodes::from([record.primary.clone()]),
        }
    }

    /// Works out its need from the answers of the nodes in [`Self::to_ask`]. `extend` moves its first position on to the last commit of
    /// the record's primary in its second. Any other commit is older than the record's position, or is on a copy that has diverged.
    ///
    /// # Errors
    /// The copy must not be promoted.
    pub fn need(
        &self,
        heard: &BTreeMap<String, P>,
        extend: impl Fn(&mut P, &P),
    ) -> Result<Need<P>, Obstacle<P>> {
        if !self.record.admits(self.me) {
            return Err(Obstacle::NotCurrent);
        }
        let mut due = match Rule::ReachRecordedPosition.holds() {
            true => self.recorded.clone(),
            false => self.own.clone(),
        };
        for node in self.witnesses(heard) {
            let unheard = || Obstacle::Unheard(node.clone());
            extend(&mut due, heard.get(&node).ok_or_else(unheard)?);
        }
        if self.own.covers(&due) {
            return Ok(Need { due, source: None });
        }
        match heard.iter().find(|(_, position)| position.covers(&due)) {
            Some((node, _)) => Ok(Need {
                due,
                source: Some(node.clone()),
            }),
            None => Err(Obstacle::Missing(due)),
        }
    }

    /// The nodes that together have every acknowledged commit that the successor may lack.
    fn witnesses(&self, heard: &BTreeMap<String, P>) -> Nodes {
        let record = self.record;
        if record.primary == self.me || record.is_sealed || !Rule::AskAcknowledgers.holds() {
            Nodes::new()
        } else if heard.contains_key(&record.primary) {
            Nodes::from([record.primary.clone()])
        } else {
            without(&record.acknowledgers, self.me)
        }
    }
}

/// The record of a new primary, which is the only current copy until a replica has caught up with it. The acknowledgers stay, because
/// nothing shows that they have disconnected.
#[must_use]
pub fn claim(me: &str, old: &Record, position: &impl Display, wall_ms: u64) -> Record {
    let standbys = match Rule::KeepOnlyCurrentStandbys.holds() {
        true => Nodes::new(),
        false => old.standbys.clone(),
    };
    Record {
        acknowledgers: without(&old.acknowledgers, me),
        timeline: old.timeline.saturating_add(1),
        gtid: position.to_string(),
        ..old.promoting(me, standbys, wall_ms)
    }
}

/// The steps that must have succeeded before the primary of a [claimed](claim) record takes a write.
#[must_use]
pub fn before_promotion(new: Record) -> Vec<Step> {
    Step::promotion(new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{nodes, record};

    fn naming(standbys: &str, acknowledgers: &str) -> Record {
        Record {
            acknowledgers: nodes(acknowledgers),
            ..record().with_standbys(nodes(standbys))
        }
    }

    /// These replicas have caught up, and d has not.
    fn survey(caught_up: &str) -> Survey<u64> {
        let received = nodes(caught_up).into_iter().map(|node| (node, 5));
        Survey {
            barrier: 5,
            received: received.chain([("d".to_owned(), 4)]).collect(),
        }
    }

    fn stored(steps: &[Step]) -> Option<Record> {
        match steps.first()? {
            Step::Store(record) => Some(record.clone()),
            _ => None,
        }
    }

    #[test]
    fn no_standby_stays_while_commits_may_have_passed_every_replica() {
        for (number, departed) in (0..8).flat_map(|n| ["", "b", "b c"].map(|it| (n, nodes(it)))) {
            let seen = Observation {
                record: &naming("b", "b c"),
                commits_wait: number & 1 != 0,
                is_in_doubt: number & 2 != 0,
                is_deserted: number & 4 != 0,
                departed: &departed,
            };
            let is_sound = seen.commits_wait && !seen.is_in_doubt && !seen.is_deserted;
            let empties = match next(&seen, 0) {
                Some(Next::Steps(steps)) => stored(&steps).unwrap().standbys.is_empty(),
                _ => false,
            };
            assert_eq!(empties, !is_sound || departed.len() == 2, "{seen:?}");
        }
    }

    #[test]
    fn a_standby_outlasts_a_departure_only_if_what_the_departed_had_is_elsewhere() {
        let all = naming("b c d", "b c d");
        let after = |caught_up| stored(&remove(&all, &nodes("c"), &survey(caught_up))).unwrap();
        assert_eq!(after("b").standbys, nodes("b d"));
        assert!(after("").standbys.is_empty() && after("c").standbys.is_empty());
        assert_eq!(after("").acknowledgers, nodes("b d"));
    }

    #[test]
    fn only_an_acknowledger_that_has_caught_up_becomes_a_standby() {
        let after = |caught_up| stored(&confirm(&naming("", "b d"), &survey(caught_up), 0));
        assert_eq!(after("b c").map(|it| it.standbys), Some(nodes("b")));
        assert_eq!(after("c"), None);
    }
}
