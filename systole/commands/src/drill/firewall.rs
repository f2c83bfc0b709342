//! Cuts a node off from others with nftables. Only the cluster's ports are dropped, so clients and ssh get through. The addresses
//! are in sets whose elements the kernel removes when their time is up.

use client::{Failure, exit};
use process::{End, Program};
use protocol::view::MemberView;
use std::{
    collections::BTreeSet,
    net::{IpAddr, ToSocketAddrs},
    time::Duration,
};

const TABLE: &str = "inet systole_drill";

/// The time for nft, with the login if it runs on another node.
const LIMIT: Duration = Duration::from_secs(30);

/// The traffic that a node is to drop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cut {
    peers: Vec<String>,
    ports: BTreeSet<u16>,
}

impl Cut {
    pub(super) fn new(peers: impl Iterator<Item = String>, members: &[MemberView]) -> Self {
        let ports = members.iter().map(|m| m.ports);
        let ports = ports.flat_map(|p| [p.crmd, p.stonithd, p.join, p.witness]);
        Self {
            peers: peers.collect(),
            ports: ports.collect(),
        }
    }

    /// Makes sure that the cut could be made: on this node, or through ssh on the `other`, which must be the machine of that name.
    pub(super) fn check(&self, other: Option<&str>) -> Result<(), Failure> {
        if let Some(node) = other {
            let name = run(other, "systole crm_node --name", "")?;
            if name.trim() != node {
                let text = format!("'ssh {node}' leads to the node {}", name.trim());
                return Err(Failure::new(exit::UNSAFE, text));
            }
        }
        run(other, "nft --check -f -", &self.rules(LIMIT)?).map(drop)
    }

    pub(super) fn make(&self, other: Option<&str>, time: Duration) -> Result<(), Failure> {
        run(other, "nft -f -", &self.rules(time)?).map(drop)
    }

    fn rules(&self, time: Duration) -> Result<String, Failure> {
        let mut addresses = BTreeSet::new();
        for peer in &self.peers {
            let found = (peer.as_str(), 0).to_socket_addrs();
            let found =
                found.map_err(|e| Failure::no_such(format!("cannot look up {peer}: {e}")))?;
            addresses.extend(found.map(|address| address.ip()));
        }
        Ok(rules(&addresses, &self.ports, time))
    }
}

/// Ends a cut, if there is one.
pub(super) fn mend(other: Option<&str>) -> Result<(), Failure> {
    run(other, "nft -f -", &removal()).map(drop)
}

/// A table that does not exist cannot be deleted, so it is added first.
fn removal() -> String {
    format!("add table {TABLE}\ndelete table {TABLE}\n")
}

fn rules(addresses: &BTreeSet<IpAddr>, ports: &BTreeSet<u16>, time: Duration) -> String {
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    let (ports, seconds) = (ports.join(", "), time.as_secs().max(1));
    let mut text = format!("{}add table {TABLE}\n", removal());
    for (family, kind) in [("ip", "ipv4_addr"), ("ip6", "ipv6_addr")] {
        text += &format!("add set {TABLE} peers_{family} {{ type {kind}; flags timeout; }}\n");
    }
    for address in addresses {
        let family = if address.is_ipv4() { "ip" } else { "ip6" };
        text += &format!("add element {TABLE} peers_{family} {{ {address} timeout {seconds}s }}\n");
    }
    for (hook, peer) in [("input", "saddr"), ("output", "daddr")] {
        text += &format!("add chain {TABLE} {hook} {{ type filter hook {hook} priority -10; }}\n");
        for family in ["ip", "ip6"] {
            for port in ["sport", "dport"] {
                text += &format!(
                    "add rule {TABLE} {hook} {family} {peer} @peers_{family} tcp {port} {{ {ports} }} drop\n"
                );
            }
        }
    }
    text
}

fn run(other: Option<&str>, command: &str, input: &str) -> Result<String, Failure> {
    let line = format!("PATH=$PATH:/usr/sbin:/sbin; {command}");
    let program = match other {
        None => Program::new("/bin/sh").args(["-c", &line]),
        Some(node) => Program::new("/usr/bin/env")
            .args([
                "ssh",
                "-o",
                "BatchMode=yes",
                "-o",
                "ConnectTimeout=5",
                "-l",
                "root",
            ])
            .args(["--", node, &line]),
    };
    let failed = |why: String| {
        let place = other.map_or_else(String::new, |node| format!(" through 'ssh {node}'"));
        Failure::new(exit::ERROR, format!("'{command}' failed{place}: {why}"))
    };
    let running = program.stdin(input).deadline(LIMIT).run();
    let ended = client::agents::runtime()?.block_on(running);
    let ended = ended.map_err(|error| failed(error.to_string()))?;
    match ended.end {
        End::Exited(0) => Ok(ended.stdout.text()),
        End::TimedOut => Err(failed(format!("no answer within {} s", LIMIT.as_secs()))),
        _ => Err(failed(ended.stderr.text().trim().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_dropped_but_the_ports_of_peers_that_expire() {
        let addresses = ["192.0.2.2", "2001:db8::2"].map(|a| a.parse().unwrap());
        let text = rules(&addresses.into(), &[5560].into(), Duration::from_secs(90));
        assert!(
            text.contains("peers_ip { 192.0.2.2 timeout 90s }"),
            "{text}"
        );
        assert!(
            text.contains("peers_ip6 { 2001:db8::2 timeout 90s }"),
            "{text}"
        );
        let mut drops = text.lines().filter(|line| line.contains("drop"));
        assert!(drops.all(|line| line.contains("@peers_") && line.contains("{ 5560 }")));
    }
}
