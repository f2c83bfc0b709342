//! Keeps a marker file from the start of crmd until the node has left the cluster cleanly. If crmd is gone but the file exists, crmd was
//! killed or has crashed, and the node's resources may still be running.
//!
//! The file is in the run directory, so a reboot removes it. That is correct, because a reboot also stops the resources.

use crate::config::Paths;
use std::{fs, path::PathBuf};

/// Creates the marker file that says that crmd has started, and that this node has not yet left the cluster cleanly.
///
/// # Errors
/// The mark cannot be written.
pub fn record(paths: &Paths) -> std::io::Result<()> {
    fs::write(mark(paths), b"")
}

/// Deletes the marker file that crmd created at its start, to record that this node has left the cluster cleanly.
pub fn clear(paths: &Paths) {
    let _ = fs::remove_file(mark(paths));
}

/// Returns whether crmd has started since the last boot, and this node has not left the cluster cleanly since then. If so, resources may
/// still be running here.
#[must_use]
pub fn is_recorded(paths: &Paths) -> bool {
    mark(paths).exists()
}

fn mark(paths: &Paths) -> PathBuf {
    paths.run_dir.join("crmd.in-cluster")
}
