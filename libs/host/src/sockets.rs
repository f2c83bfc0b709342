//! Reads the kernel's tables of TCP and UDP sockets, and finds the processes that have a socket open.
//!
//! A busy host has more connections than a monitor has time to read, so the tables are read row by row, and only as far as needed.

use crate::proc::{self, Entry};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufRead as _, BufReader},
    net::{IpAddr, SocketAddr},
};

/// The start of Linux's default range of ephemeral ports. A UDP socket on such a port probably belongs to a client, although in the
/// table it looks like a server's socket.
pub const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// The most rows of one table that [`Protocol::sockets_with_local_address`] reads.
const MOST_ROWS: usize = 20_000;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// The state of a socket, in the words of TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It is connected.
    Established,
    /// It waits for the answer to its request for a connection.
    SynSent,
    /// It has no connection. This is the state of a UDP server's socket.
    Close,
    /// The peer has closed the connection, and the owner of this socket has not.
    CloseWait,
    /// It accepts connections.
    Listen,
    /// It is at another step of opening or closing a connection.
    Other,
}

/// One row of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    /// Its own address.
    pub local: SocketAddr,
    /// The address of its peer, which is unspecified if it has none.
    pub peer: SocketAddr,
    /// Its state.
    pub state: State,
    /// The bytes that its owner has not read yet. For a listening TCP socket, the connections that have not been accepted yet.
    pub queue: u64,
    /// How often the oldest unacknowledged segment has been sent again.
    pub retransmissions: u32,
    /// The number by which [`Entry::sockets`] names it. It is 0 if no process has the socket open.
    pub inode: u64,
}

impl Protocol {
    /// Returns the sockets that wait for new clients, or `None` if the table for IPv4 cannot be read.
    #[must_use]
    pub fn listeners(self) -> Option<Vec<Socket>> {
        self.listeners_seen_by(&Entry::own())
    }

    /// As [`Self::listeners`], in the network namespace of a process.
    #[must_use]
    pub fn listeners_seen_by(self, process: &Entry) -> Option<Vec<Socket>> {
        let [v4, v6] = self.tables(process);
        // The kernel lists all listening TCP sockets before the connections. The table for UDP has no such order.
        let is_in_reach = |it: &Socket| self == Self::Udp || it.listens();
        let tables = [v4.ok()?].into_iter().chain(v6);
        let all = tables.flat_map(|table| table.take_while(is_in_reach));
        Some(all.filter(Socket::listens).collect())
    }

    /// Returns the listening and the connected sockets that serve `address`. On a very busy host some may be missing, because only the
    /// first 20,000 rows of each table are read.
    #[must_use]
    pub fn sockets_with_local_address(self, address: SocketAddr) -> Vec<Socket> {
        let tables = self.tables(&Entry::own()).into_iter().flatten();
        let all = tables.flat_map(|table| table.take(MOST_ROWS));
        all.filter(|it| it.serves(address)).collect()
    }

    /// Lists all sockets, of both families of addresses.
    pub fn sockets(self) -> impl Iterator<Item = Socket> {
        self.tables(&Entry::own()).into_iter().flatten().flatten()
    }

    /// Lists all sockets of the family that `address` belongs to.
    ///
    /// # Errors
    /// The table cannot be opened. A kernel without IPv6 has no table for it.
    pub fn sockets_of_family(self, address: IpAddr) -> io::Result<impl Iterator<Item = Socket>> {
        self.table(&Entry::own(), address.is_ipv6())
    }

    fn tables(self, process: &Entry) -> [io::Result<impl Iterator<Item = Socket> + use<>>; 2] {
        [false, true].map(|is_v6| self.table(process, is_v6))
    }

    fn table(
        self,
        process: &Entry,
        is_v6: bool,
    ) -> io::Result<impl Iterator<Item = Socket> + use<>> {
        let name = match (self, is_v6) {
            (Self::Tcp, false) => "net/tcp",
            (Self::Tcp, true) => "net/tcp6",
            (Self::Udp, false) => "net/udp",
            (Self::Udp, true) => "net/udp6",
        };
        let rows = BufReader::new(File::open(process.folder().join(name))?).lines();
        Ok(rows
            .map_while(Result::ok)
            .filter_map(|it| Socket::parse(&it)))
    }
}

impl Socket {
    /// Returns whether it waits for new clients: it is a listening TCP socket or an unconnected UDP socket.
    #[must_use]
    pub fn listens(&self) -> bool {
        matches!(self.state, State::Listen | State::Close) && self.peer.port() == 0
    }

    /// Returns whether its owner has left work undone: the receive queue is not empty, or the client has closed the connection and the
    /// owner has not closed its own end.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.queue > 0 || self.state == State::CloseWait
    }

    /// Returns whether it can receive packets that are sent to `address`. A socket that is bound to `::` is assumed to receive IPv4 too,
    /// as it usually does.
    #[must_use]
    pub fn serves(&self, address: SocketAddr) -> bool {
        let own = self.local.ip().to_canonical();
        let has_all = own.is_unspecified() && (own.is_ipv6() || address.is_ipv4());
        self.local.port() == address.port() && (has_all || own == address.ip())
    }

    /// Parses a row of a table. The heading gives `None`.
    #[must_use]
    pub fn parse(row: &str) -> Option<Self> {
        let fields = Vec::from_iter(row.split_whitespace());
        let [_, local, peer, state, queues, _, repeats, _, _, inode, ..] = fields[..] else {
            return None;
        };
        Some(Self {
            local: parse_address(local)?,
            peer: parse_address(peer)?,
            state: match state {
                "01" => State::Established,
                "02" => State::SynSent,
                "07" => State::Close,
                "08" => State::CloseWait,
                "0A" => State::Listen,
                _ => State::Other,
            },
            queue: u64::from_str_radix(queues.split_once(':')?.1, 16).ok()?,
            retransmissions: u32::from_str_radix(repeats, 16).ok()?,
            inode: inode.parse().ok()?,
        })
    }
}

/// Lists the processes that have a socket with one of these inodes open. The first process is left out, because systemd holds sockets
/// only on behalf of the services that they activate.
pub fn owners(inodes: &BTreeSet<u64>) -> impl Iterator<Item = Entry> {
    proc::all().filter(|it| it.pid() != 1 && it.sockets().any(|inode| inodes.contains(&inode)))
}

/// Returns how many UDP datagrams all programs on this host have read, over IPv4 and IPv6 together.
#[must_use]
pub fn udp_datagrams_read() -> u64 {
    let counts = [("net/snmp", "Udp:"), ("net/snmp6", "Udp6InDatagrams")].map(|(file, start)| {
        let text = Entry::own().text(file)?;
        let mut rows = text.lines().filter_map(|line| line.strip_prefix(start));
        rows.find_map(|row| row.split_whitespace().next()?.parse::<u64>().ok())
    });
    counts.into_iter().flatten().sum()
}

/// Parses `ADDRESS:PORT` in the notation of the tables, which print each four bytes of an address as one number of this machine.
#[must_use]
pub fn parse_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(&*bytes) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

/// Writes an address as [`parse_address`] reads it.
#[must_use]
pub fn format_address(address: SocketAddr) -> String {
    let ip = address.ip();
    let bytes = match ip {
        IpAddr::V4(v4) => v4.octets().to_vec(),
        IpAddr::V6(v6) => v6.octets().to_vec(),
    };
    let words = bytes.as_chunks().0.iter();
    let digits = String::from_iter(words.map(|it| format!("{:08X}", u32::from_ne_bytes(*it))));
    format!("{digits}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream, UdpSocket};

    #[test]
    fn a_listener_is_found_with_its_owner_and_its_waiting_client() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let client = TcpStream::connect(address).unwrap();
        let listeners = Protocol::Tcp.listeners().unwrap();
        let listener = listeners.iter().find(|it| it.local == address).unwrap();
        assert!(listener.is_behind() && listener.serves(address));
        assert!(owners(&[listener.inode].into()).any(|it| it.pid() == Entry::own().pid()));
        let all = Protocol::Tcp.sockets_with_local_address(address);
        let connection = all.iter().find(|it| !it.listens()).unwrap();
        assert_eq!(connection.peer, client.local_addr().unwrap());
        assert_eq!(connection.state, State::Established);
    }

    #[test]
    fn only_an_unconnected_udp_socket_listens() {
        let [server, client] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        client.connect(server.local_addr().unwrap()).unwrap();
        let listeners = Protocol::Udp.listeners().unwrap();
        let listens = |socket: &UdpSocket| {
            let address = socket.local_addr().unwrap();
            listeners.iter().any(|it| it.local == address)
        };
        assert!(listens(&server) && !listens(&client));
        let before = udp_datagrams_read();
        client.send(b"x").unwrap();
        server.recv(&mut [0]).unwrap();
        assert!(udp_datagrams_read() > before);
    }

    #[test]
    fn addresses_are_read_and_written_in_the_notation_of_the_tables() {
        for (text, address) in [
            ("010200C0:0050", "192.0.2.1:80"),
            (
                "B80D0120000000000000000001000000:A007",
                "[2001:db8::1]:40967",
            ),
        ] {
            assert_eq!(parse_address(text), address.parse().ok());
            assert_eq!(format_address(address.parse().unwrap()), text);
        }
        assert_eq!(parse_address("0102:0050"), None);
    }
}
