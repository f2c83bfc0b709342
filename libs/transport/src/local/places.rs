//! Limits the connections of tools, so that half of a daemon's descriptors stay for members, agents and fencing.

use super::{Caller, is_free};
use crate::lock;
use rustix::process::{Resource, getrlimit};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of open connections of each user but root and the daemon's own.
const CONNECTIONS_EACH: usize = 64;

/// The free places at one socket.
pub(super) struct Places {
    /// The lock files that name the daemons. They call each other for fencing, and are never refused.
    daemons: [PathBuf; 2],
    of_all: Arc<Semaphore>,
    /// Users other than root share half of the places, because agents need the rest for their tools.
    of_users: Arc<Semaphore>,
    of_each: BTreeMap<u32, Arc<Semaphore>>,
}

impl Places {
    pub(super) fn at(socket: &Path) -> Self {
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self::with(socket, descriptors.min(1 << 20) as usize / 2)
    }

    fn with(socket: &Path, places: usize) -> Self {
        Self {
            daemons: ["crmd.lock", "stonithd.lock"].map(|name| socket.with_file_name(name)),
            of_all: Arc::new(Semaphore::new(places)),
            of_users: Arc::new(Semaphore::new(places / 2)),
            of_each: BTreeMap::new(),
        }
    }

    /// Returns what a connection holds while it is open, or `None` if there is no place for it.
    pub(super) fn take(&mut self, caller: &Caller) -> Option<Vec<OwnedSemaphorePermit>> {
        let mut limits = vec![self.of_all.clone()];
        if !is_free(caller) {
            let own = self.of_each.entry(caller.uid);
            let own = own.or_insert_with(|| Arc::new(Semaphore::new(CONNECTIONS_EACH)));
            limits.extend([own.clone(), self.of_users.clone()]);
        }
        let permits = limits.into_iter().map(|l| l.try_acquire_owned().ok());
        let place: Option<Vec<_>> = permits.collect();
        place.or_else(|| self.is_daemon(caller).then(Vec::new))
    }

    fn is_daemon(&self, caller: &Caller) -> bool {
        let mut daemons = self.daemons.iter().filter_map(|f| lock::holder(f).ok()?);
        is_free(caller) && daemons.any(|pid| Some(pid.cast_signed()) == caller.pid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_leave_places_for_root_and_nobody_shuts_out_a_daemon() {
        let dir = tempfile::tempdir().unwrap();
        let mut places = Places::with(&dir.path().join("stonithd.sock"), 8);
        let mut connect = |uid, pid| {
            let caller = Caller {
                uid,
                gid: 0,
                pid: Some(pid),
                in_group: true,
            };
            let taken = (0..20).filter_map(|_| places.take(&caller));
            taken.collect::<Vec<_>>()
        };
        let _crmd = lock::acquire(&dir.path().join("crmd.lock")).unwrap();
        let (user, root) = (connect(54_321, -1), connect(0, -1));
        assert_eq!((user.len(), root.len()), (4, 4));
        assert_eq!(connect(0, std::process::id().cast_signed()).len(), 20);
        drop(user);
        assert_eq!(connect(0, -1).len(), 4);
    }
}
