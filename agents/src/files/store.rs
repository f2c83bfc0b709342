//! Keeps the versions of a service's files on this node, where only root can read them. They are stored, so a new field needs a default.

use super::{
    merge::{Changes, Content, Snapshot},
    tree,
};
use host::file::{self, Options};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::{
    fmt,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    str::FromStr,
};

/// How many versions a node keeps.
const KEPT_VERSIONS: usize = 20;

/// Names a version. The cluster's record is the stamp of the newest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// When the copying was set up. The versions of a service that is added again begin anew.
    pub(super) series: i64,
    /// It counts from 1. In a record with 0, `node` has yet to make the first version.
    pub number: u64,
    /// The node that has made it.
    pub node: String,
    /// The digest of its text.
    pub(super) digest: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Version {
    pub(super) summary: Summary,
    /// It is random, so that the digest in the configuration allows no guess at a password in a file.
    pub(super) salt: String,
    pub(super) snapshot: Snapshot,
}

/// What people are told of a version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    /// Its number.
    pub number: u64,
    /// The node that has made it.
    pub node: String,
    /// When it was made, in seconds since the epoch.
    pub made_s: i64,
    /// The first of the paths in which it differs from the version before it, in words.
    pub changed: String,
}

/// What a node knows of its own files.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Note {
    /// The last version that it has written or made, and the content of that version.
    pub(super) stamp: Stamp,
    pub(super) base: Snapshot,
    /// The service has run here, and has not been seen elsewhere since. So edits are meant.
    pub(super) is_author: bool,
    /// The edits that were made here while the service was elsewhere.
    pub(super) kept: Changes,
}

pub(super) struct Store(PathBuf);

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn digest_of(text: &str) -> String {
    hex(digest(&SHA256, text.as_bytes()).as_ref())
}

impl Stamp {
    /// Returns the record with which this node makes the first version.
    #[must_use]
    pub fn first(node: &str, now_s: i64) -> Self {
        Self {
            series: now_s,
            node: node.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        (self.series, self.number) > (other.series, other.number)
    }

    fn file_name(&self) -> String {
        format!(
            "{:012}-{:09}-{}.json",
            self.series, self.number, self.digest
        )
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            series,
            number,
            node,
            digest,
        } = self;
        write!(
            f,
            "version={number} node={node} series={series} digest={digest}"
        )
    }
}

impl FromStr for Stamp {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let field = |name| {
            text.split(' ')
                .find_map(|it| it.strip_prefix(name))
                .ok_or(())
        };
        Ok(Self {
            series: field("series=")?.parse().map_err(drop)?,
            number: field("version=")?.parse().map_err(drop)?,
            node: field("node=")?.to_owned(),
            digest: field("digest=")?
                .chars()
                .filter(char::is_ascii_hexdigit)
                .collect(),
        })
    }
}

impl Store {
    pub(super) fn open(state_dir: &Path, id: &str) -> Result<Self, String> {
        let store = Self(state_dir.join("files").join(id));
        store.within(|| {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(store.0.join("versions"))
        })?;
        Ok(store)
    }

    fn within<T>(&self, work: impl FnOnce() -> io::Result<T>) -> Result<T, String> {
        work().map_err(|error| format!("cannot use {}: {error}", self.0.display()))
    }

    /// Returns once no other process works on these files.
    pub(super) fn lock(&self) -> Result<File, String> {
        self.within(|| File::create(self.0.join("lock")).and_then(|it| it.lock().map(|()| it)))
    }

    pub(super) fn note(&self) -> Result<Note, String> {
        self.within(|| match fs::read(self.0.join("note.json")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Note::default()),
            read => Ok(serde_json::from_slice(&read?)?),
        })
    }

    pub(super) fn save_note(&self, note: &Note) -> Result<(), String> {
        self.within(|| {
            file::replace(
                &self.0.join("note.json"),
                &*serde_json::to_vec(note)?,
                Options::synced(0o600),
            )
            .map(drop)
        })
    }

    /// Returns the text of a version, if this node has it undamaged.
    pub(super) fn text(&self, stamp: &Stamp) -> Option<String> {
        let text = fs::read_to_string(self.0.join("versions").join(stamp.file_name()));
        text.ok().filter(|it| digest_of(it) == stamp.digest)
    }

    pub(super) fn add(&self, stamp: &Stamp, text: &str) -> Result<(), String> {
        self.within(|| {
            file::replace(
                &self.0.join("versions").join(stamp.file_name()),
                text.as_bytes(),
                Options::synced(0o600),
            )
            .map(drop)
        })
    }

    /// Deletes the oldest versions, and the attempts at this one that the cluster has not recorded.
    pub(super) fn settle(&self, recorded: &Stamp) {
        let (own, folder) = (recorded.file_name(), self.0.join("versions"));
        let start = Stamp {
            digest: String::new(),
            ..recorded.clone()
        }
        .file_name()
        .replace(".json", "");
        let is_rival = |file: &PathBuf| {
            file.file_name()
                .and_then(|it| it.to_str())
                .is_some_and(|it| it.starts_with(&start) && it != own)
        };
        let (rivals, rest): (Vec<_>, Vec<_>) = self.files().into_iter().partition(is_rival);
        let old = rest
            .into_iter()
            .skip_while(|it| *it != folder.join(&own))
            .skip(KEPT_VERSIONS);
        for file in rivals.into_iter().chain(old) {
            // It only takes room.
            let _ = fs::remove_file(file);
        }
    }

    /// Returns the versions of a series, the newest first.
    pub(super) fn versions(&self, series: i64) -> impl Iterator<Item = Version> {
        let start = format!("{series:012}-");
        let files = self.files().into_iter().filter(move |it| {
            it.file_name()
                .is_some_and(|it| it.to_string_lossy().starts_with(&start))
        });
        files.filter_map(|it| serde_json::from_slice(&fs::read(it).ok()?).ok())
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.join("versions"))
            .into_iter()
            .flatten()
            .flatten();
        let mut files = Vec::from_iter(
            entries
                .map(|it| it.path())
                .filter(|it| it.extension() == Some("json".as_ref())),
        );
        files.sort_by(|one, other| other.cmp(one));
        files
    }

    /// Keeps the files and links that are about to be replaced, and that no version has. Returns the folder, if it is new.
    ///
    /// The folder is named after its content, so a write that fails again and again does not fill the disk.
    pub(super) fn set_aside(
        &self,
        present: &Snapshot,
        paths: &[&String],
    ) -> Result<Option<PathBuf>, String> {
        let entries = paths
            .iter()
            .filter_map(|it| present.tree.get_key_value(*it));
        let entries = Vec::from_iter(entries.filter(|(_, it)| it.content != Content::Folder));
        let top = self.within(|| self.0.canonicalize())?;
        let digest = digest_of(&serde_json::json!(entries).to_string());
        let (folder, draft) = (
            top.join(format!("set-aside-{}", &digest[..12])),
            top.join("draft"),
        );
        if entries.is_empty() || folder.exists() {
            return Ok(None);
        }
        // A writer that was killed may have left one.
        let _ = fs::remove_dir_all(&draft);
        for (path, entry) in entries {
            let target = format!("{}{path}", draft.display());
            tree::make_parents(&target)?;
            tree::write(&target, entry)?;
        }
        self.within(|| fs::rename(&draft, &folder).and_then(|()| file::sync_folder_of(&folder)))?;
        Ok(Some(folder))
    }
}
