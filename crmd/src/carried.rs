//! The file in which a node keeps what it takes along to another generation, until no hold waits for that (safety.md, 36).

use std::{
    fs, io,
    path::{Path, PathBuf},
};
use transport::{checked, durable::FileError};

fn beside(log: &Path) -> PathBuf {
    log.with_file_name("carried.json")
}

/// Returns its content, given the path of the log. Without it, the holds that wait for this node need a person.
pub(crate) fn read(log: &Path) -> Option<String> {
    let file = beside(log);
    let text = fs::read_to_string(&file).and_then(|text| match checked::twin(&file) {
        // In old stored data the file can be newer than its twin, so neither of the two is believed.
        Some(twin) if twin != text.as_bytes() => Err(io::Error::other("it differs from its twin")),
        _ => Ok(text),
    });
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
        Some(text) => checked::write(&beside(log), text.as_bytes(), 0o600),
        None => checked::remove(&beside(log)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_notes_are_not_passed_on() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("raft.redb");
        replace(&log, Some(r#"{"newest":"node1"}"#)).unwrap();
        assert_eq!(read(&log).unwrap(), r#"{"newest":"node1"}"#);
        fs::write(beside(&log), r#"{"newest":"node3"}"#).unwrap();
        assert_eq!(read(&log), None);
    }
}
