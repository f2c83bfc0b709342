//! Lists and ends the TCP connections to a virtual IP address that moves between nodes. Also makes UDP servers reply from that address,
//! and holds back the answers of a TCP server.
//!
//! The daemon on the node that has the address lists its connections, and the daemons on the other nodes keep that list in a [`Store`].
//! When the address moves to one of those nodes, its resource agent uses the list to tell the clients that their connections have ended. A
//! wrong or outdated list must never do more harm than causing a few needless packets.

mod forwarded;
mod hold;
mod netlink;
mod nftables;
mod snapshot;
mod sockets;
mod store;
mod udp;

pub use hold::Hold;
pub use snapshot::Snapshot;
pub use sockets::{Socket, check_kernel};
pub use store::Store;
pub use udp::UdpReplySourceRules;

use std::{
    collections::BTreeSet,
    fmt::{self, Write as _},
    net::IpAddr,
};

/// The most connections to one address that a list has.
pub const MOST: usize = 16_384;

/// The node attribute that says what a node's kernel lacks, if anything.
pub const LACK: &str = "systole-connections-lack";

/// A connection to some address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    /// The client's address.
    pub client: IpAddr,
    /// The server's port.
    pub port: u16,
    /// The client's port.
    pub client_port: u16,
}

impl Connection {
    /// Takes the client's address and port, and the server's port.
    #[must_use]
    pub fn new((client, client_port): (IpAddr, u16), port: u16) -> Self {
        Self {
            client,
            port,
            client_port,
        }
    }
}

/// At most [`MOST`] connections to one address.
///
/// As text, each line has a client's address, a port of the server, and that client's ports. Other releases read this form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List(BTreeSet<Connection>);

impl List {
    /// Reads a list, without the lines and ports that make no sense.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let lines = text.lines().filter_map(|line| {
            let mut words = line.split(' ');
            let (client, port) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            let client_ports = words.filter_map(|word| word.parse().ok());
            Some(client_ports.map(move |it| Connection::new((client, it), port)))
        });
        lines.flatten().collect()
    }

    /// Returns the connections.
    #[must_use]
    pub fn all(&self) -> &BTreeSet<Connection> {
        &self.0
    }
}

impl FromIterator<Connection> for List {
    fn from_iter<I: IntoIterator<Item = Connection>>(all: I) -> Self {
        Self(all.into_iter().take(MOST).collect())
    }
}

impl fmt::Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = Vec::from_iter(&self.0);
        for line in all.chunk_by(|a, b| (a.client, a.port) == (b.client, b.port)) {
            write!(f, "{} {}", line[0].client, line[0].port)?;
            line.iter()
                .try_for_each(|it| write!(f, " {}", it.client_port))?;
            f.write_char('\n')?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_as_it_was_written_and_without_nonsense() {
        let text = "192.0.2.9 80 7\n192.0.2.9 6379 40000 40002\n2001:db8::9 80 9\n";
        let list = List::read(&format!("name 80 1\n{text}192.0.2.8 80 70000\n\n"));
        assert_eq!((list.all().len(), &*list.to_string()), (4, text));
    }

    #[test]
    fn a_list_is_bounded() {
        let ports = String::from_iter((1..=u16::MAX).map(|port| format!(" {port}")));
        assert_eq!(List::read(&format!("::1 80{ports}")).all().len(), MOST);
    }
}
