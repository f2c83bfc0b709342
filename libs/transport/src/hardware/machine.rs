//! Gives the machine on which a state directory is used an id, which changes when that directory is used on another (safety.md, 1).
//!
//! A node whose id changes in a crash is fenced. So unlike the fingerprint, the id outlasts small changes: it stays while the firmware's UUID
//! and at least one network card stay, as far as the machine has them.

use super::{addresses, firmware_uuid};
use crate::{checked, durable};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, fs, path::Path};

/// What tells machines apart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Marks {
    /// Empty if the firmware has none.
    uuid: String,
    /// The hardware addresses, except those that the kernel has made up for this boot.
    cards: BTreeSet<String>,
}

/// Returns the id of this machine, unless it has nothing by which it could be told from another.
#[must_use]
pub fn machine_id(state_dir: &Path) -> Option<u64> {
    let cards = addresses().into_iter().filter(|it| !it.is_random);
    let marks = Marks {
        uuid: firmware_uuid(),
        cards: cards.map(|it| it.address).collect(),
    };
    id_with(state_dir, &marks)
}

fn id_with(state_dir: &Path, marks: &Marks) -> Option<u64> {
    if *marks == Marks::default() {
        return None;
    }
    let path = state_dir.join("machine");
    let stored = fs::read(&path).unwrap_or_default();
    let last = checked::unseal(&stored).and_then(|json| serde_json::from_slice(json).ok());
    let id = match last {
        Some((id, last)) if marks.may_follow(&last) => id,
        _ => marks.digest()?,
    };
    let sealed = checked::seal(&serde_json::to_vec(&(id, marks)).ok()?);
    if sealed != stored
        && let Err(error) = durable::write(&path, &sealed, 0o600)
    {
        tracing::warn!("{error}");
    }
    Some(id)
}

impl Marks {
    /// Whether nothing shows that these marks are of another machine than the last ones.
    fn may_follow(&self, last: &Self) -> bool {
        let keeps_uuid = self.uuid == last.uuid || self.uuid.is_empty() || last.uuid.is_empty();
        let keeps_card =
            !self.cards.is_disjoint(&last.cards) || self.cards.is_empty() || last.cards.is_empty();
        keeps_uuid && keeps_card
    }

    fn digest(&self) -> Option<u64> {
        let digest = Sha256::digest(serde_json::to_vec(self).ok()?);
        digest.first_chunk().copied().map(u64::from_be_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(dir: &Path, uuid: &str, cards: &str) -> Option<u64> {
        let cards = cards.split_whitespace().map(str::to_owned).collect();
        let uuid = uuid.to_owned();
        id_with(dir, &Marks { uuid, cards })
    }

    #[test]
    fn the_id_outlasts_cards_that_come_and_go() {
        let dir = tempfile::tempdir().unwrap();
        let first = id(dir.path(), "board", "a b").unwrap();
        for cards in ["a b", "a", "a c", "c d", ""] {
            assert_eq!(id(dir.path(), "board", cards), Some(first), "{cards}");
        }
    }

    #[test]
    fn another_uuid_or_only_other_cards_are_another_machine() {
        for (before, uuid, cards) in [
            ("board", "spare", "a b"),
            ("board", "board", "c d"),
            ("", "", "c"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let first = id(dir.path(), before, "a b").unwrap();
            assert_ne!(id(dir.path(), uuid, cards).unwrap(), first);
        }
    }

    #[test]
    fn an_unchanged_machine_keeps_its_id_if_the_file_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let first = id(dir.path(), "board", "a").unwrap();
        fs::write(dir.path().join("machine"), "\0\0").unwrap();
        assert_eq!(id(dir.path(), "board", "a"), Some(first));
    }

    #[test]
    fn a_machine_without_any_mark_has_no_id() {
        assert_eq!(id(tempfile::tempdir().unwrap().path(), "", ""), None);
    }
}
