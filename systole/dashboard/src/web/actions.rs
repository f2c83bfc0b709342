//! What a visitor can have done to a resource. Each is a verb of `systole service`, which predicts its effect.

use crate::commands::Command;
use serde::{Deserialize, Serialize};

/// A verb with its resource.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Action {
    verb: Verb,
    resource: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Verb {
    Move { node: String },
    EndMoves,
    Restart,
    Cleanup,
}

impl Action {
    /// Reads the parameters of a link or a form.
    pub(super) fn read(change: &str, resource: &str, node: &str) -> Option<Self> {
        let verb = match change {
            _ if resource.is_empty() => return None,
            "move" if !node.is_empty() => Verb::Move {
                node: node.to_owned(),
            },
            "clear" => Verb::EndMoves,
            "restart" => Verb::Restart,
            "cleanup" => Verb::Cleanup,
            _ => return None,
        };
        let resource = resource.to_owned();
        Some(Self { verb, resource })
    }

    pub(super) fn title(&self) -> String {
        let resource = &self.resource;
        match &self.verb {
            Verb::Move { node } => format!("Move {resource} to {node}"),
            Verb::EndMoves => format!("End the moves of {resource}"),
            Verb::Restart => format!("Restart {resource}"),
            Verb::Cleanup => format!("Clean up {resource}"),
        }
    }

    /// The command that shows what would happen.
    pub(super) fn prediction(&self) -> Command {
        self.with_flag("dry-run")
    }

    /// The command that does it.
    pub(super) fn command(&self) -> Command {
        self.with_flag("yes")
    }

    fn with_flag(&self, flag: &str) -> Command {
        let service = |verb| Command::of(&["systole", "service", verb]).flag(flag);
        let resource = self.resource.as_str();
        match &self.verb {
            Verb::Move { node } => service("move").on(&[resource, node]),
            Verb::EndMoves => service("move").flag("clear").on(&[resource]),
            Verb::Restart => service("restart").on(&[resource]),
            Verb::Cleanup => service("cleanup").on(&[resource]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_never_taken_for_an_option() {
        let action = Action::read("move", "web", "--no-undo").unwrap();
        let command = "systole service move --yes -- web --no-undo";
        assert_eq!(action.command().to_string(), command);
    }

    #[test]
    fn only_whole_requests_for_the_offered_verbs_are_read() {
        for (change, resource) in [("remove", "web"), ("cleanup", ""), ("move", "web")] {
            assert!(Action::read(change, resource, "").is_none(), "{change}");
        }
    }
}
