//! Counts operations in progress for `batch-limit`, `node-action-limit` and `migration-limit`.

use super::{is_migration, migrates, migration_ends, room_for};
use cib::Element;
use scheduler::graph::Action;
use std::collections::BTreeMap;

/// A number of operations in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Load {
    total: usize,
    by_node: BTreeMap<String, usize>,
    /// A migration counts on its source and on its target.
    migrations: BTreeMap<String, usize>,
}

impl Load {
    /// Counts an action of a transition.
    pub(crate) fn add_action(&mut self, action: &Action) {
        let ends = is_migration(action).then(|| migration_ends(action));
        self.add(room_for(action), ends.unwrap_or_default());
    }

    /// Counts an operation that the history of a node shows as pending.
    pub(crate) fn add_pending(&mut self, node: &str, entry: &Element) {
        let ends = ["migrate_source", "migrate_target"].into_iter();
        let ends = ends.filter(|_| entry.attr("operation").is_some_and(migrates));
        self.add(Some(node), ends.filter_map(|end| entry.attr(end)).collect());
    }

    fn add(&mut self, node: Option<&str>, migration_ends: Vec<&str>) {
        self.total += 1;
        if let Some(node) = node {
            *self.by_node.entry(node.to_owned()).or_default() += 1;
        }
        for end in migration_ends {
            *self.migrations.entry(end.to_owned()).or_default() += 1;
        }
    }

    pub(super) fn total(&self) -> usize {
        self.total
    }

    pub(super) fn on(&self, node: &str) -> usize {
        self.by_node.get(node).copied().unwrap_or(0)
    }

    pub(super) fn migrations_on(&self, node: &str) -> usize {
        self.migrations.get(node).copied().unwrap_or(0)
    }
}
