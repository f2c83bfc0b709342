//! Decides when this node is ready to become the master of a keepalived-style service. A node that has just joined or recovered from a
//! fault must be a backup for `script_wait` before its MASTER scripts may run. It is ready once that time is over.
//!
//! The service prefers nodes that are ready. The current master always counts as ready, so that this preference never moves the service away from it.

use super::states::{Sight, State};
use std::time::{Duration, Instant};

/// Tracks whether this node is ready to become the master, from the states that the agent's background process has observed.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    standing: Standing,
    /// Whether the node attribute that marks this node as ready is currently set in the CIB.
    is_published: bool,
}

#[derive(Clone, Copy, Debug, Default)]
enum Standing {
    #[default]
    Unknown,
    Faulty,
    BackupSince(Instant),
    /// The service has run on this node since the node's last fault, so the node counts as ready without any wait.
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

    /// Returns the node's new readiness if the node attribute must be updated, and otherwise `None`. Only a fault clears the attribute. So
    /// a restart of the agent's background process, which forgets how long the node has been a backup, does not make the node unready.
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
            // While the service's IP address restarts on the master, the node briefly looks like a backup. It must stay ready, or the
            // service would move away.
            (8, Backup, None),
        ] {
            let now = began + Duration::from_secs(second);
            readiness.see(
                Some(Sight::fixture_for_state(state)),
                readiness.is_published,
                now,
            );
            assert_eq!(
                readiness.change(Duration::from_secs(4), now),
                change,
                "{second}"
            );
            readiness.is_published = change.unwrap_or(readiness.is_published);
        }
    }
}
