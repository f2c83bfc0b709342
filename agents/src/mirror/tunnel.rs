//! Connects the two nodes of a mirror through WireGuard. Each node publishes its public key as a node attribute.

use crate::cluster::Cluster;
use std::net::Ipv4Addr;
use transport::wireguard::{Interface, address};

/// The node attribute with the public key.
const ATTRIBUTE: &str = "#wire";

/// Returns whether this node has published its key.
pub(super) fn is_published(cluster: &Cluster) -> bool {
    cluster.attribute(ATTRIBUTE).contains_key(&*cluster.me)
}

/// Makes the interface if it is missing, publishes its key, and leads it to the other node if that has published one. It is meant to be
/// repeated while the other node does not answer. Returns the addresses of the two nodes inside the tunnel. A node that is no member has one
/// that leads nowhere.
pub(super) fn connect(cluster: &mut Cluster, other: &str) -> Result<[Ipv4Addr; 2], String> {
    let members = cluster.members()?;
    let own = members.get(&cluster.me).ok_or("this node is no member")?;
    let peer_key = cluster
        .attribute(ATTRIBUTE)
        .remove(other)
        .map(str::to_owned);
    let interface = Interface::lock(cluster.config()?)?;
    let key = interface.open(own.raft_id)?;
    if let Some((key, member)) = peer_key.zip(members.get(other)) {
        interface.lead_to(&key, member, None)?;
    }
    interface.forget_others(&members)?;
    drop(interface);
    cluster.set(ATTRIBUTE, Some(&key))?;
    Ok([own.raft_id, members.get(other).map_or(0, |it| it.raft_id)].map(address))
}
