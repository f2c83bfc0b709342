//! Remembers that this node has yet to leave its cluster, so that nobody takes a killed daemon for one that has stopped its resources.
//!
//! The mark is in the run directory, because a reboot ends the resources too.

use crate::config::Paths;
use std::{fs, path::PathBuf};

/// Records that crmd has started.
///
/// # Errors
/// The mark cannot be written.
pub fn record(paths: &Paths) -> std::io::Result<()> {
    fs::write(mark(paths), b"")
}

/// Records that the node has left.
pub fn clear(paths: &Paths) {
    let _ = fs::remove_file(mark(paths));
}

/// Whether crmd has run since the boot, and the node has not left since.
#[must_use]
pub fn is_recorded(paths: &Paths) -> bool {
    mark(paths).exists()
}

fn mark(paths: &Paths) -> PathBuf {
    paths.run_dir.join("crmd.in-cluster")
}
