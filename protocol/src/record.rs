//! The history of who did what. Every member holds it, as a part of the replicated state.

use crate::ids::NodeName;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The number of details that a record keeps; further ones are only counted.
pub const DETAILS: usize = 24;

/// The number of details that are shown in one line.
const DETAILS_SHOWN: usize = 4;

/// The longest detail, in characters.
const CHARACTERS: usize = 200;

/// What stands in an origin between the tool and the resource whose agent has called it.
pub const FOR_AGENT: &str = " for the agent of ";

/// Something that a person or program did, or was not allowed to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// When, in seconds since the epoch, by the coordinator's clock.
    pub at_s: i64,
    /// `USER/TOOL`. The kernel has named the user, unless it is root, who could claim anything anyway.
    pub origin: String,
    /// The node on which it was requested.
    pub node: NodeName,
    /// What kind of thing it was.
    pub kind: RecordKind,
    /// The details. Changes of a resource or node begin with its name: "web: target-role Stopped".
    pub what: Vec<String>,
    /// The number of further details.
    pub more: usize,
}

/// Kinds of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordKind {
    /// A change of the configuration.
    Configured,
    /// Anything else that took effect: a join, a clean-up, a takeover.
    Done,
    /// A request that was turned down.
    Refused,
}

impl Record {
    /// Creates a record of limited size that is one line of text, whatever the details contain.
    #[must_use]
    pub fn new(
        at_s: i64,
        origin: &str,
        node: &NodeName,
        kind: RecordKind,
        what: &[String],
    ) -> Self {
        let tamed = |text: &str| {
            let harmless = |c: char| if c.is_control() { '?' } else { c };
            text.chars().take(CHARACTERS).map(harmless).collect()
        };
        Self {
            at_s,
            origin: tamed(origin),
            node: node.clone(),
            kind,
            what: what.iter().take(DETAILS).map(|text| tamed(text)).collect(),
            more: what.len().saturating_sub(DETAILS),
        }
    }

    /// Returns the user and the tool; the user is empty if it is not known.
    #[must_use]
    pub fn user_and_tool(&self) -> (&str, &str) {
        self.origin.split_once('/').unwrap_or(("", &self.origin))
    }
}

/// "root changed the configuration with crm_resource on beta: web: target-role Stopped".
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (user, tool) = self.user_and_tool();
        f.write_str(if user.is_empty() { "somebody" } else { user })?;
        f.write_str(match self.kind {
            RecordKind::Configured => " changed the configuration",
            RecordKind::Done => "",
            RecordKind::Refused => " was REFUSED",
        })?;
        // For changes by the cluster itself, the tool is the node's name.
        if !tool.is_empty() && *tool != *self.node {
            write!(f, " with {tool}")?;
        }
        let shown = self.what.get(..DETAILS_SHOWN).unwrap_or(&self.what);
        write!(f, " on {}: {}", self.node, shown.join("; "))?;
        match self.what.len() - shown.len() + self.more {
            0 => Ok(()),
            more => write!(f, "; {more} more"),
        }
    }
}

/// What a node knows of the past.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Who did what, oldest first.
    pub records: Vec<Record>,
    /// Fencing, including what somebody has acknowledged, oldest first.
    pub fencing: Vec<crate::fencing::FenceRecord>,
}
