//! Decides which copy of a mirror may be promoted, and what the cluster's record must say. It is pure.
//!
//! Every copy in the record has every acknowledged write. A record whose `system` is 0 names a node that a person has chosen, and that has
//! not been promoted yet. Each choice begins a new lineage, and copies of different lineages never connect.
//!
//! DRBD does not notice a node that has been restored from a backup. So the record's `timeline` counts up while both copies are current,
//! and each step waits until both nodes have noted the one before.

use super::drbd::{Disk, Seen};
use replication::{Nodes, Record};

/// The `history` of a record whose data is still in a plain directory.
const FROM_DIRECTORY: &str = "directory";
/// The primary of a record whose last current copy is gone. No node can have this name.
const NOBODY: &str = "(none)";
/// The time between two steps of the timeline. Each is a change of the configuration.
const STEP_MS: u64 = 600_000;

/// Returns the record with which a new mirror gets the files of the directory on this node.
#[must_use]
pub fn first_record(node: &str, now_s: i64) -> Record {
    Record {
        history: FROM_DIRECTORY.to_owned(),
        ..Record::chosen(node, None, now_s.unsigned_abs())
    }
}

/// Returns the node whose plain directory still has the files, according to the text of a record.
#[must_use]
pub fn first_node(record: &str) -> Option<String> {
    record.parse().ok().filter(is_first).map(|it| it.primary)
}

/// Returns whether the files of a mirror are still in their plain directory.
pub(super) fn is_first(record: &Record) -> bool {
    record.history == FROM_DIRECTORY
}

/// Returns whether a volume of this lineage must give way to an empty one. A person's choice can still be changed until its promotion.
pub(super) fn is_replaced(record: &Record, lineage: u64) -> bool {
    lineage != record.lineage && !is_lost(record) && (record.system != 0 || is_first(record))
}

/// Returns whether no copy is current any more.
pub(super) fn is_lost(record: &Record) -> bool {
    record.primary == NOBODY
}

/// Returns whether no other node than this has a current copy.
pub(super) fn has_no_other_copy(record: &Record, me: &str) -> bool {
    is_lost(record) || !is_first(record) && record.copies().all(|it| it == me)
}

/// Returns whether a node's disk has gone back in time, by the record that the node has last noted.
pub(super) fn has_gone_back(record: &Record, noted: &Record) -> bool {
    noted.lineage == record.lineage && noted.timeline + 1 < record.timeline
}

/// Returns the record with the next step of the timeline, if that is due. `noted` are the steps that the two nodes have noted.
pub(super) fn stepped(
    record: &Record,
    me: &str,
    noted: [Option<u32>; 2],
    wall_ms: u64,
) -> Option<Record> {
    let is_due =
        record.primary == me && !record.standbys.is_empty() && wall_ms >= record.serial + STEP_MS;
    (is_due && noted == [Some(record.timeline); 2]).then(|| Record {
        timeline: record.timeline + 1,
        ..record.next().at(wall_ms)
    })
}

/// Returns the record that must be stored before a node gets an empty volume. That volume could otherwise be filled from an outdated copy,
/// and would then pass for a current one.
pub(super) fn before_empty_volume(record: &Record, me: &str) -> Option<Record> {
    let mut others: Nodes = record.copies().filter(|it| *it != me).cloned().collect();
    (record.holds(me) && !is_first(record)).then(|| Record {
        primary: others.pop_first().unwrap_or_else(|| NOBODY.to_owned()),
        ..record.with_standbys(others)
    })
}

/// Returns whether the volume on this node may be promoted. The first copy has further conditions.
pub(super) fn may_promote(record: &Record, me: &str, lineage: u64, seen: &Seen) -> bool {
    match record.chooses(me) {
        true => seen.disk.has_data(),
        false => {
            record.holds(me)
                && lineage == record.lineage
                && matches!(seen.disk, Disk::UpToDate | Disk::Consistent)
        }
    }
}

/// Returns the record that must be stored before this node is promoted. The other copy stays in it until a write may pass it by, so that
/// it can still take over if this promotion fails early.
pub(super) fn claim(record: &Record, me: &str, bytes: u64, wall_ms: u64) -> Record {
    let others = record.copies().filter(|it| *it != me).cloned().collect();
    Record {
        primary: me.to_owned(),
        system: 1,
        history: String::new(),
        position: record.position.max(bytes),
        ..record.with_standbys(others).at(wall_ms)
    }
}

/// Returns the record that must be stored before the primary writes without its peer. It always differs from the present one, so that it
/// also cancels a change that is still on its way.
pub(super) fn alone(record: &Record, me: &str) -> Option<Record> {
    (record.primary == me).then(|| record.with_standbys(Nodes::new()))
}

/// Returns the record that the last promoted node stores to follow the state of DRBD. `record` must have been read before `seen`.
pub(super) fn followed(record: &Record, me: &str, other: &str, seen: &Seen) -> Option<Record> {
    let standbys = match (seen.has_current_peer(), seen.is_primary) {
        // Without a disk of its own, DRBD takes any peer for current.
        _ if seen.disk != Disk::UpToDate => record.standbys.clone(),
        (true, _) => Nodes::from([other.to_owned()]),
        (false, true) => Nodes::new(),
        // Nothing is written, so an absent copy misses nothing.
        (false, false) => record.standbys.clone(),
    };
    let position = record.position.max(seen.bytes);
    let differs = standbys != record.standbys || position != record.position;
    (record.primary == me && record.system != 0 && differs).then(|| Record {
        position,
        ..record.with_standbys(standbys)
    })
}

#[cfg(test)]
mod tests {
    use super::{super::drbd::Link, *};

    fn seen(is_primary: bool, disk: Disk, peer_disk: Disk) -> Seen {
        let link = if peer_disk == Disk::Absent {
            Link::Connecting
        } else {
            Link::Connected
        };
        Seen {
            is_primary,
            disk,
            peer_disk,
            link,
            ..Seen::default()
        }
    }

    /// The record of a mirror whose primary is on a, and whose copy on b is current.
    fn in_sync() -> Record {
        let promoted = claim(&first_record("a", 7), "a", 0, 0);
        followed(
            &promoted,
            "a",
            "b",
            &seen(true, Disk::UpToDate, Disk::UpToDate),
        )
        .unwrap()
    }

    #[test]
    fn a_copy_that_has_missed_a_write_is_not_promoted_although_its_disk_looks_good() {
        let after_crash = seen(false, Disk::Consistent, Disk::Absent);
        assert!(may_promote(&in_sync(), "b", 7, &after_crash));
        let went_on = alone(&in_sync(), "a").unwrap();
        assert!(!may_promote(&went_on, "b", 7, &after_crash));
        assert!(may_promote(&went_on, "a", 7, &after_crash));
        for disk in [Disk::Outdated, Disk::Inconsistent, Disk::Absent] {
            assert!(!may_promote(
                &in_sync(),
                "b",
                7,
                &seen(false, disk, Disk::Absent)
            ));
        }
    }

    #[test]
    fn a_primary_that_has_been_succeeded_cannot_go_on_alone() {
        assert_eq!(alone(&claim(&in_sync(), "b", 0, 0), "a"), None);
    }

    #[test]
    fn only_a_primary_drops_a_copy_that_is_away() {
        let standbys = |is_primary| {
            followed(
                &in_sync(),
                "a",
                "b",
                &seen(is_primary, Disk::UpToDate, Disk::Absent),
            )
            .map(|it| it.standbys)
        };
        assert_eq!(
            [standbys(true), standbys(false)],
            [Some(Nodes::new()), None]
        );
    }

    #[test]
    fn a_node_that_has_lost_the_only_current_copy_leaves_the_choice_to_a_person() {
        let good = seen(false, Disk::UpToDate, Disk::UpToDate);
        let lost = before_empty_volume(&alone(&in_sync(), "a").unwrap(), "a").unwrap();
        assert!(
            ["a", "b"]
                .iter()
                .all(|node| !may_promote(&lost, node, 7, &good))
        );
        assert_eq!(lost.to_string().parse(), Ok(lost));
        let spared = before_empty_volume(&in_sync(), "a").unwrap();
        assert_eq!(Vec::from_iter(spared.copies()), ["b"]);
    }

    #[test]
    fn a_node_whose_disk_has_failed_neither_adds_nor_drops_the_other_copy() {
        let went_on = alone(&in_sync(), "a").unwrap();
        assert_eq!(
            followed(
                &went_on,
                "a",
                "b",
                &seen(false, Disk::Absent, Disk::UpToDate)
            ),
            None
        );
        assert_eq!(
            followed(
                &in_sync(),
                "a",
                "b",
                &seen(true, Disk::Absent, Disk::Absent)
            ),
            None
        );
    }

    #[test]
    fn a_backup_is_noticed_after_two_steps_and_an_absence_never() {
        let step = |record: &Record, noted| {
            stepped(
                record,
                "a",
                [Some(record.timeline), Some(noted)],
                record.serial + STEP_MS,
            )
        };
        let first = step(&in_sync(), 0).unwrap();
        assert_eq!(step(&first, 0), None);
        assert!(!has_gone_back(&first, &in_sync()));
        assert!(has_gone_back(&step(&first, 1).unwrap(), &in_sync()));
    }

    #[test]
    fn a_volume_is_replaced_only_once_the_chosen_copy_has_been_promoted() {
        let chosen = Record::chosen("b", Some(&in_sync()), 9);
        assert!(!is_replaced(&chosen, 7) && !is_replaced(&in_sync(), 7));
        assert!(may_promote(
            &chosen,
            "b",
            7,
            &seen(false, Disk::Outdated, Disk::Absent)
        ));
        assert!(!may_promote(
            &chosen,
            "a",
            7,
            &seen(false, Disk::UpToDate, Disk::Absent)
        ));
        assert!(
            is_replaced(&claim(&chosen, "b", 0, 0), 7) && is_replaced(&first_record("a", 9), 7)
        );
    }
}
