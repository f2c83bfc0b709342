//! The promotion scores, by which the cluster chooses among the copies that may be promoted.

use std::fmt;

/// The scores of a standby with nothing left to replay, and of one whose replay does not move. Each loses a point when its backlog
/// doubles, up to [`MOST_POINTS`].
const READY: i32 = 100;
const HELD_UP: i32 = 45;
const MOST_POINTS: u32 = 30;

/// The last primary has the most of the log, so no other copy would have to be rewound.
const LAST_PRIMARY: i32 = 200;
const UNKNOWN_REPLAY: i32 = 60;
const AFTER_CRASH: i32 = 50;
const OUTRUN: i32 = 12;
const RECOVERING: i32 = 10;
const SILENT: i32 = 5;

/// How much the cluster should want a copy to be the primary. It is displayed as the value of the node attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Score {
    /// The copy must not be promoted. No constraint outweighs this.
    Never,
    /// The copy may be promoted.
    Points(i32),
}

/// A copy that is not the primary, and has every acknowledged write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Candidate {
    /// It is the record's primary.
    pub was_primary: bool,
    /// Its server has died or hung, and has not been of use since.
    pub has_crashed: bool,
    /// Another standby that may be promoted has more.
    pub is_outrun: bool,
    /// What it has to do before it could take writes.
    pub replay: Replay,
}

/// How a copy gets on with applying what it has received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Replay {
    /// Nothing is left to apply.
    #[default]
    Done,
    /// So many bytes are left.
    Moving(u64),
    /// So many bytes are left, and the replay does not move.
    HeldUp(u64),
    /// The server does not say.
    Unknown,
    /// The server is still recovering from its own crash.
    Recovering,
}

impl Score {
    /// The score of the running primary of the record.
    pub const PRIMARY: Self = Self::Points(1000);

    /// The score of a copy that may be promoted.
    #[must_use]
    pub fn of(candidate: Candidate) -> Self {
        // The points change only with the lag in a report, so that the scheduler runs no more often.
        let cost = |bytes: u64| {
            let doublings = (bytes >> 19).checked_ilog2().unwrap_or(0);
            doublings.min(MOST_POINTS).cast_signed()
        };
        Self::Points(match candidate.replay {
            Replay::Recovering => RECOVERING,
            _ if candidate.is_outrun => OUTRUN,
            _ if candidate.has_crashed => AFTER_CRASH,
            _ if candidate.was_primary => LAST_PRIMARY,
            Replay::Done => READY,
            Replay::Moving(bytes) => READY - cost(bytes),
            Replay::HeldUp(bytes) => HELD_UP - cost(bytes),
            Replay::Unknown => UNKNOWN_REPLAY,
        })
    }

    /// The score of a standby that had this one, and does not answer now. Every candidate that answers has a higher score, and no copy
    /// becomes promotable by its silence.
    #[must_use]
    pub fn when_silent(self) -> Self {
        self.min(Self::Points(SILENT))
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Never => f.write_str("-INFINITY"),
            Self::Points(points) => points.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_that_can_serve_soonest_is_preferred_and_a_silent_one_comes_last() {
        let of = |change: fn(&mut Candidate)| {
            let mut candidate = Candidate::default();
            change(&mut candidate);
            Score::of(candidate)
        };
        let best_first = [
            Score::PRIMARY,
            of(|it| it.was_primary = true),
            of(|it| it.replay = Replay::Moving(1000)),
            of(|it| it.replay = Replay::Moving(1 << 20)),
            of(|it| it.replay = Replay::Moving(u64::MAX)),
            of(|it| it.replay = Replay::Unknown),
            of(|it| (it.was_primary, it.has_crashed) = (true, true)),
            of(|it| it.replay = Replay::HeldUp(8)),
            of(|it| it.replay = Replay::HeldUp(u64::MAX)),
            of(|it| it.is_outrun = true),
            of(|it| it.replay = Replay::Recovering),
            of(|_| ()).when_silent(),
            Score::Never.when_silent(),
        ];
        assert!(best_first.is_sorted_by(|a, b| a > b), "{best_first:?}");
        assert_eq!(Score::Never.when_silent().to_string(), "-INFINITY");
    }
}
