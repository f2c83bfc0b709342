//! The identity of the local node: its name, its current boot, and the current run of its daemon.

use crate::message::MachineId;
use protocol::{
    ids::{Incarnation, Life, NodeName},
    member::Member,
};

/// The identity of this node when its daemon starts.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Its name.
    pub node: NodeName,
    /// The current boot of the host.
    pub life: Life,
    /// The current run of the daemon.
    pub incarnation: Incarnation,
    /// Program version, for people.
    pub version: String,
    /// This node's member entry according to its own file. The first leader of a new cluster adds itself to the empty
    /// log with it.
    pub member: Member,
    /// The machine on which it runs, if that can be told from others.
    pub machine: Option<MachineId>,
}

impl Identity {
    /// Whether this is a remote node.
    pub(crate) fn is_remote(&self) -> bool {
        cib::remote::is_id(self.member.raft_id)
    }

    /// A number that differs between boots, even if a restored disk gives them the same life number.
    pub(crate) fn boot_digest(&self) -> u32 {
        let mix = |sum: u32, byte| sum.wrapping_mul(257).wrapping_add(u32::from(byte));
        self.life.id.bytes().fold(0, mix)
    }
}
