//! The stored form of a snapshot.
//!
//! Programs of feature level 1 would ignore the level in a snapshot, and carry on with what they understand of it. So from
//! level 2 on, its description is stored behind a notice. They cannot parse that, quote it in their error, and do not start.

use crate::{
    raft_forms::{self, HasForm},
    raft_types::Snapshot,
};
use crmd_core::level::Level;
use serde::de::{Error as _, IgnoredAny};
use serde_json::Error;

/// Returns the description of a snapshot as it is stored.
pub(super) fn stored_meta(snapshot: &Snapshot) -> Result<Vec<u8>, Error> {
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
pub(super) fn read(meta: &[u8], data: &[u8]) -> Result<Snapshot, Error> {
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
            let meta = stored_meta(&snapshot).unwrap();
            assert_eq!(read(&meta, &snapshot.snapshot).unwrap().meta, snapshot.meta);
            match as_level_one_does(&meta) {
                Ok(_) => assert_eq!(level, 1),
                Err(error) => assert!(error.to_string().contains("level 2: install"), "{error}"),
            }
        }
        let error = read(b"[]", &at_level(99).snapshot).unwrap_err();
        assert!(error.to_string().contains("feature level 99"), "{error}");
    }
}
