//! The changes of a decision, as data.

use scheduler::{Planned, PlannedAction};
use serde::{Deserialize, Serialize};

/// One of the changes in [`crate::What::Decided`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedChange {
    /// What is to happen.
    pub action: ChangeAction,
    /// The resource, or the node that is to be fenced.
    pub subject: String,
    /// The node that the resource leaves or stays on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The node on which it is to run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The stored form of a [`PlannedAction`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeAction {
    /// A stopped resource starts.
    Start,
    /// A resource stops on one node.
    Stop,
    /// A resource stops, and starts on another node.
    Move,
    /// A resource moves while it keeps running.
    Migrate,
    /// A failed resource stops and starts again.
    Recover,
    /// A healthy resource stops and starts again.
    Restart,
    /// An agent takes over changed parameters.
    Reload,
    /// An instance is promoted.
    Promote,
    /// An instance is demoted.
    Demote,
    /// An instance is demoted and promoted again.
    Repromote,
    /// A node is fenced or unfenced.
    Fence,
}

impl From<&Planned> for PlannedChange {
    fn from(planned: &Planned) -> Self {
        let action = match planned.action {
            PlannedAction::Start => ChangeAction::Start,
            PlannedAction::Stop => ChangeAction::Stop,
            PlannedAction::Move => ChangeAction::Move,
            PlannedAction::Migrate => ChangeAction::Migrate,
            PlannedAction::Recover => ChangeAction::Recover,
            PlannedAction::Restart => ChangeAction::Restart,
            PlannedAction::Reload => ChangeAction::Reload,
            PlannedAction::Promote => ChangeAction::Promote,
            PlannedAction::Demote => ChangeAction::Demote,
            PlannedAction::Repromote => ChangeAction::Repromote,
            PlannedAction::Fence(_) => ChangeAction::Fence,
        };
        Self {
            action,
            subject: planned.subject.clone(),
            from: planned.source.clone(),
            to: planned.dest.clone(),
        }
    }
}

impl PlannedChange {
    /// The resource and the nodes that it is about.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let nodes = self.from.iter().chain(&self.to);
        nodes.chain([&self.subject]).map(String::as_str)
    }

    pub(crate) fn fences(&self, node: &str) -> bool {
        self.action == ChangeAction::Fence && self.subject == node
    }

    /// Whether a resource or its promoted role is taken away from this node.
    pub(crate) fn leaves(&self, node: &str) -> bool {
        use ChangeAction::{Demote, Migrate, Move, Stop};
        matches!(self.action, Demote | Migrate | Move | Stop) && self.from.as_deref() == Some(node)
    }
}
