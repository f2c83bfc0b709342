//! Remembers what a file has come from, in two comments of checksums.
//!
//! `show` ends its output with what it has shown, so that showing changes nothing in the cluster. `apply` keeps in the
//! configuration what each file has changed, so that every node knows it. A file's base is the first, updated by its own entries in
//! the second. What another file has applied must never get into that base: this file would then seem to delete it.

use crate::merge::{self, Base, Checksum};
use cib::{
    Element, Node,
    marks::{APPLIED, SHOWN},
};
use std::path::Path;

/// The hexadecimal digits. They spell no word or number, so that a search and replace in the file leaves them alone.
const DIGITS: &[u8; 16] = b"GHJKLMNPQRSTVWXZ";

/// Stands for the checksum of an element that a file has deleted.
const DELETED: Checksum = [0; 6];

/// Tells a file, with all its later edits, from other files.
type FileId = Checksum;

/// The id of all files that were not made from this cluster.
const HANDWRITTEN: FileId = [0; 6];

/// The number of files whose changes are remembered. Those of an older one count as the work of others.
const REMEMBERED: usize = 50;

/// What a cluster had when a file was made of it.
pub(super) struct Shown {
    cluster: Checksum,
    /// At first the checksum of the cluster's record, so that a file that is shown anew does not inherit what its predecessor has
    /// applied. [`Self::at`] makes it the id of one file.
    id: FileId,
    base: Base,
}

/// A comment does not match its own checksum.
#[derive(Debug)]
pub(super) struct Damaged;

impl Shown {
    /// `configuration` is as the cluster has it.
    pub(super) fn of(cluster_id: &str, configuration: &Element) -> Self {
        Self {
            cluster: merge::checksum([cluster_id.as_bytes()]),
            id: merge::checksum([decode(configuration, APPLIED)
                .unwrap_or_default()
                .as_flattened()]),
            base: merge::base_of(&super::standing::without(configuration)),
        }
    }

    /// Returns what the file says, unless it is from another cluster.
    pub(super) fn read(cluster_id: &str, file: &Element) -> Result<Option<Self>, Damaged> {
        let words = decode(file, SHOWN)?;
        let [cluster, id, entries @ ..] = words.as_slice() else {
            return Ok(None);
        };
        let base = entries
            .as_chunks()
            .0
            .iter()
            .map(|[key, content]| (*key, *content))
            .collect();
        let shown = Self {
            cluster: *cluster,
            id: *id,
            base,
        };
        Ok((*cluster == merge::checksum([cluster_id.as_bytes()])).then_some(shown))
    }

    /// Files that were made from the same configuration differ only in their paths. A pipe is a new file every time.
    pub(super) fn at(self, file: &Path) -> Self {
        let place = match file.canonicalize() {
            Ok(path) => path.display().to_string(),
            Err(_) => format!("{} {}", std::process::id(), jiff::Timestamp::now()),
        };
        let entries = self
            .base
            .iter()
            .flat_map(|(key, content)| [&key[..], &content[..]]);
        Self {
            id: merge::checksum(entries.chain([&self.id[..], place.as_bytes()])),
            ..self
        }
    }

    pub(super) fn comment(&self) -> Node {
        let entries = self.base.iter().flat_map(|(key, content)| [*key, *content]);
        encode(
            SHOWN,
            [self.cluster, self.id].into_iter().chain(entries).collect(),
        )
    }
}

/// For each file, the elements that it has changed. The file that was applied last comes last.
#[derive(Clone, PartialEq)]
pub(super) struct Applied(Vec<(FileId, Base)>);

impl Applied {
    /// A damaged record counts as none: what files have changed is then taken for the work of others, and is kept.
    pub(super) fn read(configuration: &Element) -> Self {
        let words = decode(configuration, APPLIED).unwrap_or_default();
        let mut files: Vec<(FileId, Base)> = Vec::new();
        for [id, key, content] in words.as_chunks().0 {
            match files.last_mut() {
                Some((last, changes)) if last == id => changes.extend([(*key, *content)]),
                _ => files.push((*id, Base::from([(*key, *content)]))),
            }
        }
        Self(files)
    }

    /// What a file had when it was last shown or applied.
    pub(super) fn base(&self, shown: Option<&Shown>) -> Base {
        let mut base = shown.map(|shown| shown.base.clone()).unwrap_or_default();
        let own = self.0.iter().filter(|(id, _)| *id == id_of(shown));
        base.extend(own.flat_map(|(_, changes)| changes));
        base.retain(|_, content| *content != DELETED);
        base
    }

    /// Whether an element is as the last file that changed it has left it.
    pub(super) fn has_set(&self, key: &Checksum, present: &Base) -> bool {
        let last = self
            .0
            .iter()
            .rev()
            .find_map(|(_, changes)| changes.get(key));
        last == Some(&content_in(present, key))
    }

    /// Notes the differences between two bases as the work of a file.
    pub(super) fn record(&mut self, old: &Base, new: &Base, shown: Option<&Shown>) {
        if old == new {
            return;
        }
        let earlier = self.0.extract_if(.., |(id, _)| *id == id_of(shown));
        let mut changes: Base = earlier.flat_map(|(_, changes)| changes).collect();
        let keys = old
            .keys()
            .chain(new.keys())
            .filter(|key| old.get(*key) != new.get(*key));
        changes.extend(keys.map(|key| (*key, content_in(new, key))));
        self.0.push((id_of(shown), changes));
        if self.0.len() > REMEMBERED
            && let Some(oldest) = self.0.iter().position(|(id, _)| *id != HANDWRITTEN)
        {
            self.0.remove(oldest);
        }
    }

    pub(super) fn comment(&self) -> Option<Node> {
        let words = self.0.iter().flat_map(|(id, changes)| {
            changes
                .iter()
                .flat_map(|(key, content)| [*id, *key, *content])
        });
        (!self.0.is_empty()).then(|| encode(APPLIED, words.collect()))
    }
}

fn id_of(shown: Option<&Shown>) -> FileId {
    shown.map_or(HANDWRITTEN, |shown| shown.id)
}

fn content_in(base: &Base, key: &Checksum) -> Checksum {
    base.get(key).copied().unwrap_or(DELETED)
}

/// Removes both comments.
pub(super) fn strip(configuration: &mut Element) {
    configuration
        .nodes_mut()
        .retain(|node| digits(node, SHOWN).or(digits(node, APPLIED)).is_none());
}

fn digits<'n>(node: &'n Node, label: &str) -> Option<&'n str> {
    match node {
        Node::Comment(text) => text.trim_start().strip_prefix(label.trim()),
        _ => None,
    }
}

fn encode(label: &str, mut words: Vec<Checksum>) -> Node {
    words.push(merge::checksum([words.as_flattened()]));
    let halves = words
        .iter()
        .flatten()
        .flat_map(|byte| [byte >> 4, byte & 15]);
    let text: String = halves
        .map(|half| char::from(DIGITS[usize::from(half)]))
        .collect();
    Node::Comment(format!("{label}{text} ").into())
}

/// Returns the words of the comment with this label, or none if there is no such comment.
fn decode(configuration: &Element, label: &str) -> Result<Vec<Checksum>, Damaged> {
    let Some(text) = configuration
        .nodes()
        .iter()
        .find_map(|node| digits(node, label))
    else {
        return Ok(Vec::new());
    };
    let value = |digit| u8::try_from(DIGITS.iter().position(|known| *known == digit)?).ok();
    let halves: Option<Vec<u8>> = text
        .bytes()
        .filter(|byte| !byte.is_ascii_whitespace())
        .map(value)
        .collect();
    let bytes: Vec<u8> = halves
        .ok_or(Damaged)?
        .as_chunks()
        .0
        .iter()
        .map(|[high, low]| high << 4 | low)
        .collect();
    let mut words: Vec<Checksum> = bytes.as_chunks().0.to_vec();
    match words.pop() == Some(merge::checksum([words.as_flattened()])) {
        true => Ok(words),
        false => Err(Damaged),
    }
}
