//! Stores the document on disk: `cib.xml`, its digest `cib.xml.sig`, and a limited number of older versions `cib-N.raw` with
//! `cib-N.raw.sig`. `cib.last` contains the number of the next older version.
//!
//! This is the only module of the crate that accesses files. When [`Store::save`] returns, the document is on the disk. A crash
//! at any time leaves either the old or the new document readable. [`Store::load`] never uses a file that does not match its
//! digest, and it reports everything that is wrong.

mod includes;
mod input;
mod secrets;

pub use includes::{Includes, MAX_INCLUDED_BYTES, MAX_INCLUDES};
pub use input::{MAX_FILE_BYTES, read_bytes, read_bytes_from, read_text, read_text_from};
pub use secrets::{Revealed, read_secret, reveal};

use crate::{Element, Version, digest};
use std::{
    fmt,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// Default number of older versions to keep.
pub(crate) const DEFAULT_KEEP: u32 = 100;

/// A directory that contains a document.
#[derive(Clone, Debug)]
pub struct Store {
    directory: PathBuf,
    keep: u32,
    replaces_older: bool,
}

/// Error: a file could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}: {source}", path.display())]
pub struct StoreError {
    /// The failed action.
    pub action: &'static str,
    /// The file.
    pub path: PathBuf,
    /// Why it failed.
    pub source: io::Error,
}

/// The result of loading.
#[derive(Debug)]
pub struct Loaded {
    /// The document; `None` if there is none (a new node) or none that is intact.
    pub document: Option<Element>,
    /// What is wrong, and what was done about it; empty if there are no problems.
    pub findings: Vec<Finding>,
}

/// A finding that the operator should know about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// A file is damaged and is not used.
    Damaged {
        /// The file.
        file: PathBuf,
        /// The reason.
        reason: String,
    },
    /// A file has no digest. It is used anyway, because an operator may have put it there.
    NoDigest {
        /// The file.
        file: PathBuf,
    },
    /// An older version is used instead of a damaged or missing one.
    UsedOlder {
        /// The file.
        file: PathBuf,
        /// Its version.
        version: Version,
    },
    /// There are files, but none is intact.
    NothingUsable,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged { file, reason } => {
                write!(f, "{} is not used: {reason}", file.display())
            }
            Self::NoDigest { file } => {
                let file = file.display();
                write!(
                    f,
                    "{file} has no digest file {file}.sig: using it unchecked"
                )
            }
            Self::UsedOlder { file, version } => {
                write!(f, "using version {version} from {} instead", file.display())
            }
            Self::NothingUsable => f.write_str(
                "no configuration file is intact: starting without a configuration; \
                 to restore one, copy it to cib.xml and remove cib.xml.sig",
            ),
        }
    }
}

/// A step that changes the disk. Tests simulate a crash before each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    WriteDocument,
    WriteDigest,
    KeepOlder,
    KeepOlderDigest,
    CountOlder,
    SyncOlder,
    RenameDigest,
    RenameDocument,
    SyncNew,
}

impl Store {
    /// Creates a store in an existing directory.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            keep: DEFAULT_KEEP,
            replaces_older: false,
        }
    }

    /// Sets how many older versions to keep: at least one, because it is needed after a crash.
    #[must_use]
    pub fn keeping(mut self, versions: u32) -> Self {
        self.keep = versions.max(1);
        self
    }

    /// Sets whether the newest older version is not worth keeping: the previous document then takes its place, not the oldest's.
    #[must_use]
    pub fn replacing_older(mut self, replaces: bool) -> Self {
        self.replaces_older = replaces;
        self
    }

    /// Returns the path of the document.
    pub fn document_path(&self) -> PathBuf {
        self.path("cib.xml")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn older_path(&self, number: u32) -> PathBuf {
        self.path(&format!("cib-{number}.raw"))
    }

    /// Writes a document durably, and keeps the previous one.
    ///
    /// # Errors
    /// The disk does not accept it (full, read-only, failing). The previous document is then still intact.
    pub fn save(&self, document: &Element) -> Result<(), StoreError> {
        self.save_in_steps(document, &mut |_| Ok(()))
    }

    fn save_in_steps(
        &self,
        document: &Element,
        before: &mut dyn FnMut(Step) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        let current = self.document_path();
        let new = self.path("cib.xml.new");
        let new_digest = self.path("cib.xml.sig.new");
        let fail = |action, path: &Path| {
            let path = path.to_owned();
            move |source| StoreError {
                action,
                path,
                source,
            }
        };

        before(Step::WriteDocument)
            .and_then(|()| write_durably(&new, &document.to_xml()))
            .map_err(fail("write", &new))?;
        before(Step::WriteDigest)
            .and_then(|()| write_durably(&new_digest, &digest::on_disk(document)))
            .map_err(fail("write", &new_digest))?;
        self.keep_older(before)?;
        before(Step::SyncOlder)
            .and_then(|()| sync_directory(&self.directory))
            .map_err(fail("sync", &self.directory))?;
        before(Step::RenameDigest)
            .and_then(|()| fs::rename(&new_digest, digest_path(&current)))
            .map_err(fail("rename", &new_digest))?;
        before(Step::RenameDocument)
            .and_then(|()| fs::rename(&new, &current))
            .map_err(fail("rename", &new))?;
        before(Step::SyncNew)
            .and_then(|()| sync_directory(&self.directory))
            .map_err(fail("sync", &self.directory))
    }

    /// Keeps the current files under other names. A damaged document never replaces a good older one.
    fn keep_older(&self, before: &mut dyn FnMut(Step) -> io::Result<()>) -> Result<(), StoreError> {
        let current = self.document_path();
        if !matches!(read(&current), Ok(Found::Good(_) | Found::WithoutDigest(_))) {
            return Ok(());
        }
        let number = match self.replaces_older {
            true => self.next_number().checked_sub(1).unwrap_or(self.keep - 1),
            false => self.next_number(),
        };
        let older = self.older_path(number);
        let fail = |action, path: &Path| {
            let path = path.to_owned();
            move |source| StoreError {
                action,
                path,
                source,
            }
        };
        before(Step::KeepOlder)
            .and_then(|()| give_name(&current, &older))
            .map_err(fail("keep the previous version as", &older))?;
        before(Step::KeepOlderDigest)
            .and_then(|()| give_name(&digest_path(&current), &digest_path(&older)))
            .map_err(fail("keep the previous digest beside", &older))?;
        let last = self.path("cib.last");
        let next = (number + 1) % self.keep;
        before(Step::CountOlder)
            .and_then(|()| replace(&last, &next.to_string()))
            .map_err(fail("write", &last))
    }

    /// Returns the number for the next older version. Without a readable `cib.last`, it follows the newest good version.
    fn next_number(&self) -> u32 {
        let counted = fs::read_to_string(self.path("cib.last"))
            .ok()
            .and_then(|text| text.trim().parse::<u32>().ok())
            .filter(|number| *number < self.keep);
        counted.unwrap_or_else(|| {
            let newest = self.newest_older(&mut Vec::new());
            newest.map_or(0, |(number, _)| (number + 1) % self.keep)
        })
    }

    /// Loads the document, or the newest intact older version.
    ///
    /// # Errors
    /// The directory or a file cannot be read, for a reason other than damage.
    pub fn load(&self) -> Result<Loaded, StoreError> {
        let file = self.document_path();
        let mut findings = Vec::new();
        let found = read(&file).map_err(|source| StoreError {
            action: "read",
            path: file.clone(),
            source,
        })?;
        let reason = match found {
            Found::Good(document) => {
                return Ok(Loaded {
                    document: Some(document),
                    findings,
                });
            }
            Found::WithoutDigest(document) => {
                findings.push(Finding::NoDigest { file });
                return Ok(Loaded {
                    document: Some(document),
                    findings,
                });
            }
            Found::Damaged(reason) => reason,
            Found::Missing => "it is missing".to_owned(),
        };
        self.fall_back(Finding::Damaged { file, reason })
    }

    /// Returns the document and its older versions in any order, and a finding in the place of each damaged one.
    ///
    /// While another process saves, the files that it is replacing can seem damaged for a moment.
    pub fn versions(&self) -> Vec<Result<Element, Finding>> {
        let older = self.older_numbers().into_iter().map(|n| self.older_path(n));
        let version = |file: PathBuf| {
            let reason = match read(&file) {
                Ok(Found::Good(document) | Found::WithoutDigest(document)) => {
                    return Some(Ok(document));
                }
                Ok(Found::Missing) => return None,
                Ok(Found::Damaged(reason)) => reason,
                Err(error) => error.to_string(),
            };
            Some(Err(Finding::Damaged { file, reason }))
        };
        older
            .chain([self.document_path()])
            .filter_map(version)
            .collect()
    }

    fn fall_back(&self, first: Finding) -> Result<Loaded, StoreError> {
        let mut findings = vec![first];
        let newest = self.newest_older(&mut findings);
        let anything = fs::exists(self.document_path()).unwrap_or(true) || findings.len() > 1;
        let document = match newest {
            Some((number, document)) => {
                findings.push(Finding::UsedOlder {
                    file: self.older_path(number),
                    version: Version::of(&document),
                });
                Some(document)
            }
            None if anything => {
                findings.push(Finding::NothingUsable);
                None
            }
            // A new node has no files, which is not a problem.
            None => {
                findings.clear();
                None
            }
        };
        Ok(Loaded { document, findings })
    }

    /// Returns the good older document with the highest version, and of several the one that was kept last.
    fn newest_older(&self, findings: &mut Vec<Finding>) -> Option<(u32, Element)> {
        let mut best: Option<(u32, Element)> = None;
        for number in self.older_numbers() {
            let file = self.older_path(number);
            let reason = match read(&file) {
                Ok(Found::Good(document)) => {
                    let better = best
                        .as_ref()
                        .is_none_or(|(_, b)| Version::of(b) <= Version::of(&document));
                    if better {
                        best = Some((number, document));
                    }
                    continue;
                }
                Ok(Found::Missing) => continue,
                // Its digest was not written in time, so it may be incomplete.
                Ok(Found::WithoutDigest(_)) => "it has no digest".to_owned(),
                Ok(Found::Damaged(reason)) => reason,
                Err(error) => error.to_string(),
            };
            findings.push(Finding::Damaged { file, reason });
        }
        best
    }

    /// Returns the numbers of all older versions, regardless of the limit at the time when they were written.
    fn older_numbers(&self) -> Vec<u32> {
        let names = fs::read_dir(&self.directory).into_iter().flatten();
        let mut numbers: Vec<u32> = names
            .filter_map(|entry| {
                let name = entry.ok()?.file_name().into_string().ok()?;
                let number = name.strip_prefix("cib-")?.strip_suffix(".raw")?;
                number.parse().ok()
            })
            .collect();
        numbers.sort_unstable();
        numbers
    }
}

fn digest_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".sig");
    name.into()
}

/// The state of a file.
enum Found {
    Good(Element),
    WithoutDigest(Element),
    Damaged(String),
    Missing,
}

fn read(file: &Path) -> io::Result<Found> {
    let Some(bytes) = read_if_there(file)? else {
        return Ok(Found::Missing);
    };
    let document = match String::from_utf8(bytes).map(|text| Element::parse(&text)) {
        Ok(Ok(document)) => document,
        Ok(Err(error)) => return Ok(Found::Damaged(error.to_string())),
        Err(error) => return Ok(Found::Damaged(format!("it is not text: {error}"))),
    };
    let Some(expected) = read_if_there(&digest_path(file))? else {
        return Ok(Found::WithoutDigest(document));
    };
    if digest::on_disk(&document).as_bytes() == expected.trim_ascii() {
        return Ok(Found::Good(document));
    }
    let reason = format!(
        "its content does not match the digest in {}",
        digest_path(file).display()
    );
    Ok(Found::Damaged(reason))
}

fn read_if_there(file: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(file) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Writes a new file that only its owner can read, and waits until it is on the disk.
fn write_durably(file: &Path, text: &str) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut open = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(file)?;
    open.write_all(text.as_bytes())?;
    open.sync_all()
}

/// Replaces a file that must never be incomplete, but may be lost.
fn replace(file: &Path, text: &str) -> io::Result<()> {
    let mut new = file.as_os_str().to_owned();
    new.push(".new");
    let new = PathBuf::from(new);
    write_durably(&new, text)?;
    fs::rename(&new, file)
}

/// Gives a file another name, replacing any file that has it. Copies the file if the file system has no hard links. Does nothing
/// if the file is missing.
fn give_name(file: &Path, name: &Path) -> io::Result<()> {
    match fs::remove_file(name) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    match fs::hard_link(file, name) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(_) => {
            fs::copy(file, name)?;
            File::open(name)?.sync_all()
        }
    }
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests;
