//! Reads the kernel's socket tables (`/proc/net/tcp`, `/proc/net/udp` and their IPv6 versions), and finds the processes that have a given
//! socket open.

use process::remains::Process;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{BufRead as _, BufReader},
    net::{IpAddr, SocketAddr},
};

/// Values of the state column in `/proc/net/tcp` and `/proc/net/udp`. An unconnected UDP socket has the kernel's state `TCP_CLOSE` (7).
const STATE_TCP_LISTEN: u8 = 0x0A;
const STATE_UDP_UNCONNECTED: u8 = 0x07;
const STATE_TCP_CLOSE_WAIT: u8 = 0x08;
/// The maximum number of rows that are read from one socket table in `/proc/net`. A busy host has more connections than a monitor has time to read.
const MAX_SOCKET_TABLE_ROWS: usize = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

/// One socket, as described by a row of `/proc/net/tcp`, `/proc/net/udp` or their IPv6 versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    state: u8,
    /// The size of the receive queue: the bytes that the owning process has not read yet. For a listening TCP socket, it is the number of
    /// connections that have not been accepted yet.
    pub(crate) queue: u64,
    pub(crate) inode: u64,
}

impl Socket {
    /// Returns whether this socket waits for new clients: it is a listening TCP socket or an unconnected UDP socket.
    pub(crate) fn listens(&self) -> bool {
        [STATE_TCP_LISTEN, STATE_UDP_UNCONNECTED].contains(&self.state) && self.peer.port() == 0
    }

    /// Returns whether the owning process has left work undone on this socket: the receive queue is not empty, or the client has closed the
    /// connection and the process has not closed its own end.
    pub(crate) fn is_behind(&self) -> bool {
        self.queue > 0 || self.state == STATE_TCP_CLOSE_WAIT
    }

    /// Returns whether this socket can receive packets that are sent to `address`. A socket that is bound to `::` is assumed to receive
    /// IPv4 too, as it usually does.
    pub(crate) fn serves(&self, address: SocketAddr) -> bool {
        let own = self.local.ip().to_canonical();
        let has_all = own.is_unspecified() && (own.is_ipv6() || address.is_ipv4());
        self.local.port() == address.port() && (has_all || own == address.ip())
    }

    fn parse(line: &str) -> Option<Self> {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, local, peer, state, queues, _, _, _, _, inode, ..] = fields[..] else {
            return None;
        };
        Some(Self {
            local: address(local)?,
            peer: address(peer)?,
            state: u8::from_str_radix(state, 16).ok()?,
            queue: u64::from_str_radix(queues.split_once(':')?.1, 16).ok()?,
            inode: inode.parse().ok()?,
        })
    }
}

impl Protocol {
    /// Returns all sockets of this protocol that wait for new clients, or `None` if the IPv4 table in `/proc/net` cannot be read.
    pub(crate) fn listeners(self) -> Option<Vec<Socket>> {
        let [v4, v6] = self.tables();
        // The kernel lists all listening TCP sockets before the connections, so reading can stop at the first connection. The UDP table has
        // no such order, and must be read to its end.
        let is_in_reach = |it: &Socket| self == Self::Udp || it.listens();
        let tables = [v4?].into_iter().chain(v6);
        let all = tables.flat_map(|table| table.take_while(is_in_reach));
        Some(all.filter(Socket::listens).collect())
    }

    /// Returns the listening and the connected sockets of this protocol whose local end matches `address`. On a very busy host the result
    /// may be incomplete, because only the first `MAX_SOCKET_TABLE_ROWS` rows of each table are read.
    pub(crate) fn sockets_with_local_address(self, address: SocketAddr) -> Vec<Socket> {
        let tables = self.tables().into_iter().flatten();
        let all = tables.flat_map(|table| table.take(MAX_SOCKET_TABLE_ROWS));
        all.filter(|it| it.serves(address)).collect()
    }

    fn tables(self) -> [Option<impl Iterator<Item = Socket>>; 2] {
        let names = match self {
            Self::Tcp => ["tcp", "tcp6"],
            Self::Udp => ["udp", "udp6"],
        };
        names.map(|name| {
            let table = BufReader::new(File::open(format!("/proc/net/{name}")).ok()?);
            let lines = table.lines().map_while(Result::ok);
            Some(lines.filter_map(|line| Socket::parse(&line)))
        })
    }
}

/// Returns the inodes of the sockets that the process `pid` has open.
pub(crate) fn opened_by(pid: i32) -> impl Iterator<Item = u64> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter();
    files.flatten().filter_map(|file| {
        let target = fs::read_link(file.ok()?.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?;
        inode.strip_suffix(']')?.parse().ok()
    })
}

/// Returns the processes that have a socket with one of these inodes open. PID 1 is left out, because systemd holds sockets only on behalf
/// of socket-activated services.
pub(crate) fn owners(inodes: &BTreeSet<u64>) -> Vec<Process> {
    let owns = |pid: &i32| *pid != 1 && opened_by(*pid).any(|it| inodes.contains(&it));
    let pids = numbered("/proc").filter(owns);
    pids.filter_map(Process::with_id).collect()
}

/// Returns the name of a process from `/proc/PID/comm`, or an empty string if the process has exited.
pub(crate) fn name_of(process: Process) -> String {
    let name = fs::read_to_string(format!("/proc/{}/comm", process.id()));
    name.unwrap_or_default().trim_end().to_owned()
}

/// Returns the numeric entries of a directory: the process ids in `/proc`, or the thread ids in `/proc/PID/task`.
pub(crate) fn numbered(folder: &str) -> impl Iterator<Item = i32> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

fn address(text: &str) -> Option<SocketAddr> {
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
