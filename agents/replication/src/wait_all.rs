//! The rules for a server whose commits wait for *all* of the standbys that it is told to wait for, as those of PostgreSQL do.
//!
//! Every copy in the record has every acknowledged commit. That holds at every moment, whichever step is cut short: a standby enters
//! the record after commits have begun to wait for it and it has caught up, and it leaves the record before commits stop waiting.

use crate::{Nodes, Position, Record, Step, record::without, rule::Rule};
use std::collections::BTreeMap;

/// A standby that is connected and receives, as the primary sees it.
#[derive(Clone, Debug)]
pub struct Standby<P> {
    /// What it has on its disk.
    pub flushed: P,
    /// It lacks so little that commits would not wait long for it.
    pub is_near: bool,
    /// The server says that commits wait for it.
    pub is_synchronous: bool,
}

/// What the primary sees.
#[derive(Clone, Debug)]
pub struct Observation<'o, P> {
    /// The record, which was read before anything else here was observed.
    pub record: &'o Record,
    /// The standbys that commits wait for, or `None` if somebody else has set that.
    pub awaited: Option<&'o Nodes>,
    /// The standbys that receive, by their nodes.
    pub standbys: BTreeMap<String, Standby<P>>,
    /// The standbys that commits are not to wait for, because they have stopped, are overdue or are never promoted.
    pub lost: &'o Nodes,
    /// Commits wait even if no standby is left.
    pub waits_alone: bool,
    /// A position that the primary had when its commits already waited for all of `awaited`.
    pub barrier: Option<P>,
    /// For each copy, the primary included, a value of [`Record::position`] that even a crash cannot make it fall behind.
    pub reached: BTreeMap<String, u64>,
}

/// Returns the primary's next steps. There are none if the record and the commits are as they should be.
#[must_use]
pub fn next<P: Position>(seen: &Observation<P>) -> Vec<Step> {
    let (record, recorded) = (seen.record, &seen.record.standbys);
    let with = |standbys| advanced(record, standbys, &seen.reached);
    let release = |awaited: Nodes| Step::release(record, with(recorded & &awaited), awaited);
    let is_sound = |it: &&Nodes| recorded.is_subset(it) || !Rule::DistrustBypassedStandbys.holds();
    let Some(awaited) = seen.awaited.filter(is_sound) else {
        return release(seen.awaited.cloned().unwrap_or_default());
    };
    let those = |is_meant: &dyn Fn(&String, &Standby<P>) -> bool| -> Nodes {
        let meant = seen.standbys.iter().filter(|(node, it)| is_meant(node, it));
        &meant.map(|(node, _)| node.clone()).collect() - seen.lost
    };
    let near = those(&|_, standby| standby.is_near);
    if !near.is_subset(awaited) && Rule::AwaitBeforeEntering.holds() {
        return vec![Step::Await(awaited | &near)];
    }
    let staying = awaited - seen.lost;
    // If nothing can be committed without the last standbys, they stay current.
    let keeps_last = seen.waits_alone && staying.is_empty();
    if staying != *awaited && !keeps_last {
        return release(staying);
    }
    let current = those(&|node, standby| {
        let is_awaited = standby.is_synchronous && awaited.contains(node);
        let has_caught_up = seen.barrier.iter().any(|it| standby.flushed.covers(it));
        (is_awaited || !Rule::AwaitBeforeEntering.holds())
            && (has_caught_up || !Rule::CatchUpBeforeEntering.holds())
    });
    match current.is_subset(recorded) {
        true => Vec::new(),
        false => Step::record(with(recorded | &current)),
    }
}

/// Returns the steps by which a primary with nothing else to do records how far the copies have come, if that is due.
#[must_use]
pub fn advance<P>(seen: &Observation<P>, wall_ms: u64) -> Vec<Step> {
    let later = advanced(seen.record, seen.record.standbys.clone(), &seen.reached);
    match later.position > seen.record.position && seen.record.is_old(wall_ms) {
        true => Step::record(later.at(wall_ms)),
        false => Vec::new(),
    }
}

/// The next record, with these standbys and the position that they all have reached. `reached` is as in [`Observation`].
#[must_use]
pub fn advanced(record: &Record, standbys: Nodes, reached: &BTreeMap<String, u64>) -> Record {
    let of = |node| reached.get(node).copied().unwrap_or(0);
    let least = standbys.iter().map(of).min();
    Record {
        position: record.position.max(least.unwrap_or(of(&record.primary))),
        ..record.with_standbys(standbys)
    }
}

/// Whether a copy of the record's lineage has every acknowledged commit, as far as the record shows. `received` is how far its log goes.
#[must_use]
pub fn is_current(me: &str, record: &Record, received: u64) -> bool {
    record.admits(me) && (received >= record.position || !Rule::ReachRecordedPosition.holds())
}

/// Another copy that runs while there is no primary.
#[derive(Clone, Debug)]
pub struct Peer<P> {
    /// How much it has.
    pub received: P,
    /// It can be promoted, or may turn out to be when it has replayed its log.
    pub is_candidate: bool,
}

/// Where a current standby stands among the copies that run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    /// Nothing speaks against it.
    First,
    /// It may be promoted, but another standby that may be promoted has more.
    Outrun,
    /// It must not be promoted, because another copy has more, and that may be acknowledged commits.
    Doubtful,
}

/// Compares a standby with the other copies. `has_followed`: it has caught up with a primary since it was started.
///
/// The record says that a standby has received every acknowledged commit, but not that its disk has kept them. A standby that has run
/// all along can only lack what was never acknowledged. One that has been started since may be a snapshot, and nothing but another copy
/// can show that.
#[must_use]
pub fn rank<P: Position>(
    me: &str,
    record: &Record,
    own: &P,
    has_followed: bool,
    others: &BTreeMap<String, Peer<P>>,
) -> Rank {
    let mut ahead = others.iter().filter(|(_, it)| !own.covers(&it.received));
    let is_rival =
        |(node, it): (&String, &Peer<P>)| it.is_candidate && record.standbys.contains(node);
    match has_followed || !Rule::DistrustRestartedCopies.holds() {
        _ if record.primary == me => Rank::First,
        true if ahead.any(is_rival) => Rank::Outrun,
        false if ahead.next().is_some() => Rank::Doubtful,
        _ => Rank::First,
    }
}

/// The record with which a current copy becomes the primary. `present`: the nodes whose copies run, and know of no gap in their data.
#[must_use]
pub fn claim(me: &str, old: &Record, present: &Nodes, wall_ms: u64) -> Record {
    let stays = |node: &&String| old.holds(node) || !Rule::KeepOnlyCurrentStandbys.holds();
    old.promoting(me, present.iter().filter(stays).cloned().collect(), wall_ms)
}

/// The steps that must have succeeded before the primary of a [claimed](claim) record takes a write.
#[must_use]
pub fn before_promotion(new: Record) -> Vec<Step> {
    let awaited = Step::Await(new.standbys.clone());
    let mut steps = Step::promotion(new);
    steps.extend(Rule::AwaitBeforePromotion.holds().then_some(awaited));
    steps
}

/// The steps that must have succeeded before the data of a standby is rewound or replaced. The record is stored even if it does not
/// name the standby, because the primary may be about to add it.
#[must_use]
pub fn before_new_copy(me: &str, record: &Record) -> Vec<Step> {
    let left = Step::Store(record.with_standbys(without(&record.standbys, me)));
    Vec::from_iter(Rule::LeaveBeforeNewCopy.holds().then_some(left))
}

/// The next record, in which a copy that cannot replay up to `due` is not current. A primary cannot leave the record.
#[must_use]
pub fn without_short_copy(record: &Record, node: &str, due: u64) -> Record {
    let mut next = record.with_standbys(without(&record.standbys, node));
    if record.primary == node {
        next.position = record.position.max(due);
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{nodes, record};

    const POSITION: u64 = 100;

    /// Visits every observation of two standbys.
    fn each_observation(mut visit: impl FnMut(&Observation<u64>)) {
        let sets = ["", "b", "c", "b c"].map(nodes);
        let links = [None, Some(1), Some(POSITION - 1), Some(POSITION)];
        for number in 0..4 * 5 * 4 * 4 * 4 * 2 * 2 {
            let mut rest: usize = number;
            let mut choose = |count| (rest % count, rest /= count).0;
            let (recorded, awaited, lost) =
                (&sets[choose(4)], sets.get(choose(5)), &sets[choose(4)]);
            let standby = |flushed| Standby {
                flushed,
                is_near: flushed > 1,
                is_synchronous: true,
            };
            let standbys =
                ["b", "c"].map(|node| Some((node.to_owned(), standby(links[choose(4)]?))));
            visit(&Observation {
                record: &record().with_standbys(recorded.clone()),
                awaited,
                standbys: standbys.into_iter().flatten().collect(),
                lost,
                waits_alone: choose(2) == 1,
                barrier: (choose(2) == 1).then_some(POSITION),
                reached: BTreeMap::new(),
            });
        }
    }

    #[test]
    fn no_step_leaves_a_recorded_standby_that_may_lack_a_commit() {
        let mut counts = [0; 3];
        each_observation(|seen| {
            let (recorded, before) = (
                &seen.record.standbys,
                seen.awaited.cloned().unwrap_or_default(),
            );
            match &next(seen)[..] {
                [] => assert!(recorded.is_subset(&before), "{seen:?}"),
                [Step::Await(more)] => {
                    counts[0] += 1;
                    assert!(before.is_subset(more), "{seen:?}");
                }
                [Step::Store(fewer), Step::Remember(_), Step::Await(awaited)] => {
                    counts[1] += 1;
                    assert!(
                        fewer.standbys.is_subset(&(&(recorded & &before) & awaited)),
                        "{seen:?}"
                    );
                }
                [Step::Store(more), Step::Remember(_)] => {
                    counts[2] += 1;
                    assert!(more.standbys.is_subset(&before) && seen.barrier.is_some());
                    let mut new = more.standbys.difference(recorded);
                    assert!(new.all(|node| seen.standbys[node].flushed == POSITION));
                }
                other => panic!("{other:?}"),
            }
        });
        assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
    }

    #[test]
    fn commits_go_on_without_the_last_standby_only_if_that_is_allowed() {
        let (b, record) = (nodes("b"), record().with_standbys(nodes("b")));
        let steps = |waits_alone| {
            next::<u64>(&Observation {
                record: &record,
                awaited: Some(&b),
                standbys: BTreeMap::new(),
                lost: &b,
                waits_alone,
                barrier: None,
                reached: BTreeMap::new(),
            })
        };
        let alone = record.with_standbys(Nodes::new());
        let released = [
            Step::Store(alone.clone()),
            Step::Remember(alone),
            Step::Await(Nodes::new()),
        ];
        assert_eq!(steps(false), released);
        assert_eq!(steps(true), []);
    }

    #[test]
    fn a_copy_that_has_ended_short_is_no_longer_current() {
        let without = |node| without_short_copy(&record(), node, 1500);
        assert!(!is_current("b", &without("b"), 9000) && is_current("c", &without("b"), 1200));
        assert!(!is_current("a", &without("a"), 1200));
    }
}
