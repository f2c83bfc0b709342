//! A copy of a whole store, with which a member replaces its own when it gives way to another generation (safety.md, 35).

use super::{
    COMMITTED, LogStore, PURGED, SNAPSHOT_DATA, SNAPSHOT_META, VOTE, snapshot, to_json, wait,
    writer::Write,
};
use crate::{
    raft_forms::{self as forms, HasForm},
    raft_types::{LogEntry, LogId, Snapshot, SnapshotMeta, Vote},
};
use crmd_core::{ids::Term, state::Replicated};
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use std::{io, sync::atomic::Ordering};
use tokio::sync::oneshot;

/// Everything in a store.
#[derive(Debug)]
pub(crate) struct LogCopy {
    vote: Vote,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: Vec<LogEntry>,
    snapshot: Option<(SnapshotMeta, String)>,
}

/// A [`LogCopy`] as it is sent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    vote: forms::Vote,
    committed: Option<forms::LogId>,
    purged: Option<forms::LogId>,
    entries: Vec<forms::LogEntry>,
    snapshot: Option<(forms::SnapshotMeta, String)>,
}

impl HasForm for LogCopy {
    type Form = Sent;

    fn to_form(&self) -> Sent {
        let snapshot = self.snapshot.as_ref();
        Sent {
            vote: self.vote.to_form(),
            committed: self.committed.to_form(),
            purged: self.purged.to_form(),
            entries: self.entries.to_form(),
            snapshot: snapshot.map(|(meta, data)| (meta.to_form(), data.clone())),
        }
    }

    fn from_form(sent: Sent) -> Self {
        let snapshot = sent.snapshot;
        Self {
            vote: HasForm::from_form(sent.vote),
            committed: HasForm::from_form(sent.committed),
            purged: HasForm::from_form(sent.purged),
            entries: HasForm::from_form(sent.entries),
            snapshot: snapshot.map(|(meta, data)| (HasForm::from_form(meta), data)),
        }
    }
}

impl LogCopy {
    /// Returns the term of its owner.
    pub(crate) fn term(&self) -> Term {
        self.vote.leader_id.term
    }

    /// Returns the state after its last entry. That includes entries that are not known to be committed, because their
    /// authors may have been told that they are.
    ///
    /// # Errors
    /// The snapshot cannot be read, or entries after it are missing.
    pub(crate) fn state(&self) -> io::Result<Replicated> {
        let covered = self
            .snapshot
            .as_ref()
            .and_then(|(meta, _)| meta.last_log_id);
        if covered < self.purged {
            return Err(io::Error::other("a snapshot is just being installed"));
        }
        let mut state = match &self.snapshot {
            Some((_, data)) => Replicated::restore(data.as_bytes()).map_err(io::Error::other)?,
            None => Replicated::default(),
        };
        for entry in &self.entries {
            if let EntryPayload::Normal(fact) = &entry.payload
                && entry.log_id.index > state.applied
            {
                state.apply(entry.log_id.index, &fact.0);
            }
        }
        Ok(state)
    }
}

impl LogStore {
    /// Returns a copy of everything.
    ///
    /// # Errors
    /// The store was never used.
    pub(crate) fn copy(&self) -> io::Result<LogCopy> {
        let memory = self.memory();
        let text = |s: &Snapshot| {
            (
                s.meta.clone(),
                String::from_utf8_lossy(&s.snapshot).into_owned(),
            )
        };
        Ok(LogCopy {
            vote: memory
                .vote
                .ok_or_else(|| io::Error::other("the log is empty"))?,
            committed: memory.committed,
            purged: memory.purged,
            entries: memory.entries.values().cloned().collect(),
            snapshot: memory.snapshot.as_ref().map(text),
        })
    }

    /// Replaces everything on the disk in one transaction. The store accepts no more writes, and must be opened again.
    ///
    /// # Errors
    /// The disk reports one, and still holds the old log.
    pub(crate) async fn replace(&self, copy: LogCopy) -> io::Result<()> {
        let mut values = vec![
            (VOTE, to_json(&copy.vote)?),
            (COMMITTED, to_json(&copy.committed)?),
        ];
        if let Some(purged) = copy.purged {
            values.push((PURGED, to_json(&purged)?));
        }
        if let Some((meta, data)) = copy.snapshot {
            let whole = Snapshot {
                meta,
                snapshot: data.into_bytes(),
            };
            values.push((SNAPSHOT_META, snapshot::stored_meta(&whole)?));
            values.push((SNAPSHOT_DATA, whole.snapshot));
        }
        let entries = copy
            .entries
            .iter()
            .map(|entry| Ok((entry.log_id.index, to_json(entry)?)));
        let entries = entries.collect::<io::Result<_>>()?;
        let (done, written) = oneshot::channel();
        self.write(Write::Replace {
            entries,
            values,
            done,
        })?;
        self.is_replaced.store(true, Ordering::Relaxed);
        wait(written).await
    }
}
