//! Reads the kernel's tables of sockets, and finds the processes that have a socket open.

use process::remains::Process;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{BufRead as _, BufReader},
    net::{IpAddr, SocketAddr},
};

/// The states of a socket in those tables.
const LISTEN: u8 = 0x0A;
const UNCONNECTED: u8 = 0x07;
const CLOSE_WAIT: u8 = 0x08;
/// A busy host has more connections than a monitor has time to read.
const MOST_CONNECTIONS: usize = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

/// A line of such a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    state: u8,
    /// What its process has yet to take: bytes, or for a TCP listener, connections.
    pub(crate) queue: u64,
    pub(crate) inode: u64,
}

impl Socket {
    /// Whether it waits for new clients.
    pub(crate) fn listens(&self) -> bool {
        [LISTEN, UNCONNECTED].contains(&self.state) && self.peer.port() == 0
    }

    /// Whether a client waits for its process, or has given up waiting.
    pub(crate) fn is_behind(&self) -> bool {
        self.queue > 0 || self.state == CLOSE_WAIT
    }

    /// Whether it may get what is sent to this address. A socket for all IPv6 addresses usually gets IPv4 too.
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
    /// The sockets that wait for clients; `None` if the kernel does not tell.
    pub(crate) fn listeners(self) -> Option<Vec<Socket>> {
        let [v4, v6] = self.tables();
        // The kernel lists TCP's listeners before its connections.
        let is_in_reach = |it: &Socket| self == Self::Udp || it.listens();
        let tables = [v4?].into_iter().chain(v6);
        let all = tables.flat_map(|table| table.take_while(is_in_reach));
        Some(all.filter(Socket::listens).collect())
    }

    /// The listeners and the connections at an address.
    pub(crate) fn sockets_at(self, address: SocketAddr) -> Vec<Socket> {
        let tables = self.tables().into_iter().flatten();
        let all = tables.flat_map(|table| table.take(MOST_CONNECTIONS));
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

/// The inodes of the sockets that a process has open.
pub(crate) fn opened_by(pid: i32) -> impl Iterator<Item = u64> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter();
    files.flatten().filter_map(|file| {
        let target = fs::read_link(file.ok()?.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?;
        inode.strip_suffix(']')?.parse().ok()
    })
}

/// The processes that have one of these sockets open. That leaves out systemd, which only keeps sockets for others.
pub(crate) fn owners(inodes: &BTreeSet<u64>) -> Vec<Process> {
    let owns = |pid: &i32| *pid != 1 && opened_by(*pid).any(|it| inodes.contains(&it));
    let pids = numbered("/proc").filter(owns);
    pids.filter_map(Process::with_id).collect()
}

/// The name of a process; empty if it has ended.
pub(crate) fn name_of(process: Process) -> String {
    let name = fs::read_to_string(format!("/proc/{}/comm", process.id()));
    name.unwrap_or_default().trim_end().to_owned()
}

/// The ids of the processes or threads in a folder of `/proc`.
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
