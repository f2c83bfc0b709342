//! Notices damage that the log's file suffers while it is open (safety.md, 41).
//!
//! redb checks its checksums only when it opens a file. Later it would copy a damaged page with a new checksum, and so hide the damage
//! from the next start too. This backend fails such a read instead. The daemon then ends, and its next start finds the damage.

use redb::{BackendError, StorageBackend, backends::FileBackend};
use std::{
    collections::BTreeMap,
    fs::File,
    io,
    ops::Bound,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The size of redb's pages. Only its header is read or written in smaller parts, and that has its own checksums.
const PAGE_BYTES: u64 = 4_096;

/// A file whose pages read as they were last written or read, or else not at all.
#[derive(Debug)]
pub(super) struct VerifiedFile {
    file: FileBackend,
    /// The CRC-32 of each page that has been written or read whole, by its offset.
    sums: Mutex<BTreeMap<u64, u32>>,
}

impl VerifiedFile {
    pub(super) fn new(file: File) -> Self {
        Self {
            file: FileBackend::new(file),
            sums: Mutex::default(),
        }
    }

    fn sums(&self) -> MutexGuard<'_, BTreeMap<u64, u32>> {
        self.sums.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the offset and the checksum of each page that lies wholly within these bytes.
fn pages(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, u32)> {
    let (first, size) = (offset.next_multiple_of(PAGE_BYTES), PAGE_BYTES as usize);
    let aligned = bytes.get((first - offset) as usize..).unwrap_or_default();
    (first..)
        .step_by(size)
        .zip(aligned.chunks_exact(size).map(crc32fast::hash))
}

fn page_of(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES
}

impl StorageBackend for VerifiedFile {
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let mut sums = self.sums();
        self.file.read(offset, out)?;
        for (page, sum) in pages(offset, out) {
            if *sums.entry(page).or_insert(sum) != sum {
                let text = format!("the disk has damaged the page at byte {page}");
                return Err(BackendError::Io(io::Error::new(
                    io::ErrorKind::InvalidData,
                    text,
                )));
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut sums = self.sums();
        for page in (page_of(offset)..offset + data.len() as u64).step_by(PAGE_BYTES as usize) {
            sums.remove(&page);
        }
        self.file.write(offset, data)?;
        sums.extend(pages(offset, data));
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.sums().split_off(&page_of(len));
        self.file.set_len(len)
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use crate::log_store::{Disk, ENTRIES, LogStore, OpenError};
    use redb::{Builder, Database};
    use std::{fs, os::unix::fs::FileExt as _};

    fn insert(database: &Database, index: u64, value: &[u8]) -> Result<(), redb::Error> {
        let transaction = database.begin_write()?;
        transaction.open_table(ENTRIES)?.insert(index, value)?;
        transaction.commit()?;
        Ok(database.begin_write()?.commit()?)
    }

    #[test]
    fn a_page_that_is_damaged_while_the_log_is_open_is_not_written_anew() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut builder = Builder::new();
        let database = Disk::Files.open(builder.set_cache_size(0), &path).unwrap();
        insert(&database, 1, b"the first entry").unwrap();

        let bytes = fs::read(&path).unwrap();
        let at = bytes.windows(5).position(|it| it == b"first").unwrap();
        let file = fs::File::options().write(true).open(&path).unwrap();
        file.write_all_at(b"worst", at as u64).unwrap();

        let refused = insert(&database, 2, b"its neighbour").unwrap_err();
        assert!(
            refused.to_string().contains("the disk has damaged"),
            "{refused}"
        );
        drop(database);
        let reopened = LogStore::open(&path, &Disk::Files);
        let Err(OpenError::NotWhole { reason, .. }) = reopened else {
            panic!("{reopened:?}");
        };
        assert!(
            !reason.starts_with("entry"),
            "redb's own check has passed: {reason}"
        );
    }
}
