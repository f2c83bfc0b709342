//! Reads the files that a configuration names, such as those that it includes. Nobody has chosen them one by one, so a pipe or a
//! device among them is refused, and all of them share one limit. A loop of includes ends at that limit at the latest.
//!
//! Errors do not name the file, like those of [`std::fs`].

use crate::decode;
use rustix::fs::{Mode, OFlags};
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read as _},
    path::Path,
};

/// The most files of one configuration, and the most lines in it that include files.
pub const MAX_INCLUDES: usize = 10_000;

/// The most bytes in those files together.
pub const MAX_INCLUDED_BYTES: usize = 16 << 20;

/// Counts what has been read for one configuration. A file counts each time that it is read.
#[derive(Debug, Default)]
pub struct Includes {
    files: usize,
    bytes: usize,
}

impl Includes {
    /// Reads a text file, however it was saved: see [`decode`].
    ///
    /// # Errors
    /// As for [`Self::read_bytes`], or the file cannot be decoded.
    pub fn read_text(&mut self, path: &Path) -> io::Result<String> {
        Ok(decode::into_text(self.read_bytes(path)?)?)
    }

    /// Reads a file as it is. A link to `/dev/null`, with which people mask a file, is empty.
    ///
    /// # Errors
    /// The file cannot be read, is not a regular file, or is beyond [`MAX_INCLUDES`] or [`MAX_INCLUDED_BYTES`].
    pub fn read_bytes(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        self.files += 1;
        if self.files > MAX_INCLUDES {
            return Err(beyond(&format!("{MAX_INCLUDES} files")));
        }
        // Even opening a device can have an effect.
        let found = fs::metadata(path)?;
        if !found.is_file() {
            return match fs::canonicalize(path)? == Path::new("/dev/null") {
                true => Ok(Vec::new()),
                false => Err(io::Error::new(
                    ErrorKind::InvalidInput,
                    "it is not a regular file",
                )),
            };
        }
        let room = MAX_INCLUDED_BYTES.saturating_sub(self.bytes) as u64;
        let mut bytes = Vec::new();
        if found.len() <= room {
            // The file may have grown since, or have been replaced with a pipe.
            let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
            self.bytes += file.take(room + 1).read_to_end(&mut bytes)?;
        }
        match found.len().max(bytes.len() as u64) <= room {
            true => Ok(bytes),
            false => Err(beyond(&format!("{} MiB", MAX_INCLUDED_BYTES >> 20))),
        }
    }
}

fn beyond(limit: &str) -> io::Error {
    let text = format!("with it, the configuration and its includes exceed the limit of {limit}");
    io::Error::new(ErrorKind::FileTooLarge, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    fn refusal(includes: &mut Includes, path: &Path) -> String {
        includes.read_bytes(path).unwrap_err().to_string()
    }

    #[test]
    fn a_pipe_or_a_device_is_refused_and_a_masked_file_is_empty() {
        let (folder, mut includes) = (tempfile::tempdir().unwrap(), Includes::default());
        let (pipe, masked) = (folder.path().join("pipe"), folder.path().join("masked"));
        assert!(
            Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .unwrap()
                .success()
        );
        for path in [&pipe, Path::new("/dev/zero")] {
            assert_eq!(refusal(&mut includes, path), "it is not a regular file");
        }
        std::os::unix::fs::symlink("/dev/null", &masked).unwrap();
        assert_eq!(includes.read_text(&masked).unwrap(), "");
    }

    #[test]
    fn all_files_share_the_limits() {
        let (file, mut includes) = (tempfile::NamedTempFile::new().unwrap(), Includes::default());
        file.as_file()
            .set_len(MAX_INCLUDED_BYTES as u64 / 2)
            .unwrap();
        assert!((0..2).all(|_| includes.read_bytes(file.path()).is_ok()));
        assert!(refusal(&mut includes, file.path()).ends_with("the limit of 16 MiB"));
        file.as_file().set_len(0).unwrap();
        assert!((3..MAX_INCLUDES).all(|_| includes.read_bytes(file.path()).is_ok()));
        assert!(refusal(&mut includes, file.path()).ends_with("the limit of 10000 files"));
    }
}
