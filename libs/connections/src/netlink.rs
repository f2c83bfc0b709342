//! Sends requests to the kernel through netlink(7), and encodes and decodes the attributes of netlink messages.

use netlink_packet_core::{
    DefaultMessage, Emitable as _, NLA_F_NESTED, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NlasIterator,
};
use rustix::net::{self, AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::{io, net::IpAddr, os::fd::OwnedFd};

pub(crate) const IPV4: u8 = AddressFamily::INET.as_raw() as u8;
pub(crate) const IPV6: u8 = AddressFamily::INET6.as_raw() as u8;
/// The kernel sends no more than this at once.
const ANSWER_BYTES: usize = 32 << 10;

/// A netlink request, as its message type, its `NLM_F_*` flags and its payload.
pub(crate) type Request = (u16, u16, Vec<u8>);

pub(crate) struct Kernel {
    socket: OwnedFd,
    buffer: Vec<u8>,
}

impl Kernel {
    pub(crate) fn open(protocol: Protocol) -> io::Result<Self> {
        let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
        let socket = net::socket_with(family, SocketType::RAW, flags, Some(protocol))?;
        let buffer = vec![0; ANSWER_BYTES];
        Ok(Self { socket, buffer })
    }

    /// Sends all requests to the kernel in one datagram, and calls `take` with the payload of each reply. Exactly one request must have the
    /// flag `NLM_F_DUMP` or `NLM_F_ACK`, because this function reads until the first end of a dump or the first acknowledgement.
    pub(crate) fn ask(
        &mut self,
        requests: impl IntoIterator<Item = Request>,
        mut take: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let mut all = Vec::new();
        for (kind, flags, body) in requests {
            let (mut header, mut bytes) = (NetlinkHeader::default(), Vec::new());
            header.flags = NLM_F_REQUEST | flags;
            let body = NetlinkPayload::InnerMessage(DefaultMessage::new(kind, body));
            let request = NetlinkMessage::new(header, body);
            request.emit(&mut bytes).map_err(io::Error::other)?;
            all.append(&mut bytes);
        }
        net::send(&self.socket, &all, SendFlags::empty())?;
        loop {
            let (length, _) = net::recv(&self.socket, &mut self.buffer[..], RecvFlags::empty())?;
            let mut rest = &self.buffer[..length];
            while !rest.is_empty() {
                let answer = NetlinkMessage::<DefaultMessage>::deserialize(rest);
                let answer = answer.map_err(io::Error::other)?;
                let length = (answer.header.length as usize).next_multiple_of(4);
                rest = rest.get(length..).unwrap_or_default();
                match answer.payload {
                    NetlinkPayload::InnerMessage(it) => take(it.payload()),
                    NetlinkPayload::Error(it) if !it.is_ack() => return Err(it.to_io()),
                    NetlinkPayload::Done(it) if it.code.is_some_and(|code| code < 0) => {
                        return Err(io::Error::from_raw_os_error(-it.code.unwrap_or(0)));
                    }
                    _ => return Ok(()),
                }
            }
        }
    }
}

pub(crate) fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { IPV4 } else { IPV6 }
}

/// Builds the payload of a netlink request to netfilter: a `struct nfgenmsg` header for the address family, followed by the encoded attributes.
pub(crate) fn build_netfilter_payload(family: u8, attributes: &[Vec<u8>]) -> Vec<u8> {
    [vec![family, 0, 0, 0], attributes.concat()].concat()
}

pub(crate) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let head = [4 + value.len() as u16, kind].map(u16::to_ne_bytes);
    let mut bytes = [head.as_flattened(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Encodes a netlink attribute that holds a 32-bit number. The number is in network byte order, as netfilter expects.
pub(crate) fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

pub(crate) fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, &attributes.concat())
}

/// Returns the payload of a nested netlink attribute, or `None` if it is missing. `path` lists the attribute types from the outermost to
/// the innermost.
pub(crate) fn find<'b>(attributes: &'b [u8], path: &[u16]) -> Option<&'b [u8]> {
    path.iter().try_fold(attributes, |within, kind| {
        let mut all = NlasIterator::new(within).ok()?;
        Some(all.find(|it| it.kind_bare() == *kind)?.value())
    })
}
