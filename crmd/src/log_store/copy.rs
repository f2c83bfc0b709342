//! A copy of a whole store, with which a member replaces its own when it gives way to another generation (safety.md, 35), or
//! when its own is damaged (41).

use super::{
    COMMITTED, Disk, LogStore, OpenError, PURGED, SNAPSHOT_DATA, SNAPSHOT_META, Terms, VOTE,
    distrust, term_of, terms, to_json, wait,
    writer::{Whole, Write},
};
use crate::{
    raft_forms::{self as forms, HasForm},
    raft_types::{LogEntry, LogId, NOBODY, Snapshot, SnapshotMeta, Vote},
    stored,
};
use crmd_core::state::Replicated;
use openraft::EntryPayload;
use protocol::ids::{RaftId, Term};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io, path::Path, sync::atomic::Ordering};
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

    /// Returns the id of its last entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        let last = self.entries.last().map(|entry| entry.log_id);
        last.max(self.covered())
    }

    /// Returns the voters according to the last entry that changes them.
    pub(crate) fn voters(&self) -> Vec<BTreeSet<RaftId>> {
        let later = self.entries.iter().rev();
        let mut later = later.take_while(|entry| Some(entry.log_id) > self.covered());
        let changed = later.find_map(|entry| match &entry.payload {
            EntryPayload::Membership(membership) => Some(membership),
            _ => None,
        });
        let before = self.snapshot.as_ref();
        let last = changed.or(before.map(|(meta, _)| meta.last_membership.membership()));
        last.map_or_else(Vec::new, |last| last.get_joint_config().clone())
    }

    /// Returns it for a node that may have voted for anybody up to this term. That node follows the term's leader, but elects none.
    pub(crate) fn without_vote_in(self, term: Term) -> Self {
        let vote = Vote::new(term.max(self.term()), NOBODY);
        Self { vote, ..self }
    }

    /// Returns it for the owner of a log in the same generation, unless that log is as long. The owner's vote never goes back.
    pub(crate) fn in_place_of(self, own: &Self) -> Option<Self> {
        let vote = if self.vote > own.vote {
            self.vote
        } else {
            own.vote
        };
        (self.last() > own.last()).then_some(Self { vote, ..self })
    }

    fn covered(&self) -> Option<LogId> {
        self.snapshot.as_ref()?.0.last_log_id
    }

    /// Returns the state after its last entry. That includes entries that are not known to be committed, because their
    /// authors may have been told that they are.
    ///
    /// # Errors
    /// The snapshot cannot be read, or entries after it are missing.
    pub(crate) fn state(&self) -> io::Result<Replicated> {
        if self.covered() < self.purged {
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
                state.apply_entry(entry.log_id.index, &fact.0);
            }
        }
        Ok(state)
    }

    fn into_whole(self) -> io::Result<Whole> {
        let terms = Terms {
            vote: self.term(),
            entry: term_of(self.last()),
        };
        let mut values = vec![
            (VOTE, to_json(&self.vote)?),
            (COMMITTED, to_json(&self.committed)?),
        ];
        if let Some(purged) = self.purged {
            values.push((PURGED, to_json(&purged)?));
        }
        if let Some((meta, data)) = self.snapshot {
            let whole = Snapshot {
                meta,
                snapshot: data.into_bytes(),
            };
            values.push((SNAPSHOT_META, stored::snapshot_meta(&whole)?));
            values.push((SNAPSHOT_DATA, whole.snapshot));
        }
        let entries = self
            .entries
            .iter()
            .map(|entry| Ok((entry.log_id.index, to_json(entry)?)));
        let entries = entries.collect::<io::Result<_>>()?;
        Ok(Whole {
            entries,
            values,
            terms,
        })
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

    /// Moves the damaged log at `path` to `aside`, and opens a new one with this content. If that is interrupted, the log is empty
    /// beside its terms, and so still counts as damaged.
    ///
    /// # Errors
    /// The disk reports one.
    pub(crate) fn restore(
        path: &Path,
        aside: &Path,
        disk: &Disk,
        copy: LogCopy,
    ) -> Result<Self, OpenError> {
        let write = || -> Result<(), redb::Error> {
            let whole = copy.into_whole()?;
            terms::create(path)?;
            disk.move_away(path, aside)?;
            // Whichever history the damaged log had, it is gone.
            distrust::trust(path)?;
            Self::writer(path, disk, Default::default())?.fill(whole)
        };
        write().map_err(|source| OpenError::Database {
            path: path.to_owned(),
            source,
        })?;
        Self::open(path, disk)
    }

    /// Replaces everything on the disk in one transaction. The store accepts no more writes, and must be opened again.
    ///
    /// # Errors
    /// The disk reports one, and still holds the old log.
    pub(crate) async fn replace(&self, copy: LogCopy) -> io::Result<()> {
        let whole = copy.into_whole()?;
        let (done, written) = oneshot::channel();
        self.write(Write::Replace { whole, done })?;
        self.is_replaced.store(true, Ordering::Relaxed);
        wait(written).await
    }
}
