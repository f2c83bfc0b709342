//! Has the engine compare how much of the log the standbys have, before one of them is promoted.

use super::advice::Hints;
use replication::{
    Position, Record,
    wait_all::{self, Peer, Rank},
};
use std::collections::BTreeMap;

/// A timeline, and the end of a copy's log on it.
struct End(u32, u64);

/// What a copy has of an earlier timeline beyond the beginning of a later one was never acknowledged.
impl Position for End {
    fn covers(&self, other: &Self) -> bool {
        (self.0, self.1) >= (other.0, other.1)
    }
}

/// `own`: the timeline and the end of this copy's log. `has_followed`: it has caught up with a primary since it was started.
pub(crate) fn rank(
    me: &str,
    record: &Record,
    own: (u32, u64),
    has_followed: bool,
    others: &BTreeMap<String, Hints>,
) -> Rank {
    let peers = others.iter().filter_map(|(node, hints)| {
        // A later timeline than the record's is that of a promotion by hand.
        let (timeline, at) = hints.reached.filter(|it| it.0 <= record.timeline)?;
        let peer = Peer {
            received: End(timeline, hints.received.unwrap_or(at)),
            is_candidate: hints.is_candidate,
        };
        Some((node.clone(), peer))
    });
    wait_all::rank(
        me,
        record,
        &End(own.0, own.1),
        has_followed,
        &peers.collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::record;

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
