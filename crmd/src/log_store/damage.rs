//! Tells a damaged log from one that merely cannot be opened, and finds the damage that redb's checksums cannot.

use super::{Memory, OpenError, Terms, terms};
use std::{
    io::ErrorKind,
    panic::{self, AssertUnwindSafe},
    path::Path,
};

/// Returns the error for a log that is damaged.
pub(super) fn not_whole(path: &Path, reason: impl ToString) -> OpenError {
    OpenError::NotWhole {
        path: path.to_owned(),
        reason: reason.to_string(),
    }
}

/// Returns whether an error of redb is about the file's content. A sector that cannot be read counts as that.
pub(super) fn is_damage(error: &redb::Error) -> bool {
    match error {
        redb::Error::Io(error) => {
            matches!(
                error.kind(),
                ErrorKind::InvalidData | ErrorKind::UnexpectedEof
            ) || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
        }
        other => matches!(
            other,
            redb::Error::Corrupted(_) | redb::Error::UpgradeRequired(_)
        ),
    }
}

/// Reads a log. redb does not promise to survive every file.
pub(super) fn surviving<T>(
    path: &Path,
    read: impl FnOnce() -> Result<T, OpenError>,
) -> Result<T, OpenError> {
    let read = panic::catch_unwind(AssertUnwindSafe(read));
    read.unwrap_or_else(|_| Err(not_whole(path, "redb cannot read it")))
}

/// Checks that a log which is whole in itself is the one that was written last.
pub(super) fn check_age(path: &Path, memory: &Memory) -> Result<(), OpenError> {
    if memory.is_pristine() && terms::was_used(path) {
        return Err(not_whole(path, "it is empty or was removed"));
    }
    let found = memory.terms().vote;
    match Terms::of(path).map(|terms| terms.vote) {
        Some(reached) if found < reached => Err(not_whole(
            path,
            format!("it is back in term {found}, and raft.terms beside it says {reached}"),
        )),
        None if terms::was_used(path) => {
            tracing::warn!(
                "raft.terms beside {} is damaged, and will be written again",
                path.display()
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        log_store::{
            Disk, LogStore,
            tests::{append, entry, reopen},
            to_json,
        },
        raft_types::Vote,
    };
    use openraft::storage::RaftLogStorage;
    use std::fs;

    const PAGE: usize = 4_096;

    fn content(store: &LogStore) -> Vec<u8> {
        to_json(&store.copy().unwrap()).unwrap()
    }

    /// Opens these bytes as a log without its terms. Returns its content, or `None` if it is taken for damaged.
    fn opened(bytes: &[u8]) -> Option<Vec<u8>> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        fs::write(&path, bytes).unwrap();
        let reserve = fs::File::create(path.with_extension("reserve")).unwrap();
        reserve.set_len(8 << 20).unwrap();
        match LogStore::open(&path, &Disk::Files) {
            Ok(store) => Some(content(&store)),
            Err(OpenError::NotWhole { .. }) => None,
            Err(other) => panic!("{other}"),
        }
    }

    /// Every bit of the header that chooses the last commit, and a sample of all the rest.
    fn damaged(whole: &[u8]) -> Vec<(String, Vec<u8>)> {
        let flip = |bit: usize| {
            let mut bytes = whole.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            (format!("bit {bit} flipped"), bytes)
        };
        let mut all = Vec::from_iter((8 * 9..8 * 10).chain((0..8 * 320).step_by(37)).map(flip));
        let values = whole.windows(5).enumerate().filter(|(_, w)| w == b"node-");
        all.extend(values.step_by(5).map(|(at, _)| flip(8 * at)));
        let pages = whole.chunks(PAGE).enumerate();
        for (page, _) in pages.filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0)) {
            let (at, mut zeroed) = (page * PAGE, whole.to_vec());
            zeroed[at..at + PAGE].fill(0);
            all.push((format!("page {page} zeroed"), zeroed));
            all.push((format!("cut at {}", at + 9), whole[..at + 9].to_vec()));
            all.push((
                format!("cut after page {page}"),
                whole[..at + PAGE].to_vec(),
            ));
            all.push(flip(8 * (at + 2) + page % 8));
        }
        all
    }

    /// After a crash, redb would take a damaged last commit for one that was interrupted, and go back to the one before.
    #[tokio::test]
    async fn damage_is_noticed_or_changes_nothing_after_a_stop_and_after_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut store = LogStore::open(&path, &Disk::Files).unwrap();
        store.save_vote(&Vote::new(1, 7)).await.unwrap();
        for first in [0, 10] {
            append(&mut store, (first..first + 10).map(entry)).await;
        }
        let (expected, crashed) = (content(&store), fs::read(&path).unwrap());
        drop(store);
        drop(Disk::Files.open(&mut redb::Builder::new(), &path).unwrap());
        for whole in [crashed, fs::read(&path).unwrap()] {
            assert_eq!(opened(&whole).as_ref(), Some(&expected));
            let mut noticed = 0;
            for (damage, bytes) in damaged(&whole) {
                let found = opened(&bytes);
                assert!(found.iter().all(|found| *found == expected), "{damage}");
                noticed += usize::from(found.is_none());
            }
            assert!(noticed > 20, "{noticed}");
        }
    }

    #[tokio::test]
    async fn a_log_that_is_emptied_removed_or_back_in_an_earlier_term_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut store = LogStore::open(&path, &Disk::Files).unwrap();
        store.save_vote(&Vote::new(1, 7)).await.unwrap();
        append(&mut store, [entry(0)]).await;
        let earlier = fs::read(&path).unwrap();
        store.save_vote(&Vote::new(2, 7)).await.unwrap();
        let reached = Some(Terms { vote: 2, entry: 1 });
        assert_eq!(Terms::of(&path), reached);
        drop(store);
        drop(reopen(&path));
        for bytes in [Some(earlier), Some(Vec::new()), None] {
            fs::remove_file(&path).unwrap();
            bytes.inspect(|bytes| fs::write(&path, bytes).unwrap());
            for _start in 0..2 {
                let refused = LogStore::open(&path, &Disk::Files);
                assert!(matches!(refused, Err(OpenError::NotWhole { .. })));
                assert_eq!(Terms::of(&path), reached);
            }
        }
    }

    #[tokio::test]
    async fn damaged_terms_are_written_again_from_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut store = LogStore::open(&path, &Disk::Files).unwrap();
        store.save_vote(&Vote::new(3, 7)).await.unwrap();
        drop(store);
        fs::write(path.with_extension("terms"), [b'9'; 100]).unwrap();
        assert_eq!(Terms::of(&path), None);
        reopen(&path);
        assert_eq!(Terms::of(&path), Some(Terms { vote: 3, entry: 0 }));
    }
}
