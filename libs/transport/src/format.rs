//! The format version of a node's stored data, in the file `format` of its state directory.
//!
//! It follows the cluster's feature level: until that is raised, a program stores only what the older ones can read.
//! Without the file the format is 1. Data in a later format is refused before anything is written.

use crate::{
    durable::{self, FileError},
    members::Members,
};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The latest format that this program can read.
pub const LATEST: u32 = proto::FEATURE_LEVEL;

/// For each format after the first, the major and minor version of the first release that reads it.
const FIRST_READERS: [(u32, u32); LATEST as usize - 1] =
    [(0, 1), (0, 2), (0, 4), (0, 5), (0, 6), (0, 7), (0, 8)];

const FILE: &str = "format";

/// Why stored data is not opened.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// A later version has written the data.
    #[error(
        "{}: this node's data has format {found}, and this version of Systole reads formats 1 to {LATEST}: install the version \
         that ran here last, or a later one; nothing was changed. If no later version has ever run here, the file is damaged: delete it",
        path.display()
    )]
    Later {
        /// The file.
        path: PathBuf,
        /// The format that it names.
        found: u32,
    },
    /// The file names no format.
    #[error(
        "{}: {content:?} is not a format version: copy this file from another member; nothing was changed",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The beginning of its content.
        content: String,
    },
}

/// Returns the format of the data in a state directory.
///
/// # Errors
/// This program cannot read that format, or cannot tell.
pub fn check(state_dir: &Path) -> Result<u32, FormatError> {
    let path = state_dir.join(FILE);
    let content = match std::fs::read(&path) {
        Ok(bytes) => String::from_utf8_lossy_owned(bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(1),
        Err(error) => return Err(FileError::new(&path, "read", error).into()),
    };
    match content.trim().parse() {
        Ok(found @ 1..=LATEST) => Ok(found),
        Ok(found @ 1..) => Err(FormatError::Later { path, found }),
        _ => {
            let content = content.trim().chars().take(40).collect();
            Err(FormatError::Damaged { path, content })
        }
    }
}

/// Returns the major and minor version of the first release that reads a format; `None` if all do.
#[must_use]
pub fn first_reader(format: u32) -> Option<(u32, u32)> {
    let place = usize::try_from(format.checked_sub(2)?).ok()?;
    FIRST_READERS.get(place).copied()
}

/// Raises the format whenever the feature level is raised, and mends a damaged file, until the daemon stops. The log refuses an
/// entry of a later level by itself, so the file may be a moment late.
pub async fn keep(state_dir: PathBuf, members: Members) {
    let mut lists = members.lists();
    loop {
        let level = members.feature_level();
        let is_outdated = match check(&state_dir) {
            Ok(format) => format < level,
            Err(error) => level > 0 && matches!(error, FormatError::Damaged { .. }),
        };
        if is_outdated
            && let Err(error) = durable::write(
                &state_dir.join(FILE),
                format!("{level}\n").as_bytes(),
                0o644,
            )
        {
            tracing::warn!("{error}; this is tried again at the next start");
        }
        if lists.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_formats_are_opened() {
        let dir = tempfile::tempdir().unwrap();
        let with = |content: &str| {
            std::fs::write(dir.path().join(FILE), content).unwrap();
            check(dir.path())
        };
        assert_eq!(check(dir.path()).unwrap(), 1);
        assert_eq!(with("2\n").unwrap(), 2);
        assert!(matches!(
            with("99\n"),
            Err(FormatError::Later { found: 99, .. })
        ));
        for content in ["", "0", "two", "-1"] {
            assert!(matches!(with(content), Err(FormatError::Damaged { .. })));
        }
    }
}
