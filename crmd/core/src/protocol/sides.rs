//! What the two sides of a person's takeover tell each other, and what a node stores about that (safety.md, 21).
//!
//! They are no longer members of one cluster, so no message passes between them. They exchange a [`Report`] by a
//! [call](crate::v2::calls::ToMember), which also precedes every greeting.

use crate::{
    entry::Member,
    ids::{Index, NodeName, RaftId},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The header of an empty greeting that stands for [`Invite`](crate::v2::calls::ToMember::Invite) in release 0.5.0: the address, a
/// space, and the token.
pub const INVITATION_HEADER: &str = "systole-invitation";

/// The same for [`MakeToken`](crate::v2::calls::ToMember::MakeToken): the digest.
pub const TOKEN_HEADER: &str = "systole-token-digest";

/// The file in the state directory that holds the [`Memory`], in JSON.
pub const MEMORY_FILE: &str = "takeover.json";

/// The file in the run directory in which crmd leaves an invitation for the supervisor. If the node is a witness, a third word says so.
pub const INVITATION_FILE: &str = "invitation";

/// What a node says about its side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Report {
    /// The takeover in its own log.
    pub(crate) own: Option<Notice>,
    /// The takeover that has removed its side, if it gives way to that, or knows that it was given up.
    pub(crate) heard: Option<Notice>,
    /// Its side has a quorum, and has run a resource with that.
    pub(crate) serves: bool,
}

/// A takeover, together with the earlier ones whose nodes have not returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// Its place in the survivors' log.
    pub(crate) index: Index,
    /// The survivors.
    pub(crate) kept: BTreeMap<NodeName, RaftId>,
    pub(crate) removed: BTreeMap<NodeName, RaftId>,
    /// Those of the removed nodes that the survivors have forgotten, and for which they no longer give way.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) forgotten: BTreeSet<NodeName>,
    /// The removed node for which the survivors have given it up. That is final.
    pub(crate) given_up_for: Option<NodeName>,
}

/// A node that a takeover has removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Removed {
    /// Where it was.
    pub member: Member,
    /// The keys by which it was recognised.
    pub keys: Vec<String>,
}

/// What a node keeps across its boots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Memory {
    /// The nodes that takeovers in its log have removed. This is a copy for the tools.
    pub removed: Vec<Removed>,
    /// The removed nodes that are no longer asked. The shell passes their reports on if they call.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forgotten: Vec<NodeName>,
    /// The takeover in its log that it has given up, and for which of the removed nodes.
    pub gave_up: Option<(Index, NodeName)>,
    /// The takeover that has removed it.
    pub(crate) heard: Option<Notice>,
    /// It gives way to that one.
    pub(crate) is_heeded: bool,
}

/// What a shell needs to know about its node's side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standing {
    /// What the node tells others.
    pub report: Report,
    /// What the shell keeps across boots, for [`crate::Node::recall_sides`].
    pub memory: Memory,
    /// The nodes with which the shell exchanges reports again and again: those that a takeover has removed, and all members and
    /// remote nodes while this node gives way.
    pub to_ask: Vec<Member>,
}

/// Who is at the other end of a connection, according to its certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Speaker {
    pub(crate) node: NodeName,
    pub(crate) key: String,
    pub(crate) is_member: bool,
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
