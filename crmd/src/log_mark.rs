//! Remembers beside the node's keys that this member has had a log (safety.md, 41).
//!
//! Without that, a member whose state directory was emptied could not tell itself from one that has just joined, and would vote
//! with an empty log.

use crate::{log_store::Terms, machine::Work};
use std::{fs, path::PathBuf, time::Duration};
use transport::{config::Config, durable, identity::files};

/// Pause between two checks whether the log of a new member holds anything.
const LOOK: Duration = Duration::from_millis(50);

/// The mark names the membership, so that of an earlier one means nothing.
pub(crate) struct LogMark {
    file: PathBuf,
    text: String,
}

impl LogMark {
    pub(crate) fn of(config: &Config) -> Self {
        Self {
            file: config.paths.identity_dir.join(files::HAS_LOG),
            text: format!(
                "member {} of cluster {}\n",
                config.node.raft_id, config.cluster.id
            ),
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        fs::read_to_string(&self.file).is_ok_and(|text| text == self.text)
    }

    /// Sets it as soon as this log holds something durably.
    pub(crate) async fn set_when_used(self, log: PathBuf, work: Work) {
        let is_used = move || Terms::of(&log).is_some();
        while !work.start(is_used.clone()).await.unwrap_or(false) {
            tokio::time::sleep(LOOK).await;
        }
        let set = move || match self.is_set() {
            true => Ok(()),
            false => durable::write(&self.file, self.text.as_bytes(), 0o644),
        };
        if let Ok(Err(error)) = work.start(set).await {
            tracing::warn!(
                "{error}; without that file, this node would not notice the loss of its whole state directory"
            );
        }
    }
}
