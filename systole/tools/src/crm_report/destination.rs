//! Writes a report under a name that is free, for its owner alone. It must never remove or replace what was there before.

use bzip2::{Compression, write::BzEncoder};
use client::{Failure, exit};
use std::{
    fs, io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const USUAL_NAME: &str = "systole-report";

/// Where a report goes.
#[derive(Debug)]
pub(super) struct Destination {
    /// The path without the ending of an archive.
    stem: PathBuf,
    as_directory: bool,
}

impl Destination {
    /// # Errors
    /// The name that the user has chosen is taken.
    pub(super) fn choose(given: Option<&Path>, as_directory: bool) -> Result<Self, Failure> {
        let at = |stem| Self { stem, as_directory };
        let Some(given) = given else {
            return Ok(Self::inside(Path::new(""), as_directory));
        };
        let named = at(given.components().collect());
        let means_directory = as_directory
            || given.file_name().is_none()
            || named.stem.as_os_str() != given.as_os_str();
        match fs::read_dir(given).map(|mut entries| entries.next().is_none()) {
            Ok(true) if as_directory => Ok(named),
            Ok(_) if means_directory => Ok(Self::inside(given, as_directory)),
            _ if named.is_taken() => {
                let text = format!(
                    "{} exists: remove it, or choose another name",
                    named.path().display()
                );
                Err(Failure::new(exit::CANNOT_CREATE, text))
            }
            _ => Ok(named),
        }
    }

    fn inside(directory: &Path, as_directory: bool) -> Self {
        let mut free = Self {
            stem: directory.join(USUAL_NAME),
            as_directory,
        };
        let mut number = 1;
        while free.is_taken() {
            number += 1;
            free.stem = directory.join(format!("{USUAL_NAME}-{number}"));
        }
        free
    }

    /// Writes the files of a node, and returns where the report is.
    pub(super) fn write(&self, node: &str, files: &[(&str, String)]) -> Result<PathBuf, Failure> {
        let written = match self.as_directory {
            true => fill(&self.stem.join(node), files),
            false => self.pack(node, files),
        };
        written.map(|()| self.path()).map_err(|error| {
            Failure::new(
                exit::CANNOT_CREATE,
                format!("cannot write {}: {error}", self.path().display()),
            )
        })
    }

    fn path(&self) -> PathBuf {
        let mut path = self.stem.clone();
        if !self.as_directory {
            path.as_mut_os_string().push(".tar.bz2");
        }
        path
    }

    fn is_taken(&self) -> bool {
        self.path().symlink_metadata().is_ok()
    }

    fn pack(&self, node: &str, files: &[(&str, String)]) -> io::Result<()> {
        let parent = self
            .stem
            .parent()
            .filter(|p| !p.as_os_str().is_empty())
            .unwrap_or(Path::new("."));
        let name = self
            .stem
            .file_name()
            .ok_or(io::ErrorKind::InvalidFilename)?;
        fs::create_dir_all(parent)?;
        let staging = tempfile::tempdir_in(parent)?;
        fill(&staging.path().join(name).join(node), files)?;
        let mut packed = BzEncoder::new(
            tempfile::NamedTempFile::new_in(parent)?,
            Compression::best(),
        );
        let mut tar = Command::new("tar")
            .args(["-c", "-f", "-", "-C"])
            .arg(staging.path())
            .arg("--")
            .arg(name)
            .stdout(Stdio::piped())
            .spawn()?;
        if let Some(mut plain) = tar.stdout.take() {
            io::copy(&mut plain, &mut packed)?;
        }
        if !tar.wait()?.success() {
            return Err(io::Error::other("tar failed"));
        }
        packed.finish()?.persist_noclobber(self.path())?;
        Ok(())
    }
}

fn fill(directory: &Path, files: &[(&str, String)]) -> io::Result<()> {
    directory.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::DirBuilder::new().mode(0o700).create(directory)?;
    files
        .iter()
        .try_for_each(|(name, text)| fs::write(directory.join(name), text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn what_exists_is_kept_and_the_report_is_private() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name);
        fs::create_dir_all(at("old/alpha")).unwrap();
        fs::write(at("old/alpha/cib.xml"), "mine").unwrap();
        for (given, as_directory, private) in [
            ("old/", false, "old/systole-report.tar.bz2"),
            ("old/.", false, "old/systole-report-2.tar.bz2"),
            ("old", false, "old.tar.bz2"),
            ("old", true, "old/systole-report/alpha"),
            ("new/", false, "new.tar.bz2"),
        ] {
            let destination = Destination::choose(Some(&at(given)), as_directory).unwrap();
            destination
                .write("alpha", &[("cib.xml", String::new())])
                .unwrap();
            assert_eq!(
                at(private).metadata().unwrap().permissions().mode() & 0o077,
                0
            );
            assert_eq!(fs::read_to_string(at("old/alpha/cib.xml")).unwrap(), "mine");
        }
        assert_eq!(
            Destination::choose(Some(&at("old")), false)
                .unwrap_err()
                .code,
            exit::CANNOT_CREATE
        );
    }
}
