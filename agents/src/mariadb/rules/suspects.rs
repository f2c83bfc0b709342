//! Tells a difference between two copies from the effects of writes, without a lock and without stopping the replica.
//!
//! The copies are read in turn, and the replica only after it has applied all that the primary had at its last reading. A part that
//! differs at first is a *suspect*. It is cleared as soon as two readings in a row agree on it. Only a suspect that keeps its two
//! values through all readings is a difference.

use std::collections::BTreeMap;

/// The checksum of each part of a piece, by the part's label. A part is one row, or all rows whose own checksums end alike.
pub(crate) type Digest = BTreeMap<u32, u64>;

#[derive(Debug)]
pub(crate) struct Suspects {
    by_label: BTreeMap<u32, Suspect>,
    /// Each part is one row. A row that the primary rewrites is rewritten on the replica too, so it is cleared even if it never rests.
    are_rows: bool,
}

#[derive(Debug)]
struct Suspect {
    /// The checksums of the last readings. An absent part has none.
    primary: Option<u64>,
    replica: Option<u64>,
    has_changed: bool,
}

impl Suspects {
    pub(crate) fn between(primary: &Digest, replica: &Digest, are_rows: bool) -> Self {
        let suspects = primary.keys().chain(replica.keys()).filter_map(|label| {
            let suspect = Suspect {
                primary: primary.get(label).copied(),
                replica: replica.get(label).copied(),
                has_changed: false,
            };
            (suspect.primary != suspect.replica).then_some((*label, suspect))
        });
        Self {
            by_label: suspects.collect(),
            are_rows,
        }
    }

    pub(crate) fn note_primary(&mut self, digest: &Digest) {
        self.by_label.retain(|label, it| {
            let now = digest.get(label).copied();
            let is_rewritten = std::mem::replace(&mut it.primary, now) != now;
            it.has_changed |= is_rewritten;
            it.replica != now && !(is_rewritten && self.are_rows)
        });
    }

    pub(crate) fn note_replica(&mut self, digest: &Digest) {
        self.by_label.retain(|label, it| {
            let now = digest.get(label).copied();
            it.has_changed |= std::mem::replace(&mut it.replica, now) != now;
            it.primary != now
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_label.is_empty()
    }

    /// Whether a part has differed in the same way in every reading.
    pub(crate) fn has_lasting(&self) -> bool {
        self.by_label.values().any(|it| !it.has_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The readings are of the primary and of the replica in turn. A part with the checksum 0 is absent.
    fn after(readings: &[[u64; 2]], are_rows: bool) -> (bool, bool) {
        let digest = |parts: &[u64; 2]| Digest::from_iter((0..).zip(*parts).filter(|it| it.1 != 0));
        let mut suspects =
            Suspects::between(&digest(&readings[0]), &digest(&readings[1]), are_rows);
        for (turn, reading) in readings.iter().enumerate().skip(2) {
            match turn % 2 {
                0 => suspects.note_primary(&digest(reading)),
                _ => suspects.note_replica(&digest(reading)),
            }
        }
        (suspects.is_empty(), suspects.has_lasting())
    }

    #[test]
    fn a_row_that_never_rests_hides_no_other() {
        assert_eq!(after(&[[1, 7], [2, 7], [3, 7]], true), (true, false));
        assert_eq!(after(&[[1, 7], [2, 8], [3, 7]], true), (false, true));
        assert_eq!(after(&[[1, 7], [2, 0], [3, 7]], true), (false, true));
        assert_eq!(after(&[[1, 0], [2, 8], [3, 0]], true), (false, true));
    }

    #[test]
    fn a_row_that_comes_and_goes_between_two_readings_is_cleared() {
        let readings = [[0, 7], [5, 7], [0, 7], [0, 7]];
        assert_eq!(after(&readings, true), (true, false));
    }

    #[test]
    fn a_restless_part_with_several_rows_is_neither_equal_nor_different() {
        let readings = [[1, 7], [2, 7], [3, 7], [4, 7], [4, 7]];
        assert_eq!(after(&readings[..4], false), (false, false));
        assert_eq!(after(&readings, false), (true, false));
    }
}
