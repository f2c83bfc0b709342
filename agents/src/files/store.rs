//! Keeps the versions of a service's files on this node, where only root can read them. They are stored, so a new field needs a default.

use super::merge::{Changes, Content, Snapshot};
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
        Self { series: now_s, node: node.to_owned(), ..Self::default() }
    }

    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        (self.series, self.number) > (other.series, other.number)
    }

    fn file_name(&self) -> String {
        format!("{:012}-{:09}-{}.json", self.series, self.number, self.digest)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { series, number, node, digest } = self;
        write!(f, "version={number} node={node} series={series} digest={digest}")
    }
}

impl FromStr for Stamp {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let field = |name| text.split(' ').find_map(|it| it.strip_prefix(name)).ok_or(());
        Ok(Self {
            series: field("series=")?.parse().map_err(drop)?,
            number: field("version=")?.parse().map_err(drop)?,
            node: field("node=")?.to_owned(),
            digest: field("digest=")?.chars().filter(char::is_ascii_hexdigit).collect(),
        })
    }
}

impl Store {
    pub(super) fn open(state_dir: &Path, id: &str) -> Result<Self, String> {
        let store = Self(state_dir.join("files").join(id));
        store.within(|| DirBuilder::new().recursive(true).mode(0o700).create(store.0.join("versions")))?;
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
        self.within(|| file::replace(&self.0.join("note.json"), &*serde_json::to_vec(note)?, Options::synced(0o600)).map(drop))
    }

    /// Returns the text of a version, if this node has it undamaged.
    pub(super) fn text(&self, stamp: &Stamp) -> Option<String> {
        let text = fs::read_to_string(self.0.join("versions").join(stamp.file_name()));
        text.ok().filter(|it| digest_of(it) == stamp.digest)
    }

    pub(super) fn add(&self, stamp: &Stamp, text: &str) -> Result<(), String> {
        self.within(|| {
            file::replace(&self.0.join("versions").join(stamp.file_name()), text.as_bytes(), Options::synced(0o600))?;
            self.files().iter().skip(KEPT_VERSIONS).try_for_each(fs::remove_file)
        })
    }

    /// Deletes a version that the cluster has not recorded.
    pub(super) fn discard(&self, stamp: &Stamp) {
        // It is only in the way of older versions.
        let _ = fs::remove_file(self.0.join("versions").join(stamp.file_name()));
    }

    /// Returns the versions of a series, the newest first.
    pub(super) fn versions(&self, series: i64) -> impl Iterator<Item = Version> {
        let start = format!("{series:012}-");
        let files = self.files().into_iter().filter(move |it| it.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&start)));
        files.filter_map(|it| serde_json::from_slice(&fs::read(it).ok()?).ok())
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.join("versions")).into_iter().flatten().flatten();
        let mut files = Vec::from_iter(entries.map(|it| it.path()).filter(|it| it.extension() == Some("json".as_ref())));
        files.sort_by(|one, other| other.cmp(one));
        files
    }

    /// Keeps the present content of files that are about to be replaced, and that no version has. Returns the folder, if there were any.
    pub(super) fn set_aside(&self, present: &Snapshot, paths: &[&String], now_s: i64) -> Result<Option<PathBuf>, String> {
        let time = jiff::Timestamp::from_second(now_s).unwrap_or_default();
        let (folder, mut has_any) = (self.0.join(format!("set-aside-{}", time.strftime("%Y%m%d-%H%M%S"))), false);
        for path in paths {
            if let Some(Content::File(bytes)) = present.tree.get(*path).map(|it| &it.content) {
                let target = folder.join(path.trim_start_matches('/'));
                self.within(|| fs::create_dir_all(target.with_file_name("")))?;
                self.within(|| file::replace(&target, &**bytes, Options::synced(0o600)))?;
                has_any = true;
            }
        }
        Ok(has_any.then_some(folder))
    }
}
