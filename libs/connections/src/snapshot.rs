//! Takes a snapshot of the TCP connections to given IP addresses, from this node's sockets and its conntrack table, and can end those connections.

use crate::{Connection, Socket, forwarded::DnatConnection};
use std::{collections::BTreeSet, io, net::IpAddr};

/// The TCP connections to given IP addresses at one moment: those that this node serves, those that it forwards by DNAT to a container or
/// another host, and those of clients that run on this node.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    served: Vec<Socket>,
    forwarded: Vec<DnatConnection>,
    /// The client-side sockets of programs on this node that are connected to one of the addresses.
    of_clients: Vec<Socket>,
}

impl Snapshot {
    /// Lists the open connections to these addresses, except those with one of the `spared` ports at either end.
    ///
    /// # Errors
    /// The kernel cannot list sockets.
    pub fn of(addresses: &[IpAddr], spared: &[u16]) -> io::Result<Self> {
        let (sockets, mut snapshot) = (
            Socket::list_with_local_or_remote_address(addresses, spared)?,
            Self::default(),
        );
        for socket in sockets {
            if addresses.contains(&socket.address()) {
                snapshot.served.push(socket);
            }
            if addresses.contains(&socket.connection().client) {
                snapshot.of_clients.push(socket);
            }
        }
        // An error from conntrack is ignored, so that the clients whose connections end at a local socket can still be reset.
        snapshot.forwarded = DnatConnection::to(addresses).unwrap_or_default();
        let is_spared =
            |it: Connection| spared.contains(&it.port) || spared.contains(&it.client_port);
        snapshot.forwarded.retain(|it| !is_spared(it.connection));
        Ok(snapshot)
    }

    /// Returns every connection that this node serves or forwards, each with the IP address to which its client has connected.
    #[must_use]
    pub fn all(&self) -> BTreeSet<(IpAddr, Connection)> {
        let served = self.served.iter().map(|it| (it.address(), it.connection()));
        let forwarded = self.forwarded.iter().map(|it| (it.address, it.connection));
        served.chain(forwarded).collect()
    }

    /// Returns the connections that are not being closed. A local socket is left out once its server has closed it, and a forwarded
    /// connection once either end has closed it.
    #[must_use]
    pub fn in_use(&self) -> BTreeSet<Connection> {
        let served = self.served.iter().filter(|it| !it.is_in_fin_wait1());
        let forwarded = self.forwarded.iter().filter(|it| !it.is_closing);
        let forwarded = forwarded.map(|it| it.connection);
        served.map(Socket::connection).chain(forwarded).collect()
    }

    /// Ends the sockets of the clients on this node that have one of these connections, unless this node serves that connection.
    ///
    /// # Errors
    /// The kernel cannot do that, or does not allow it.
    pub fn destroy_stale_local_client_sockets(
        &self,
        listed: &BTreeSet<Connection>,
    ) -> io::Result<()> {
        let stale = listed - &self.all().into_iter().map(|it| it.1).collect();
        let sockets = self
            .of_clients
            .iter()
            .filter(|it| stale.contains(&it.connection_with_local_end_as_client()));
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
            .filter(|it| meant.contains(&it.connection_with_local_end_as_client()));
        let destroyed = Socket::destroy(&Vec::from_iter(served.chain(of_clients).copied()));
        let forwarded = self.forwarded.iter();
        DnatConnection::delete(forwarded.filter(|it| meant.contains(&it.connection))).and(destroyed)
    }
}
