//! Small files that are checked when they are read.
//!
//! These files have a fixed form, with no room for a checksum. Such a file gets a *twin*, `NAME.twin`, with the same content behind a
//! checksum. Old stored data can have a file that was written without its twin, so a file that differs from its twin is either damaged
//! or newer. Its reader knows which of the two is safe to believe.

use crate::durable::{self, FileError};
use sha2::{Digest, Sha256};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Returns the content behind a line with its checksum.
#[must_use]
pub fn seal(content: &[u8]) -> Vec<u8> {
    [checksum_line(content).as_bytes(), content].concat()
}

/// Returns the content of what [`seal`] has returned, unless that was changed since.
#[must_use]
pub fn unseal(sealed: &[u8]) -> Option<&[u8]> {
    let end = sealed.iter().position(|byte| *byte == b'\n')?;
    let (line, content) = sealed.split_at(end + 1);
    (line == checksum_line(content).as_bytes()).then_some(content)
}

/// Writes a file and its twin durably, unless both have this content already.
///
/// # Errors
/// The kernel refuses.
pub fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    for (path, content) in [(&*twin_of(path), &*seal(content)), (path, content)] {
        if !fs::read(path).is_ok_and(|stored| stored == content) {
            durable::write(path, content, mode)?;
        }
    }
    Ok(())
}

/// Removes a file and its twin.
///
/// # Errors
/// The kernel refuses.
pub fn remove(path: &Path) -> Result<(), FileError> {
    durable::remove(path)?;
    durable::remove(&twin_of(path))
}

/// Returns the content of a file according to its twin, if that is whole. A difference between the two is logged.
#[must_use]
pub fn twin(path: &Path) -> Option<Vec<u8>> {
    let content = unseal(&fs::read(twin_of(path)).ok()?).map(<[u8]>::to_vec);
    if fs::read(path).is_ok_and(|own| Some(own) != content) {
        tracing::warn!(
            "{} differs from its twin: check the disk, unless a write was interrupted or an older release has run here",
            path.display()
        );
    }
    content
}

/// Reads a file whose older content does no harm: from its twin if that is whole.
///
/// # Errors
/// The file is missing or cannot be read.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let content = fs::read(path)?;
    Ok(twin(path).unwrap_or(content))
}

fn twin_of(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".twin");
    name.into()
}

fn checksum_line(content: &[u8]) -> String {
    let digest = Sha256::digest(content);
    let digits = digest.iter().take(8).map(|byte| format!("{byte:02x}"));
    digits.chain(["\n".to_owned()]).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Calls `check` after each flipped bit, each cut and a zeroing, in the file and then in its twin.
    pub(crate) fn after_each_damage(path: &Path, mut check: impl FnMut()) {
        let files = [path.to_owned(), twin_of(path)].map(|f| (fs::read(&f).unwrap(), f));
        for (whole, file) in &files {
            let flipped = (0..8 * whole.len()).map(|bit| {
                let mut bytes = whole.clone();
                bytes[bit / 8] ^= 1 << (bit % 8);
                bytes
            });
            let cut = (0..whole.len()).map(|length| whole[..length].to_vec());
            for damaged in flipped.chain(cut).chain([vec![0; whole.len()]]) {
                files.iter().for_each(|(all, f)| fs::write(f, all).unwrap());
                fs::write(file, damaged).unwrap();
                check();
            }
        }
    }

    #[test]
    fn damage_to_a_file_or_to_its_twin_changes_nothing_that_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("members.json");
        write(&path, b"[7]\n", 0o600).unwrap();
        after_each_damage(&path, || assert_eq!(read(&path).unwrap(), b"[7]\n"));
        fs::write(&path, "[8]\n").unwrap();
        write(&path, b"[7]\n", 0o600).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"[7]\n", "both are mended");
        assert_eq!(twin(&path).unwrap(), b"[7]\n");
        remove(&path).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
