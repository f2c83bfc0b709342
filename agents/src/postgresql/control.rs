//! What `pg_controldata` says about a data directory.

use super::rules::copy::position;
use crate::programs::{Owner, in_seconds};
use std::{collections::BTreeMap, path::Path};

/// PostgreSQL gives the objects that `initdb` creates smaller numbers than this.
const FIRST_OID_OF_USERS: u64 = 16_384;

/// The settings that a standby must not have lower than its primary, with their labels here.
const LIMITS: [(&str, &str); 5] = [
    ("max_connections", "max_connections setting"),
    ("max_worker_processes", "max_worker_processes setting"),
    ("max_wal_senders", "max_wal_senders setting"),
    ("max_prepared_transactions", "max_prepared_xacts setting"),
    ("max_locks_per_transaction", "max_locks_per_xact setting"),
];

/// The control file of a database.
#[derive(Clone, Debug)]
pub struct Control(BTreeMap<String, String>);

impl Control {
    /// Reads the control file of a data directory, as the user of this name.
    ///
    /// # Errors
    /// There is no such user or program, or the directory has no database.
    pub fn read(pg_ctl: &Path, data: &Path, owner: &str) -> Result<Self, String> {
        Self::read_as(pg_ctl, data, &Owner::named(owner)?)
    }

    pub(super) fn read_as(pg_ctl: &Path, data: &Path, owner: &Owner) -> Result<Self, String> {
        let mut command = owner.command(&pg_ctl.with_file_name("pg_controldata"));
        let text = owner.output(command.arg("-D").arg(data), in_seconds(20))?;
        let pairs = text.lines().filter_map(|line| line.split_once(':'));
        let pairs = pairs.map(|(label, value)| (label.to_owned(), value.trim().to_owned()));
        Ok(Self(pairs.collect()))
    }

    fn text(&self, label: &str) -> &str {
        self.0.get(label).map_or("", String::as_str)
    }

    fn number(&self, label: &str) -> u64 {
        self.text(label).parse().unwrap_or(0)
    }

    /// Returns the identifier that only copies of one database share.
    #[must_use]
    pub fn system(&self) -> u64 {
        self.number("Database system identifier")
    }

    /// Returns the timeline and the position of the last checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> (u64, u64) {
        let at = position(self.text("Latest checkpoint location")).unwrap_or(0);
        (self.number("Latest checkpoint's TimeLineID"), at)
    }

    /// Returns whether it was shut down cleanly and nothing has ever been created in it.
    #[must_use]
    pub fn is_pristine(&self) -> bool {
        let next_oid = self.number("Latest checkpoint's NextOID");
        self.is_shut_down() && (1..FIRST_OID_OF_USERS).contains(&next_oid)
    }

    /// Returns whether a primary or a standby has ended cleanly.
    #[must_use]
    pub(crate) fn is_shut_down(&self) -> bool {
        self.text("Database cluster state").starts_with("shut down")
    }

    pub(super) fn is_of_standby(&self) -> bool {
        let state = self.text("Database cluster state");
        ["in archive recovery", "shut down in recovery"].contains(&state)
    }

    pub(super) fn is_in_crash_recovery(&self) -> bool {
        self.text("Database cluster state") == "in crash recovery"
    }

    /// A position up to which the log has been replayed.
    pub(super) fn position(&self) -> u64 {
        let recovered = position(self.text("Minimum recovery ending location"));
        self.checkpoint().1.max(recovered.unwrap_or(0))
    }

    pub(super) fn checkpoint_time(&self) -> &str {
        self.text("Time of latest checkpoint")
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.number("Bytes per WAL segment").max(1)
    }

    /// The values that the last primary had for the settings which limit a standby.
    pub(super) fn limits(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let all = LIMITS.into_iter();
        all.map(|(name, label)| (name, self.number(label)))
    }
}
