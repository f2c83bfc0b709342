//! The fencing operations in the log, dated by this node's clock (safety.md, 28).

use crate::{member::peers::clocks::Clocks, state::Replicated};
use protocol::{fencing::FenceRecord, ids::NodeName};

/// Those operations, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FenceHistory<'a> {
    log: &'a Replicated,
    clocks: &'a Clocks,
    wall_s: i64,
}

impl<'a> FenceHistory<'a> {
    pub(crate) fn new(log: &'a Replicated, clocks: &'a Clocks, wall_s: i64) -> Self {
        Self {
            log,
            clocks,
            wall_s,
        }
    }

    /// The records that no operator has acknowledged, newest first.
    pub(super) fn unacknowledged(&self) -> impl Iterator<Item = &'a FenceRecord> + use<'a> {
        self.log.fencing_to_tell()
    }

    /// Whether an operation against a node has begun and has no result yet.
    pub(super) fn is_open_against(&self, node: &NodeName) -> bool {
        self.log
            .intents
            .values()
            .any(|intent| intent.target == *node)
    }

    /// The record of an operation that has its result.
    pub(super) fn ended(&self, intent: &str) -> Option<&'a FenceRecord> {
        let mut records = self.log.fencing.iter().rev();
        records.find(|r| r.intent == intent && r.result.is_some())
    }

    /// Whether an operation has failed, and nobody has tried to give its target access or power since.
    pub(super) fn has_failed_without_undoing(&self, intent: &str) -> bool {
        let mut since = self.log.fencing.iter().skip_while(|r| r.intent != intent);
        since.next().is_some_and(|failed| {
            matches!(failed.result, Some(Err(_)))
                && since.all(|r| r.target != failed.target || r.action().fences())
        })
    }

    /// Whether an intent was to fence its target, and not to switch it on.
    pub(super) fn fences(&self, intent: &str) -> bool {
        let mut records = self.log.fencing.iter();
        records.any(|r| r.intent == *intent && r.action().fences())
    }

    /// How long ago a time that the log gives for an intent was. It is negative if that time is still to come.
    pub(super) fn elapsed_s(&self, intent: &str, logged_s: i64) -> i64 {
        self.wall_s
            .saturating_sub(self.clocks.fencing_date_s(intent, logged_s))
    }

    /// How far the time of a record is from now, in either direction.
    pub(super) fn age_s(&self, record: &FenceRecord) -> u64 {
        let date_s = self.clocks.fencing_date_s(&record.intent, record.at_s);
        self.wall_s.abs_diff(date_s)
    }
}
