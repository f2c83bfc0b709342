//! Suggests a health check (a value for the option `--check`) for a running server, based on the ports on which the server listens.

use host::{
    proc,
    sockets::{FIRST_EPHEMERAL_PORT, Protocol},
};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

const DNS_PORT: u16 = 53;

/// Returns a value for the option `--check`, such as `80` or `udp:123`, that tests a port on which a running server listens.
///
/// `is_server` selects the server's processes by pid. Only ports that are reachable at `ip` count, or at 127.0.0.1 if `ip` is `None`.
/// Returns `None` if there is no suitable port.
#[must_use]
pub fn suggest_check_for_server(
    is_server: impl Fn(i32) -> bool,
    ip: Option<IpAddr>,
) -> Option<String> {
    let servers = proc::all().filter(|it| is_server(it.pid()));
    let inodes = BTreeSet::from_iter(servers.flat_map(|it| it.sockets()));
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

/// Chooses which of a server's ports to check, and returns it as a value for `--check`. DNS is preferred. Otherwise the lowest port is
/// chosen, because ports for metrics or administration are usually higher than the main port.
fn choose(ports: &BTreeSet<(u16, Protocol)>) -> Option<String> {
    if ports.contains(&(DNS_PORT, Protocol::Udp)) {
        return Some(format!("dns:{DNS_PORT}"));
    }
    ports.iter().find_map(|(port, protocol)| match protocol {
        Protocol::Tcp => Some(port.to_string()),
        Protocol::Udp => (*port < FIRST_EPHEMERAL_PORT).then(|| format!("udp:{port}")),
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
