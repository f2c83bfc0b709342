//! Passes committed log entries on to the core, in log order. This is what openraft calls the state machine.
//! The state itself is the core's replicated state; after a restart it is rebuilt from the last snapshot and
//! the log after it.
//!
//! The driver's queue keeps the order, so whatever follows an entry there (the result of its proposal, a
//! snapshot request, `LeaderReady`) sees it applied.

use crate::{
    events::{Event, Events},
    log_store::LogStore,
    raft_types::{LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig},
};
use crmd_core::{entry::Entry, input::Input};
use futures::{Stream, StreamExt};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use std::{io, sync::Arc};
use tokio::sync::{Mutex, oneshot};

/// The Raft instance of this daemon.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Passes committed entries on to the core.
#[derive(Debug)]
pub(crate) struct StateMachine {
    events: Events,
    store: LogStore,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// How many snapshots were installed. It is locked while any snapshot is saved, because builders run in their own tasks.
    installations: Arc<Mutex<u64>>,
}

impl StateMachine {
    /// Creates a state machine that has applied nothing yet.
    pub(crate) fn new(events: Events, store: LogStore) -> Self {
        Self {
            events,
            store,
            applied: None,
            membership: StoredMembership::default(),
            installations: Arc::default(),
        }
    }

    fn forward(&self, event: Event) -> io::Result<()> {
        self.events
            .send(event)
            .map_err(|_| io::Error::other("the node's driver has stopped"))
    }

    fn forward_membership(&self) -> io::Result<()> {
        self.forward(Event::Input(Input::RaftMembers {
            voters: self.membership.membership().get_joint_config().clone(),
            learners: self.membership.membership().non_write_voter_ids().collect(),
        }))
    }

    fn apply_one(&mut self, id: LogId, payload: Payload) -> io::Result<()> {
        self.applied = Some(id);
        let entry = match payload {
            EntryPayload::Normal(fact) => fact.0,
            EntryPayload::Blank => Entry::Blank,
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(id), membership);
                self.forward_membership()?;
                Entry::Blank
            }
        };
        self.forward(Event::Input(Input::Applied {
            index: id.index,
            entry,
        }))
    }
}

type Payload = openraft::type_config::alias::PayloadOf<TypeConfig>;

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            self.apply_one(entry.log_id, entry.payload)?;
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let (reply, state) = oneshot::channel();
        // If the driver has ended, reading from the receiver will report it.
        let _ = self.forward(Event::Snapshot { reply });
        SnapshotBuilder {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            state: Some(state),
            store: self.store.clone(),
            installations: self.installations.clone(),
            installations_at_request: *self.installations.lock().await,
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: Vec<u8>) -> io::Result<()> {
        let snapshot = Snapshot {
            meta: meta.clone(),
            snapshot: data.clone(),
        };
        let mut installations = self.installations.lock().await;
        *installations += 1;
        if self.store.snapshot().map(|s| s.meta) != Some(meta.clone()) {
            self.store.save_snapshot(snapshot).await?;
        }
        // The core must not act on a state that a crash would take back.
        self.forward(Event::Input(Input::SnapshotInstalled {
            snapshot: data,
            index: meta.last_log_id.map_or(0, |id| id.index),
        }))?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.forward_membership()
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.store.snapshot())
    }
}

/// Waits for the core's state as of the snapshot request, and saves it. If a leader's snapshot is installed meanwhile, that
/// one stays: the log behind it is purged, so the older state could never be brought up to date.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    meta: SnapshotMeta,
    state: Option<oneshot::Receiver<Vec<u8>>>,
    store: LogStore,
    installations: Arc<Mutex<u64>>,
    installations_at_request: u64,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let state = self
            .state
            .take()
            .ok_or_else(|| io::Error::other("this snapshot has already been built"))?;
        let snapshot = Snapshot {
            meta: self.meta.clone(),
            snapshot: state
                .await
                .map_err(|_| io::Error::other("the node's driver has stopped"))?,
        };
        let installations = self.installations.lock().await;
        if *installations != self.installations_at_request
            && let Some(installed) = self.store.snapshot()
        {
            return Ok(installed);
        }
        self.store.save_snapshot(snapshot.clone()).await?;
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_store::Disk;

    #[tokio::test]
    async fn the_core_gets_no_snapshot_that_could_not_be_saved() {
        let dir = tempfile::tempdir().unwrap();
        let store = LogStore::open(&dir.path().join("raft.redb"), &Disk::Files).unwrap();
        let (events, mut queue) = tokio::sync::mpsc::unbounded_channel();
        let mut machine = StateMachine::new(events, store);
        let meta = SnapshotMeta {
            last_log_id: Some(LogId::new_term_index(1, 9)),
            last_membership: StoredMembership::default(),
        };
        let unstorable = br#"{"level":99}"#.to_vec();
        assert!(machine.install_snapshot(&meta, unstorable).await.is_err());
        assert!(queue.try_recv().is_err());
    }
}
