//! A machine with an empty disk that asks to take a member's place (safety.md, 43).

use protocol::ids::NodeName;

/// What is known about such a machine. It has proved that it has the cluster's `authkey`, from that member's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Successor {
    /// The member whose place it wants.
    pub node: NodeName,
    /// It is the member's own hardware, has booted since that was last heard, and has run no daemon of a cluster in this boot.
    pub is_rebooted_hardware: bool,
    /// The number of nodes in its `corosync.conf`.
    pub listed_nodes: usize,
}

impl Successor {
    /// Describes a machine that asks.
    #[must_use]
    pub fn new(node: NodeName, is_rebooted_hardware: bool, listed_nodes: usize) -> Self {
        Self {
            node,
            is_rebooted_hardware,
            listed_nodes,
        }
    }
}
