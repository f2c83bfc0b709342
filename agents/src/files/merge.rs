//! Decides which files a node takes from a new version, and which of its own it keeps or passes on. It is pure.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path},
};

/// The entries by their paths.
pub(super) type Tree = BTreeMap<String, Entry>;

/// What some paths are, or are to become. A path without an entry does not exist.
pub(super) type Changes = BTreeMap<String, Option<Entry>>;

/// A file, a folder or a link. Its time does not count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) content: Content,
    pub(super) mode: u32,
    pub(super) user: String,
    pub(super) group: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    File(#[serde(serialize_with = "to_text", deserialize_with = "from_text")] Vec<u8>),
    Folder,
    Link(String),
}

/// The content of some paths at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Snapshot {
    /// The paths that were named for copying.
    pub(super) roots: Vec<String>,
    pub(super) tree: Tree,
}

fn to_text<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn from_text<'d, D: Deserializer<'d>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD
        .decode(String::deserialize(deserializer)?)
        .map_err(serde::de::Error::custom)
}

impl Snapshot {
    /// Returns whether it says what this path is.
    pub(super) fn covers(&self, path: &str) -> bool {
        let path = Path::new(path);
        path.components().all(|it| it != Component::ParentDir)
            && self.roots.iter().any(|root| path.starts_with(root))
    }

    fn set(&mut self, path: String, entry: Option<Entry>) {
        match entry {
            Some(entry) => self.tree.insert(path, entry),
            None => self.tree.remove(&path),
        };
    }

    /// Leaves out the named paths that do not exist and have never been copied. The other nodes would otherwise delete theirs.
    pub(super) fn without_new_gaps(mut self, base: &Self) -> Self {
        self.roots
            .retain(|root| self.tree.contains_key(root) || base.covers(root));
        self
    }

    /// Returns what must change to make this like another, among the paths that both cover.
    pub(super) fn changes_to(&self, other: &Self) -> Changes {
        let paths = BTreeSet::from_iter(self.tree.keys().chain(other.tree.keys())).into_iter();
        let differing = paths.filter(|it| {
            self.covers(it) && other.covers(it) && self.tree.get(*it) != other.tree.get(*it)
        });
        differing
            .map(|it| (it.clone(), other.tree.get(it).cloned()))
            .collect()
    }
}

/// Returns what a node writes to go from the version `base` to `new`. It keeps whatever has been edited there since it got `base`, and
/// writes nothing below such an edit. A path that `base` does not cover has never been copied, and is replaced.
pub(super) fn taken(present: &Snapshot, base: &Snapshot, new: &Snapshot) -> Changes {
    let (edits, mut changes) = (base.changes_to(present), present.changes_to(new));
    let is_folder = |path: &str| {
        present
            .tree
            .get(path)
            .is_some_and(|it| it.content == Content::Folder)
    };
    let ends_folder = |entry: &Option<Entry>| {
        entry
            .as_ref()
            .is_none_or(|it| it.content != Content::Folder)
    };
    let kept = Vec::from_iter(edits.keys().filter(|it| changes.contains_key(*it)).cloned());
    changes.retain(|path, entry| {
        !kept.iter().any(|edit| {
            edit == path
                || Path::new(path).starts_with(edit) && !is_folder(edit)
                || Path::new(edit).starts_with(path)
                    && present.tree.contains_key(edit)
                    && ends_folder(entry)
        })
    });
    changes
}

/// Returns the edits of paths that `new` changes too, and in another way.
pub(super) fn conflicts(present: &Snapshot, base: &Snapshot, new: &Snapshot) -> Changes {
    let (mut edits, theirs) = (base.changes_to(present), base.changes_to(new));
    edits.retain(|path, entry| theirs.get(path).is_some_and(|it| it != entry));
    edits
}

/// Returns `base` with those changes of a later version that the node has already.
pub(super) fn with_arrived(mut base: Snapshot, present: &Snapshot, later: &Snapshot) -> Snapshot {
    for (path, entry) in base.changes_to(later) {
        if present.tree.get(&path) == entry.as_ref() {
            base.set(path, entry);
        }
    }
    base
}

/// Returns the next version that the service's node passes on. The edits that were `kept` there while it was idle stay out of it, until
/// somebody changes them again.
pub(super) fn passed_on(present: &Snapshot, base: &Snapshot, kept: &Changes) -> Snapshot {
    let mut next = present.clone();
    for (path, _) in kept
        .iter()
        .filter(|(path, entry)| present.covers(path) && present.tree.get(*path) == entry.as_ref())
    {
        next.set(path.clone(), base.tree.get(path).cloned());
    }
    // Nothing can be written without the folders above it.
    let changed = base
        .changes_to(&next)
        .into_iter()
        .filter(|(_, entry)| entry.is_some());
    for (path, _) in changed {
        let above = Path::new(&path)
            .ancestors()
            .skip(1)
            .filter_map(|it| present.tree.get_key_value(it.to_str()?));
        next.tree
            .extend(above.map(|(folder, entry)| (folder.clone(), entry.clone())));
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads words such as `a=1`, which is a file, and `d`, which is a folder. They are below `/s`.
    fn snapshot(words: &str) -> Snapshot {
        let entries = words.split_whitespace().map(|word| {
            let (name, content) = word
                .split_once('=')
                .map_or((word, Content::Folder), |(name, text)| {
                    (name, Content::File(text.into()))
                });
            let (user, group) = Default::default();
            (
                format!("/s/{name}"),
                Entry {
                    content,
                    mode: 0o600,
                    user,
                    group,
                },
            )
        });
        Snapshot {
            roots: vec!["/s".to_owned()],
            tree: entries.collect(),
        }
    }

    fn written(present: &str, base: &Snapshot, new: &str) -> String {
        Vec::from_iter(taken(&snapshot(present), base, &snapshot(new)).into_keys()).join(" ")
    }

    #[test]
    fn an_edit_is_kept_and_the_other_files_follow() {
        let base = snapshot("a=1 b=1 c=1 gone=1");
        assert_eq!(
            written("a=mine b=1 gone=1 extra=1", &base, "a=2 b=2 c=2 new=1"),
            "/s/b /s/gone /s/new"
        );
    }

    #[test]
    fn an_edit_protects_the_folder_around_it_and_what_would_be_below_it() {
        assert_eq!(
            written("d d/a=1 d/mine=1", &snapshot("d d/a=1"), "d=file"),
            "/s/d/a"
        );
        assert_eq!(written("", &snapshot("d d/a=1"), "d d/a=1 d/b=1"), "");
    }

    #[test]
    fn a_path_that_the_first_node_lacks_is_not_taken_from_the_others() {
        let first = snapshot("").without_new_gaps(&Snapshot::default());
        assert_eq!(
            taken(&snapshot("a=1"), &Snapshot::default(), &first),
            Changes::new()
        );
    }

    #[test]
    fn what_an_interrupted_write_has_left_is_no_edit() {
        let base = with_arrived(
            snapshot("a=1 b=1"),
            &snapshot("a=2 b=mine"),
            &snapshot("a=2 b=2"),
        );
        assert_eq!(written("a=2 b=mine", &base, "a=3 b=3"), "/s/a");
    }

    #[test]
    fn an_edit_of_an_older_file_does_not_replace_the_newer_one() {
        let (present, new) = (snapshot("a=older-edited b=meant"), snapshot("a=2 b=1"));
        let kept = conflicts(&present, &snapshot("a=1 b=1"), &new);
        assert_eq!(passed_on(&present, &new, &kept), snapshot("a=2 b=meant"));
    }

    #[test]
    fn a_new_file_takes_its_kept_folder_along() {
        let kept = snapshot("").changes_to(&snapshot("d"));
        assert_eq!(
            passed_on(&snapshot("d d/a=1"), &snapshot(""), &kept),
            snapshot("d d/a=1")
        );
    }

    #[test]
    fn the_first_version_replaces_what_a_package_has_put_there() {
        assert_eq!(
            written("a=packaged default=1", &Snapshot::default(), "a=1"),
            "/s/a /s/default"
        );
    }

    #[test]
    fn a_version_cannot_name_a_file_outside_the_paths_of_the_node_that_takes_it() {
        let mut new = snapshot("../etc/passwd=1 a=1");
        new.roots.push("/".to_owned());
        new.tree
            .insert("/secret".to_owned(), new.tree["/s/a"].clone());
        assert_eq!(
            Vec::from_iter(taken(&snapshot(""), &Snapshot::default(), &new).into_keys()),
            ["/s/a"]
        );
    }

    #[test]
    fn an_edit_from_before_a_failover_spreads_only_if_it_is_changed_again() {
        let base = snapshot("a=1 b=1");
        let kept = base.changes_to(&snapshot("a=mine b=1 extra=1"));
        assert_eq!(
            passed_on(&snapshot("a=mine b=2 extra=1"), &base, &kept),
            snapshot("a=1 b=2")
        );
        assert_eq!(
            passed_on(&snapshot("a=meant b=1 extra=1"), &base, &kept),
            snapshot("a=meant b=1")
        );
    }
}
