//! One piece of unfinished work.

use cib::Element;

use crate::{
    model::{Task, graph::Action},
    plan::relations::{Monitor, ties::Change},
    value::names::base_name,
};

/// An operation that has not ended, or a fencing that the cluster has decided.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Work {
    /// `None` for a fencing.
    pub resource: Option<String>,
    /// `start`, `notify`, `stonith`, …
    pub operation: String,
    /// Where it runs, or the target of a fencing.
    pub node: String,
    /// How far it has come.
    pub stage: Stage,
    /// The other end of a migration.
    other_node: Option<String>,
    /// For a notification after an operation: that operation.
    announced: Option<String>,
}

/// How far unfinished work has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// It is going to be ordered.
    Planned,
    /// It has been ordered.
    Begun,
    /// Its node is lost, and not yet proven down. The graph orders what is related after that proof, unless the constraint was deleted.
    Lost,
}

impl Work {
    /// Returns `None` unless the action is for a resource on a node.
    #[must_use]
    pub fn of(action: &Action, stage: Stage) -> Option<Self> {
        let (resource, node) = (&action.resource.as_ref()?.id, action.node.as_deref()?);
        let meta = |name: &str| action.attributes.get(name);
        let is_post = meta("CRM_meta_notify_type").is_some_and(|it| it == "post");
        Some(Self {
            other_node: nodes_of(action).find(|it| *it != node).map(str::to_owned),
            announced: meta("CRM_meta_notify_operation")
                .filter(|_| is_post)
                .cloned(),
            ..Self::new(resource, &action.operation, node, stage)
        })
    }

    /// The operation of an entry in the history of a resource on a node.
    #[must_use]
    pub fn reported(resource: &str, node: &str, entry: &Element, stage: Stage) -> Self {
        let ends = ["migrate_source", "migrate_target"].into_iter();
        let mut ends = ends.filter_map(|end| entry.attr(end));
        let operation = entry.attr("operation").unwrap_or_default();
        Self {
            other_node: ends.find(|end| *end != node).map(str::to_owned),
            ..Self::new(resource, operation, node, stage)
        }
    }

    /// A notification. `announced`: the operation that it follows, unless it comes before one.
    #[must_use]
    pub fn notification(resource: &str, node: &str, announced: Option<&str>, stage: Stage) -> Self {
        Self {
            announced: announced.map(str::to_owned),
            ..Self::new(resource, "notify", node, stage)
        }
    }

    /// The fencing of a node.
    #[must_use]
    pub fn fencing(node: &str) -> Self {
        Self {
            resource: None,
            ..Self::new("", Task::Fence.text(), node, Stage::Planned)
        }
    }

    /// The name of its resource, without an instance number.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.resource.as_deref().map(base_name)
    }

    pub(super) fn planned(resource: &str, change: Change, node: &str) -> Self {
        let task = match change {
            Change::Start => Task::Start,
            Change::Stop => Task::Stop,
            Change::Promote => Task::Promote,
            Change::Demote => Task::Demote,
        };
        Self::new(resource, task.text(), node, Stage::Planned)
    }

    fn new(resource: &str, operation: &str, node: &str, stage: Stage) -> Self {
        Self {
            resource: Some(resource.to_owned()),
            operation: operation.to_owned(),
            node: node.to_owned(),
            stage,
            other_node: None,
            announced: None,
        }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&*self.node).chain(self.other_node.as_deref())
    }

    /// What it changes on which nodes. A probe changes nothing: the next graph has it again, with all that follows it.
    pub(super) fn changes(&self) -> impl Iterator<Item = (Change, &str)> {
        let changes = match Task::parse(&self.operation) {
            Task::MigrateTo => [Some(Change::Stop), Some(Change::Start)],
            Task::MigrateFrom => [Some(Change::Start), Some(Change::Stop)],
            task => [Change::of(task), None],
        };
        changes.into_iter().flatten().zip(self.nodes())
    }

    /// Whether an instance of this work's clone can be monitored or probed before this work has ended. Agents expect the notifications
    /// of a start, and of the promotion that follows it, before the first monitor after that start.
    pub(super) fn lets_own_clone_monitor(&self, monitor: &Monitor) -> bool {
        let is_elsewhere = *self.node != *monitor.node;
        let awaits_this = monitor.follows_start && !self.is_planned_notification_of_stop();
        match Task::parse(&self.operation) {
            Task::MigrateTo | Task::MigrateFrom => false,
            Task::Notify if self.stage == Stage::Planned => is_elsewhere || !awaits_this,
            _ => is_elsewhere,
        }
    }

    /// Whether another clone that waits for this work can meanwhile start a monitor on `node`. Without its monitor, a primary would not
    /// record which replicas have fallen behind.
    pub(super) fn lets_other_clone_monitor(&self, node: &str) -> bool {
        match Task::parse(&self.operation) {
            Task::Stop | Task::Monitor => self.node != node,
            _ => self.is_planned_notification_of_stop(),
        }
    }

    /// Whether this work is a post-stop notification that is planned, but has not been sent to its node yet.
    #[must_use]
    pub fn is_planned_notification_of_stop(&self) -> bool {
        self.stage == Stage::Planned && self.announced_change() == Some(Change::Stop)
    }

    pub(super) fn announced_change(&self) -> Option<Change> {
        Change::of(Task::parse(self.announced.as_deref()?))
    }
}

/// The node of an action, and both ends of a migration.
pub(super) fn nodes_of(action: &Action) -> impl Iterator<Item = &str> {
    let ends = ["CRM_meta_migrate_source", "CRM_meta_migrate_target"].into_iter();
    let ends = ends.filter_map(|name| action.attributes.get(name));
    action.node.iter().chain(ends).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_monitor_waits_for_the_notifications_of_its_start_and_of_a_promotion() {
        let goes_ahead = |follows_start, node, announced| {
            let monitor = Monitor {
                node: "a".into(),
                needs_no_other_resource: true,
                follows_start,
            };
            Work::notification("db", node, Some(announced), Stage::Planned)
                .lets_own_clone_monitor(&monitor)
        };
        assert!(!goes_ahead(true, "a", "start"));
        assert!(!goes_ahead(true, "a", "promote"));
        assert!(goes_ahead(false, "a", "start"));
        assert!(goes_ahead(true, "b", "start"));
        assert!(goes_ahead(true, "a", "stop"));
    }
}
