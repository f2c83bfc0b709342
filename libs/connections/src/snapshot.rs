//! All that this node's kernel has of the connections to some addresses, at one moment.

use crate::{Connection, Socket, forwarded::Forwarded};
use std::{collections::BTreeSet, io, net::IpAddr};

/// The connections that end on this node, and those that it forwards to a container or another host.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    served: Vec<Socket>,
    forwarded: Vec<Forwarded>,
    /// The sockets of the clients that run on this node.
    of_clients: Vec<Socket>,
}

impl Snapshot {
    /// Lists the open connections to these addresses, except those with one of the `spared` ports at either end.
    ///
    /// # Errors
    /// The kernel cannot list sockets.
    pub fn of(addresses: &[IpAddr], spared: &[u16]) -> io::Result<Self> {
        let (sockets, mut snapshot) = (Socket::at_either_end(addresses, spared)?, Self::default());
        for socket in sockets {
            if addresses.contains(&socket.address()) {
                snapshot.served.push(socket);
            }
            if addresses.contains(&socket.connection().client) {
                snapshot.of_clients.push(socket);
            }
        }
        // A kernel that cannot list its connection tracking must not keep the other clients from being told.
        snapshot.forwarded = Forwarded::to(addresses).unwrap_or_default();
        let is_spared =
            |it: Connection| spared.contains(&it.port) || spared.contains(&it.client_port);
        snapshot.forwarded.retain(|it| !is_spared(it.connection));
        Ok(snapshot)
    }

    /// Returns each connection with its address.
    #[must_use]
    pub fn all(&self) -> BTreeSet<(IpAddr, Connection)> {
        let served = self.served.iter().map(|it| (it.address(), it.connection()));
        let forwarded = self.forwarded.iter().map(|it| (it.address, it.connection));
        served.chain(forwarded).collect()
    }

    /// Returns the connections that their servers have not closed.
    #[must_use]
    pub fn in_use(&self) -> BTreeSet<Connection> {
        let served = self.served.iter().filter(|it| !it.is_closing());
        let forwarded = self.forwarded.iter().filter(|it| !it.is_closing);
        let forwarded = forwarded.map(|it| it.connection);
        served.map(Socket::connection).chain(forwarded).collect()
    }

    /// Ends the sockets of the clients on this node that have one of these connections, unless this node serves that connection.
    ///
    /// # Errors
    /// The kernel cannot do that, or does not allow it.
    pub fn end_stale_clients(&self, listed: &BTreeSet<Connection>) -> io::Result<()> {
        let stale = listed - &self.all().into_iter().map(|it| it.1).collect();
        let sockets = self
            .of_clients
            .iter()
            .filter(|it| stale.contains(&it.as_client()));
        Socket::destroy(&Vec::from_iter(sockets.copied()))
    }

    /// Removes these connections from the kernel. A client on this node gets an error. Any other client has yet to be told.
    ///
    /// # Errors
    /// The kernel cannot do that, or does not allow it.
    pub fn end(&self, meant: &BTreeSet<Connection>) -> io::Result<()> {
        let served = self
            .served
            .iter()
            .filter(|it| meant.contains(&it.connection()));
        let of_clients = self
            .of_clients
            .iter()
            .filter(|it| meant.contains(&it.as_client()));
        let destroyed = Socket::destroy(&Vec::from_iter(served.chain(of_clients).copied()));
        let forwarded = self.forwarded.iter();
        Forwarded::delete(forwarded.filter(|it| meant.contains(&it.connection))).and(destroyed)
    }
}
