//! Tries the cluster's ports between machines on which no daemon runs yet.

pub(crate) mod firewall;

use protocol::lockspaces;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fmt, io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};
use transport::config::Ports;

/// How long a port may take to accept a connection. It allows for two lost packets.
const CONNECT_LIMIT: Duration = Duration::from_secs(4);

/// A port that could not be reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Closed {
    pub(crate) socket: SocketAddr,
    /// The answer was that nothing listens there. Some firewalls say that too.
    pub(crate) is_refused: bool,
    reason: String,
}

pub(crate) fn numbers(ports: Ports) -> [u16; 4] {
    [ports.crmd, ports.stonithd, ports.join, ports.witness]
}

/// Returns every port at every address.
pub(crate) fn sockets(addresses: &[IpAddr], ports: Ports) -> Vec<SocketAddr> {
    let with_ports = |ip: &IpAddr| numbers(ports).map(|port| SocketAddr::new(*ip, port));
    addresses.iter().flat_map(with_ports).collect()
}

/// Returns both ports of the lock manager at a node's first address.
pub(crate) fn of_lock_manager(first: IpAddr) -> [SocketAddr; 2] {
    [lockspaces::KERNEL_PORT, lockspaces::PLOCK_PORT].map(|port| SocketAddr::new(first, port))
}

/// Returns whether an interface of this machine has the address.
pub(crate) fn is_own(address: IpAddr) -> bool {
    interface_of(address).is_some()
}

/// A machine with `ip_nonlocal_bind`, as many proxies are, could bind any address.
fn interface_of(address: IpAddr) -> Option<String> {
    let mut all = nix::ifaddrs::getifaddrs().ok()?;
    let found = all.find(|interface| {
        interface.address.is_some_and(|it| {
            it.as_sockaddr_in().is_some_and(|v4| address == v4.ip())
                || it.as_sockaddr_in6().is_some_and(|v6| address == v6.ip())
        })
    })?;
    // An address may have a label, such as `eth0:1`.
    found.interface_name.split(':').next().map(str::to_owned)
}

/// The kernel completes connections to these listeners, so nobody needs to accept them.
pub(crate) async fn listen(sockets: Vec<SocketAddr>) -> Result<Vec<TcpListener>, String> {
    let mut listeners = Vec::new();
    for socket in sockets {
        listeners.push(
            TcpListener::bind(socket)
                .await
                .map_err(|error| match error.kind() {
                    io::ErrorKind::AddrInUse => format!(
                        "another program listens on {socket}; end it, or choose others with --ports"
                    ),
                    io::ErrorKind::AddrNotAvailable => {
                        format!("it does not have the address {}", socket.ip())
                    }
                    _ => format!("cannot listen on {socket}: {error}"),
                })?,
        );
    }
    Ok(listeners)
}

/// Connects to all ports at once, and sends the greeting to those that answer. Returns the others, in order.
pub(crate) async fn unreachable(sockets: Vec<SocketAddr>, greeting: &str) -> Vec<Closed> {
    let attempt = |socket| {
        let greeting = greeting.to_owned();
        async move {
            let call = async {
                let mut stream = TcpStream::connect(socket).await?;
                stream.write_all(greeting.as_bytes()).await
            };
            let kind = match timeout(CONNECT_LIMIT, call).await {
                Ok(called) => Some(called.err()?.kind()),
                Err(_) => None,
            };
            Some(Closed {
                socket,
                is_refused: kind == Some(io::ErrorKind::ConnectionRefused),
                reason: kind.map_or("no answer".to_owned(), |kind| kind.to_string()),
            })
        }
    };
    let attempts: JoinSet<_> = sockets.into_iter().map(attempt).collect();
    let closed = BTreeSet::from_iter(attempts.join_all().await.into_iter().flatten());
    closed.into_iter().collect()
}

/// Returns a text such as `192.0.2.2 on TCP port 5560, 5561 (no answer)` for each address.
pub(crate) fn described(closed: &[Closed]) -> Vec<String> {
    let addresses = closed.chunk_by(|a, b| a.socket.ip() == b.socket.ip());
    let text = |same: &[Closed]| {
        let Closed { socket, reason, .. } = same.first()?;
        let ports = joined(same.iter().map(|it| it.socket.port()), ", ");
        Some(format!("{} on TCP port {ports} ({reason})", socket.ip()))
    };
    addresses.filter_map(text).collect()
}

fn joined(items: impl IntoIterator<Item = impl fmt::Display>, between: &str) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(between)
}
