//! The journal's file, with room set aside so that it can still be written when others have filled the run directory.
//!
//! The room is allocated beyond the end of the file, where readers do not see it. An empty spare file holds the room for the next
//! replacement, also for the one with which a restarted daemon begins.

use rustix::fs::{FallocateFlags, fallocate};
use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// Room beyond the end of the file, enough for about a thousand operations.
const ROOM_BYTES: u64 = 1024 * 1024;

/// The room is topped up whenever the file has grown by this much.
const STEP_BYTES: u64 = ROOM_BYTES / 16;

/// The file, open for appending.
#[derive(Debug)]
pub(super) struct JournalFile {
    file: File,
    spare: PathBuf,
    length: u64,
    /// The length at which the room is topped up next.
    top_up_at: u64,
}

impl JournalFile {
    /// Replaces the file at `path` in one step. After an error, the old one is unchanged.
    pub(super) fn replace(path: &Path, text: &str) -> io::Result<Self> {
        let spare = path.with_extension("spare");
        let mut file = open(&spare)?;
        // Truncating gives the room away, so it is done only after an interrupted replacement.
        if file.metadata()?.len() > 0 {
            file.set_len(0)?;
        }
        file.write_all(text.as_bytes())?;
        fs::rename(&spare, path)?;
        Ok(Self {
            file,
            spare,
            length: text.len() as u64,
            top_up_at: 0,
        })
    }

    pub(super) fn append(&mut self, text: &str) -> io::Result<()> {
        self.file.write_all(text.as_bytes())?;
        self.length += text.len() as u64;
        self.set_room_aside();
        Ok(())
    }

    /// Tops the room up if that is due. If the file system is full, what is left has to last until the next try.
    pub(super) fn set_room_aside(&mut self) {
        if self.length < self.top_up_at {
            return;
        }
        self.top_up_at = self.length + STEP_BYTES;
        for file in std::iter::once(&self.file).chain(&open(&self.spare)) {
            let _ = fallocate(file, FallocateFlags::KEEP_SIZE, 0, self.length + ROOM_BYTES);
        }
    }
}

/// Only the owner may read it, because the parameters of resources may be passwords.
fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.append(true).create(true).mode(0o600).open(path)
}
