//! Judges what a client has noted: which acknowledged writes are lost, and for how long none was acknowledged.

pub(crate) use ::tests::writer::Acknowledged;

use std::{collections::BTreeSet, ops::Range};

/// A longer time between two acknowledgements is an outage. A shorter one may be due to a busy machine.
const STALL_MS: u64 = 500;

/// Returns the acknowledged writes that the database lacks. It may have further ones, whose answer did not arrive.
pub(crate) fn lost(writes: &[Acknowledged], present: &BTreeSet<u64>) -> Vec<Acknowledged> {
    let is_lost = |write: &&Acknowledged| !present.contains(&write.number);
    writes.iter().filter(is_lost).copied().collect()
}

/// Returns for how long no write was acknowledged: the sum of all gaps above [`STALL_MS`], or else the longest gap.
pub(crate) fn outage_ms(writes: &[Acknowledged], within_ms: Range<u64>) -> u64 {
    let mut times_ms = vec![within_ms.start];
    let all_ms = writes.iter().map(|write| write.at_ms);
    times_ms.extend(all_ms.filter(|at_ms| within_ms.contains(at_ms)));
    times_ms.push(within_ms.end);
    let gaps_ms = times_ms
        .windows(2)
        .map(|pair| pair[1].saturating_sub(pair[0]));
    let stalls_ms: u64 = gaps_ms.clone().filter(|ms| *ms > STALL_MS).sum();
    stalls_ms.max(gaps_ms.max().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the writes 1, 2 and so on, acknowledged at these times.
    fn writes(times_ms: &[u64]) -> Vec<Acknowledged> {
        let write = |(number, &at_ms)| Acknowledged { number, at_ms };
        (1..).zip(times_ms).map(write).collect()
    }

    #[test]
    fn a_deleted_row_is_lost_even_if_the_count_is_right() {
        let writes = writes(&[10, 20, 30]);
        assert_eq!(lost(&writes, &[1, 3, 4].into()), [writes[1]]);
        assert_eq!(lost(&writes, &BTreeSet::new()), writes);
    }

    #[test]
    fn a_row_that_was_never_acknowledged_is_no_loss() {
        assert_eq!(lost(&writes(&[10, 20]), &[1, 2, 3].into()), []);
    }

    #[test]
    fn every_stall_counts_and_so_does_one_that_does_not_end() {
        let writes = writes(&[100, 2_100, 2_200, 3_200]);
        assert_eq!(outage_ms(&writes, 0..3_300), 3_000);
        assert_eq!(outage_ms(&writes, 0..9_200), 9_000);
    }

    #[test]
    fn without_a_stall_the_longest_gap_counts() {
        assert_eq!(outage_ms(&writes(&[100, 400, 500]), 0..600), 300);
    }
}
