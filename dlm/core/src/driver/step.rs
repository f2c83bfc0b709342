//! The effects of the driver.

use super::Driver;
use protocol::lockspaces::NodeId;

/// One effect. The texts are the names of lockspaces, unless a variant says otherwise. A step may be repeated after a crash, so it succeeds
/// if what it adds is there already, if what it removes is gone, or if its lockspace is gone.
///
/// It is exhaustive because a shell that skipped an unknown step would put the shared file systems at risk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Replace the saved state in one step.
    Save(Box<Driver>),
    /// Tell the kernel this node's number and IP address.
    AddOwnAddress(NodeId, String),
    /// Tell the kernel another node's number and IP address.
    AddPeer(NodeId, String),
    /// Make the kernel forget a node's address, and close the connection.
    RemovePeer(NodeId),
    /// Do the same for all nodes, including this one.
    RemoveAllPeers,
    /// Stop granting locks.
    Stop(String),
    /// List a member for the next start.
    AddMember(String, NodeId),
    /// Take a member off that list.
    RemoveMember(String, NodeId),
    /// Remove the whole list.
    RemoveAllMembers(String),
    /// Give the lockspace the id by which all members know it.
    SetId(String, u32),
    /// Recover with the listed members, and then grant locks again.
    Start(String),
    /// Let the program go on that is waiting to join or to leave.
    Acknowledge(String),
    /// Let the join fail, for this reason.
    Refuse(String, String),
    /// Reset the machine at once without writing anything back, for this reason.
    Reset(String),
}
