//! Writes files that survive a power cut: a new file is written, fsynced and renamed over the old one, and the
//! directory is fsynced. A reader sees either the old content or the new, never a part.

use host::file::{self, Options};
use std::{
    io,
    path::{Path, PathBuf},
};

/// A file that could not be written or read.
#[derive(Debug, thiserror::Error)]
#[error("{}: cannot {doing}: {source}", path.display())]
pub struct FileError {
    /// The file.
    pub path: PathBuf,
    /// The operation that failed.
    pub doing: &'static str,
    /// The error from the kernel.
    pub source: io::Error,
}

impl FileError {
    pub(crate) fn new(path: &Path, doing: &'static str, source: io::Error) -> Self {
        Self {
            path: path.to_owned(),
            doing,
            source,
        }
    }
}

/// Replaces the content of `path` with `content`, with permission bits `mode`.
///
/// # Errors
/// The kernel refuses; the old content is still there in that case.
///
/// ```
/// # let dir = tempfile::tempdir().unwrap();
/// let path = dir.path().join("life");
/// transport::durable::write(&path, b"7\n", 0o600)?;
/// assert_eq!(std::fs::read(&path).unwrap(), b"7\n");
/// # Ok::<(), transport::durable::FileError>(())
/// ```
pub fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    let replaced = file::replace(path, content, Options::synced(mode));
    replaced
        .map(drop)
        .map_err(|e| FileError::new(path, "write", e))
}

/// Creates the directory and its parents, durably.
///
/// # Errors
/// The kernel refuses.
pub fn create_dir(path: &Path, mode: u32) -> Result<(), FileError> {
    use std::os::unix::fs::DirBuilderExt;
    let missing = !path.exists();
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(path)
        .map_err(|e| FileError::new(path, "create the directory", e))?;
    if missing {
        sync_directory(path)
    } else {
        Ok(())
    }
}

/// Removes a file, durably. A file that does not exist is no error.
///
/// # Errors
/// The kernel refuses.
pub fn remove(path: &Path) -> Result<(), FileError> {
    match std::fs::remove_file(path) {
        Ok(()) => sync_directory(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(FileError::new(path, "remove", error)),
    }
}

fn sync_directory(path: &Path) -> Result<(), FileError> {
    file::sync_folder_of(path).map_err(|e| FileError::new(path, "fsync the directory of", e))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn replaces_and_keeps_the_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        write(&path, b"one", 0o644).unwrap();
        write(&path, b"two", 0o600).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn says_which_file() {
        let error = write(Path::new("/proc/nowhere/x"), b"", 0o600).unwrap_err();
        assert!(error.to_string().contains("/proc/nowhere/x"), "{error}");
    }
}
