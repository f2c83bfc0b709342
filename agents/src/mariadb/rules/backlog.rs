//! Tells whether a replica needs long for what it has received. Bytes do not show that: a small change to a table without a key can
//! take minutes. Nor does the server's own delay, which it no longer shows once the primary is gone.

use super::gtid::Position;
use replication::Position as _;
use serde::{Deserialize, Serialize};

/// A crashed primary serves again in about this time.
const SLOW_MS: u64 = 3_000;

/// It exists while the replica has something left to apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Backlog {
    /// What the replica had received at some look, and has not applied since.
    end: Position,
    since_ms: u64,
    /// The replica has been slow to reach this end, or the one before.
    pub(crate) is_slow: bool,
    is_overdue: bool,
}

impl Backlog {
    /// The backlog after another look.
    pub(crate) fn after(
        last: Option<Self>,
        received: &Position,
        applied: &Position,
        now_ms: u64,
    ) -> Option<Self> {
        match last {
            _ if applied.covers(received) => None,
            Some(last) if !applied.covers(&last.end) => {
                let is_overdue = now_ms >= last.since_ms + SLOW_MS;
                Some(Self {
                    is_slow: last.is_slow || is_overdue,
                    is_overdue,
                    ..last
                })
            }
            last => Some(Self {
                end: received.clone(),
                since_ms: now_ms,
                is_slow: last.is_some_and(|it| it.is_overdue),
                is_overdue: false,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the replica is slow at each of some looks, which are two seconds apart.
    fn slow_at(looks: &[(u32, u32)]) -> String {
        let (mut backlog, at) = (None, |n| Position::read(&format!("0-7-{n}")));
        let marks = looks.iter().zip(0..).map(|((received, applied), n)| {
            backlog = Backlog::after(backlog.take(), &at(received), &at(applied), n * 2_000);
            match backlog.as_ref().is_some_and(|it| it.is_slow) {
                true => 'S',
                false => '-',
            }
        });
        marks.collect()
    }

    #[test]
    fn a_replica_is_slow_from_an_overdue_transaction_until_it_keeps_up_again() {
        assert_eq!(slow_at(&[(5, 4), (9, 8), (14, 13), (20, 19)]), "----");
        assert_eq!(slow_at(&[(5, 4), (6, 4), (7, 4), (7, 7)]), "--S-");
        let steady = [(5, 1), (6, 2), (7, 3), (9, 5), (10, 6), (11, 7), (13, 9)];
        assert_eq!(slow_at(&steady), "--SSSSS");
        assert_eq!(
            slow_at(&[(5, 4), (5, 4), (5, 4), (9, 8), (12, 11)]),
            "--SS-"
        );
    }
}
