//! Saves a file with secrets under a name that the user has chosen. A slip in that name must not destroy anything.

use client::{Failure, exit};
use std::path::Path;

/// Writes a file that only its owner can read. It replaces only an empty file, or one whose text `is_of_kind`.
///
/// # Errors
/// Something else has that name, or the file cannot be written.
pub(crate) fn save(
    file: &Path,
    content: &str,
    kind: &str,
    is_of_kind: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let refused = |text: String| Failure::new(exit::CANNOT_CREATE, text);
    let is_not = |kind: &str| {
        refused(format!(
            "{} exists and is not {kind}: choose another name",
            file.display()
        ))
    };
    let is_replaceable = || {
        cib::store::read_bytes(file)
            .is_ok_and(|old| old.is_empty() || is_of_kind(&String::from_utf8_lossy(&old)))
    };
    match file.symlink_metadata() {
        Ok(old) if !old.is_file() => Err(is_not("a plain file")),
        Ok(_) if !is_replaceable() => Err(is_not(kind)),
        _ => transport::durable::write(file, content.as_bytes(), 0o600)
            .map_err(|error| refused(error.to_string())),
    }
}
