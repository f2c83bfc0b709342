//! Decides whether the last primary is started as a primary again.
//!
//! A start as a standby empties unlogged tables, looks into the archive, and ends with a new timeline. But that timeline is needed if
//! the copy may lack some of the log that exists elsewhere, because it would write other changes at the same positions.

use super::{
    advice::Hints,
    copy::{self, Copy, Standing},
};
use replication::Record;
use std::collections::BTreeMap;

/// Returns the position that the copy's log must reach if it is to go on as the primary, or `None` if it has to start as a standby.
///
/// `others`: what the other instances that run have said. `may_be_archived_further`: whether an archive may have more of this timeline.
pub(crate) fn due_position(
    me: &str,
    record: &Record,
    copy: &Copy,
    others: &BTreeMap<String, Hints>,
    may_be_archived_further: impl FnOnce() -> bool,
) -> Option<u64> {
    let is_own =
        record.primary == me && copy::standing(me, record, Some(copy)) == Standing::Related;
    if !is_own || !copy.is_primary {
        return None;
    }
    let has_heard_all = record.standbys.iter().all(|node| others.contains_key(node));
    let may_resume = match record.chooses(me) {
        true => !may_be_archived_further(),
        // A copy that has crashed may be a snapshot, or its disk may have lost what an absent standby has.
        false => copy.timeline == record.timeline && (copy.is_shut_down || has_heard_all),
    };
    let reached = others.values().filter_map(|hints| hints.reached);
    let on_timeline = reached.filter(|(timeline, _)| *timeline == copy.timeline);
    may_resume.then(|| on_timeline.fold(record.position, |due, (_, at)| due.max(at)))
}

/// Whether another copy has more of the last primary's log than the primary itself. That cannot be unless its data is a snapshot or a
/// backup, or until it has replayed its log.
pub(crate) fn is_overtaken(
    me: &str,
    record: &Record,
    copy: &Copy,
    others: &BTreeMap<String, Hints>,
) -> bool {
    let mut reached = others.values().filter_map(|hints| hints.reached);
    record.primary == me
        && !record.chooses(me)
        && reached.any(|(timeline, at)| timeline == copy.timeline && at > copy.position)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due(record: &Record, copy: &Copy, beta: Option<(u32, u64)>) -> Option<u64> {
        let hints = |reached| Hints {
            reached: Some(reached),
            ..Hints::default()
        };
        let others = BTreeMap::from_iter(beta.map(|it| ("beta".to_owned(), hints(it))));
        due_position("alpha", record, copy, &others, || true)
    }

    fn last_primary() -> (Record, Copy) {
        let text = "primary=alpha standbys=beta lineage=1 timeline=2 serial=1 position=100 system=7 port=5432";
        let copy = Copy {
            system: 7,
            timeline: 2,
            is_primary: true,
            ..Copy::default()
        };
        (text.parse().unwrap(), copy)
    }

    #[test]
    fn after_a_crash_it_must_have_all_that_its_standbys_have() {
        let (record, mut copy) = last_primary();
        assert_eq!(due(&record, &copy, Some((2, 150))), Some(150));
        assert_eq!(due(&record, &copy, Some((1, 150))), Some(100));
        assert_eq!(due(&record, &copy, None), None);
        copy.is_shut_down = true;
        assert_eq!(due(&record, &copy, None), Some(100));
    }

    #[test]
    fn any_other_copy_starts_as_a_standby() {
        let (record, copy) = last_primary();
        let heard = Some((2, 100));
        let changes: [fn(&mut Record, &mut Copy); 4] = [
            |record, _| record.primary = "beta".to_owned(),
            |_, copy| copy.is_primary = false,
            |_, copy| copy.timeline = 1,
            |record, _| *record = Record::chosen("alpha", None, 1),
        ];
        for change in changes {
            let (mut record, mut copy) = (record.clone(), copy.clone());
            change(&mut record, &mut copy);
            assert_eq!(due(&record, &copy, heard), None, "{record} {copy:?}");
        }
        let chosen = Record::chosen("alpha", None, 1);
        assert_eq!(
            due_position("alpha", &chosen, &copy, &BTreeMap::new(), || false),
            Some(0)
        );
    }
}
