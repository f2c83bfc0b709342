//! Decides the name and the addresses with which each node joins.
//!
//! The names of the CIB win, because constraints, attributes and fence devices refer to them.

use super::{
    elements::element,
    found::{Found, Machine},
    report::Report,
};
use cib::Element;
use std::{collections::BTreeSet, net::IpAddr};

/// A node of the new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) name: String,
    /// One for each link; `None` where it is not known.
    pub(super) addresses: Vec<Option<IpAddr>>,
}

impl Member {
    /// Returns the options of `systole cluster init` and `join`.
    pub(super) fn options(&self) -> String {
        format!("--node {} --address {}", self.name, shown(&self.addresses))
    }
}

/// Returns the addresses of a machine as an argument, with a word to replace for each that is not known.
pub(super) fn shown(addresses: &[Option<IpAddr>]) -> String {
    let shown = |ip: &Option<IpAddr>| ip.map_or("ITS-ADDRESS".to_owned(), |ip| ip.to_string());
    Vec::from_iter(addresses.iter().map(shown)).join(",")
}

/// Turns host names into addresses, because the cluster uses only addresses.
pub(super) struct Resolver<'a> {
    /// The text of the other installation's `/etc/hosts`.
    pub(super) hosts: &'a str,
    /// Asks this machine's name service.
    pub(super) look_up: &'a dyn Fn(&str) -> Vec<IpAddr>,
}

impl Resolver<'_> {
    /// The lines of the hosts file, but for loopback addresses.
    fn entries(&self) -> impl Iterator<Item = (IpAddr, Vec<&str>)> {
        self.hosts.lines().filter_map(|line| {
            let mut words = line.split('#').next()?.split_whitespace();
            let ip: IpAddr = words.next()?.parse().ok()?;
            (!ip.is_loopback()).then(|| (ip, words.collect()))
        })
    }

    fn addresses(&self, written: &str) -> Vec<IpAddr> {
        if let Ok(ip) = written.parse() {
            return vec![ip];
        }
        let is_it = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(written));
        let listed = self.entries().filter(|(_, names)| is_it(names));
        let mut all: Vec<IpAddr> = listed.map(|(ip, _)| ip).collect();
        if all.is_empty() {
            all = (self.look_up)(written);
            all.retain(|ip| !ip.is_loopback());
        }
        all
    }

    /// The address to use for a host. `prefers_ipv6` chooses the family, if it is set.
    pub(super) fn address(&self, written: &str, prefers_ipv6: Option<bool>) -> Option<IpAddr> {
        let all = self.addresses(written);
        let preferred = all.iter().find(|ip| Some(ip.is_ipv6()) == prefers_ipv6);
        preferred.or(all.first()).copied()
    }

    /// The name of a machine that is in no CIB.
    fn name(&self, machine: &Machine) -> Option<String> {
        let first = machine.addresses.first();
        let Some(ip) = first.and_then(|first| first.parse::<IpAddr>().ok()) else {
            return machine.name.clone().or(first.cloned());
        };
        let listed = || self.entries().find(|(listed, _)| *listed == ip);
        let listed = || Some((*listed()?.1.first()?).to_owned());
        machine.name.clone().or_else(listed)
    }
}

/// A `<node>` of the CIB.
struct Entry {
    id: String,
    name: String,
    machine: Option<Machine>,
}

/// Returns the members, and lists all of them in the configuration.
pub(super) fn agree(
    configuration: &mut Element,
    found: &mut Found,
    resolver: &Resolver<'_>,
) -> Vec<Member> {
    let mut entries = entries(configuration);
    let mut machines = std::mem::take(&mut found.machines);
    let listed = machines.clone();
    let is_listed = !machines.is_empty() && !found.admits_others;
    let (had_entries, report) = (!entries.is_empty(), &mut found.report);
    pair(&mut entries, &mut machines, resolver, report);
    let alone = entries.iter().filter(|entry| entry.machine.is_none());
    let alone: Vec<&str> = alone.map(|entry| entry.name.as_str()).collect();
    let are_nameless = machines.iter().all(|machine| machine.name.is_none());
    if are_nameless && !alone.is_empty() && alone.len() == machines.len() {
        let addresses: Vec<String> = machines.drain(..).map(|m| m.addresses.join(",")).collect();
        report.open(format!(
            "{}: nothing says which of {} has which address; fill them in below",
            addresses.join(" and "),
            alone.join(", ")
        ));
    } else if is_listed && !alone.is_empty() {
        report.wrong(format!(
            "the nodes disagree: {} in cib.xml, but not in corosync.conf or ha.cf; correct the name, or remove the node",
            alone.join(", ")
        ));
    }
    for machine in machines {
        let Some(name) = resolver.name(&machine) else {
            let addresses = machine.addresses.join(",");
            report.wrong(format!(
                "the node at '{addresses}' has no name: give it one in corosync.conf"
            ));
            continue;
        };
        if had_entries {
            report.changed(format!("the node {name} was not in cib.xml, and is added"));
        }
        let id = add(configuration, &name, machine.id.as_deref());
        let machine = Some(machine);
        entries.push(Entry { id, name, machine });
    }
    // Members that join in the order of the old node list keep their keys of fence_scsi.
    entries.sort_by_key(|entry| {
        listed
            .iter()
            .take_while(|m| Some(*m) != entry.machine.as_ref())
            .count()
    });
    let members = entries.iter().map(|entry| member(entry, found, resolver));
    let members: Vec<Member> = members.collect();
    check(&members, &mut found.report);
    members
}

fn entries(configuration: &Element) -> Vec<Entry> {
    let nodes = configuration.child("nodes").into_iter();
    let nodes = nodes.flat_map(|nodes| nodes.children_named("node"));
    let members = nodes.filter(|node| !matches!(node.attr("type"), Some("remote" | "ping")));
    let entry = |node: &Element| {
        Some(Entry {
            id: node.id()?.to_owned(),
            name: node.attr("uname")?.to_owned(),
            machine: None,
        })
    };
    members.filter_map(entry).collect()
}

/// Moves each machine to its entry. The surest evidence is used first.
fn pair(
    entries: &mut [Entry],
    machines: &mut Vec<Machine>,
    resolver: &Resolver<'_>,
    report: &mut Report,
) {
    let ips = |m: &Machine| -> Vec<IpAddr> {
        let addresses = m.addresses.iter();
        addresses.flat_map(|a| resolver.addresses(a)).collect()
    };
    let mut by = |fits: &dyn Fn(&Entry, &Machine) -> bool| {
        for entry in entries.iter_mut().filter(|entry| entry.machine.is_none()) {
            let position = machines.iter().position(|machine| fits(entry, machine));
            entry.machine = position.map(|position| machines.remove(position));
        }
    };
    let called = |m: &Machine| m.name.clone().or(m.addresses.first().cloned());
    by(&|e, m| called(m).is_some_and(|name| name.eq_ignore_ascii_case(&e.name)));
    by(&|e, m| m.id.as_ref() == Some(&e.id));
    by(&|e, m| called(m).is_some_and(|name| is_same_host(&name, &e.name)));
    by(&|e, m| m.id.is_none() && m.name.is_none() && ips(m).iter().any(|ip| is_id_of(&e.id, ip)));
    by(&|e, m| {
        let is_shared = |own: Vec<IpAddr>| ips(m).iter().any(|ip| own.contains(ip));
        m.name.is_none() && is_shared(resolver.addresses(&e.name))
    });
    let mut alone = entries.iter_mut().filter(|entry| entry.machine.is_none());
    if let (Some(entry), None, [Machine { name: None, .. }]) =
        (alone.next(), alone.next(), machines.as_slice())
    {
        entry.machine = machines.pop();
    }
    for entry in entries {
        let other = entry.machine.as_ref().and_then(|m| m.name.as_ref());
        if let Some(other) = other.filter(|other| **other != entry.name) {
            let name = &entry.name;
            report.changed(format!(
                "the node {other} joins as {name}, its name in cib.xml"
            ));
        }
    }
}

/// Whether one name is the other with a domain.
fn is_same_host(one: &str, other: &str) -> bool {
    let is_short = |short: &str, long: &str| {
        let host = long.split('.').next();
        host.is_some_and(|host| host.eq_ignore_ascii_case(short))
    };
    is_short(one, other) || is_short(other, one)
}

/// Whether Corosync made this id of this address: in either byte order, and perhaps without the highest bit.
fn is_id_of(id: &str, ip: &IpAddr) -> bool {
    let (Ok(id), IpAddr::V4(ip)) = (id.parse::<u32>(), ip) else {
        return false;
    };
    let both = [ip.to_bits(), ip.to_bits().swap_bytes()];
    both.iter().any(|&n| id == n || id == n & (u32::MAX >> 1))
}

/// Adds a `<node>`, and returns its id.
fn add(configuration: &mut Element, name: &str, wanted: Option<&str>) -> String {
    let used: BTreeSet<&str> = configuration
        .descendants()
        .filter_map(Element::id)
        .collect();
    let numbers = (1..=used.len() + 1).map(|number| number.to_string());
    let mut ids = wanted.map(str::to_owned).into_iter().chain(numbers);
    let id = ids
        .find(|id| !used.contains(id.as_str()))
        .unwrap_or_default();
    let node = element("node", &[("id", &id), ("uname", name)]);
    configuration.child_or_insert("nodes").push(node);
    id
}

fn member(entry: &Entry, found: &mut Found, resolver: &Resolver<'_>) -> Member {
    let machine = entry.machine.as_ref();
    let own = [entry.name.clone()];
    let written = machine.map(|machine| machine.addresses.as_slice());
    let written = written.filter(|all| !all.is_empty()).unwrap_or(&own);
    let mut told = vec![format!("the node {}", entry.name)];
    told.extend(machine.and_then(|m| Some(format!("with nodeid {}", m.id.as_ref()?))));
    told.extend((written != own).then(|| format!("at {}", written.join(", "))));
    found.report.taken(told.join(" "));
    let resolve = |name: &String| resolver.address(name, found.prefers_ipv6);
    Member {
        name: entry.name.clone(),
        addresses: written.iter().map(resolve).collect(),
    }
}

/// Reports what would keep the members from forming a cluster.
fn check(members: &[Member], report: &mut Report) {
    let Some(first) = members.first() else {
        return report.wrong("no file names a node");
    };
    let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        let name = &member.name;
        if let Some(reason) = transport::config::bad_name(name) {
            report.wrong(format!("the name of a node: {reason}"));
        }
        if !names.insert(name.to_ascii_lowercase()) {
            report.wrong(format!("the node {name} is listed twice"));
        }
        let own: BTreeSet<&IpAddr> = member.addresses.iter().flatten().collect();
        for address in own.into_iter().filter(|ip| !addresses.insert(**ip)) {
            report.wrong(format!(
                "{name} and another node have the address {address}"
            ));
        }
        if member.addresses.len() != first.addresses.len() {
            report.open(format!(
                "{name} and {} have different numbers of addresses: give every node one for each link, in the same order",
                first.name
            ));
        }
    }
}
