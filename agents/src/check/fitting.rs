//! Finds the check that fits a running server, from the ports on which it listens.

use crate::sockets::{self, Protocol};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

const DNS_PORT: u16 = 53;
/// The kernel gives ports from here on to clients, and a UDP client's socket looks like a server's.
const FIRST_CLIENT_PORT: u16 = 32_768;

/// Returns the value of `--check` for the processes that `is_server` accepts, if they listen at the service's address, or without
/// one, on loopback.
#[must_use]
pub fn fitting_check(is_server: impl Fn(i32) -> bool, ip: Option<IpAddr>) -> Option<String> {
    let pids = sockets::numbered("/proc").filter(|pid| is_server(*pid));
    let inodes = BTreeSet::from_iter(pids.flat_map(sockets::opened_by));
    let ip = ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let mut ports = BTreeSet::new();
    for protocol in [Protocol::Tcp, Protocol::Udp] {
        for socket in protocol.listeners()? {
            let port = socket.local.port();
            if inodes.contains(&socket.inode) && socket.serves(SocketAddr::new(ip, port)) {
                ports.insert((port, protocol));
            }
        }
    }
    choose(&ports)
}

/// A server's main port is usually its lowest, and those for metrics or administration are higher.
fn choose(ports: &BTreeSet<(u16, Protocol)>) -> Option<String> {
    if ports.contains(&(DNS_PORT, Protocol::Udp)) {
        return Some(format!("dns:{DNS_PORT}"));
    }
    ports.iter().find_map(|(port, protocol)| match protocol {
        Protocol::Tcp => Some(port.to_string()),
        Protocol::Udp => (*port < FIRST_CLIENT_PORT).then(|| format!("udp:{port}")),
    })
}

#[cfg(test)]
mod tests {
    use super::{Protocol::*, *};

    #[test]
    fn the_main_port_is_chosen() {
        let of = |ports: &[_]| choose(&ports.iter().copied().collect()).unwrap_or_default();
        assert_eq!(of(&[(22, Tcp), (53, Tcp), (53, Udp)]), "dns:53");
        assert_eq!(of(&[(123, Udp), (9100, Tcp)]), "udp:123");
        assert_eq!(of(&[(11211, Udp), (11211, Tcp)]), "11211");
        assert_eq!(of(&[(40000, Udp)]), "");
    }
}
