//! Compares how much of the log the standbys have, before one of them is promoted.
//!
//! The record says that a standby has every acknowledged commit, but not that its disk has kept them. One that has run all along can only
//! lack what was never acknowledged. One that has been started since may be a snapshot, and nothing but another copy can show that.

use super::{advice::Hints, record::Record};
use std::collections::BTreeMap;

/// Where a standby stands among the copies that run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    First,
    /// It is complete, but another standby that can be promoted has more.
    Outrun,
    /// Another copy has more, which may be acknowledged commits.
    Doubtful,
}

/// `own`: the timeline and the end of this copy's log. `has_followed`: it has caught up with a primary since it was started.
pub(crate) fn rank(
    me: &str,
    record: &Record,
    own: (u32, u64),
    has_followed: bool,
    others: &BTreeMap<String, Hints>,
) -> Rank {
    let mut ahead = others.iter().filter(|(_, hints)| {
        // A later timeline than the record's is that of a promotion by hand.
        let reached = hints.reached.filter(|it| it.0 <= record.timeline);
        reached.is_some_and(|(timeline, at)| (timeline, hints.received.unwrap_or(at)) > own)
    });
    let is_rival =
        |(node, hints): (&String, &Hints)| hints.is_candidate && record.standbys.contains(node);
    match has_followed {
        _ if record.primary == me => Rank::First,
        true if ahead.any(is_rival) => Rank::Outrun,
        false if ahead.next().is_some() => Rank::Doubtful,
        _ => Rank::First,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::record::tests::record, *};

    fn other(reached: (u32, u64), received: Option<u64>) -> Hints {
        Hints {
            is_candidate: true,
            reached: Some(reached),
            received,
            ..Hints::default()
        }
    }

    /// The rank of the standby b, which has the timeline 2 up to 1500.
    fn beside(node: &str, hints: Hints, has_followed: bool) -> Rank {
        let others = BTreeMap::from([(node.to_owned(), hints)]);
        rank("b", &record(), (2, 1500), has_followed, &others)
    }

    #[test]
    fn a_standby_that_was_started_is_not_trusted_beside_any_copy_that_has_more() {
        for node in ["a", "c", "unrecorded"] {
            assert_eq!(beside(node, other((2, 1501), None), false), Rank::Doubtful);
        }
        let unreplayed = other((2, 1200), Some(1501));
        assert_eq!(beside("c", unreplayed, false), Rank::Doubtful);
        for reached in [(2, 1500), (1, 9000), (3, 9000)] {
            assert_eq!(beside("c", other(reached, None), false), Rank::First);
        }
    }

    #[test]
    fn a_standby_that_has_run_all_along_yields_only_to_one_that_can_take_over() {
        let ahead = || other((2, 1501), None);
        assert_eq!(beside("c", ahead(), true), Rank::Outrun);
        assert_eq!(beside("a", ahead(), true), Rank::First);
        assert_eq!(beside("unrecorded", ahead(), true), Rank::First);
    }

    #[test]
    fn a_persons_choice_is_not_compared() {
        let others = BTreeMap::from([("c".to_owned(), other((0, 9000), None))]);
        let choice = Record::chosen("b", Some(&record()), 60);
        assert_eq!(rank("b", &choice, (0, 1), false, &others), Rank::First);
    }
}
