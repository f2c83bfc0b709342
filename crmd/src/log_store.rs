//! Stores the Raft log durably on disk (redb): an append is reported only after fsync. A single thread
//! does all writing, in order, and commits queued writes together.
//!
//! The part of the log that is not purged is also kept in memory, so reading never touches the disk.
//! It is short, because a snapshot is taken every few hundred entries.
//!
//! Opening checks every page against its checksum, and the whole against `terms`. A page that is read later is checked by `verified_file`.
//!
//! If the disk is full, writing waits until there is room: nothing unwritten is reported, and nothing fails.
//!
//! Must never report something as durable that is not, leave a hole, or reorder two writes.

mod copy;
mod damage;
mod disk;
pub(crate) mod distrust;
mod space;
mod terms;
mod verified_file;
mod writer;

use crate::{
    raft_forms::{self, HasForm},
    raft_types::{LogEntry, LogId, Snapshot, TypeConfig, Vote},
    realtime, stored,
};
pub(crate) use copy::LogCopy;
use crmd_core::entry::Entry;
pub use disk::{Disk, SimulatedDisk};
use openraft::{
    EntryPayload, LogState, OptionalSend, RaftLogReader,
    entry::RaftEntry,
    raft::AppendEntriesRequest,
    storage::{IOFlushed, RaftLogStorage},
};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
pub(crate) use space::Health;
use space::Space;
use std::{
    collections::BTreeMap,
    fmt::Debug,
    io,
    ops::{RangeBounds, RangeInclusive},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
};
pub(crate) use terms::Terms;
use tokio::sync::{
    mpsc::{UnboundedSender, unbounded_channel},
    oneshot,
};
use writer::{Write, Writer};

/// Entries by index, each in JSON.
const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");
/// Single values, each in JSON, by the names below.
const VALUES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("values");
const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";
const SNAPSHOT_META: &str = "snapshot-meta";
const SNAPSHOT_DATA: &str = "snapshot-data";

/// Most bytes of entries in one message to a member that is behind, unless a single entry is larger. What has arrived stays
/// when the connection breaks, and no message outgrows what a member accepts.
const APPEND_BYTES: usize = 256 * 1024;

/// Why the store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// redb could not open the file.
    #[error("Raft log {path}: {source}")]
    Database {
        /// The file.
        path: PathBuf,
        /// The error.
        source: redb::Error,
    },
    /// The file is damaged. The daemon reports this only if it could not get a good copy either.
    #[error(
        "Raft log {path} is damaged, and there is no good copy ({reason}). This node stays out of the cluster, and asks again \
         at every start: bring the other members back. If that does not help, remove this node on one of them with 'systole \
         cluster leave --node NAME', or with 'systole cluster takeover' if they have no quorum, then run 'systole cluster \
         stop' and 'systole cluster join --force' here. If no member has a log, begin anew with 'systole cluster init \
         --force --name CLUSTER' and 'systole config restore BACKUP'. The damaged file is kept"
    )]
    NotWhole {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// A value in it cannot be read.
    #[error("Raft log {path}: cannot read {what}: {source}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The value.
        what: String,
        /// The error.
        source: serde_json::Error,
    },
    /// The writer's thread could not be started.
    #[error("Raft log {path}: cannot start its writer: {source}")]
    Thread {
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
}

impl OpenError {
    fn of(path: &Path, source: redb::Error) -> Self {
        match damage::is_damage(&source) {
            true => damage::not_whole(path, source),
            false => Self::Database {
                path: path.to_owned(),
                source,
            },
        }
    }

    /// What is no JSON at all is damaged. Any other value may be a later version's, and is left alone.
    fn unreadable(path: &Path, what: String, source: serde_json::Error) -> Self {
        match source.is_data() {
            true => Self::Damaged {
                path: path.to_owned(),
                what,
                source,
            },
            false => damage::not_whole(path, format!("{what}: {source}")),
        }
    }
}

/// The log with its vote, commit position, purge position and snapshot. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    memory: Arc<Mutex<Memory>>,
    writer: mpsc::Sender<Write>,
    /// Wakes the writer of a simulated disk, which has no thread of its own.
    wake: Option<UnboundedSender<()>>,
    health: Health,
    /// The disk holds another log than the memory does.
    is_replaced: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct Memory {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, LogEntry>,
    snapshot: Option<Snapshot>,
    /// The log is known to have diverged, and has not reached a leader's history again.
    rejoins: bool,
}

impl Memory {
    fn is_pristine(&self) -> bool {
        self.vote.is_none() && self.entries.is_empty() && self.snapshot.is_none()
    }

    fn terms(&self) -> Terms {
        let last = self.entries.last_key_value().map(|(_, entry)| entry.log_id);
        let covered = self.snapshot.as_ref().and_then(|s| s.meta.last_log_id);
        Terms {
            vote: self.vote.map_or(0, |vote| vote.leader_id.term),
            entry: term_of(last.max(covered)),
        }
    }
}

impl LogStore {
    /// Opens (or creates) the store and starts its writer.
    ///
    /// # Errors
    /// The file is locked by another daemon, damaged, or not accessible.
    pub(crate) fn open(path: &Path, disk: &Disk) -> Result<Self, OpenError> {
        let health = Health::default();
        let (mut written_by, memory) = damage::surviving(path, || {
            let writer = Self::writer(path, disk, health.clone());
            let mut writer = writer.map_err(|source| OpenError::of(path, source))?;
            let memory = writer.read(|database| load(database, path))?;
            Ok((writer, memory))
        })?;
        damage::check_age(path, &memory)?;
        let begun = written_by.begin_at(memory.terms());
        begun.map_err(|source| OpenError::Database {
            path: path.to_owned(),
            source,
        })?;
        let (writer, queue) = mpsc::channel();
        let wake = match disk {
            Disk::Files => {
                work_in_a_thread(written_by, queue).map_err(|source| OpenError::Thread {
                    path: path.to_owned(),
                    source,
                })?;
                None
            }
            Disk::Simulated(disk) => {
                let (wake, woken) = unbounded_channel();
                process::spawn(written_by.work_simulated(disk.clone(), queue, woken));
                Some(wake)
            }
        };
        Ok(Self {
            memory: Arc::new(Mutex::new(memory)),
            writer,
            wake,
            health,
            is_replaced: Arc::default(),
        })
    }

    /// Makes an empty log at this path count as damaged.
    ///
    /// # Errors
    /// The disk reports one.
    pub(crate) fn expect_content(path: &Path) -> Result<(), OpenError> {
        terms::create(path)
            .map(drop)
            .map_err(|error| OpenError::Database {
                path: path.to_owned(),
                source: error.into(),
            })
    }

    fn writer(path: &Path, disk: &Disk, health: Health) -> Result<Writer, redb::Error> {
        Writer::open(path, disk, Space::new(path, disk, health))
    }

    /// Notes that this log is already known to have diverged, so that [`Self::compare`] does not report it again.
    pub(crate) fn rejoin(&self) {
        self.memory().rejoins = true;
    }

    /// Reports a cut if a current leader has another entry in the place of one that is committed here (safety.md, 18).
    /// openraft takes every committed index for a match, so it would append the rest of the other history unnoticed.
    pub(crate) fn compare(&self, sent: &AppendEntriesRequest<TypeConfig>) {
        let mut memory = self.memory();
        let is_current = memory.vote.is_some_and(|own| sent.vote >= own);
        let Some(committed) = memory.committed.filter(|_| is_current) else {
            return;
        };
        memory.rejoins &= sent.prev_log_id != Some(committed);
        let entries = sent.entries.iter().map(|entry| entry.log_id);
        let mut ids = sent.prev_log_id.into_iter().chain(entries);
        if !memory.rejoins && ids.any(|id| contradicts(id, committed)) {
            self.health.note_divergence();
        }
    }

    /// Returns whether a snapshot ends before what is committed here, but in a later term. openraft cannot install that, so the
    /// leader's log has to grow first. It is reported like contradicting entries.
    pub(crate) fn refuses_snapshot(&self, vote: Vote, last: Option<LogId>) -> bool {
        let memory = self.memory();
        let is_current = memory.vote.is_some_and(|own| vote >= own);
        let ends = last.zip(memory.committed).filter(|_| is_current);
        let is_refused = ends.is_some_and(|(last, committed)| contradicts(last, committed));
        if is_refused && !memory.rejoins {
            self.health.note_divergence();
        }
        is_refused
    }

    /// Returns the term and the index of the last entry.
    pub(crate) fn end(&self) -> (u64, u64) {
        let memory = self.memory();
        let last = memory
            .entries
            .last_key_value()
            .map(|(_, e)| e.log_id)
            .or(memory.purged);
        last.map_or((0, 0), |id| (id.committed_leader_id().term, id.index))
    }

    /// Returns the core's entries among those at these indexes, committed or not.
    pub(crate) fn facts_in(&self, indexes: RangeInclusive<u64>) -> Vec<Entry> {
        let fact = |(_, entry): (_, &LogEntry)| match &entry.payload {
            EntryPayload::Normal(fact) => Some(fact.0.clone()),
            _ => None,
        };
        self.memory()
            .entries
            .range(indexes)
            .filter_map(fact)
            .collect()
    }

    /// Returns the term of the last vote, or 0.
    pub(crate) fn term(&self) -> u64 {
        self.memory().vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// Returns the state of the disk.
    pub(crate) fn health(&self) -> &Health {
        &self.health
    }

    /// Saves a snapshot, replacing the previous one.
    ///
    /// # Errors
    /// The disk reports one.
    pub(crate) async fn save_snapshot(&self, snapshot: Snapshot) -> io::Result<()> {
        let (done, written) = oneshot::channel();
        self.write(Write::Snapshot {
            meta: stored::snapshot_meta(&snapshot).map_err(io::Error::other)?,
            data: snapshot.snapshot.clone(),
            term: term_of(snapshot.meta.last_log_id),
            done,
        })?;
        wait(written).await?;
        self.memory().snapshot = Some(snapshot);
        Ok(())
    }

    /// Returns the last snapshot.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        self.memory().snapshot.clone()
    }

    /// Returns whether nothing was ever written here, because the node was never in a cluster.
    pub(crate) fn is_pristine(&self) -> bool {
        self.memory().is_pristine()
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        // A panic cannot leave it half changed, because each change is a single assignment.
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, write: Write) -> io::Result<()> {
        let ended = || io::Error::other("the Raft log writer has stopped");
        if self.is_replaced.load(Ordering::Relaxed) {
            return Err(ended());
        }
        self.writer.send(write).map_err(|_| ended())?;
        match &self.wake {
            Some(wake) => wake.send(()).map_err(|_| ended()),
            None => Ok(()),
        }
    }
}

fn term_of(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.committed_leader_id().term)
}

/// Returns whether an entry cannot be in the same log as a committed one.
fn contradicts(id: LogId, committed: LogId) -> bool {
    match id.index == committed.index {
        true => id != committed,
        false => id.index < committed.index && id > committed,
    }
}

fn work_in_a_thread(mut writer: Writer, queue: mpsc::Receiver<Write>) -> io::Result<()> {
    thread::Builder::new()
        .name("raft-log".to_owned())
        .stack_size(256 * 1024)
        .spawn(move || {
            realtime::thread();
            writer.work(&queue);
        })
        .map(drop)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<LogEntry>> {
        let memory = self.memory();
        Ok(memory
            .entries
            .range(range)
            .map(|(_, e)| e.clone())
            .collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        let memory = self.memory();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for (index, entry) in memory.entries.range(start..end) {
            let is_only = (*index, end) == (start, start + 1);
            bytes += if is_only { 0 } else { to_json(entry)?.len() };
            if bytes > APPEND_BYTES && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.memory().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let memory = self.memory();
        let last = memory.entries.last_key_value().map(|(_, e)| e.log_id());
        Ok(LogState {
            last_purged_log_id: memory.purged,
            last_log_id: last.or(memory.purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let (done, written) = oneshot::channel();
        self.write(Write::Vote {
            json: to_json(vote)?,
            term: vote.leader_id.term,
            done,
        })?;
        wait(written).await?;
        self.memory().vote = Some(*vote);
        Ok(())
    }

    /// Nobody waits for this write. If a crash loses it, the node learns it again from a leader, and until then the core reads
    /// the entries after it as ones that may be committed.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.memory().committed = committed;
        self.write(Write::Committed {
            json: to_json(&committed)?,
        })
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.memory().committed)
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut written, mut last) = (Vec::new(), None);
        {
            let mut memory = self.memory();
            for entry in entries {
                let index = entry.log_id().index;
                last = Some(entry.log_id);
                written.push((index, to_json(&entry)?));
                memory.entries.insert(index, entry);
            }
        }
        self.write(Write::Append {
            entries: written,
            term: term_of(last),
            done,
        })
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |id| id.index + 1);
        if self.memory().committed.is_some_and(|id| id.index >= from) {
            self.health.note_divergence();
        }
        self.memory().entries.split_off(&from);
        let (done, written) = oneshot::channel();
        self.write(Write::Truncate { from, done })?;
        wait(written).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        {
            let mut memory = self.memory();
            memory.entries = memory.entries.split_off(&(upto.index + 1));
            memory.purged = Some(upto);
        }
        let (done, written) = oneshot::channel();
        self.write(Write::Purge {
            upto: upto.index,
            json: to_json(&upto)?,
            done,
        })?;
        wait(written).await
    }
}

async fn wait(written: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    written
        .await
        .map_err(|_| io::Error::other("the Raft log writer has stopped"))?
}

fn to_json<T: HasForm>(value: &T) -> io::Result<Vec<u8>> {
    raft_forms::encode(value).map_err(io::Error::other)
}

/// Returns the last committed entry that the log still holds. The leader of another history may have cut committed entries off
/// (safety.md, 18), and openraft does not start without them. That leader's own entries have a later term.
fn committed_within(memory: &Memory) -> Option<LogId> {
    let committed = memory.committed?;
    let mut ids = memory.entries.values().rev().map(|entry| entry.log_id());
    match ids.clone().next() {
        Some(last) if last.index < committed.index => {
            ids.find(|id| *id < committed).or(memory.purged)
        }
        _ => Some(committed),
    }
}

fn load(database: &Database, path: &Path) -> Result<Memory, OpenError> {
    let failed = |source| OpenError::of(path, source);
    let (values, entries) = read_raw(database).map_err(failed)?;
    let mut memory = Memory {
        vote: parse_value(&values, VOTE, path)?,
        committed: parse_value::<Option<LogId>>(&values, COMMITTED, path)?.flatten(),
        purged: parse_value(&values, PURGED, path)?,
        ..Memory::default()
    };
    for (index, json) in entries {
        let entry = raft_forms::decode(&json)
            .map_err(|source| OpenError::unreadable(path, format!("entry {index}"), source))?;
        memory.entries.insert(index, entry);
    }
    memory.committed = committed_within(&memory);
    if let (Some(meta), Some(data)) = (values.get(SNAPSHOT_META), values.get(SNAPSHOT_DATA)) {
        let snapshot = stored::read_snapshot(meta, data)
            .map_err(|source| OpenError::unreadable(path, "the snapshot".to_owned(), source))?;
        memory.snapshot = Some(snapshot);
    }
    Ok(memory)
}

type RawValues = BTreeMap<String, Vec<u8>>;
type RawEntries = Vec<(u64, Vec<u8>)>;

fn read_raw(database: &Database) -> Result<(RawValues, RawEntries), redb::Error> {
    let transaction = database.begin_read()?;
    let mut values = RawValues::new();
    for item in transaction.open_table(VALUES)?.iter()? {
        let (name, json) = item?;
        values.insert(name.value().to_owned(), json.value().to_vec());
    }
    let mut entries = RawEntries::new();
    for item in transaction.open_table(ENTRIES)?.iter()? {
        let (index, json) = item?;
        entries.push((index.value(), json.value().to_vec()));
    }
    Ok((values, entries))
}

fn parse_value<T: HasForm>(
    values: &RawValues,
    name: &str,
    path: &Path,
) -> Result<Option<T>, OpenError> {
    let parse = |json: &Vec<u8>| {
        raft_forms::decode(json)
            .map_err(|source| OpenError::unreadable(path, name.to_owned(), source))
    };
    values.get(name).map(parse).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        events::Event,
        raft_types::{Fact, TypeConfig},
        state_machine::StateMachine,
    };
    use openraft::{
        StorageError,
        testing::log::{StoreBuilder, Suite},
        type_config::TypeConfigExt,
    };
    use std::process::{Command, Stdio};
    use tempfile::TempDir;

    struct Builder;

    impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Builder {
        async fn build(
            &self,
        ) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
            let dir = tempfile::tempdir().unwrap();
            let store = LogStore::open(&dir.path().join("raft.redb"), &Disk::Files).unwrap();
            let (events, mut queue) = tokio::sync::mpsc::unbounded_channel();
            tokio::spawn(async move {
                while let Some(event) = queue.recv().await {
                    if let Event::Snapshot { reply } = event {
                        let _ = reply.send(b"state".to_vec());
                    }
                }
            });
            let machine = StateMachine::new(events, store.clone());
            Ok((dir, store, machine))
        }
    }

    /// Runs openraft's own checks of a store.
    #[tokio::test]
    async fn it_is_what_openraft_expects() {
        Suite::test_all(Builder).await.unwrap();
    }

    pub(super) fn entry(index: u64) -> LogEntry {
        LogEntry {
            log_id: LogId::new_term_index(1, index),
            payload: EntryPayload::Normal(Fact(crmd_core::entry::Entry::MemberRemoved {
                node: format!("node-{index}").as_str().into(),
            })),
        }
    }

    pub(super) async fn append(store: &mut LogStore, entries: impl IntoIterator<Item = LogEntry>) {
        let (sender, written) = TypeConfig::oneshot();
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        store
            .append(entries, IOFlushed::signal(sender))
            .await
            .unwrap();
        written.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn everything_is_there_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let vote = Vote::new(1, 7);
        {
            let mut store = LogStore::open(&path, &Disk::Files).unwrap();
            assert!(store.is_pristine());
            store.save_vote(&vote).await.unwrap();
            append(&mut store, (0..10).map(entry)).await;
            store.truncate_after(Some(entry(7).log_id)).await.unwrap();
            store.purge(entry(2).log_id).await.unwrap();
            store.save_committed(Some(entry(5).log_id)).await.unwrap();
            assert!(!reports_divergence(&store).await);
            store.truncate_after(Some(entry(5).log_id)).await.unwrap();
            assert!(!reports_divergence(&store).await);
            append(&mut store, (6..8).map(entry)).await;
        }
        let mut store = reopen(&path);
        assert!(!store.is_pristine());
        assert_eq!(store.read_vote().await.unwrap(), Some(vote));
        assert_eq!(store.read_committed().await.unwrap(), Some(entry(5).log_id));
        let state = store.get_log_state().await.unwrap();
        assert_eq!(state.last_purged_log_id, Some(entry(2).log_id));
        assert_eq!(state.last_log_id, Some(entry(7).log_id));
        let kept = store.try_get_log_entries(..).await.unwrap();
        assert_eq!(kept, (3..8).map(entry).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn a_copy_replaces_a_longer_log_and_its_higher_vote() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("own.redb");
        let mut own = LogStore::open(&path, &Disk::Files).unwrap();
        own.save_vote(&Vote::new(9, 1)).await.unwrap();
        append(&mut own, (0..10).map(entry)).await;
        own.purge(entry(6).log_id).await.unwrap();
        let mut other = LogStore::open(&dir.path().join("other.redb"), &Disk::Files).unwrap();
        other.save_vote(&Vote::new(2, 2)).await.unwrap();
        append(&mut other, (0..3).map(entry)).await;

        own.replace(other.copy().unwrap()).await.unwrap();
        assert!(own.save_vote(&Vote::new(10, 1)).await.is_err());
        drop(own);
        let json = |store: &LogStore| to_json(&store.copy().unwrap()).unwrap();
        assert_eq!(json(&reopen(&path)), json(&other));
    }

    #[tokio::test]
    async fn a_snapshot_of_another_history_is_refused_and_reported() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(&dir.path().join("raft.redb"), &Disk::Files).unwrap();
        let (id, leader) = (LogId::new_term_index, Vote::new_committed(9, 2));
        store.save_vote(&Vote::new_committed(5, 1)).await.unwrap();
        store.save_committed(Some(id(5, 800))).await.unwrap();
        assert!(!store.refuses_snapshot(leader, Some(id(9, 1_000))));
        assert!(!reports_divergence(&store).await);
        assert!(store.refuses_snapshot(leader, Some(id(9, 500))));
        assert!(reports_divergence(&store).await);
    }

    /// Whether a divergence is reported without any delay.
    async fn reports_divergence(store: &LogStore) -> bool {
        let diverged = store.health().diverged();
        tokio::time::timeout(std::time::Duration::ZERO, diverged)
            .await
            .is_ok()
    }

    #[tokio::test]
    async fn it_tells_when_a_leader_has_other_entries_than_the_committed_ones() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(&dir.path().join("raft.redb"), &Disk::Files).unwrap();
        let id = LogId::new_term_index;
        store.save_vote(&Vote::new_committed(5, 1)).await.unwrap();
        store.save_committed(Some(id(1, 8))).await.unwrap();
        let reports = async |term, prev| {
            store.compare(&AppendEntriesRequest {
                vote: Vote::new_committed(term, 2),
                prev_log_id: Some(prev),
                entries: Vec::new(),
                leader_commit: None,
            });
            reports_divergence(&store).await
        };
        assert!(!reports(9, id(1, 7)).await, "the same history");
        assert!(!reports(9, id(9, 9)).await, "it is only ahead");
        assert!(!reports(3, id(3, 7)).await, "a former leader");
        assert!(reports(9, id(9, 7)).await);
        assert!(reports(9, id(0, 8)).await, "an older entry in its place");
        store.rejoin();
        assert!(!reports(9, id(9, 7)).await, "known already");
        assert!(!reports(9, id(1, 8)).await, "the histories have joined");
        assert!(reports(9, id(9, 7)).await);
    }

    #[tokio::test]
    async fn it_tells_when_committed_entries_are_cut_off() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(&dir.path().join("raft.redb"), &Disk::Files).unwrap();
        append(&mut store, (0..10).map(entry)).await;
        store.save_committed(Some(entry(5).log_id)).await.unwrap();
        store.truncate_after(Some(entry(4).log_id)).await.unwrap();
        assert!(reports_divergence(&store).await);
        assert!(!reports_divergence(&store).await, "told once");
    }

    #[tokio::test]
    async fn committed_entries_that_were_cut_off_are_not_asked_for_at_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut store = LogStore::open(&path, &Disk::Files).unwrap();
        append(&mut store, (0..10).map(entry)).await;
        store.save_committed(Some(entry(8).log_id)).await.unwrap();
        store.truncate_after(Some(entry(4).log_id)).await.unwrap();
        drop(store);
        let committed = reopen(&path).read_committed().await.unwrap();
        assert_eq!(committed, Some(entry(4).log_id));
    }

    #[tokio::test]
    async fn a_commit_position_reaches_the_disk_without_a_later_entry() {
        let dir = tempfile::tempdir().unwrap();
        let (path, left) = (dir.path().join("raft.redb"), dir.path().join("left.redb"));
        let mut store = LogStore::open(&path, &Disk::Files).unwrap();
        store.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
        append(&mut store, (0..3).map(entry)).await;
        store.save_committed(Some(entry(2).log_id)).await.unwrap();
        // A copy of the file is what a crash would leave. One that is taken during a write may not open.
        let after_a_crash = || {
            std::fs::copy(&path, &left).unwrap();
            load(&Database::open(&left).ok()?, &left).ok()?.committed
        };
        for _ in 0..200 {
            if after_a_crash() == Some(entry(2).log_id) {
                return;
            }
            thread::sleep(std::time::Duration::from_millis(100));
        }
        panic!("the commit position was never written");
    }

    /// The previous store's writer may need a moment to release the file.
    pub(super) fn reopen(path: &Path) -> LogStore {
        for _ in 0..100 {
            if let Ok(store) = LogStore::open(path, &Disk::Files) {
                return store;
            }
            thread::sleep(std::time::Duration::from_millis(20));
        }
        LogStore::open(path, &Disk::Files).unwrap()
    }

    const CHILD: &str = "LOG_STORE_TEST_PATH";

    /// Not a test itself: the process that `survives_kill_9` kills. Prints each index once its append was
    /// reported durable.
    #[tokio::test]
    #[ignore = "not a test: a child process of survives_kill_9"]
    async fn child_that_appends_until_killed() {
        let Some(path) = std::env::var_os(CHILD) else {
            return;
        };
        let mut store = LogStore::open(Path::new(&path), &Disk::Files).unwrap();
        let next = store.get_log_state().await.unwrap().last_log_id;
        for index in next.map_or(0, |id| id.index + 1)..=u64::MAX {
            append(&mut store, [entry(index)]).await;
            println!("\nacked {index}");
        }
    }

    /// Killed at 20 different moments, the store always opens again without a hole and with everything reported.
    #[tokio::test]
    async fn survives_kill_9() {
        use std::io::{BufRead, BufReader};
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.redb");
        let mut acked = None;
        for round in 1..=20 {
            let mut child = Command::new(std::env::current_exe().unwrap())
                .args([
                    "log_store::tests::child_that_appends_until_killed",
                    "--exact",
                    "--ignored",
                    "--nocapture",
                ])
                .env(CHILD, &path)
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            let lines = BufReader::new(child.stdout.take().unwrap()).lines();
            let reports = lines
                .map_while(Result::ok)
                .filter_map(|l| l.strip_prefix("acked ")?.parse::<u64>().ok());
            let mut reports = reports;
            acked = reports.by_ref().take(round).last().or(acked);
            child.kill().unwrap();
            child.wait().unwrap();
            acked = reports.last().or(acked);

            let mut store = LogStore::open(&path, &Disk::Files).unwrap();
            let entries = store.try_get_log_entries(..).await.unwrap();
            let indexes: Vec<u64> = entries.iter().map(|e| e.log_id.index).collect();
            assert_eq!(indexes, (0..indexes.len() as u64).collect::<Vec<_>>());
            assert!(
                indexes.last().copied() >= acked,
                "{acked:?} was reported, {:?} is there",
                indexes.last()
            );
            drop(store);
            thread::sleep(std::time::Duration::from_millis(20));
        }
        assert!(acked.is_some_and(|index| index > 20));
    }

    #[tokio::test]
    async fn a_snapshot_that_was_being_built_does_not_replace_an_installed_one() {
        use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine};
        let (dir, store, mut machine) = Builder.build().await.unwrap();
        let mut older = machine.get_snapshot_builder().await;
        let meta = crate::raft_types::SnapshotMeta {
            last_log_id: Some(entry(900).log_id),
            last_membership: Default::default(),
        };
        let data = b"{}".to_vec();
        machine.install_snapshot(&meta, data).await.unwrap();
        older.build_snapshot().await.unwrap();
        assert_eq!(store.snapshot().unwrap().meta, meta);
        drop((store, machine, older));
        let reopened = reopen(&dir.path().join("raft.redb"));
        assert_eq!(reopened.snapshot().unwrap().meta, meta);
    }
}
