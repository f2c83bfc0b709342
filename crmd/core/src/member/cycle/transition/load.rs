//! Counts the operations in progress that no transition has, for `batch-limit`, `node-action-limit` and `migration-limit`.

use super::migrates;
use cib::Element;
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
    /// Counts a notification on a node.
    pub(crate) fn add_notification(&mut self, node: &str) {
        self.add(node, Vec::new());
    }

    /// Counts an operation that the history of a node shows as pending.
    pub(crate) fn add_pending(&mut self, node: &str, entry: &Element) {
        let ends = ["migrate_source", "migrate_target"].into_iter();
        let ends = ends.filter(|_| entry.attr("operation").is_some_and(migrates));
        self.add(node, ends.filter_map(|end| entry.attr(end)).collect());
    }

    fn add(&mut self, node: &str, migration_ends: Vec<&str>) {
        self.total += 1;
        *self.by_node.entry(node.to_owned()).or_default() += 1;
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
