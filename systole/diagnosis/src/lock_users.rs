//! Finds the resources that are the distributed lock manager, and those that take its locks.

use cib::{
    Element,
    agents::{Agent, Capability},
};
use scheduler::{NoQuorum, Options, Reading, base_name};
use std::collections::{BTreeMap, BTreeSet};

/// The ids of the outermost resources of a configuration that have to do with the lock manager.
#[derive(Debug, Default)]
pub struct LockUsers {
    /// The resources that contain the lock manager itself.
    pub managers: BTreeSet<String>,
    /// The other resources that take locks. OCFS2 and lvmlockd can do without the lock manager, so they count only beside one.
    pub users: BTreeSet<String>,
}

impl LockUsers {
    /// Reads a document.
    #[must_use]
    pub fn of(document: &Element, now_s: i64) -> Self {
        let mut found = Self::default();
        let is_hint = |it: &Element| {
            it.attr("value") == Some("gfs2") || Agent::of(it).has(Capability::IsLockManager)
        };
        // Reading the resources is costly, and few clusters have any of these.
        let configuration = document.child("configuration");
        if !configuration.is_some_and(|it| it.descendants().any(is_hint)) {
            return found;
        }
        let mut reading = Reading::of(document, now_s);
        let (view, mut possible) = (reading.view(), BTreeSet::new());
        for top in &view.top {
            for part in view
                .primitives(*top)
                .into_iter()
                .map(|at| &view.resources[at])
            {
                let (id, agent) = (view.resources[*top].id.clone(), Agent::named(&part.agent));
                let mount = agent
                    .has(Capability::Mounts)
                    .then(|| reading.values(base_name(&part.id), None));
                let mount = mount.flatten().unwrap_or_default().parameters;
                let is_ocfs2 = mount.get("fstype").is_some_and(|it| it == "ocfs2");
                if agent.has(Capability::IsLockManager) {
                    found.managers.insert(id);
                } else if is_shared_gfs2(&mount) {
                    found.users.insert(id);
                } else if is_ocfs2 || agent.has(Capability::UsesLockManager) {
                    possible.insert(id);
                }
            }
        }
        if !found.managers.is_empty() {
            found.users = &(&found.users | &possible) - &found.managers;
        }
        found
    }

    /// Returns the users, and then the managers, which is the order in which they stop.
    pub fn all(&self) -> impl Iterator<Item = &str> {
        self.users.iter().chain(&self.managers).map(String::as_str)
    }
}

/// Returns whether a cluster of so many members would try to unmount without a quorum, which blocks until the node is fenced.
/// A node of a pair keeps its resources.
#[must_use]
pub fn needs_freeze(document: &Element, members: usize, now_s: i64) -> bool {
    let policy = Options::of(document, now_s).no_quorum;
    members != 2 && matches!(policy, NoQuorum::Stop | NoQuorum::Demote)
}

/// GFS2 on one node at a time needs no locks.
fn is_shared_gfs2(parameters: &BTreeMap<String, String>) -> bool {
    let has_no_locks = parameters
        .get("options")
        .is_some_and(|all| all.contains("lock_nolock"));
    parameters.get("fstype").is_some_and(|it| it == "gfs2") && !has_no_locks
}
