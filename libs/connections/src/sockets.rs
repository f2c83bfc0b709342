//! Lists and destroys the TCP sockets of this network namespace through sock_diag(7).

use crate::{
    Connection,
    netlink::{IPV4, IPV6, Kernel, Request},
};
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use rustix::{
    io::Errno,
    net::{self, AddressFamily, SocketFlags, SocketType, netlink::SOCK_DIAG},
};
use std::{
    io,
    net::{IpAddr, SocketAddrV4},
};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const TCP: u8 = 6;
/// The states in which the other end may not know of an end: ESTABLISHED, SYN_RECV, FIN_WAIT1 and CLOSE_WAIT.
const OPEN: u32 = 1 << 1 | 1 << 3 | 1 << 4 | 1 << 8;
/// The states in which a socket may have data to send: those, LAST_ACK and CLOSING.
const SENDING: u32 = OPEN | 1 << 9 | 1 << 11;
const FIN_WAIT1: u8 = 4;

/// `struct inet_diag_sockid`: both ports, both addresses, the interface and a cookie. Without the cookie, a request for a connection
/// that has just ended would hit the socket that listens on its port.
type Id = [u8; 48];

/// The local end of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Socket {
    family: u8,
    state: u8,
    id: Id,
}

impl Socket {
    /// Returns the open connections of these local addresses, except those with one of the `spared` ports at either end.
    ///
    /// # Errors
    /// The kernel cannot list sockets.
    pub fn of(addresses: &[IpAddr], spared: &[u16]) -> io::Result<Vec<Self>> {
        let mut all = Self::list_with_local_or_remote_address(addresses, spared)?;
        all.retain(|it| addresses.contains(&it.address()));
        Ok(all)
    }

    /// Returns the open TCP sockets whose local or remote address is one of `addresses`. Sockets with one of the `spared` ports at either
    /// end are left out.
    pub(crate) fn list_with_local_or_remote_address(
        addresses: &[IpAddr],
        spared: &[u16],
    ) -> io::Result<Vec<Self>> {
        Self::list(OPEN, addresses.iter().any(IpAddr::is_ipv6), |it| {
            let is_spared = [0, 2].iter().any(|at| spared.contains(&it.port(*at)));
            [4, 20].iter().any(|at| addresses.contains(&it.ip(*at))) && !is_spared
        })
    }

    /// Returns the sockets with this local port that may still send data.
    pub(crate) fn sending_from(port: u16) -> io::Result<Vec<Self>> {
        Self::list(SENDING, false, |it| it.port(0) == port)
    }

    /// Returns the user whose process has the end `local` of a connection to `peer`.
    ///
    /// # Errors
    /// No process has that socket open, or the kernel cannot list sockets.
    pub fn user_of(local: SocketAddrV4, peer: SocketAddrV4) -> io::Result<u32> {
        let mut socket = Self::any(IPV4);
        socket.id[..2].copy_from_slice(&local.port().to_be_bytes());
        socket.id[2..4].copy_from_slice(&peer.port().to_be_bytes());
        socket.id[4..8].copy_from_slice(&local.ip().octets());
        socket.id[20..24].copy_from_slice(&peer.ip().octets());
        // This cookie matches every socket.
        socket.id[40..].fill(0xff);
        let mut user = None;
        Kernel::open(SOCK_DIAG)?.ask(
            [socket.request(SOCK_DIAG_BY_FAMILY, NLM_F_ACK, OPEN)],
            |answer| {
                let field = |at| Some(u32::from_ne_bytes(*answer.get(at..)?.first_chunk()?));
                let (uid, inode) = (field(64), field(68));
                // The kernel answers with a listening socket if it has no such connection, and names root for a closed one.
                let is_connected = Self::read(answer).is_some_and(|it| it.port(2) == peer.port());
                user = uid.filter(|_| is_connected && inode != Some(0));
            },
        )?;
        user.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn list(
        states: u32,
        needs_ipv6: bool,
        is_meant: impl Fn(&Self) -> bool,
    ) -> io::Result<Vec<Self>> {
        let (mut kernel, mut found) = (Kernel::open(SOCK_DIAG)?, Vec::new());
        // A socket for IPv6 can have a connection of IPv4 too.
        for family in [IPV4, IPV6] {
            let request = Self::any(family).request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, states);
            let listed = kernel.ask([request], |answer| {
                found.extend(Self::read(answer).filter(&is_meant))
            });
            if family == IPV4 || needs_ipv6 {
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

    /// Returns the socket's connection, treating the local end as the client and the remote end as the server.
    pub(crate) fn connection_with_local_end_as_client(&self) -> Connection {
        Connection::new((self.address(), self.port(0)), self.port(2))
    }

    /// Returns whether the local process has closed the socket, and the peer has not yet acknowledged the FIN (the state `FIN_WAIT1`).
    pub(crate) fn is_in_fin_wait1(&self) -> bool {
        self.state == FIN_WAIT1
    }

    /// Ends these sockets. Their owners get an error, and the other ends a reset if the local address still exists.
    ///
    /// # Errors
    /// The kernel cannot do that, or does not allow it.
    pub fn destroy(all: &[Self]) -> io::Result<()> {
        let mut kernel = Kernel::open(SOCK_DIAG)?;
        for socket in all {
            let answer = kernel.ask([socket.request(SOCK_DESTROY, NLM_F_ACK, OPEN)], |_| {});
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
        Self {
            family,
            state: 0,
            id,
        }
    }

    /// Parses one socket from the kernel's `sock_diag` reply, which is a `struct inet_diag_msg`. Returns `None` if the reply is too short.
    fn read(answer: &[u8]) -> Option<Self> {
        let (&[family, state, ..], rest) = answer.split_first_chunk::<4>()?;
        let id = *rest.first_chunk()?;
        Some(Self { family, state, id })
    }

    /// Builds a `sock_diag` netlink request about this socket, with the message type `kind`. Its payload is a `struct inet_diag_req_v2`.
    fn request(&self, kind: u16, flags: u16, states: u32) -> Request {
        let head = [[self.family, TCP, 0, 0], states.to_ne_bytes()];
        (kind, flags, [head.as_flattened(), &self.id].concat())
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_user_of_a_connection_is_known_while_its_socket_is_open() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let [from, to] = [client.local_addr(), client.peer_addr()]
            .map(|it| it.unwrap().to_string().parse().unwrap());
        assert_eq!(
            Socket::user_of(from, to).unwrap(),
            rustix::process::geteuid().as_raw()
        );
        drop(client);
        assert!(Socket::user_of(from, to).is_err());
    }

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
