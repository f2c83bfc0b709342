//! Records the lost nodes whose resources the cluster has taken over without proof that those nodes are down (safety.md, 27).
//!
//! The coordinator decides on such a takeover once, and commits the decision to the log. Later coordinators, the status and the safety
//! checks read the recorded decision instead of deciding again, because the options may have changed or the host may answer again. A node's
//! record is deleted when the node is admitted again, leaves, is fenced, is confirmed as off, or is removed.

use super::MemberState;
use crate::entry::Entry;
use protocol::{ids::NodeName, unfenced::Ground};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maps each lost node whose resources were taken over without fencing to the reason why that was allowed. A node stays in the map only
/// while the log lists it as an admitted member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TakeoversWithoutFencing(BTreeMap<NodeName, Ground>);

impl TakeoversWithoutFencing {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the reason why the resources of `node` were taken over without fencing, or `None` if no such takeover is recorded.
    pub(crate) fn ground(&self, node: &str) -> Option<Ground> {
        self.0.get(node).copied()
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.0.keys()
    }

    /// Updates the recorded takeovers for a committed log entry. The caller must already have applied `entry` to `members`.
    pub(super) fn apply(&mut self, entry: &Entry, members: &BTreeMap<NodeName, MemberState>) {
        match entry {
            Entry::UnprovenTakeover { node, life, ground }
                if members.get(node).is_some_and(|it| it.is_active_in(life)) =>
            {
                // If the node's takeover is already recorded, keep the first reason, because resources have been started on the strength of
                // it.
                self.0.entry(node.clone()).or_insert(*ground);
            }
            Entry::Admitted { node, .. } => drop(self.0.remove(node)),
            _ => {}
        }
        self.0
            .retain(|node, _| members.get(node).is_some_and(MemberState::is_active));
    }
}
