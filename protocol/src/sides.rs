//! What the two sides of a person's takeover tell each other, and what a node stores about that (safety.md, 21).
//!
//! They are no longer members of one cluster, so no message passes between them. They exchange a [`Report`] by a
//! [call](crate::calls::ToMember), which also precedes every greeting.

use crate::{
    ids::{Index, NodeName, RaftId},
    member::Member,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The file in the state directory that holds the [`Memory`], in JSON.
pub const MEMORY_FILE: &str = "takeover.json";

/// The file in the run directory in which crmd leaves an invitation for the supervisor. If the node is a witness, a third word says so.
pub const INVITATION_FILE: &str = "invitation";

/// What a node says about its side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The takeover in its own log.
    pub own: Option<Notice>,
    /// The takeover that has removed its side, if it gives way to that, or knows that it was given up.
    pub heard: Option<Notice>,
    /// Its side has a quorum, and has run a resource with that.
    pub serves: bool,
}

/// A takeover, together with the earlier ones whose nodes have not returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// Its place in the survivors' log.
    pub index: Index,
    /// The survivors.
    pub kept: BTreeMap<NodeName, RaftId>,
    /// The nodes that it has removed.
    pub removed: BTreeMap<NodeName, RaftId>,
    /// Those of the removed nodes that the survivors have forgotten, and for which they no longer give way.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub forgotten: BTreeSet<NodeName>,
    /// The removed node for which the survivors have given it up. That is final.
    pub given_up_for: Option<NodeName>,
}

/// A node that a takeover has removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// Where it was.
    pub member: Member,
    /// The keys by which it was recognised.
    pub keys: Vec<String>,
}

/// What a node keeps across its boots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The nodes that takeovers in its log have removed. This is a copy for the tools.
    pub removed: Vec<Removed>,
    /// The removed nodes that are no longer asked. The shell passes their reports on if they call.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forgotten: Vec<NodeName>,
    /// The takeover in its log that it has given up, and for which of the removed nodes.
    pub gave_up: Option<(Index, NodeName)>,
    /// The takeover that has removed it.
    pub heard: Option<Notice>,
    /// It gives way to that one.
    pub is_heeded: bool,
}

/// What a shell needs to know about its node's side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// What the node tells others.
    pub report: Report,
    /// What the shell keeps across boots, and gives back to the core at its start.
    pub memory: Memory,
    /// The nodes with which the shell exchanges reports again and again: those that a takeover has removed, and all members and
    /// remote nodes while this node gives way.
    pub to_ask: Vec<Member>,
}

/// Who is at the other end of a connection, according to its certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Speaker {
    /// Its name.
    pub node: NodeName,
    /// SHA-256 of its public key, hexadecimal.
    pub key: String,
    /// This node accepts it as a full member.
    pub is_member: bool,
}

impl Speaker {
    /// `is_member`: this node accepts it as a full member.
    #[must_use]
    pub fn new(node: NodeName, key: String, is_member: bool) -> Self {
        Self {
            node,
            key,
            is_member,
        }
    }
}
