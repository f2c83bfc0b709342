//! Keeps the Rafts of different generations apart, and replaces this node's log when the core gives way to another
//! generation or to a longer log (safety.md, 33 to 35).
//!
//! Must never let a Raft message of another generation through, except the vote request of a founder that the core supports.

use crate::{
    carried,
    events::{Ending, Event, Events},
    log_store::{LogCopy, LogStore, distrust},
    raft_net::RaftNet,
    set_aside,
};
use crmd_core::generation;
use protocol::ids::{RaftId, Term};
use std::{
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What the driver and the server for members both need to know. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Generations(Arc<Mutex<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    /// The member whose new generation this node would vote for.
    founder: Option<RaftId>,
    /// This node is fetching another log, or has it. It then gives its own to nobody, or two nodes could swap theirs.
    gives_way: bool,
    fetched: Option<LogCopy>,
}

impl Generations {
    /// Notes whom the core supports now.
    pub(crate) fn support(&self, founder: Option<RaftId>) {
        self.shared().founder = founder;
    }

    /// Returns whether this candidate may be voted for in another generation.
    pub(crate) fn supports(&self, candidate: RaftId) -> bool {
        self.shared().founder == Some(candidate)
    }

    /// Returns whether this node is about to replace its log.
    pub(crate) fn gives_way(&self) -> bool {
        self.shared().gives_way
    }

    /// Fetches a member's log if that is still in `term`, and restarts the daemon. After a failure, the core asks again.
    pub(crate) async fn fetch(self, mut from: RaftNet, term: Term, events: Events) {
        if std::mem::replace(&mut self.shared().gives_way, true) {
            return;
        }
        let fetched = from.copy_log().await.map_err(io::Error::other);
        let fetched = fetched.and_then(|copy| match copy.term() == term {
            true => Ok(copy),
            false => Err(io::Error::other("its term has changed")),
        });
        match fetched {
            Ok(copy) => {
                self.shared().fetched = Some(copy);
                // A closed queue means that the daemon is already stopping.
                let _ = events.send(Event::Stop(Ending::Asked));
            }
            Err(error) => {
                self.shared().gives_way = false;
                tracing::warn!("cannot copy the other member's log ({error}); this is tried again");
            }
        }
    }

    /// Puts a fetched log in the place of this node's at `log`, once Raft has stopped. Changes that only the old log has are
    /// saved first.
    ///
    /// # Errors
    /// A log cannot be read, or the disk reports one. This node then still has its own log.
    pub(crate) async fn install(&self, store: &LogStore, log: &Path) -> io::Result<()> {
        let Some(copy) = self.shared().fetched.take() else {
            return Ok(());
        };
        let own = store.copy()?;
        let is_foreign = generation::is_foreign(own.term(), copy.term());
        // Within a generation, a leader may have brought this log up to date since the copy was fetched.
        let Some(copy) = (if is_foreign {
            Some(copy)
        } else {
            copy.in_place_of(&own)
        }) else {
            return Ok(());
        };
        let (own, theirs) = (own.state()?, copy.state()?);
        if let Some(changes) = own.changes_missing_from(&theirs) {
            set_aside::save(&set_aside::beside(log), &own.cib, &changes)
                .map_err(io::Error::other)?;
        }
        if is_foreign {
            let carried = own.carried_into(&theirs, carried::read(log).as_deref());
            carried::replace(log, carried.as_deref()).map_err(io::Error::other)?;
        }
        let number = generation::of(copy.term());
        store.replace(copy).await?;
        tracing::info!(
            "this node now has the log of generation {number}, and its daemon restarts with it"
        );
        distrust::trust(log)
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        // Each change is a single assignment, so a panic cannot leave it half changed.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
