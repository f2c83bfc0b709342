//! Lists and destroys the TCP sockets of this network namespace through sock_diag(7).

use crate::Connection;
use netlink_packet_core::{
    DefaultMessage, Emitable as _, NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader,
    NetlinkMessage, NetlinkPayload,
};
use rustix::{
    io::Errno,
    net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink},
};
use std::{io, net::IpAddr, os::fd::OwnedFd};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const IPV4: u8 = AddressFamily::INET.as_raw() as u8;
const IPV6: u8 = AddressFamily::INET6.as_raw() as u8;
const TCP: u8 = 6;
/// The states in which the other end may not know of an end: ESTABLISHED, SYN_RECV, FIN_WAIT1 and CLOSE_WAIT.
const OPEN: u32 = 1 << 1 | 1 << 3 | 1 << 4 | 1 << 8;
/// The kernel sends no more than this at once.
const ANSWER_BYTES: usize = 32 << 10;

/// `struct inet_diag_sockid`: both ports, both addresses, the interface and a cookie. Without the cookie, a request for a connection
/// that has just ended would hit the socket that listens on its port.
type Id = [u8; 48];

/// The local end of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Socket {
    family: u8,
    id: Id,
}

impl Socket {
    /// Returns the open connections of these local addresses, except those with one of the `spared` ports at either end.
    ///
    /// # Errors
    /// The kernel cannot list sockets.
    pub fn of(addresses: &[IpAddr], spared: &[u16]) -> io::Result<Vec<Self>> {
        let (mut kernel, mut found) = (Kernel::open()?, Vec::new());
        // A socket for IPv6 can have a connection of IPv4 too.
        for family in [IPV4, IPV6] {
            let any = Self::any(family);
            let listed = kernel.ask(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, any, |answer| {
                // `struct inet_diag_msg` has the id after four bytes.
                let id = answer.get(4..).and_then(<[u8]>::first_chunk);
                found.extend(id.map(|id| Self { family, id: *id }).filter(|it| {
                    let is_spared = [0, 2].iter().any(|at| spared.contains(&it.port(*at)));
                    addresses.contains(&it.address()) && !is_spared
                }));
            });
            if family == IPV4 || addresses.iter().any(IpAddr::is_ipv6) {
                listed?;
            }
        }
        Ok(found)
    }

    /// Returns its local address.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        self.ip(4)
    }

    /// Returns its connection.
    #[must_use]
    pub fn connection(&self) -> Connection {
        Connection::new((self.ip(20), self.port(2)), self.port(0))
    }

    /// Ends these sockets. Their owners get an error, and the other ends a reset if the local address still exists.
    ///
    /// # Errors
    /// The kernel cannot do that, or does not allow it.
    pub fn destroy(all: &[Self]) -> io::Result<()> {
        let mut kernel = Kernel::open()?;
        for socket in all {
            let answer = kernel.ask(SOCK_DESTROY, NLM_F_ACK, *socket, |_| {});
            // Otherwise it has ended by itself.
            let errno = answer.as_ref().err().and_then(Errno::from_io_error);
            if !matches!(errno, Some(Errno::NOENT | Errno::STALE)) {
                answer?;
            }
        }
        Ok(())
    }

    /// As a request for a single socket, this finds none, because none has the port 0.
    fn any(family: u8) -> Self {
        let id = [0; size_of::<Id>()];
        Self { family, id }
    }

    fn port(&self, at: usize) -> u16 {
        u16::from_be_bytes([self.id[at], self.id[at + 1]])
    }

    fn ip(&self, at: usize) -> IpAddr {
        let byte = |offset: usize| self.id[at + offset];
        match self.family {
            IPV4 => IpAddr::from(std::array::from_fn::<u8, 4, _>(byte)),
            _ => IpAddr::from(std::array::from_fn::<u8, 16, _>(byte)).to_canonical(),
        }
    }
}

/// Finds out whether this process can list and end connections.
///
/// # Errors
/// What the kernel lacks, in words.
pub fn check_kernel() -> Result<(), String> {
    Socket::of(&[], &[])
        .map_err(|error| format!("cannot list connections (CONFIG_INET_TCP_DIAG): {error}"))?;
    Socket::destroy(&[Socket::any(IPV4)])
        .map_err(|error| format!("cannot end connections (CONFIG_INET_DIAG_DESTROY): {error}"))?;
    let (raw, flags) = (SocketType::RAW, SocketFlags::CLOEXEC);
    net::socket_with(AddressFamily::INET, raw, flags, Some(net::ipproto::RAW))
        .map(drop)
        .map_err(|error| format!("cannot send raw packets (CAP_NET_RAW): {error}"))
}

struct Kernel {
    socket: OwnedFd,
    buffer: Vec<u8>,
}

impl Kernel {
    fn open() -> io::Result<Self> {
        let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
        let socket = net::socket_with(family, SocketType::RAW, flags, Some(netlink::SOCK_DIAG))?;
        let buffer = vec![0; ANSWER_BYTES];
        Ok(Self { socket, buffer })
    }

    /// Sends a `struct inet_diag_req_v2`, and passes each answer to `take`.
    fn ask(
        &mut self,
        kind: u16,
        flags: u16,
        about: Socket,
        mut take: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let head = [[about.family, TCP, 0, 0], OPEN.to_ne_bytes()];
        let body = DefaultMessage::new(kind, [head.as_flattened(), &about.id].concat());
        let (mut header, mut bytes) = (NetlinkHeader::default(), Vec::new());
        header.flags = NLM_F_REQUEST | flags;
        let request = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(body));
        request.emit(&mut bytes).map_err(io::Error::other)?;
        net::send(&self.socket, &bytes, SendFlags::empty())?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_the_connections_of_an_address_are_listed_and_none_with_a_spared_port() {
        let server = TcpListener::bind("127.0.0.77:0").unwrap();
        let place = server.local_addr().unwrap();
        let client = TcpStream::connect(place).unwrap();
        let (_accepted, from) = server.accept().unwrap();
        let listed = |spared: &[u16]| {
            let all = Socket::of(&[place.ip()], spared).unwrap();
            Vec::from_iter(all.iter().map(Socket::connection))
        };
        assert_eq!(client.local_addr().unwrap(), from);
        let expected = Connection::new((from.ip(), from.port()), place.port());
        assert_eq!(listed(&[]), [expected]);
        assert_eq!([listed(&[place.port()]), listed(&[from.port()])], [[], []]);
    }
}
