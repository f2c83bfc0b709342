//! Finds out whether clients can reach a server at the addresses of its service. A server binds its addresses when it starts, so one that names
//! them cannot take clients at an address that comes later.

use crate::{cluster::Cluster, scratch::now_ms};
use host::sockets::Protocol;
use ipnet::IpNet;
use nix::{ifaddrs::getifaddrs, net::if_::InterfaceFlags, sys::socket::SockaddrStorage};
use protocol::copies::Advice;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// How long the addresses of a service are taken to stay the same.
const FRESH_MS: u64 = 30_000;

/// The addresses of a service, as they were last read from the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Addresses {
    all: Vec<IpAddr>,
    read_ms: Option<u64>,
}

impl Addresses {
    /// Returns the problem of a server with this port that does not listen on all of them. `setting` is what its owner has to change.
    pub(crate) fn problem(
        &mut self,
        cluster: &mut Cluster,
        port: u16,
        is_primary: bool,
        setting: &str,
    ) -> Option<Advice> {
        if self.read_ms.is_none_or(|ms| now_ms() >= ms + FRESH_MS) {
            (self.all, self.read_ms) = (cluster.service_addresses()?, Some(now_ms()));
        }
        let bound = bound(port)?;
        let unheard = self.all.iter().find(|it| !is_heard(**it, &bound))?;
        let (service, me) = (cluster.service(), &cluster.me);
        let what = match is_primary {
            true => format!(
                "The primary of {service} on {me} does not listen on {unheard}, so NO CLIENT gets through there"
            ),
            false => format!(
                "The copy of {service} on {me} does not listen on {unheard}, so it would serve no client there"
            ),
        };
        let next = format!("let it listen on all addresses, with {setting}, and restart it");
        Some(Advice::new(what, next))
    }

    /// Whether this node has lost the carrier of the network of one of them.
    pub(crate) fn is_unplugged(&self) -> bool {
        let interfaces = getifaddrs().into_iter().flatten();
        let networks = interfaces.filter_map(|it| {
            let network = IpNet::with_netmask(ip(it.address?)?, ip(it.netmask?)?).ok()?;
            Some((network, it.flags.contains(InterfaceFlags::IFF_RUNNING)))
        });
        let networks = Vec::from_iter(networks);
        self.all.iter().any(|address| {
            let own = networks
                .iter()
                .filter(|(network, _)| network.contains(address));
            own.map(|(_, has_carrier)| *has_carrier).max() == Some(false)
        })
    }
}

pub(crate) fn ip(address: SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|it| it.ip().into());
    v4.or_else(|| Some(address.as_sockaddr_in6()?.ip().into()))
}

/// Both servers keep the two families of addresses apart.
fn is_heard(address: IpAddr, bound: &[IpAddr]) -> bool {
    let covers_all = |it: &IpAddr| it.is_unspecified() && it.is_ipv4() == address.is_ipv4();
    bound.iter().any(|it| *it == address || covers_all(it))
}

/// Returns the local IP addresses on which some socket listens on this TCP port, or `None` if `/proc/net/tcp` cannot be read.
pub(crate) fn bound(port: u16) -> Option<Vec<IpAddr>> {
    let all = Protocol::Tcp.listeners()?.into_iter().map(|it| it.local);
    let own = all.filter(|it| it.port() == port);
    Some(own.map(|it| it.ip()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_server_is_heard_at_its_own_address_or_at_all_of_one_family() {
        let heard = |listens: &str, at: &str| {
            let listener = TcpListener::bind((listens, 0)).unwrap();
            let bound = bound(listener.local_addr().unwrap().port()).unwrap();
            is_heard(at.parse().unwrap(), &bound)
        };
        assert!(heard("127.0.0.2", "127.0.0.2") && !heard("127.0.0.2", "192.0.2.100"));
        let everywhere = [IpAddr::from([0; 4])];
        assert!(is_heard("192.0.2.100".parse().unwrap(), &everywhere));
        assert!(!is_heard("2001:db8::1".parse().unwrap(), &everywhere));
    }
}
