//! Decides whether a copy may have writes that the primary lacks, before it follows that primary and loses them.
//!
//! As long as one running server takes over from another, the copies have been compared. A copy that is promoted with the data from its
//! disk may be older than anybody knows, so the record says how far that data went.

use super::heirs::Histories as _;
use crate::redis::info::Position;
use replication::Record;
use std::{fmt, str::FromStr};

/// A replica writes a little later than its primary, and the clocks of the nodes differ a little.
const SLACK_MS: u64 = 2_000;

/// The last promotion of a copy that had loaded its data from its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Restart {
    /// The serial of the record of that promotion, and that of the restart before it.
    serial: u64,
    earlier: u64,
    /// Up to when the data was current, in milliseconds since the epoch.
    current_ms: u64,
    /// The history and the offset of its last write. The history is empty if they are not known.
    history: String,
    offset: u64,
}

/// What a copy knows about its data.
#[derive(Clone, Debug, Default)]
pub(crate) struct Past {
    /// The last record that it has followed or led.
    pub(crate) record: Option<Record>,
    pub(crate) position: Option<Position>,
    /// When its data files were last written, in milliseconds since the epoch.
    pub(crate) written_ms: u64,
    pub(crate) is_linked: bool,
}

/// What a copy may have that the primary lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Surplus {
    /// The last writes of a primary that has failed. Any failover can leave those.
    LastWrites,
    /// Data for which no failover accounts.
    Unknown,
}

impl Restart {
    fn of(record: &Record) -> Self {
        record.restart.parse().unwrap_or_default()
    }

    /// The restart by which the copy with this past gets the record `new`.
    pub(crate) fn with(new: &Record, past: &Past) -> Self {
        let noted_ms = past.record.as_ref().map_or(0, |it| it.serial);
        let last = past.position.as_ref().map(Position::last_write);
        let (history, offset) = last.map(|it| (it.0.clone(), it.1)).unwrap_or_default();
        Self {
            serial: new.serial,
            earlier: Self::of(new).serial,
            current_ms: past.written_ms.max(noted_ms),
            history,
            offset,
        }
    }

    /// Whether the promoted copy had all the writes of this one, if their positions can be compared.
    fn covers(&self, past: &Past) -> Option<bool> {
        let (history, offset) = past.position.as_ref()?.last_write();
        (*history == self.history).then_some(offset <= self.offset)
    }
}

impl Past {
    /// What the copy on the node `me` would lose by following the primary of this record.
    pub(crate) fn surplus(&self, me: &str, record: &Record) -> Option<Surplus> {
        let last = Restart::of(record);
        let is_covered = last.covers(self);
        if is_covered == Some(true) {
            return None;
        }
        let Some(own) = &self.record else {
            let is_known = |it: &Position| !record.is_stand_in() && record.knows(it);
            let belongs = self.is_linked || self.position.as_ref().is_some_and(is_known);
            return (!belongs).then_some(Surplus::Unknown);
        };
        let seen = Restart::of(own).serial;
        let is_newer = is_covered.is_some() || self.written_ms > last.current_ms + SLACK_MS;
        // Release 0.7.0 leaves the restart out of the record.
        let has_seen_all = last.serial == seen || last.serial == 0;
        match () {
            () if own.lineage != record.lineage => Some(Surplus::Unknown),
            () if !has_seen_all && (last.earlier != seen || is_newer) => Some(Surplus::Unknown),
            () => (own.primary == me && self.position.is_none()).then_some(Surplus::LastWrites),
        }
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}/{}/{}/{}",
            self.serial, self.earlier, self.current_ms, self.history, self.offset
        )
    }
}

impl FromStr for Restart {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let [serial, earlier, current_ms, history, offset, ..] =
            Vec::from_iter(text.split('/'))[..]
        else {
            return Err(());
        };
        let number = |text: &str| text.parse().map_err(drop);
        Ok(Self {
            serial: number(serial)?,
            earlier: number(earlier)?,
            current_ms: number(current_ms)?,
            history: history.to_owned(),
            offset: number(offset)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Surplus::*, *};
    use crate::replicated::tests::record;

    /// A copy that was in the record of the primary a. Without an offset, it has crashed.
    fn past(written_s: u64, offset: Option<u64>) -> Past {
        Past {
            record: Some(record()),
            position: offset.map(|offset| Position {
                history: "h".to_owned(),
                parent: None,
                offset,
            }),
            written_ms: written_s * 1_000,
            is_linked: false,
        }
    }

    fn restarted(old: &Record, with: &Past) -> Record {
        let mut new = old.with_standbys(old.standbys.clone());
        new.restart = Restart::with(&new, with).to_string();
        new
    }

    #[test]
    fn failovers_leave_only_the_last_writes_of_a_failed_primary() {
        let later = Record {
            primary: "c".to_owned(),
            timeline: 9,
            ..record()
        };
        assert_eq!(past(50, None).surplus("a", &later), Some(LastWrites));
        assert_eq!(past(50, Some(7)).surplus("a", &later), None);
        assert_eq!(past(50, None).surplus("b", &later), None);
    }

    #[test]
    fn a_copy_that_is_newer_than_a_restarted_primary_has_diverged() {
        let after_crash = restarted(&record(), &past(50, None));
        assert_eq!(past(51, None).surplus("b", &after_crash), None);
        assert_eq!(past(60, Some(7)).surplus("b", &after_crash), Some(Unknown));
        let after_stop = restarted(&record(), &past(50, Some(7)));
        assert_eq!(past(60, Some(7)).surplus("b", &after_stop), None);
        assert_eq!(past(40, Some(8)).surplus("b", &after_stop), Some(Unknown));
    }

    #[test]
    fn a_second_restart_does_not_hide_the_first() {
        let first = restarted(&record(), &past(50, None));
        let second = restarted(&first, &past(90, None));
        let mut copy = past(60, None);
        assert_eq!(copy.surplus("b", &second), Some(Unknown));
        copy.record = Some(first.clone());
        assert_eq!(copy.surplus("b", &first), None);
        assert_eq!(copy.surplus("b", &second), None);
    }

    #[test]
    fn the_choice_of_a_person_and_data_of_unknown_origin_are_not_accounted_for() {
        let mut copy = past(50, Some(7));
        let chosen = Record::chosen("c", Some(&record()), 99);
        assert_eq!(copy.surplus("b", &chosen), Some(Unknown));
        let same = restarted(&chosen, &past(50, Some(7)));
        assert_eq!(copy.surplus("b", &same), None);
        copy.record = None;
        assert_eq!(copy.surplus("b", &record()), Some(Unknown));
        copy.is_linked = true;
        assert_eq!(copy.surplus("b", &record()), None);
    }
}
