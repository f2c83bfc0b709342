//! Divides the addresses that a server's `bind` names between the server and the [relay](super::proxy). Nothing here asks a server.
//!
//! The server keeps only loopback. Among its addresses is a *mark*, by which the agent knows that `bind` as its own, in the kernel's
//! table and in a file that `CONFIG REWRITE` has written.

use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _},
};

/// How a mark begins. Its last byte says which wildcards it replaces, for the case that nothing else is remembered.
const MARK: [u8; 3] = [127, 63, 79];
const WILDCARDS: [&str; 2] = ["0.0.0.0", "::"];

/// Where the owner of a server wants it to listen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Bind {
    /// The arguments of `bind`, and the addresses for which they stand.
    pub(super) words: Vec<String>,
    addresses: BTreeSet<IpAddr>,
    /// The ports for plain connections and for TLS, as far as it has them.
    pub(super) ports: Vec<u16>,
    /// The node has the address `::1`, and the server takes clients of IPv6.
    has_ipv6: bool,
}

/// How the relay treats a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Route {
    pub(super) mark: Ipv4Addr,
    /// The addresses of this node that never move.
    pub(super) own: Vec<IpAddr>,
    /// The addresses of all nodes, and those of the service.
    pub(super) nodes: BTreeSet<IpAddr>,
    pub(super) served: BTreeSet<IpAddr>,
}

impl Bind {
    /// Without words, a server listens everywhere. `present` are the addresses of the node.
    pub(super) fn of(words: &[String], ports: Vec<u16>, present: &[IpAddr]) -> Self {
        let words = match words.iter().find_map(|it| wildcards_of_mark(it)) {
            Some(replaced) => replaced,
            None if words.is_empty() => WILDCARDS.map(str::to_owned).into(),
            None => words.to_owned(),
        };
        let addresses = words.iter().flat_map(|word| {
            let host = match word.trim_start_matches('-') {
                "*" => WILDCARDS[0],
                "::*" => WILDCARDS[1],
                other => other,
            };
            (host, 0).to_socket_addrs().into_iter().flatten()
        });
        let addresses = BTreeSet::from_iter(addresses.map(|it| it.ip()));
        Self {
            has_ipv6: addresses.iter().any(IpAddr::is_ipv6)
                && present.contains(&Ipv6Addr::LOCALHOST.into()),
            words,
            addresses,
            ports,
        }
    }

    pub(super) fn mark(&self) -> Ipv4Addr {
        let has = |it: IpAddr| u8::from(self.addresses.contains(&it));
        let bits = has(Ipv4Addr::UNSPECIFIED.into()) | has(Ipv6Addr::UNSPECIFIED.into()) << 1;
        Ipv4Addr::new(MARK[0], MARK[1], MARK[2], bits + 1)
    }

    /// The arguments of `bind` for the server behind the relay.
    pub(super) fn inner_words(&self) -> Vec<String> {
        self.inner().iter().map(ToString::to_string).collect()
    }

    fn inner(&self) -> BTreeSet<IpAddr> {
        let mut inner = BTreeSet::from([self.mark().into()]);
        inner.extend(self.addresses.iter().filter(|it| it.is_loopback()));
        inner.extend(Some(Ipv4Addr::LOCALHOST.into()).filter(|it| self.covers(*it)));
        inner.remove(&Ipv6Addr::LOCALHOST.into());
        inner.extend(self.has_ipv6.then_some(IpAddr::from(Ipv6Addr::LOCALHOST)));
        inner
    }

    /// Where the relay listens, given the addresses that the node has or may get. Their ports do not matter.
    pub(super) fn outer(&self, known: impl Iterator<Item = SocketAddr>) -> BTreeSet<SocketAddr> {
        let named = self.addresses.iter().filter(|it| !it.is_unspecified());
        let (all, inner) = (known.chain(named.map(|it| (*it, 0).into())), self.inner());
        let all = all.filter(|it| self.covers(it.ip()) && !inner.contains(&it.ip()));
        let all = all.filter(|it| it.ip() != Ipv6Addr::LOCALHOST);
        let at_ports = all.flat_map(|mut address| {
            self.ports.iter().map(move |port| {
                address.set_port(*port);
                address
            })
        });
        at_ports.collect()
    }

    fn covers(&self, address: IpAddr) -> bool {
        let is_wildcard = |it: &IpAddr| it.is_unspecified() && it.is_ipv4() == address.is_ipv4();
        let mut all = self.addresses.iter();
        all.any(|it| *it == address || is_wildcard(it))
    }
}

/// Whether these arguments of `bind` are the agent's.
pub(super) fn has_mark(words: &[String]) -> bool {
    words.iter().any(|it| wildcards_of_mark(it).is_some())
}

fn wildcards_of_mark(word: &str) -> Option<Vec<String>> {
    let [start @ .., last] = word.parse::<Ipv4Addr>().ok()?.octets();
    let words: &[&str] = match last {
        _ if start != MARK => return None,
        2 => &WILDCARDS[..1],
        3 => &WILDCARDS[1..],
        4 => &WILDCARDS,
        _ => &["127.0.0.1"],
    };
    Some(words.iter().map(|it| (*it).to_owned()).collect())
}

impl Route {
    /// The two ends of the relay's connection to the server, for a client that has called this address.
    ///
    /// For a remote client, the relay calls from an address that is not loopback. So the server itself applies its protected mode, and denies the commands
    /// that it allows only to local clients.
    pub(super) fn ends(&self, called: SocketAddr) -> (SocketAddr, SocketAddr) {
        let own = self.own.iter().find(|it| it.is_ipv4() == called.is_ipv4());
        let mut source = own.map_or(called, |it| (*it, 0).into());
        source.set_port(0);
        if called.ip().is_loopback() {
            source.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let target = match called {
            SocketAddr::V4(_) => IpAddr::from(self.mark),
            SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        };
        (source, (target, called.port()).into())
    }

    /// Whether the answers to a client wait for the replicas. What one node sends to an address of another may be the replication.
    pub(super) fn is_held(&self, client: IpAddr, called: IpAddr) -> bool {
        self.served.contains(&called) || client != called && !self.nodes.contains(&client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ips<T: FromIterator<IpAddr>>(text: &str) -> T {
        text.split(' ').map(|it| it.parse().unwrap()).collect()
    }

    fn bind(text: &str) -> Bind {
        let words = Vec::from_iter(text.split_whitespace().map(str::to_owned));
        Bind::of(&words, vec![6379], &ips::<Vec<_>>("::1"))
    }

    fn divided(text: &str) -> [String; 2] {
        let known: Vec<_> = ips("127.0.0.1 ::1 192.0.2.1 192.0.2.100 2001:db8::1");
        let outer = bind(text).outer(known.into_iter().map(|it| (it, 0).into()));
        let outer = Vec::from_iter(outer.iter().map(|it| it.ip().to_string()));
        [bind(text).inner_words().join(" "), outer.join(" ")]
    }

    #[test]
    fn the_relay_listens_only_where_the_server_would() {
        let everywhere = [
            "127.0.0.1 127.63.79.4 ::1",
            "192.0.2.1 192.0.2.100 2001:db8::1",
        ];
        assert_eq!([divided("* -::*"), divided("")], [everywhere; 2]);
        assert_eq!(
            divided("0.0.0.0"),
            ["127.0.0.1 127.63.79.2", "192.0.2.1 192.0.2.100"]
        );
        assert_eq!(divided("127.0.0.1 -::1"), ["127.0.0.1 127.63.79.1 ::1", ""]);
        assert_eq!(divided("192.0.2.7"), ["127.63.79.1", "192.0.2.7"]);
    }

    #[test]
    fn a_rewritten_bind_still_tells_its_wildcards() {
        for text in ["* -::*", "*", "::"] {
            let inner = bind(text).inner_words();
            assert!(has_mark(&inner) && !has_mark(&bind(text).words));
            assert_eq!(divided(&inner.join(" ")), divided(text));
        }
    }

    #[test]
    fn only_a_node_that_calls_a_node_is_not_held() {
        let route = Route {
            mark: bind("*").mark(),
            own: ips("192.0.2.1"),
            nodes: ips("192.0.2.1 192.0.2.2"),
            served: ips("192.0.2.100"),
        };
        let is_held = |pair| {
            let pair: Vec<_> = ips(pair);
            route.is_held(pair[0], pair[1])
        };
        assert!(is_held("192.0.2.2 192.0.2.100") && is_held("192.0.2.100 192.0.2.100"));
        assert!(is_held("192.0.2.50 192.0.2.1"));
        assert!(!is_held("192.0.2.2 192.0.2.1") && !is_held("10.0.0.1 10.0.0.1"));
    }
}
