//! Names the safety rules, so that the simulation can switch each one off and show that its checkers notice. Outside this crate's own
//! tests, every rule holds.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    /// A standby leaves the record before commits stop waiting for it.
    StoreBeforeRelease,
    /// That record is stored even if it names the same standbys.
    StoreUnchangedRecord,
    /// A standby enters the record only while commits wait for it.
    AwaitBeforeEntering,
    /// A standby enters the record only after it has caught up.
    CatchUpBeforeEntering,
    /// A standby leaves the record if a commit may have been acknowledged without it.
    DistrustBypassedStandbys,
    /// A copy leaves the record before its data is replaced.
    LeaveBeforeNewCopy,
    /// A replica enters the record before it acknowledges a commit.
    EnterBeforeAcknowledging,
    /// A replica's word that it has stopped acknowledging counts only until the record changes.
    DepartureExpires,
    /// When an acknowledger leaves, the standbys stay only if another acknowledger has what it had.
    CatchUpBeforeRemoving,
    /// Only a copy in the record is promoted.
    PromoteOnlyRecorded,
    /// A copy that is behind the record's position is not promoted.
    ReachRecordedPosition,
    /// A copy that has been restarted is not trusted like one that has run all along.
    DistrustRestartedCopies,
    /// A successor first gets what the other acknowledgers have.
    AskAcknowledgers,
    /// A promotion is stored before the server takes writes.
    StoreBeforePromotion,
    /// The commits of a new primary wait for its standbys from the first one on.
    AwaitBeforePromotion,
    /// The record of a new primary names only standbys that are known to be current.
    KeepOnlyCurrentStandbys,
    /// A record that has come back with an old configuration is replaced.
    RestoreRolledBackRecord,
    /// Only the running primary restores a missing record.
    OnlyPrimaryRestoresMissingRecord,
    /// A server that hangs has failed if another copy can take its place.
    FailHungServer,
    /// Otherwise it is left alone.
    SpareOnlyCopy,
}

impl Rule {
    pub(crate) fn holds(self) -> bool {
        #[cfg(test)]
        return crate::tests::BROKEN.get() != Some(self);
        #[cfg(not(test))]
        true
    }
}
