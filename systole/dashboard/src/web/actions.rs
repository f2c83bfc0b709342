//! What a visitor can have done. Each action has a command that predicts its effect.

use crate::commands::{self, Command};
use serde::{Deserialize, Serialize};

/// A change of a resource or of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Action {
    Move { resource: String, node: String },
    EndMoves { resource: String },
    Restart { resource: String },
    Cleanup { resource: String },
    Standby { node: String, on: bool },
}

impl Action {
    /// Reads the parameters of a link.
    pub(super) fn read(change: &str, resource: &str, node: &str) -> Option<Self> {
        let given = |name: &str| (!name.is_empty()).then(|| name.to_owned());
        let (resource, node) = (given(resource), given(node));
        Some(match change {
            "move" => Self::Move {
                resource: resource?,
                node: node?,
            },
            "clear" => Self::EndMoves {
                resource: resource?,
            },
            "restart" => Self::Restart {
                resource: resource?,
            },
            "cleanup" => Self::Cleanup {
                resource: resource?,
            },
            "standby" | "unstandby" => Self::Standby {
                node: node?,
                on: change == "standby",
            },
            _ => return None,
        })
    }

    pub(super) fn title(&self) -> String {
        match self {
            Self::Move { resource, node } => format!("Move {resource} to {node}"),
            Self::EndMoves { resource } => format!("End the moves of {resource}"),
            Self::Restart { resource } => format!("Restart {resource}"),
            Self::Cleanup { resource } => format!("Clean up {resource}"),
            Self::Standby { node, on: true } => format!("Put {node} into standby"),
            Self::Standby { node, on: false } => format!("End the standby of {node}"),
        }
    }

    /// The command that shows what would happen.
    pub(super) fn prediction(&self) -> Command {
        self.as_command(true)
    }

    /// The command that does it.
    pub(super) fn command(&self) -> Command {
        self.as_command(false)
    }

    fn as_command(&self, only_predicts: bool) -> Command {
        let flag = if only_predicts { "dry-run" } else { "yes" };
        let service = |verb| Command::of(&["systole", "service", verb]).flag(flag);
        match self {
            Self::Move { resource, node } => service("move").on(&[resource, node]),
            Self::EndMoves { resource } => service("move").flag("clear").on(&[resource]),
            Self::Restart { resource } => service("restart").on(&[resource]),
            Self::Cleanup { resource } => service("cleanup").on(&[resource]),
            Self::Standby { node, on } if only_predicts => {
                let change = if *on { "standby" } else { "unstandby" };
                commands::what_if(&format!("{change} {node}"))
            }
            Self::Standby { node, on } => commands::standby(node, *on),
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
        for (change, resource) in [
            ("remove", "web"),
            ("cleanup", ""),
            ("move", "web"),
            ("standby", "web"),
        ] {
            assert!(Action::read(change, resource, "").is_none(), "{change}");
        }
    }
}
