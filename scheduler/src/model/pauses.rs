//! The pauses before a resource is tried again where it has failed. `read::retries` works them out.

use std::collections::BTreeMap;

use crate::model::{NodeIx, Role, RscIx};

/// The time for which failures keep a primitive from being started or promoted on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The role that it is not given there: `Started` or `Promoted`.
    pub role: Role,
    /// The operation that has failed: `start`, `promote` or `monitor`.
    pub operation: &'static str,
    /// Whether the pause holds even if no other node can take the role.
    pub is_strict: bool,
    /// Whether it follows restarts that have not helped. Such a pause sends the primitive to no other node.
    pub is_restart: bool,
    /// When it ends, in seconds since the epoch.
    pub until_s: i64,
}

/// The pauses of one decision. A primitive has at most one for each node and role.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses(BTreeMap<(RscIx, NodeIx, Role), Pause>);

impl Pauses {
    pub(crate) fn insert(&mut self, rsc: RscIx, node: NodeIx, pause: Pause) {
        self.0.insert((rsc, node, pause.role), pause);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the pause of a primitive for a role on a node.
    pub(crate) fn of(&self, rsc: RscIx, node: NodeIx, role: Role) -> Option<Pause> {
        self.0.get(&(rsc, node, role)).copied()
    }

    /// Returns the pause that keeps a primitive from starting on a node although it is placed there.
    pub(crate) fn of_start(&self, rsc: RscIx, node: NodeIx) -> Option<Pause> {
        let pause = self.of(rsc, node, Role::Started);
        pause.filter(|pause| pause.is_strict)
    }
}

/// Returns the pause that lasts longest, a strict one first.
pub(crate) fn strongest(pauses: impl IntoIterator<Item = Pause>) -> Option<Pause> {
    let all = pauses.into_iter();
    all.max_by_key(|pause| (pause.is_strict, pause.until_s))
}
