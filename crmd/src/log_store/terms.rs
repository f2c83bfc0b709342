//! How far the log has come, in a file of its own. If the log is lost, this says what the node may have promised (safety.md, 41).
//!
//! It is written after the log and before anything is acknowledged. So it covers every promise, and is never ahead of a log that
//! is whole. It changes only with the term, and in place, which needs no room on a full disk.

use protocol::ids::Term;
use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};
use transport::checked;

/// The terms that a log has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Terms {
    /// Of its vote.
    pub(crate) vote: Term,
    /// Of its last entry.
    pub(crate) entry: Term,
}

impl Terms {
    /// Returns the terms of the log at this path, unless their file is missing or damaged.
    pub(crate) fn of(log: &Path) -> Option<Self> {
        let sealed = fs::read(beside(log)).ok()?;
        let text = str::from_utf8(checked::unseal(&sealed)?).ok()?;
        let (vote, entry) = text.trim_end().split_once(' ')?;
        Some(Self {
            vote: vote.parse().ok()?,
            entry: entry.parse().ok()?,
        })
    }

    /// Stores them durably.
    pub(super) fn write(self, log: &Path) -> io::Result<()> {
        let text = format!("{:020} {:020}\n", self.vote, self.entry);
        let (file, sealed) = (create(log)?, checked::seal(text.as_bytes()));
        file.write_all_at(&sealed, 0)?;
        if file.metadata()?.len() > sealed.len() as u64 {
            file.set_len(sealed.len() as u64)?;
        }
        file.sync_data()
    }
}

/// Returns whether the log at this path has ever held anything, as far as the file shows by being there.
pub(super) fn was_used(log: &Path) -> bool {
    beside(log).exists()
}

/// Opens the file. If there is none, it is created durably, and says nothing but [`was_used`].
pub(super) fn create(log: &Path) -> io::Result<File> {
    let is_new = !was_used(log);
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).open(beside(log))?;
    if let Some(directory) = log.parent().filter(|_| is_new) {
        File::open(directory)?.sync_all()?;
    }
    Ok(file)
}

fn beside(log: &Path) -> PathBuf {
    log.with_extension("terms")
}
