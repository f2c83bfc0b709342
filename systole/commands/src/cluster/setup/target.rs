//! Reads the nodes on the command line, which has the form of `pcs cluster setup`: `alpha addr=192.0.2.1 beta addr=192.0.2.2`.

use std::net::{IpAddr, ToSocketAddrs};
use transport::config::bad_name;

/// A machine as the command line names it.
#[derive(Debug)]
pub(in crate::cluster) struct Target {
    /// What ssh gets: the host, possibly after `USER@`.
    pub(super) destination: String,
    pub(super) host: String,
    pub(super) is_witness: bool,
    /// The addresses that were given with `addr=`.
    addresses: Vec<IpAddr>,
}

impl Target {
    fn new(destination: &str) -> Result<Self, String> {
        let host = destination.rsplit('@').next().unwrap_or_default();
        if host.parse::<IpAddr>().is_err() {
            name(host).map_err(|reason| format!("the node {reason}"))?;
        }
        Ok(Self {
            destination: destination.to_owned(),
            host: host.to_owned(),
            is_witness: false,
            addresses: Vec::new(),
        })
    }

    /// Returns what is asked of this machine, as options. One that is named by an address keeps its host's name.
    pub(super) fn options(&self) -> Vec<String> {
        let addresses = self
            .addresses
            .iter()
            .map(|address| format!("--address={address}"));
        let name = self
            .host
            .parse::<IpAddr>()
            .is_err()
            .then(|| format!("--node={}", self.host));
        addresses
            .chain(name)
            .chain(self.is_witness.then(|| "--witness".to_owned()))
            .collect()
    }

    /// Returns the given addresses, or else those of the host's name, which only ssh may know.
    pub(super) fn likely_addresses(&self) -> Vec<IpAddr> {
        if !self.addresses.is_empty() {
            return self.addresses.clone();
        }
        let resolved = (&*self.host, 0).to_socket_addrs().into_iter().flatten();
        let mut found: Vec<IpAddr> = resolved.map(|socket| socket.ip()).collect();
        // Debian resolves a host's own name to 127.0.1.1.
        found.retain(|address| !address.is_loopback());
        found.sort_by_key(IpAddr::is_ipv6);
        found
    }
}

/// Checks the name of a cluster or a node.
pub(super) fn name(text: &str) -> Result<String, String> {
    bad_name(text).map_or_else(|| Ok(text.to_owned()), Err)
}

pub(super) fn parse(words: &[String], witnesses: &[String]) -> Result<Vec<Target>, String> {
    let mut targets: Vec<Target> = Vec::new();
    for word in words {
        if let Some(text) = word.strip_prefix("addr=") {
            let address = text
                .parse()
                .map_err(|_| format!("'{text}' is not an IP address"))?;
            let node = targets
                .last_mut()
                .ok_or_else(|| format!("{word} must follow a node"))?;
            node.addresses.push(address);
            continue;
        }
        let target = Target::new(word)?;
        if targets
            .iter()
            .any(|other| other.host.eq_ignore_ascii_case(&target.host))
        {
            return Err(format!("the node '{}' is named twice", target.host));
        }
        targets.push(target);
    }
    for witness in witnesses {
        let named = targets
            .iter_mut()
            .find(|t| t.host == *witness || t.destination == *witness);
        let named =
            named.ok_or_else(|| format!("list the witness '{witness}' among the nodes too"))?;
        named.is_witness = true;
    }
    match targets.iter().all(|target| target.is_witness) {
        true => Err("a cluster needs a node that is not a witness".to_owned()),
        false => Ok(targets),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(nodes: &str, witnesses: &str) -> Result<Vec<Target>, String> {
        let words = |text: &str| {
            text.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        parse(&words(nodes), &words(witnesses))
    }

    #[test]
    fn addresses_belong_to_the_node_before_them() {
        let targets = read("me@a addr=192.0.2.1 addr=2001:db8::1 192.0.2.2 c", "c").unwrap();
        let options: Vec<String> = targets.iter().map(|t| t.options().join(" ")).collect();
        assert_eq!(
            options,
            [
                "--address=192.0.2.1 --address=2001:db8::1 --node=a",
                "",
                "--node=c --witness"
            ]
        );
    }

    #[test]
    fn mistakes_are_named() {
        for (nodes, witnesses, reason) in [
            ("addr=192.0.2.1 a", "", "must follow a node"),
            ("a addr=b", "", "not an IP address"),
            ("a me@A", "", "named twice"),
            ("a,b", "", "contains ','"),
            ("a b", "c", "among the nodes"),
            ("a", "a", "not a witness"),
        ] {
            let error = read(nodes, witnesses).unwrap_err();
            assert!(error.contains(reason), "{nodes}: {error}");
        }
    }
}
