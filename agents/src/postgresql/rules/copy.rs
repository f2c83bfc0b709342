//! Judges the copy on this node: whether it is of the cluster's database, may be promoted, and can follow the primary.

use replication::{Nodes, Record, wait_all};

/// The timelines before one, each with the position at which it ended.
pub(crate) type History = Vec<(u32, u64)>;

/// What is known of the data directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Copy {
    /// The system identifier, or 0 if the files are not a readable database.
    pub(crate) system: u64,
    pub(crate) timeline: u32,
    pub(crate) history: History,
    /// The timeline that a promotion would begin.
    pub(crate) next_timeline: u32,
    /// The position up to which the write-ahead log has been replayed, at least.
    pub(crate) position: u64,
    /// The last record that the agent has seen with this copy.
    pub(crate) remembered: Option<Record>,
    /// It was last run as a standby.
    pub(crate) is_standby: bool,
    /// It was last run as a primary, and nothing asks for a recovery other than that from a crash.
    pub(crate) is_primary: bool,
    /// It has ended cleanly.
    pub(crate) is_shut_down: bool,
    /// Nothing has ever been created in it, as in the database that a package sets up.
    pub(crate) is_pristine: bool,
    /// Its replay may end at a recovery target, before the log does.
    pub(crate) has_target: bool,
    /// A rewind has begun and not ended.
    pub(crate) is_half_rewound: bool,
}

/// What a copy is to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It is of the record's lineage, and may run.
    Related,
    /// It is missing, or has to be set aside. The node needs a new copy.
    Unusable,
    /// It is something else, which only a person may move away.
    Foreign,
}

pub(crate) fn standing(me: &str, record: &Record, copy: Option<&Copy>) -> Standing {
    let Some(copy) = copy else {
        return Standing::Unusable;
    };
    let is_chosen = record.chooses(me);
    let was_ours = copy.remembered.as_ref().map(|own| own.system) == Some(record.system);
    if copy.is_half_rewound || copy.system == 0 && was_ours {
        return Standing::Unusable;
    }
    if copy.system == 0 || copy.system != record.system && !is_chosen {
        return match copy.is_pristine || record.system == 0 {
            true => Standing::Unusable,
            false => Standing::Foreign,
        };
    }
    let is_related = match &copy.remembered {
        _ if record.primary == me => true,
        // Nobody could be promoted in turn after a primary without standbys, so its last commits may be nowhere else.
        Some(own) if own.primary == me && own.standbys.is_empty() => false,
        // Its history was given up, and the record has gone on from an earlier one.
        Some(own) if own.primary != record.primary && own.timeline >= record.timeline => false,
        Some(own) => own.lineage == record.lineage,
        // Two copies of one directory that have both run as a primary look alike to PostgreSQL.
        None => copy.is_standby,
    };
    match is_related {
        true => Standing::Related,
        false => Standing::Unusable,
    }
}

/// Whether a copy is known to hold every acknowledged commit. `received` is the position up to which it has the write-ahead log.
pub(crate) fn is_complete(me: &str, record: &Record, copy: &Copy, received: u64) -> bool {
    let was_promoted_by_hand = copy.timeline > record.timeline && record.primary != me;
    standing(me, record, Some(copy)) == Standing::Related
        && wait_all::is_current(me, record, received)
        && !was_promoted_by_hand
        && (!copy.has_target || record.chooses(me))
}

/// Whether a promoted copy has ended its last timeline before a position that it had to reach.
pub(crate) fn has_ended_short(copy: &Copy, due: u64) -> bool {
    copy.history.last().map_or(0, |(_, end)| *end) < due
}

/// The record with which a complete copy becomes the primary. `present`: the nodes whose instances run and know of no gap in
/// their copies.
pub(crate) fn claim(
    me: &str,
    record: &Record,
    copy: &Copy,
    present: &Nodes,
    port: u16,
    wall_ms: u64,
) -> Record {
    // This copy has never heard of the last primary's timeline, and would give that number to another history.
    let is_number_taken = record.primary != me && copy.next_timeline <= record.timeline;
    let present = if is_number_taken {
        &Nodes::new()
    } else {
        present
    };
    Record {
        lineage: record.lineage + u64::from(is_number_taken),
        timeline: match copy.is_primary {
            true => copy.timeline,
            false => copy.next_timeline,
        },
        system: copy.system,
        port,
        archived: 0,
        ..wait_all::claim(me, record, present, wall_ms)
    }
}

/// The record that a running primary goes on with, or `None` if it is not the primary of the record.
pub(crate) fn confirm(me: &str, record: &Record, copy: &Copy, port: u16) -> Option<Record> {
    if record.primary != me || !is_complete(me, record, copy, copy.position) {
        return None;
    }
    let actual = Record {
        timeline: copy.timeline,
        system: copy.system,
        port,
        ..record.clone()
    };
    Some(match actual == *record {
        true => actual,
        false => actual.next(),
    })
}

/// What the primary says about itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Upstream {
    pub(crate) timeline: u32,
    pub(crate) history: History,
    pub(crate) position: u64,
    /// The position at which its write-ahead log begins.
    pub(crate) oldest: u64,
}

/// What a related copy that does not stream needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Remedy {
    /// It goes back to this position. What it has after that was never acknowledged.
    Rewind(u64),
    NewCopy,
}

/// `is_stuck`: the copy has replayed nothing for a while, so it has no more of the log itself or in an archive.
pub(crate) fn remedy(copy: &Copy, upstream: &Upstream, is_stuck: bool) -> Option<Remedy> {
    let Some(later) = upstream.history.strip_prefix(copy.history.as_slice()) else {
        return Some(Remedy::NewCopy);
    };
    match later.first() {
        Some(&(timeline, _)) if timeline != copy.timeline => Some(Remedy::NewCopy),
        Some(&(_, fork)) if copy.position > fork => Some(Remedy::Rewind(fork)),
        None if copy.timeline != upstream.timeline || copy.position > upstream.position => {
            Some(Remedy::NewCopy)
        }
        _ => (is_stuck && copy.position < upstream.oldest).then_some(Remedy::NewCopy),
    }
}

/// Reads a timeline's history file.
pub(crate) fn history(text: &str) -> History {
    let entries = text.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, position(words.next()?)?))
    });
    entries.collect()
}

/// Reads a position in the write-ahead log, such as `1/2F000A0`.
pub(crate) fn position(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let [high, low] = [high, low].map(|part| u32::from_str_radix(part, 16).ok());
    Some(u64::from(high?) << 32 | u64::from(low?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::{nodes, record};

    fn copy() -> Copy {
        Copy {
            system: 77,
            timeline: 2,
            history: history("1\t0/1F4\tno recovery target specified\n\n"),
            next_timeline: 3,
            position: 1200,
            remembered: Some(record()),
            is_standby: true,
            ..Copy::default()
        }
    }

    fn changed(change: impl FnOnce(&mut Copy)) -> Copy {
        let mut copy = copy();
        change(&mut copy);
        copy
    }

    #[test]
    fn another_database_is_replaced_only_if_nothing_was_ever_put_into_it() {
        let other = |is_pristine| Copy {
            system: 5,
            is_pristine,
            ..Copy::default()
        };
        let of = |copy: Option<&Copy>| standing("b", &record(), copy);
        assert_eq!(of(Some(&other(false))), Standing::Foreign);
        assert_eq!(of(Some(&Copy::default())), Standing::Foreign);
        assert_eq!(of(Some(&other(true))), Standing::Unusable);
        assert_eq!(of(None), Standing::Unusable);
        assert_eq!(of(Some(&copy())), Standing::Related);
    }

    #[test]
    fn a_copy_that_may_have_commits_of_its_own_is_never_rewound() {
        let ran_alone = Record {
            primary: "b".to_owned(),
            ..record().with_standbys(nodes(""))
        };
        let given_up = Record {
            primary: "d".to_owned(),
            ..record()
        };
        let doubtful = [
            changed(|c| c.remembered = Some(given_up)),
            changed(|c| c.remembered = Some(ran_alone)),
            changed(|c| c.remembered = Some(Record::chosen("a", None, 1))),
            changed(|c| (c.remembered, c.is_standby) = (None, false)),
            changed(|c| c.is_half_rewound = true),
            changed(|c| c.system = 0),
        ];
        for copy in doubtful {
            assert_eq!(standing("b", &record(), Some(&copy)), Standing::Unusable);
        }
        let standby_of_another_agent = changed(|c| c.remembered = None);
        let found = standing("b", &record(), Some(&standby_of_another_agent));
        assert_eq!(found, Standing::Related);
    }

    #[test]
    fn only_a_recorded_copy_that_has_not_gone_back_is_complete() {
        let is = |node, copy: &Copy, received| is_complete(node, &record(), copy, received);
        assert!(is("a", &copy(), 1000) && is("b", &copy(), 1000));
        assert!(!is("d", &copy(), 9000), "however far it is");
        assert!(!is("a", &copy(), 999), "it was restored from a backup");
        assert!(!is("b", &changed(|c| c.timeline = 3), 1000));
        assert!(!is("a", &changed(|c| c.system = 5), 1000));
    }

    #[test]
    fn only_a_person_promotes_a_copy_that_stops_at_a_target() {
        let restored = changed(|c| c.has_target = true);
        assert!(!is_complete("a", &record(), &restored, 9000));
        assert!(is_complete(
            "a",
            &Record::chosen("a", None, 1),
            &restored,
            0
        ));
    }

    #[test]
    fn a_promotion_must_reach_what_was_acknowledged() {
        assert!(!has_ended_short(&copy(), 500) && has_ended_short(&copy(), 501));
        let without = |node| wait_all::without_short_copy(&record(), node, 1500);
        assert!(!is_complete("b", &without("b"), &copy(), 9000));
        assert!(is_complete("c", &without("b"), &copy(), 1200));
        assert!(!is_complete("a", &without("a"), &copy(), 1200));
    }

    #[test]
    fn a_choice_makes_one_copy_complete_and_all_others_unusable() {
        let choice = Record::chosen("c", Some(&record()), 60);
        assert!(is_complete("c", &choice, &copy(), 0));
        assert!(!is_complete("a", &choice, &copy(), 9000));
        let claimed = claim("c", &choice, &copy(), &nodes("a b c"), 5432, 0);
        assert_eq!((claimed.system, &claimed.standbys), (77, &nodes("")));
        assert_eq!(standing("a", &claimed, Some(&copy())), Standing::Unusable);
    }

    #[test]
    fn a_promotion_keeps_the_complete_copies_that_run() {
        let claimed = claim("b", &record(), &copy(), &nodes("b c d"), 5433, 0);
        let expected = "primary=b standbys=c lineage=50 timeline=3 serial=10 position=1000 system=77 port=5433";
        assert_eq!(claimed.to_string(), expected);

        // b dies before c has heard of timeline 3.
        let second = claim("c", &claimed, &copy(), &nodes("b c"), 5432, 0);
        assert_eq!((second.lineage, second.standbys), (51, nodes("")));
        let again = claim("b", &claimed, &copy(), &nodes("b c"), 5432, 0);
        assert_eq!((again.lineage, again.standbys), (50, nodes("c")));
    }

    #[test]
    fn a_running_primary_must_be_that_of_the_record() {
        assert_eq!(confirm("a", &record(), &copy(), 5432), Some(record()));
        assert_eq!(confirm("b", &record(), &copy(), 5432), None);
        let adopted = confirm("b", &Record::chosen("b", None, 1), &copy(), 5432).unwrap();
        assert_eq!((adopted.system, adopted.timeline), (77, 2));
    }

    #[test]
    fn a_standby_follows_rewinds_or_starts_anew() {
        let upstream = Upstream {
            timeline: 3,
            history: vec![(1, 500), (2, 1200)],
            position: 2000,
            oldest: 1100,
        };
        let of = |copy: Copy, is_stuck| remedy(&copy, &upstream, is_stuck);
        assert_eq!(of(copy(), true), None);
        let ahead = changed(|c| c.position = 1201);
        assert_eq!(of(ahead, false), Some(Remedy::Rewind(1200)));
        let behind = || changed(|c| c.position = 600);
        assert_eq!(of(behind(), false), None);
        assert_eq!(of(behind(), true), Some(Remedy::NewCopy));
        let other_fork = changed(|c| c.history = vec![(1, 400)]);
        assert_eq!(of(other_fork, false), Some(Remedy::NewCopy));
        let promoted_by_hand = changed(|c| (c.timeline, c.history) = (4, upstream.history.clone()));
        assert_eq!(of(promoted_by_hand, false), Some(Remedy::NewCopy));
    }
}
