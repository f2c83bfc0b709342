//! Connects this node to another through the kernel's WireGuard, for traffic that the kernel sends by itself.
//!
//! The private key exists only in the kernel, and is new after each boot. A node publishes its public key as a node attribute, so the keys
//! travel through the cluster's own connections. Each node has an address that exists only inside the tunnel. What is sent between those
//! addresses is therefore encrypted, or is not sent.

use crate::{cluster::Cluster, programs::run};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    net::{Ipv4Addr, SocketAddr},
    path::Path,
};
use transport::members::Member;

/// The UDP port of every node.
pub const PORT: u16 = 5565;
/// The name of the network interface.
pub const INTERFACE: &str = "systole0";
/// The node attribute with the public key.
const ATTRIBUTE: &str = "#wire";
/// The packets then fit into the networks that hosting providers build from tunnels of their own.
const MTU: &str = "1320";
/// How long one of a node's addresses is tried before the next.
const TURN_S: u64 = 10;
const LIMIT_S: u64 = 20;

/// Returns a member's address inside the tunnel. The range is link-local, and is none that a cloud uses for its own services.
fn address(raft_id: u64) -> Ipv4Addr {
    let [.., high, low] = (raft_id % 2048).to_be_bytes();
    Ipv4Addr::new(169, 254, 56 + high, low)
}

/// Returns whether this node has published its key.
pub(crate) fn is_published(cluster: &Cluster) -> bool {
    cluster.attribute(ATTRIBUTE).contains_key(&*cluster.me)
}

/// Makes the interface if it is missing, publishes its key, and leads it to the other node if that has published one. It is meant to be
/// repeated while the other node does not answer, and then tries that node's addresses in turn. Returns the addresses of the two nodes
/// inside the tunnel. A node that is no member has one that leads nowhere.
pub(crate) fn connect(
    cluster: &mut Cluster,
    scratch_dir: &Path,
    other: &str,
) -> Result<[Ipv4Addr; 2], String> {
    let members = cluster.members()?;
    let own = members.get(&cluster.me).ok_or("this node is no member")?;
    let locked = fs::create_dir_all(scratch_dir)
        .and_then(|()| File::create(scratch_dir.join("wire.lock")))
        .and_then(|it| it.lock().map(|()| it));
    let _lock = locked.map_err(|error| format!("cannot lock the tunnel: {error}"))?;
    let key = open(own)?;
    cluster.set(ATTRIBUTE, Some(&key))?;
    let peer = cluster
        .attribute(ATTRIBUTE)
        .remove(other)
        .zip(members.get(other));
    peer.iter()
        .try_for_each(|(key, member)| lead_to(key, member))?;
    forget_others(&members)?;
    Ok([own.raft_id, members.get(other).map_or(0, |it| it.raft_id)].map(address))
}

/// Removes the keys of nodes that are no longer members, and those whose address a newer key has taken.
fn forget_others(members: &BTreeMap<String, Member>) -> Result<(), String> {
    let is_of_member = |inside: &str| {
        members
            .values()
            .any(|it| inside == format!("{}/32", address(it.raft_id)))
    };
    let peers = run(&["wg", "show", INTERFACE, "allowed-ips"], LIMIT_S)?;
    let mut former = peers
        .lines()
        .filter_map(|it| it.split_once('\t'))
        .filter(|(_, inside)| !is_of_member(inside));
    former.try_for_each(|(key, _)| {
        run(&["wg", "set", INTERFACE, "peer", key, "remove"], LIMIT_S).map(drop)
    })
}

/// Returns the public key.
fn open(own: &Member) -> Result<String, String> {
    let public_key = || run(&["wg", "show", INTERFACE, "public-key"], LIMIT_S);
    let known = public_key().ok().filter(|key| key.trim().ends_with('='));
    let script = format!(
        "ip link show {INTERFACE} || ip link add {INTERFACE} mtu {MTU} type wireguard
         ip address replace {}/32 dev {INTERFACE} scope link
         wg set {INTERFACE} listen-port {PORT}
         ip link set {INTERFACE} up
         wg genkey | wg set {INTERFACE} private-key /dev/stdin",
        address(own.raft_id)
    );
    let key = known.map_or_else(
        || run(&["sh", "-ec", &script], LIMIT_S).and_then(|_| public_key()),
        Ok,
    );
    Ok(key?.trim().to_owned())
}

fn lead_to(key: &str, other: &Member) -> Result<(), String> {
    let turn = usize::try_from(client::time::now_s().unsigned_abs() / TURN_S).unwrap_or_default();
    let host = other.addresses.get(turn % other.addresses.len().max(1));
    let endpoint = SocketAddr::new(*host.ok_or("the other node has no address")?, PORT).to_string();
    let inside = format!("{}/32", address(other.raft_id));
    run(
        &[
            "wg",
            "set",
            INTERFACE,
            "peer",
            key,
            "endpoint",
            &endpoint,
            "allowed-ips",
            &inside,
        ],
        LIMIT_S,
    )?;
    run(
        &["ip", "route", "replace", &inside, "dev", INTERFACE],
        LIMIT_S,
    )
    .map(drop)
}
