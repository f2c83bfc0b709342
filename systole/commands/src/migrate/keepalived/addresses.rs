//! Turns the addresses and routes of an instance into the parameters of their agents.

use super::{fates, syntax::Statement};
use crate::migrate::{
    elements::Agent,
    report::{Fate, Report},
};
use std::net::IpAddr;

/// An address on an interface.
#[derive(Debug)]
pub(super) struct Address {
    pub(super) ip: IpAddr,
    pub(super) nic: String,
    bits: u8,
    /// The further words for `ip address add`.
    options: Vec<String>,
    is_tracked: bool,
}

/// Splits `ADDRESS[/BITS]`. Without bits, it is a single host.
fn network(text: &str) -> Option<(IpAddr, u8)> {
    let (ip, bits) = text
        .split_once('/')
        .map_or((text, None), |(ip, bits)| (ip, Some(bits)));
    let ip: IpAddr = ip.parse().ok()?;
    let all = if ip.is_ipv4() { 32 } else { 128 };
    let bits = bits.map_or(Some(all), |bits| bits.parse().ok())?;
    (bits <= all).then_some((ip, bits))
}

impl Address {
    /// Reads a line of `virtual_ipaddress`. `nic` is its interface, and `is_tracked` says whether that must have a carrier.
    pub(super) fn of(
        entry: &Statement,
        nic: &str,
        is_tracked: bool,
        report: &mut Report,
    ) -> Option<Self> {
        let Some((ip, bits)) = network(&entry.keyword) else {
            entry.refuse("expected an address such as 192.0.2.100/24", report);
            return None;
        };
        let (mut values, mut options) = (entry.values.iter().map(String::as_str), Vec::new());
        while let Some(option) = values.next() {
            let value = match option {
                "dev" | "label" | "scope" | "brd" | "broadcast" | "peer" | "preferred_lft" => {
                    values.next()
                }
                _ => None,
            };
            let written = value.map_or(option.to_owned(), |value| format!("{option} {value}"));
            let is_word = value.is_some_and(|it| !it.contains([',', ' ']));
            match option {
                "dev" if value.is_some() => {}
                "scope" if value == Some("global") => {}
                "label" | "scope" | "brd" | "broadcast" | "preferred_lft" if is_word => {
                    options.push(written)
                }
                "noprefixroute" | "home" | "mngtmpaddr" | "autojoin" => options.push(written),
                "use_vmac" => entry.refuse(fates::VIRTUAL_MAC, report),
                _ if network(option).is_some() => {
                    entry.refuse("expected one address on each line", report)
                }
                _ => {
                    let text = "the agent vip adds the address without this";
                    report.about_once(&format!("{written} of {ip}"), (Fate::Open, text));
                }
            }
        }
        // keepalived deprecates such an address, so that it does not become the source of the node's own connections.
        if ip.is_ipv6() && bits == 128 && !entry.has("preferred_lft") {
            options.push("preferred_lft 0".to_owned());
        }
        let nic = nic.to_owned();
        Some(Self {
            ip,
            nic,
            bits,
            options,
            is_tracked,
        })
    }

    /// The address as `ip address add` takes it.
    fn written(&self) -> String {
        let Self { ip, bits, nic, .. } = self;
        let words = [format!("{ip}/{bits} dev {nic}")].into_iter();
        Vec::from_iter(words.chain(self.options.iter().cloned())).join(" ")
    }
}

/// The one resource that has all these addresses, so that they move together. It takes them even from a node that hangs.
pub(super) fn together(addresses: &[&Address]) -> Option<Agent> {
    let (first, more) = addresses.split_first()?;
    let more = Vec::from_iter(more.iter().map(|it| it.written()));
    let is_tracked = if first.is_tracked { "" } else { "false" };
    let mut parameters = vec![
        ("ip", first.ip.to_string()),
        ("cidr_netmask", first.bits.to_string()),
        ("nic", first.nic.clone()),
        ("options", first.options.join(" ")),
        ("more_addresses", more.join(", ")),
        ("assume_free", "true".to_owned()),
        ("check_link_status", is_tracked.to_owned()),
    ];
    parameters.retain(|(_, value)| !value.is_empty());
    Some(Agent::ocf("systole", "vip", parameters))
}

pub(super) fn route(entry: &Statement, report: &mut Report) -> Option<Agent> {
    let parameters = route_parameters(entry);
    if parameters.is_none() {
        let text = "this route is left out: the agent Route takes only a destination with via, dev, src and table";
        report.about_once(
            &format!("virtual_routes ({})", entry.place),
            (Fate::Open, text),
        );
    }
    Some(Agent::ocf("heartbeat", "Route", parameters?))
}

fn route_parameters(entry: &Statement) -> Option<Vec<(&'static str, String)>> {
    let mut words = [&entry.keyword].into_iter().chain(&entry.values);
    let (mut parameters, mut destination) = (Vec::new(), None);
    while let Some(word) = words.next() {
        let name = match word.as_str() {
            "to" => continue,
            "via" | "gw" => "gateway",
            "dev" => "device",
            "src" => "source",
            "table" => "table",
            _ if destination.replace(word).is_none() => continue,
            _ => return None,
        };
        parameters.push((name, words.next()?.clone()));
    }
    let is_ipv6 = parameters
        .iter()
        .any(|(name, value)| *name == "gateway" && value.contains(':'));
    let (destination, is_ipv6) = match (destination?.as_str(), network(destination?)) {
        ("default", _) => ("default".to_owned(), is_ipv6),
        (_, Some((ip, 0))) => ("default".to_owned(), ip.is_ipv6()),
        (_, Some((ip, bits))) => (format!("{ip}/{bits}"), ip.is_ipv6()),
        _ => return None,
    };
    let has_way = parameters
        .iter()
        .any(|(name, _)| ["gateway", "device"].contains(name));
    parameters.insert(0, ("destination", destination));
    parameters.push(("family", if is_ipv6 { "ip6" } else { "ip4" }.to_owned()));
    has_way.then_some(parameters)
}
