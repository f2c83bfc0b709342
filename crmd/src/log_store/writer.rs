//! The single writer of the store. It writes in order, combines queued writes in one transaction, and reports
//! them after fsync. If the disk is full, it waits until there is room again; nothing is lost or skipped.

use super::{
    COMMITTED, ENTRIES, PURGED, SNAPSHOT_DATA, SNAPSHOT_META, VALUES, VOTE,
    disk::{Disk, SimulatedDisk},
    space::Space,
    terms::Terms,
};
use crate::raft_types::TypeConfig;
use openraft::storage::IOFlushed;
use protocol::ids::Term;
use redb::{Database, WriteTransaction};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};
use tokio::sync::{mpsc::UnboundedReceiver, oneshot};

/// Size of redb's cache. Everything is in memory already, so redb only needs the pages it is changing.
const CACHE_BYTES: usize = 2 * 1024 * 1024;

/// Pause between two attempts to write to a full disk.
const RETRY: Duration = Duration::from_millis(200);

/// Pause between two checks whether a disk that was full has room again.
const LOOK: Duration = Duration::from_secs(1);

/// How long a commit position waits for another write to go with. Writing it at once would hold up the next entry of a failover.
const COMMIT_DELAY: Duration = Duration::from_millis(500);

/// Something to write; `Done` is notified after fsync.
pub(super) enum Write {
    Append {
        entries: Vec<(u64, Vec<u8>)>,
        /// Of the last entry.
        term: Term,
        done: IOFlushed<TypeConfig>,
    },
    Vote {
        json: Vec<u8>,
        term: Term,
        done: Done,
    },
    /// The commit position, for which nobody waits.
    Committed { json: Vec<u8> },
    /// Removes everything, and stores these instead.
    Replace { whole: Whole, done: Done },
    /// Removes entries from this index on.
    Truncate { from: u64, done: Done },
    /// Removes entries up to this index, and records the position (JSON of the log id).
    Purge {
        upto: u64,
        json: Vec<u8>,
        done: Done,
    },
    Snapshot {
        meta: Vec<u8>,
        data: Vec<u8>,
        /// Of the last entry that it covers.
        term: Term,
        done: Done,
    },
}

/// Everything in a store, as it is written.
pub(super) struct Whole {
    pub(super) entries: Vec<(u64, Vec<u8>)>,
    pub(super) values: Vec<(&'static str, Vec<u8>)>,
    pub(super) terms: Terms,
}

pub(super) type Done = oneshot::Sender<io::Result<()>>;

/// The store's only writer.
pub(super) struct Writer {
    path: PathBuf,
    disk: Disk,
    /// `None` after a failed write: redb trusts a file again only after reopening it.
    database: Option<Database>,
    space: Space,
    /// What the file of the terms says. It is zero while that says nothing.
    terms: Terms,
}

impl Writer {
    /// Opens (or creates) the file. If the disk is full, uses the reserved space for that.
    pub(super) fn open(path: &Path, disk: &Disk, mut space: Space) -> Result<Self, redb::Error> {
        let database = match open_database(disk, path) {
            Err(error) if is_full(&error) && space.release(&error) => open_database(disk, path)?,
            other => other?,
        };
        space.set_aside();
        Ok(Self {
            path: path.to_owned(),
            disk: disk.clone(),
            database: Some(database),
            space,
            terms: Terms::of(path).unwrap_or_default(),
        })
    }

    /// Brings the file of the terms up to the log that was read: a crash may have come between the two.
    pub(super) fn begin_at(&mut self, terms: Terms) -> Result<(), redb::Error> {
        match self.note(terms) {
            Err(error) if is_full(&error) && self.space.release(&error) => self.note(terms),
            other => other,
        }
    }

    /// Replaces everything at startup.
    pub(super) fn fill(&mut self, whole: Whole) -> Result<(), redb::Error> {
        let done = oneshot::channel().0;
        let written = self.attempt(&[Write::Replace { whole, done }]);
        written.unwrap_or_else(|| Err(io::Error::from(io::ErrorKind::StorageFull).into()))
    }

    /// Reads from the database at startup.
    pub(super) fn read<T>(
        &mut self,
        read: impl FnOnce(&Database) -> Result<T, super::OpenError>,
    ) -> Result<T, super::OpenError> {
        let failed = |source| super::OpenError::Database {
            path: self.path.clone(),
            source,
        };
        if self.database.is_none() {
            self.database = Some(open_database(&self.disk, &self.path).map_err(failed)?);
        }
        match &self.database {
            Some(database) => read(database),
            None => Err(failed(redb::Error::DatabaseClosed)),
        }
    }

    /// Writes until all senders of the queue are gone.
    pub(super) fn work(&mut self, queue: &mpsc::Receiver<Write>) {
        let mut kept: Vec<Write> = Vec::new();
        loop {
            let batch = match queue.recv_timeout(self.patience(&kept)) {
                Ok(first) => {
                    kept.push(first);
                    waiting(&mut kept, queue)
                }
                Err(RecvTimeoutError::Timeout) => self.overdue(&mut kept),
                Err(RecvTimeoutError::Disconnected) => break,
            };
            if let Some(batch) = batch {
                let result = self.write(&batch);
                report_all(batch, &result);
            }
        }
        // A clean shutdown: write the commit position, so that it need not be learnt again.
        if !kept.is_empty()
            && let Err(error) = self.try_write(&kept)
        {
            tracing::warn!(%error, "cannot write the commit position; this node will learn it again from the leader");
        }
    }

    /// Does the same as [`Self::work`] in a task, for a simulated disk. `wake` signals each write and ends with its senders.
    pub(super) async fn work_simulated(
        mut self,
        disk: Arc<dyn SimulatedDisk>,
        queue: mpsc::Receiver<Write>,
        mut wake: UnboundedReceiver<()>,
    ) {
        let mut kept: Vec<Write> = Vec::new();
        loop {
            let overdue = match tokio::time::timeout(self.patience(&kept), wake.recv()).await {
                Ok(Some(())) => None,
                Ok(None) => return,
                Err(_) => match self.overdue(&mut kept) {
                    None => continue,
                    overdue => overdue,
                },
            };
            self.space.begin();
            tokio::time::sleep(disk.delay()).await;
            if let Some(batch) = overdue.or_else(|| waiting(&mut kept, &queue)) {
                let result = loop {
                    match self.attempt(&batch) {
                        Some(result) => break result,
                        None => tokio::time::sleep(RETRY).await,
                    }
                };
                report_all(batch, &result);
            }
            self.space.end();
        }
    }

    /// Returns how long to wait for a write before doing what is [`Self::overdue`].
    fn patience(&self, kept: &[Write]) -> Duration {
        match (kept.is_empty(), self.space.is_short()) {
            (false, _) => COMMIT_DELAY,
            (true, true) => LOOK,
            (true, false) => Duration::MAX,
        }
    }

    /// Checks whether a disk that was full has room again, and returns the commit position that no other write has taken along.
    fn overdue(&mut self, kept: &mut Vec<Write>) -> Option<Vec<Write>> {
        if self.space.is_short() {
            self.space.set_aside();
        }
        (!kept.is_empty()).then(|| std::mem::take(kept))
    }

    /// Writes, however long the disk stays full; any other failure is final.
    fn write(&mut self, batch: &[Write]) -> Result<(), redb::Error> {
        self.space.begin();
        let result = loop {
            match self.attempt(batch) {
                Some(result) => break result,
                None => thread::sleep(RETRY),
            }
        };
        self.space.end();
        result
    }

    /// Tries to write. Returns `None` if the disk is full even after releasing the reserved space.
    fn attempt(&mut self, batch: &[Write]) -> Option<Result<(), redb::Error>> {
        loop {
            match self.try_write(batch) {
                Err(error) if is_full(&error) => {
                    self.database = None;
                    if !self.space.release(&error) {
                        return None;
                    }
                }
                other => return Some(other),
            }
        }
    }

    fn try_write(&mut self, batch: &[Write]) -> Result<(), redb::Error> {
        let database = match self.database.take() {
            Some(database) => database,
            None => open_database(&self.disk, &self.path)?,
        };
        let terms = batch.iter().fold(self.terms, terms_after);
        // The log of another generation may be in an earlier term, and must not be taken for one that has gone back.
        let lower = (terms.vote < self.terms.vote).then(|| self.note(terms));
        let result = lower.unwrap_or(Ok(()));
        let result = result.and_then(|()| commit(&database, batch));
        self.database = Some(database);
        result.and_then(|()| self.note(terms))
    }

    fn note(&mut self, terms: Terms) -> Result<(), redb::Error> {
        if terms != self.terms {
            terms.write(&self.path)?;
            self.terms = terms;
        }
        Ok(())
    }
}

fn terms_after(terms: Terms, write: &Write) -> Terms {
    match *write {
        Write::Append { term, .. } | Write::Snapshot { term, .. } => Terms {
            entry: terms.entry.max(term),
            ..terms
        },
        Write::Vote { term: vote, .. } => Terms { vote, ..terms },
        Write::Replace { ref whole, .. } => whole.terms,
        Write::Committed { .. } | Write::Truncate { .. } | Write::Purge { .. } => terms,
    }
}

fn open_database(disk: &Disk, path: &Path) -> Result<Database, redb::Error> {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    let database = disk.open(builder.set_check_integrity_on_open(true), path)?;
    let transaction = database.begin_write()?;
    transaction.open_table(ENTRIES)?;
    transaction.open_table(VALUES)?;
    transaction.commit()?;
    Ok(database)
}

fn is_full(error: &redb::Error) -> bool {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    matches!(error, redb::Error::Io(e) if matches!(e.kind(), StorageFull | QuotaExceeded))
}

fn commit(database: &Database, batch: &[Write]) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    for write in batch {
        put(&transaction, write)?;
    }
    transaction.commit()?;
    // redb takes a damaged last commit for one that a crash has interrupted, and goes back to the one before. That loses nothing
    // if the last one is empty. Its own two-phase commit costs as much, but trusts a bit that has no checksum.
    database.begin_write()?.commit()?;
    Ok(())
}

fn put(transaction: &WriteTransaction, write: &Write) -> Result<(), redb::Error> {
    let mut table = transaction.open_table(ENTRIES)?;
    let mut values = transaction.open_table(VALUES)?;
    match write {
        Write::Append { entries, .. } => {
            for (index, json) in entries {
                table.insert(*index, json.as_slice())?;
            }
        }
        Write::Vote { json, .. } => {
            values.insert(VOTE, json.as_slice())?;
        }
        Write::Committed { json } => {
            values.insert(COMMITTED, json.as_slice())?;
        }
        Write::Replace { whole, .. } => {
            table.retain(|_, _| false)?;
            values.retain(|_, _| false)?;
            for (index, json) in &whole.entries {
                table.insert(*index, json.as_slice())?;
            }
            for (name, json) in &whole.values {
                values.insert(*name, json.as_slice())?;
            }
        }
        Write::Truncate { from, .. } => table.retain_in(*from.., |_, _| false)?,
        Write::Purge { upto, json, .. } => {
            table.retain_in(..=*upto, |_, _| false)?;
            values.insert(PURGED, json.as_slice())?;
        }
        Write::Snapshot { meta, data, .. } => {
            values.insert(SNAPSHOT_META, meta.as_slice())?;
            values.insert(SNAPSHOT_DATA, data.as_slice())?;
        }
    }
    Ok(())
}

/// Returns everything kept and queued. A commit position alone is kept for [`COMMIT_DELAY`].
fn waiting(kept: &mut Vec<Write>, queue: &mpsc::Receiver<Write>) -> Option<Vec<Write>> {
    kept.extend(queue.try_iter());
    let alone = |w: &Write| matches!(w, Write::Committed { .. });
    (!kept.iter().all(alone)).then(|| std::mem::take(kept))
}

fn report_all(batch: Vec<Write>, result: &Result<(), redb::Error>) {
    let result = match result {
        Ok(()) => Ok(()),
        Err(error) => Err(error.to_string()),
    };
    for write in batch {
        report(write, &result);
    }
}

fn report(write: Write, result: &Result<(), String>) {
    let outcome = match result {
        Ok(()) => Ok(()),
        Err(text) => Err(io::Error::other(text.clone())),
    };
    match write {
        Write::Append { done, .. } => done.io_completed(outcome),
        Write::Committed { .. } => {}
        Write::Vote { done, .. }
        | Write::Replace { done, .. }
        | Write::Truncate { done, .. }
        | Write::Purge { done, .. }
        | Write::Snapshot { done, .. } => {
            // Nobody waits any more when Raft is shutting down.
            let _ = done.send(outcome);
        }
    }
}
