//! The stored form of a snapshot, which depends on its feature level.
//!
//! From level 2 on, its description is stored behind a notice. That keeps the first releases, which ignore the level, from opening it.

use crate::{
    raft_forms::{self, HasForm},
    raft_types::Snapshot,
};
use protocol::level::Level;
use serde::de::{Error as _, IgnoredAny};
use serde_json::Error;

/// Returns the description of a snapshot as it is stored.
pub(crate) fn snapshot_meta(snapshot: &Snapshot) -> Result<Vec<u8>, Error> {
    match Level::of_snapshot(&snapshot.snapshot).map_err(Error::custom)? {
        Level::ONE => raft_forms::encode(&snapshot.meta),
        level => {
            let notice = format!(
                "the cluster uses feature level {level}: install a later version of Systole"
            );
            serde_json::to_vec(&(notice, snapshot.meta.to_form()))
        }
    }
}

/// Reads a stored snapshot, unless its feature level is too high.
pub(crate) fn read_snapshot(meta: &[u8], data: &[u8]) -> Result<Snapshot, Error> {
    let meta = match Level::of_snapshot(data).map_err(Error::custom)? {
        Level::ONE => serde_json::from_slice(meta)?,
        _ => serde_json::from_slice::<(IgnoredAny, raft_forms::SnapshotMeta)>(meta)?.1,
    };
    let (meta, snapshot) = (HasForm::from_form(meta), data.to_vec());
    Ok(Snapshot { meta, snapshot })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{LogId, SnapshotMeta, StoredMembership};

    fn at_level(level: u32) -> Snapshot {
        Snapshot {
            meta: SnapshotMeta {
                last_log_id: Some(LogId::new_term_index(1, 9)),
                last_membership: StoredMembership::default(),
            },
            snapshot: format!("{{\"level\":{level}}}").into_bytes(),
        }
    }

    #[test]
    fn a_program_opens_no_snapshot_above_its_level() {
        let as_level_one_does = |meta: &[u8]| raft_forms::decode::<SnapshotMeta>(meta);
        for level in [1, 2] {
            let snapshot = at_level(level);
            let meta = snapshot_meta(&snapshot).unwrap();
            assert_eq!(
                read_snapshot(&meta, &snapshot.snapshot).unwrap().meta,
                snapshot.meta
            );
            match as_level_one_does(&meta) {
                Ok(_) => assert_eq!(level, 1),
                Err(error) => assert!(error.to_string().contains("level 2: install"), "{error}"),
            }
        }
        let error = read_snapshot(b"[]", &at_level(99).snapshot).unwrap_err();
        assert!(error.to_string().contains("feature level 99"), "{error}");
    }
}
