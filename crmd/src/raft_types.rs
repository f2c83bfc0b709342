//! The types used with openraft. Leader ids follow standard Raft (`leader_id_std`): at most one leader per
//! term, so the term alone tells which coordinator is the newer one (safety.md, 7).

use crmd_core::entry::Entry as FactEntry;
use openraft::{impls::leader_id_std, type_config::alias};
use protocol::{
    ids::RaftId,
    member::{Member, Ports},
};
use serde::{Deserialize, Serialize};
use std::fmt;

openraft::declare_raft_types!(
    /// The types that openraft is configured with.
    pub(crate) TypeConfig:
        D = Fact,
        R = (),
        NodeId = RaftId,
        Node = PeerNode,
        LeaderId = leader_id_std::LeaderId<Self::Term, Self::NodeId>,
);

/// The leader that does not exist. Raft ids are given from 1 upwards and never reach this one.
pub(crate) const NOBODY: RaftId = RaftId::MAX;

/// A log entry's content, wrapped because openraft requires `Display`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Fact(pub FactEntry);

/// Only the kind: openraft logs entries, and a change may hold passwords.
impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = format!("{:?}", self.0);
        f.write_str(whole.split([' ', '(']).next().unwrap_or_default())
    }
}

/// How to reach a member. The copy in the Raft membership is never updated: it serves only for a member that the applied
/// log does not have yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerNode {
    /// Its name, as in its certificate.
    pub(crate) node: String,
    /// One address per link, without port.
    pub(crate) addresses: Vec<String>,
    /// Its ports.
    pub(crate) ports: Ports,
}

impl From<&Member> for PeerNode {
    fn from(member: &Member) -> Self {
        Self {
            node: member.node.to_string(),
            addresses: member.addresses.clone(),
            ports: member.ports,
        }
    }
}

/// An entry of the log.
pub(crate) type LogEntry = alias::EntryOf<TypeConfig>;
/// Position in the log.
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
/// A vote.
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
/// Raft's voters and learners.
pub(crate) type Membership = openraft::Membership<RaftId, PeerNode>;
/// Raft's members, with the log position where they were set.
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// The log position and members that a snapshot covers.
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot; its bytes come from [`crmd_core::Node::snapshot`].
pub(crate) type Snapshot = alias::SnapshotOf<TypeConfig, Vec<u8>>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_logged_without_its_content() {
        let patch = r#"<nvpair name="password" value="hunter2"/>"#.to_owned();
        let change = FactEntry::Cib {
            requests: Vec::new(),
            patch,
            digest: String::new(),
            records: Vec::new(),
            origin: String::new(),
        };
        assert_eq!(Fact(change).to_string(), "Cib");
    }
}
