//! What identifies a member of the cluster, and where it is reached.

use crate::ids::{NodeName, RaftId};
use serde::{Deserialize, Serialize};

/// A cluster member's name, Raft id, addresses and ports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

impl Member {
    /// Its addresses, and its ports unless they are the usual ones, for people.
    pub fn place(&self) -> String {
        let (addresses, ports) = (self.addresses.join(", "), self.ports);
        match ports == Ports::default() {
            true => addresses,
            false => format!(
                "{addresses} (ports {}, {}, {}, {})",
                ports.crmd, ports.stonithd, ports.join, ports.witness
            ),
        }
    }
}

/// TCP ports of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports {
    /// crmd, mutual TLS.
    pub crmd: u16,
    /// stonithd, mutual TLS.
    pub stonithd: u16,
    /// Joining nodes.
    pub join: u16,
    /// The supervisor's witness port.
    pub witness: u16,
}

impl Default for Ports {
    fn default() -> Self {
        Self {
            crmd: 5560,
            stonithd: 5561,
            join: 5562,
            witness: 5563,
        }
    }
}

/// The keys by which a member is recognised: SHA-256 of public keys, hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// The key that it uses.
    pub key: String,
    /// During a renewal: first its next key, then its previous one.
    pub other: Option<String>,
    /// How often its key has been renewed.
    pub generation: u64,
}
