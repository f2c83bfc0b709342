//! Finds this machine's firewall, and words the commands that open ports in it. It never changes a firewall.

use super::{interface_of, joined};
use process::{End, Program, shell::typed};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    path::Path,
    time::Duration,
};

/// How long a firewall's tool may take. That of firewalld is slow to start.
const LIMIT: Duration = Duration::from_secs(20);
const LONGEST_RULES_BYTES: usize = 16 << 20;

/// Without this socket, `firewall-cmd` waits for seconds before it gives up.
const BUS: &str = "/run/dbus/system_bus_socket";

/// The table with which the manual admits only members. A rule in front of it would admit everybody.
const OWN_TABLE: &str = "systole";

/// Returns the commands that let `peers` reach these ports of this machine. If it has no firewall that could be read, they are
/// those of [`usual`].
pub(crate) async fn opening(sockets: &[SocketAddr], peers: &[IpAddr]) -> Vec<String> {
    let ports = Ranges::of(sockets.iter().map(SocketAddr::port));
    let addresses = BTreeSet::from_iter(sockets.iter().map(SocketAddr::ip));
    if Path::new(BUS).exists()
        && let Some(active) = ask("firewall-cmd --get-active-zones").await
    {
        let interfaces = Vec::from_iter(addresses.into_iter().filter_map(interface_of));
        let zones = zones(&active, &interfaces, peers).into_iter();
        return zones.map(|zone| ports.for_firewalld(zone)).collect();
    }
    if ask("ufw status")
        .await
        .is_some_and(|it| it.starts_with("Status: active"))
    {
        return vec![ports.for_ufw()];
    }
    let (mut commands, mut has_iptables) = (Vec::new(), false);
    for (tool, is_ipv6) in [("iptables", false), ("ip6tables", true)] {
        let Some(rules) = ask(&format!("{tool}-save")).await else {
            continue;
        };
        has_iptables = true;
        let filters = |line: &str| line.starts_with(":INPUT DROP") || line.starts_with("-A INPUT ");
        if rules.lines().any(filters) && addresses.iter().any(|it| it.is_ipv6() == is_ipv6) {
            commands.push(ports.for_iptables(tool));
        }
    }
    let rules = ask("nft --json --terse list ruleset").await;
    let chains = input_chains(&rules.unwrap_or_default(), has_iptables);
    commands.extend(chains.iter().map(|chain| ports.for_nftables(chain)));
    match commands.is_empty() {
        true => usual(sockets.iter().map(SocketAddr::port)),
        false => commands,
    }
}

/// Returns the command for each common firewall, as it is set up by default.
pub(crate) fn usual(ports: impl IntoIterator<Item = u16>) -> Vec<String> {
    let ports = Ranges::of(ports);
    vec![
        format!("{}  # with firewalld", ports.for_firewalld(None)),
        format!("{}  # with ufw", ports.for_ufw()),
        ports.for_nftables("inet filter input"),
    ]
}

/// Returns what a command prints, if it succeeds.
async fn ask(command: &str) -> Option<String> {
    let program = Program::new("/bin/sh")
        .args(["-c", &format!("PATH=$PATH:/usr/sbin:/sbin; exec {command}")])
        .env("LC_ALL", "C")
        .env("LANGUAGE", "C")
        .capture_bytes(LONGEST_RULES_BYTES)
        .deadline(LIMIT);
    let ended = program.run().await.ok()?;
    (ended.end == End::Exited(0)).then(|| ended.stdout.text())
}

/// The first and the last port of each run of consecutive ones.
struct Ranges(Vec<(u16, u16)>);

impl Ranges {
    fn of(ports: impl IntoIterator<Item = u16>) -> Self {
        let ports = Vec::from_iter(BTreeSet::from_iter(ports));
        let runs = ports.chunk_by(|a, b| b - a == 1);
        Self(
            runs.filter_map(|run| Some((*run.first()?, *run.last()?)))
                .collect(),
        )
    }

    fn written(&self, to: char) -> impl Iterator<Item = String> {
        self.0.iter().map(move |(first, last)| match first == last {
            true => first.to_string(),
            false => format!("{first}{to}{last}"),
        })
    }

    /// It needs neither the service `systole`, which may not be installed yet, nor a reload, which would drop temporary rules.
    fn for_firewalld(&self, zone: Option<&str>) -> String {
        let zone = zone.map(|zone| format!("--zone={}", typed(zone)));
        let ports = self.written('-').map(|it| format!("--add-port={it}/tcp"));
        let options = joined(zone.into_iter().chain(ports), " ");
        format!("firewall-cmd {options} && firewall-cmd --permanent {options}")
    }

    fn for_ufw(&self) -> String {
        format!("ufw allow {}/tcp", joined(self.written(':'), ","))
    }

    fn for_iptables(&self, tool: &str) -> String {
        let ports = joined(self.written(':'), ",");
        format!(
            "{tool} -I INPUT -p tcp -m multiport --dports {ports} -j ACCEPT  # save it with your other rules too"
        )
    }

    fn for_nftables(&self, chain: &str) -> String {
        let ports = joined(self.written('-'), ", ");
        format!(
            "nft insert rule {chain} tcp dport '{{ {ports} }}' accept  # with nftables; put it into your nftables.conf too"
        )
    }
}

/// Returns the zones of firewalld that judge the peers' calls, with `None` for the default zone. A zone that names a caller
/// takes precedence over that of the interface.
fn zones<'a>(
    active: &'a str,
    interfaces: &[String],
    peers: &[IpAddr],
) -> BTreeSet<Option<&'a str>> {
    let (mut zone, mut bindings) = ("", Vec::new());
    for line in active.lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some(kind) if line.starts_with(' ') => {
                bindings.extend(words.map(|it| (zone, kind, it)))
            }
            name => zone = name.unwrap_or_default(),
        }
    }
    let zone_with = |wanted: &str, fits: &dyn Fn(&str) -> bool| {
        let found = bindings
            .iter()
            .find(|(_, kind, it)| *kind == wanted && fits(it));
        found.map(|(zone, ..)| *zone)
    };
    let of_peer = |peer: &IpAddr| zone_with("sources:", &|source| covers(source, *peer));
    let mut zones = BTreeSet::from_iter(peers.iter().map(of_peer));
    if zones.remove(&None) || zones.is_empty() {
        let of_interface = |name: &String| zone_with("interfaces:", &|it| it == name);
        zones.extend(interfaces.iter().map(of_interface));
    }
    zones
}

/// Returns whether an address or a network, as it is written, has this address.
fn covers(source: &str, address: IpAddr) -> bool {
    let (network, bits) = source.split_once('/').unwrap_or((source, "128"));
    let same_bits = match (network.parse(), address) {
        (Ok(IpAddr::V4(a)), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (Ok(IpAddr::V6(a)), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return false,
    };
    network.parse() == Ok(address) || bits.parse().is_ok_and(|bits: u32| same_bits >= bits)
}

/// Returns family, table and name of each chain that may drop incoming packets. Every one of them must accept a packet.
/// iptables cannot read its own chains any more once `nft` has changed them.
fn input_chains(ruleset: &str, has_iptables: bool) -> Vec<String> {
    let ruleset: Value = serde_json::from_str(ruleset).unwrap_or_default();
    let items = || ruleset["nftables"].as_array().into_iter().flatten();
    let place = |it: &Value, name| {
        let words = ["family", "table", name].map(|key| it[key].as_str().unwrap_or_default());
        joined(words.map(typed), " ")
    };
    let with_rules = BTreeSet::from_iter(items().map(|it| place(&it["rule"], "chain")));
    let is_meant = |chain: &&Value| {
        let is_of_iptables = has_iptables && chain["name"] == "INPUT" && chain["family"] != "inet";
        let may_drop = chain["policy"] == "drop" || with_rules.contains(&place(chain, "name"));
        let is_input = chain["hook"] == "input" && chain["type"] == "filter";
        is_input && may_drop && !is_of_iptables && chain["table"] != OWN_TABLE
    };
    let chains = items().map(|it| &it["chain"]).filter(is_meant);
    chains.map(|chain| place(chain, "name")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_zone_is_that_of_the_caller_or_else_of_the_interface() {
        let active = "public (default)\n  interfaces: eth0\nwork\n  interfaces: eth1 eth2\n  sources: 198.51.100.0/25 ipset:x 2001:db8::2\n";
        let of = |interface: &str, peer: &str| {
            Vec::from_iter(zones(
                active,
                &[interface.to_owned()],
                &[peer.parse().unwrap()],
            ))
        };
        assert_eq!(of("eth0", "198.51.100.128"), [Some("public")]);
        assert_eq!(of("eth0", "198.51.100.127"), [Some("work")]);
        assert_eq!(of("eth0", "2001:db8::2"), [Some("work")]);
        assert_eq!(of("eth2", "2001:db8::3"), [Some("work")]);
        assert_eq!(of("eth3", "2001:db8::3"), [None]);
    }

    #[test]
    fn ports_that_are_apart_are_listed() {
        let commands = usual([65535, 5561, 5560, 5562]).join("\n");
        for part in [
            "--permanent --add-port=5560-5562/tcp --add-port=65535/tcp",
            "ufw allow 5560:5562,65535/tcp",
            "tcp dport '{ 5560-5562, 65535 }' accept",
        ] {
            assert!(commands.contains(part), "{commands}");
        }
    }
}
