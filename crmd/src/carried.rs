//! The file in which a node keeps what it takes along to another generation, until no hold waits for that (safety.md, 36).

use std::{
    fs, io,
    path::{Path, PathBuf},
};
use transport::durable::{self, FileError};

fn beside(log: &Path) -> PathBuf {
    log.with_file_name("carried.json")
}

/// Returns its content, given the path of the log. Without it, the holds that wait for this node need a person.
pub(crate) fn read(log: &Path) -> Option<String> {
    let file = beside(log);
    let text = fs::read_to_string(&file);
    if let Some(error) = text
        .as_ref()
        .err()
        .filter(|e| e.kind() != io::ErrorKind::NotFound)
    {
        tracing::warn!("cannot read {}: {error}", file.display());
    }
    text.ok()
}

/// Writes it, or removes it if there is nothing to keep.
pub(crate) fn replace(log: &Path, text: Option<&str>) -> Result<(), FileError> {
    match text {
        Some(text) => durable::write(&beside(log), text.as_bytes(), 0o600),
        None => durable::remove(&beside(log)),
    }
}
