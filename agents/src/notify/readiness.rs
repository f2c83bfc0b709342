//! Works out when a node that has joined, or has recovered from a fault, would run its scripts for MASTER without a wait.
//!
//! Until then, the service prefers a node that is ready. The master is always ready, so that it never loses the service for that reason.

use super::states::{Sight, State};
use std::time::{Duration, Instant};

/// What the watcher has seen of this node.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    standing: Standing,
    /// Whether the cluster has this node as ready.
    is_published: bool,
}

#[derive(Clone, Copy, Debug, Default)]
enum Standing {
    #[default]
    Unknown,
    Faulty,
    BackupSince(Instant),
    /// The node has had the service since its last fault.
    Proven,
}

impl Readiness {
    pub(super) fn see(&mut self, sight: Option<Sight>, is_published: bool, now: Instant) {
        self.is_published = is_published;
        let Some(sight) = sight else {
            return;
        };
        self.standing = match (sight.after(None).last(), self.standing) {
            _ if sight.has_part => Standing::Proven,
            (Some(State::Fault), _) => Standing::Faulty,
            (Some(State::Backup), Standing::Unknown | Standing::Faulty) => {
                Standing::BackupSince(now)
            }
            (_, standing) => standing,
        };
    }

    /// Returns whether the node is ready, if the cluster has yet to be told so. A watcher that replaces another withdraws nothing.
    pub(super) fn change(&self, script_wait: Duration, now: Instant) -> Option<bool> {
        let is_ready = match self.standing {
            Standing::Faulty => false,
            Standing::Proven => true,
            Standing::BackupSince(since) if now >= since + script_wait => true,
            Standing::BackupSince(_) | Standing::Unknown => return None,
        };
        (is_ready != self.is_published).then_some(is_ready)
    }
}

#[cfg(test)]
mod tests {
    use super::{State::*, *};

    #[test]
    fn a_backup_is_ready_after_the_wait_and_a_master_at_once() {
        let (began, mut readiness) = (Instant::now(), Readiness::default());
        for (second, state, change) in [
            (0, Backup, None),
            (3, Backup, None),
            (4, Backup, Some(true)),
            (5, Fault, Some(false)),
            (6, Backup, None),
            (7, Master, Some(true)),
            // An address that restarts here must not move meanwhile.
            (8, Backup, None),
        ] {
            let now = began + Duration::from_secs(second);
            readiness.see(Some(Sight::in_state(state)), readiness.is_published, now);
            assert_eq!(
                readiness.change(Duration::from_secs(4), now),
                change,
                "{second}"
            );
            readiness.is_published = change.unwrap_or(readiness.is_published);
        }
    }
}
