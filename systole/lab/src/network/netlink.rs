//! Creates and configures network interfaces through rtnetlink(7), so that a lab boots without the program `ip`.
//!
//! Every request acts on the network namespace of the caller, and returns when the kernel has acknowledged it.

use crate::error::{LabError, While};
use netlink_packet_core::{
    DefaultMessage, DefaultNla, Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE,
    NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload,
};
use nix::{libc, net::if_::if_nametoindex};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::{io, net::Ipv4Addr};

/// The attribute that describes the other end of a pair, from `linux/veth.h`.
const VETH_INFO_PEER: u16 = 1;
/// The prefix length of all networks of a lab.
const PREFIX: u8 = 24;
const CREATE: u16 = NLM_F_CREATE | NLM_F_EXCL;
const IPV4: u8 = libc::AF_INET as u8;

/// The end of a pair of interfaces that is created in another network namespace.
pub(super) struct Peer<'a> {
    pub(super) name: &'a str,
    pub(super) mac: [u8; 6],
    /// A process in that namespace.
    pub(super) pid: u32,
}

/// Creates a bridge, which is up.
pub(super) fn add_bridge(name: &str, mac: [u8; 6]) -> Result<(), LabError> {
    let add = || {
        let kind = Body::default().text(libc::IFLA_INFO_KIND, "bridge");
        Body::link(name, true)
            .with(libc::IFLA_ADDRESS, mac)
            .with(libc::IFLA_LINKINFO, kind.bytes()?)
            .request(libc::RTM_NEWLINK, CREATE)
    };
    add().during(|| format!("create the bridge {name} (needs the kernel module 'bridge')"))
}

/// Creates a pair of interfaces. The end `name` is up and a port of `bridge`; the peer is down.
pub(super) fn add_pair(name: &str, bridge: &str, peer: &Peer<'_>) -> Result<(), LabError> {
    let add = || {
        let peer = Body::link(peer.name, false)
            .with(libc::IFLA_ADDRESS, peer.mac)
            .with(libc::IFLA_NET_NS_PID, peer.pid.to_ne_bytes());
        let data = Body::default().with(VETH_INFO_PEER, peer.bytes()?);
        let kind = Body::default()
            .text(libc::IFLA_INFO_KIND, "veth")
            .with(libc::IFLA_INFO_DATA, data.bytes()?);
        Body::link(name, true)
            .with(libc::IFLA_MASTER, index(bridge)?)
            .with(libc::IFLA_LINKINFO, kind.bytes()?)
            .request(libc::RTM_NEWLINK, CREATE)
    };
    add().during(|| format!("create the interface {name} (needs the kernel module 'veth')"))
}

/// Enables or disables an interface.
pub(super) fn set_up(name: &str, up: bool) -> Result<(), LabError> {
    let state = if up { "up" } else { "down" };
    Body::link(name, up)
        .request(libc::RTM_SETLINK, 0)
        .during(|| format!("set the interface {name} {state}"))
}

/// Removes an interface, unless it is gone already.
pub(super) fn remove(name: &str) -> Result<(), LabError> {
    match Body::link(name, false).request(libc::RTM_DELLINK, 0) {
        Err(e) if e.raw_os_error() == Some(libc::ENODEV) => Ok(()),
        other => other.during(|| format!("remove the interface {name}")),
    }
}

/// Gives an interface an address.
pub(super) fn add_address(name: &str, address: Ipv4Addr) -> Result<(), LabError> {
    let add = || {
        // `struct ifaddrmsg` has the family, the prefix length, flags, the scope and the interface.
        Body::new(&[[IPV4, PREFIX, 0, libc::RT_SCOPE_UNIVERSE], index(name)?])
            .with(libc::IFA_LOCAL, address.octets())
            .request(libc::RTM_NEWADDR, CREATE)
    };
    add().during(|| format!("add the address {address} to {name}"))
}

/// Adds a permanent entry to the neighbours of an interface.
pub(super) fn add_neighbour(name: &str, address: Ipv4Addr, mac: [u8; 6]) -> Result<(), LabError> {
    let add = || {
        // `struct ndmsg` has the family, the interface, the state, flags and a type.
        let state = libc::NUD_PERMANENT.to_ne_bytes();
        Body::new(&[[IPV4, 0, 0, 0], index(name)?, [state[0], state[1], 0, 0]])
            .with(libc::NDA_DST, address.octets())
            .with(libc::NDA_LLADDR, mac)
            .request(libc::RTM_NEWNEIGH, NLM_F_CREATE | NLM_F_REPLACE)
    };
    add().during(|| format!("add the neighbour {address} to {name}"))
}

fn index(name: &str) -> io::Result<[u8; 4]> {
    Ok(if_nametoindex(name)?.to_ne_bytes())
}

/// The content of a request or of a nested attribute: a fixed header, then attributes.
#[derive(Default)]
struct Body {
    header: Vec<u8>,
    attributes: Vec<DefaultNla>,
}

impl Body {
    fn new(header: &[[u8; 4]]) -> Self {
        Self {
            header: header.concat(),
            attributes: Vec::new(),
        }
    }

    fn link(name: &str, up: bool) -> Self {
        // `struct ifinfomsg` has the family and type, the index, the flags, and the mask of the flags to change.
        let flags = if up { libc::IFF_UP } else { 0 };
        Self::new(&[0, 0, flags, libc::IFF_UP].map(i32::to_ne_bytes)).text(libc::IFLA_IFNAME, name)
    }

    fn with(mut self, kind: u16, value: impl Into<Vec<u8>>) -> Self {
        self.attributes.push(DefaultNla::new(kind, value.into()));
        self
    }

    fn text(self, kind: u16, value: &str) -> Self {
        self.with(kind, format!("{value}\0"))
    }

    fn bytes(self) -> io::Result<Vec<u8>> {
        let mut bytes = self.header;
        self.attributes.emit(&mut bytes).map_err(io::Error::other)?;
        Ok(bytes)
    }

    fn request(self, kind: u16, flags: u16) -> io::Result<()> {
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        let payload = NetlinkPayload::InnerMessage(DefaultMessage::new(kind, self.bytes()?));
        let mut request = Vec::new();
        NetlinkMessage::new(header, payload)
            .emit(&mut request)
            .map_err(io::Error::other)?;
        let answer = NetlinkMessage::<DefaultMessage>::deserialize(exchange(&request)?);
        match answer.map_err(io::Error::other)?.payload {
            NetlinkPayload::Error(outcome) if outcome.is_ack() => Ok(()),
            NetlinkPayload::Error(outcome) => Err(outcome.to_io()),
            _ => Err(io::Error::other("the kernel sent no acknowledgement")),
        }
    }
}

/// Sends a request to the kernel and returns the answer. Each request has its own socket, so threads cannot mix up answers.
fn exchange(request: &[u8]) -> io::Result<Vec<u8>> {
    // The default protocol of this family is `NETLINK_ROUTE`.
    let socket = rustix::net::socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        None,
    )?;
    rustix::net::send(&socket, request, SendFlags::empty())?;
    let mut answer = vec![0; 4096];
    let (length, _) = rustix::net::recv(&socket, answer.as_mut_slice(), RecvFlags::empty())?;
    answer.truncate(length);
    Ok(answer)
}
