//! The description of a cluster member in the log entries that add a member or change its addresses.

use crate::{
    entry::Ports,
    ids::{NodeName, RaftId},
};
use serde::{Deserialize, Serialize};

/// A cluster member's name, Raft id, addresses and ports.
///
/// A field that is added here cannot be stored in [`MemberState`](crate::state::MemberState), because changing that published type would
/// break programs that use it. Store such a field in a separate map in the replicated state.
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
