//! A member, as the log's entries describe it.

use crate::{
    entry::Ports,
    ids::{NodeName, RaftId},
};
use serde::{Deserialize, Serialize};

/// A member's name, id and addresses.
///
/// [`MemberState`](crate::state::MemberState) was released and cannot grow. So the replicated state needs a map of its own for a field
/// that is added here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Name.
    pub node: NodeName,
    /// Raft id, never reused.
    pub raft_id: RaftId,
    /// One address per link, without a port.
    pub addresses: Vec<String>,
    /// Ports of crmd, stonithd, the join service and the supervisor.
    pub ports: Ports,
}
