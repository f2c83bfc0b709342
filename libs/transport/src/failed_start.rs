//! Keeps the reason why a daemon could not start beside its socket, for the tools that find nobody there.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Records the reason if it can. The daemon's log has it too.
pub fn record(socket: &Path, reason: &str) {
    let _ = crate::durable::write(&beside(socket), reason.as_bytes(), 0o640);
}

/// Forgets the reason, if there is one.
pub fn clear(socket: &Path) {
    let _ = fs::remove_file(beside(socket));
}

/// Returns the reason if the last start has failed.
#[must_use]
pub fn reason(socket: &Path) -> Option<String> {
    fs::read_to_string(beside(socket)).ok()
}

fn beside(socket: &Path) -> PathBuf {
    socket.with_extension("failed")
}
