//! The lost nodes whose resources the cluster has taken over without a proof that those nodes are down (safety.md, 27).
//!
//! The coordinator decides that once, and commits it. Later coordinators, the status and the guards read this record, because the
//! options may have changed since, and the host may answer again. A record ends when its node is admitted again, leaves, is fenced,
//! is confirmed as off, or is removed.

use super::MemberState;
use crate::{ids::NodeName, unfenced::Ground, v2::Entry};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The ground of each takeover, by lost node. Each of these nodes is an active member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnprovenTakeovers(BTreeMap<NodeName, Ground>);

impl UnprovenTakeovers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the ground on which the resources of a node have been taken over, if they have.
    pub(crate) fn ground(&self, node: &str) -> Option<Ground> {
        self.0.get(node).copied()
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.0.keys()
    }

    /// Follows an entry that has already been applied to the members.
    pub(super) fn apply(&mut self, entry: &Entry, members: &BTreeMap<NodeName, MemberState>) {
        match entry {
            Entry::UnprovenTakeover { node, life, ground }
                if members.get(node).is_some_and(|it| it.is_active_in(life)) =>
            {
                // A repeated entry must not replace the ground on which resources have already been started.
                self.0.entry(node.clone()).or_insert(*ground);
            }
            Entry::Admitted { node, .. } => drop(self.0.remove(node)),
            _ => {}
        }
        self.0
            .retain(|node, _| members.get(node).is_some_and(MemberState::is_active));
    }
}
