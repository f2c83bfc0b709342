//! Reads `corosync.conf` of versions 1 to 3, as corosync.conf(5) and votequorum(5) describe it, and reports on every setting.

use super::{
    found::{Found, Machine},
    report::{self, Fate},
};
use cib::value::boolean;
use std::collections::BTreeMap;
use transport::corosync::syntax::{self, Setting};

/// What each node beyond two adds to `token`, unless `token_coefficient` is set.
const COEFFICIENT_MS: &str = "650";

pub(super) fn read(text: &str, found: &mut Found) {
    let mut mistakes = Vec::new();
    let settings = syntax::settings(text, &mut mistakes);
    for mistake in mistakes {
        found.report.wrong(format!("corosync.conf, {mistake}"));
    }
    if settings.is_empty() {
        found.report.wrong("corosync.conf has no settings");
    }
    let mut gathered = Gathered::default();
    for setting in &settings {
        if !gathered.take(setting, found) {
            account_for(setting, found);
        }
    }
    gathered.machines(found);
    gathered.tolerance(found);
}

/// A `node` section.
#[derive(Default)]
struct Node<'s> {
    name: Option<&'s Setting<'s>>,
    id: Option<&'s Setting<'s>>,
    links: BTreeMap<u8, Option<&'s Setting<'s>>>,
}

/// An `interface` section of version 1, which may list the nodes' addresses.
#[derive(Default)]
struct Ring<'s> {
    number: u8,
    members: Vec<&'s str>,
}

/// The settings that mean something only together. Sections are found by their numbers.
#[derive(Default)]
struct Gathered<'s> {
    nodes: BTreeMap<usize, Node<'s>>,
    rings: BTreeMap<usize, Ring<'s>>,
    cluster: Option<&'s Setting<'s>>,
    token: Option<&'s Setting<'s>>,
    coefficient: Option<&'s Setting<'s>>,
}

impl<'s> Gathered<'s> {
    /// Keeps a setting. Returns whether it is reported later, with what it leads to.
    fn take(&mut self, setting: &'s Setting<'s>, found: &mut Found) -> bool {
        let second = setting.within.get(1).copied().unwrap_or_default();
        let place = match (setting.section.as_str(), setting.name) {
            ("totem", "cluster_name") => &mut self.cluster,
            ("totem", "token") => &mut self.token,
            ("totem", "token_coefficient") => &mut self.coefficient,
            ("nodelist.node", name) => {
                let node = self.nodes.entry(second).or_default();
                match (name, setting.link()) {
                    ("name", _) => &mut node.name,
                    ("nodeid", _) => &mut node.id,
                    (_, Some(link)) => node.links.entry(link).or_default(),
                    _ => return false,
                }
            }
            ("totem.interface", "ringnumber" | "linknumber") => {
                self.rings.entry(second).or_default().number = setting.value.parse().unwrap_or(0);
                return false;
            }
            ("totem.interface.member", "memberaddr") => {
                let ring = self.rings.entry(second).or_default();
                ring.members.push(setting.value);
                return true;
            }
            _ => return false,
        };
        if setting.value.is_empty() || setting.value.contains(": ") {
            let (line, name) = (setting.line, setting.name);
            let text = format!("corosync.conf, line {line}: write one value after '{name}:'");
            found.report.wrong(text);
        } else if let Some(earlier) = place.replace(setting) {
            found.overridden(shown(earlier));
        }
        true
    }

    fn machines(&self, found: &mut Found) {
        found.name = self.cluster.map(|setting| setting.value.to_owned());
        let value = |setting: &Setting<'_>| setting.value.to_owned();
        let machine = |node: &Node<'_>| Machine {
            name: node.name.map(value),
            id: node.id.map(value),
            addresses: node.links.values().flatten().map(|s| value(s)).collect(),
        };
        found.machines = self.nodes.values().map(machine).collect();
        let mut rings: Vec<&Ring<'_>> = self.rings.values().collect();
        rings.retain(|ring| !ring.members.is_empty());
        rings.sort_by_key(|ring| ring.number);
        if self.nodes.is_empty() {
            members(&rings, found);
        } else {
            let text = "not needed beside a nodelist";
            for address in rings.iter().flat_map(|ring| &ring.members) {
                let subject = format!("memberaddr: {address}");
                found.report.about(subject, (Fate::Changed, text));
            }
        }
        if found.machines.is_empty() {
            let text = "nodes found each other by multicast or broadcast: now each gets its address when it joins";
            found.report.changed(text);
        }
    }

    fn tolerance(&self, found: &mut Found) {
        let Some(token) = self.token else {
            let setting = self.coefficient.map(|s| format!(", {}", shown(s)));
            return found.report.changed(format!(
                "the default token{}: the default of stall-tolerance applies",
                setting.unwrap_or_default()
            ));
        };
        let each = self.coefficient.map_or(COEFFICIENT_MS, |s| s.value);
        // Only a nodelist lengthens the time-out.
        let further = self.nodes.len().saturating_sub(2) as u64;
        let times = token
            .value
            .parse::<u32>()
            .ok()
            .zip(each.parse::<u32>().ok());
        let ms = times.map(|(ms, each)| u64::from(ms) + further * u64::from(each));
        let setting = match further > 0 || self.coefficient.is_some() {
            true => format!("{} with token_coefficient: {each}", shown(token)),
            false => shown(token),
        };
        found.tolerates(setting, ms);
    }
}

/// Makes machines of the members of rings. Nothing but their order says which addresses belong together.
fn members(rings: &[&Ring<'_>], found: &mut Found) {
    let Some((first, others)) = rings.split_first() else {
        return;
    };
    let machine = |address: &&str| Machine {
        addresses: vec![(*address).to_owned()],
        ..Machine::default()
    };
    found.machines = first.members.iter().map(machine).collect();
    for ring in others {
        let subject = format!("memberaddr: {}", ring.members.join(" "));
        if ring.members.len() != first.members.len() {
            let text = "left out, because the first ring has another number of members; add them to --address";
            found.report.about(subject, (Fate::Open, text));
            continue;
        }
        for (machine, address) in found.machines.iter_mut().zip(&ring.members) {
            machine.addresses.push((*address).to_owned());
        }
        let text =
            "given to the nodes in the order of the first ring; check that in the commands below";
        found.report.about(subject, (Fate::Changed, text));
    }
}

fn shown(setting: &Setting<'_>) -> String {
    format!("{}: {}", setting.name, setting.value)
}

fn account_for(setting: &Setting<'_>, found: &mut Found) {
    let (section, name) = (setting.section.as_str(), setting.name);
    if (section, name) == ("quorum", "two_node") {
        found.two_node = boolean(setting.value) == Some(true);
    }
    if (section, name) == ("totem", "ip_version") {
        found.prefers_ipv6 = Some(setting.value.starts_with("ipv6"));
    }
    if (section, name) == ("quorum", "last_man_standing") {
        found.last_man_standing = boolean(setting.value) == Some(true);
    }
    let path = [section, name].join(".");
    let path = path.trim_start_matches('.');
    if matches!(section, "quorum.device" | "quorum.device.net") {
        if name == "host" {
            found.quorum_host = Some(setting.value.to_owned());
        }
        if (name, setting.value) == ("algorithm", "lms") {
            found.quorum_for_last_node = Some(format!("{path}: {}", setting.value));
        }
        // Their fate depends on the number of members.
        return found
            .quorum_device
            .push(format!("{path}: {}", setting.value));
    }
    match fate(section, name, setting.value) {
        // The command of a heuristic may contain a password.
        Some(fate) if name == "key" || name.starts_with("exec_") => found.report.about(path, fate),
        Some(fate) => {
            let subject = format!("{path}: {}", setting.value);
            found.report.about(subject, fate);
        }
        None => {
            let subject = format!("{path} (corosync.conf, line {})", setting.line);
            found.report.about(subject, report::UNKNOWN);
        }
    }
}

/// What becomes of a setting that nothing else depends on.
fn fate(section: &str, name: &str, value: &str) -> Option<(Fate, &'static str)> {
    let top = section.split('.').next().unwrap_or_default();
    Some(match (top, section, name) {
        (_, "totem", _) => return of_totem(name),
        (_, "totem.interface", _) => return of_interface(name),
        (_, "quorum", _) => return of_quorum(name, value),
        (_, "nodelist.node", "quorum_votes") => votes(value),
        (_, "quorum.device.heuristics", _) => {
            (Fate::Open, "a witness runs no tests before it votes")
        }
        ("logging", ..) => report::LOGGING,
        ("uidgid", ..) => report::ACCESS,
        ("resources", _, "watchdog_device") if matches!(value, "" | "off") => report::INTERNAL,
        ("resources", _, "watchdog_device" | "watchdog_timeout") => report::WATCHDOG,
        ("resources", ..) => (
            Fate::Open,
            "ocf:systole:health watches load and memory (docs/agents.md)",
        ),
        ("nozzle", ..) => (Fate::Open, "there is no network device through the cluster"),
        ("amf", _, "mode") if value == "disabled" => report::INTERNAL,
        ("service", _, "name") if value != "pacemaker" => OTHER_SERVICE,
        ("amf" | "event", ..) => OTHER_SERVICE,
        ("service" | "aisexec" | "system" | "qb", ..) | ("", _, "compatibility") => {
            report::INTERNAL
        }
        _ => return None,
    })
}

const OTHER_SERVICE: (Fate, &str) = (Fate::Open, "other services of Corosync are not offered");

fn of_totem(name: &str) -> Option<(Fate, &'static str)> {
    Some(match name {
        "secauth" | "key" | "keyfile" => report::KEYS,
        _ if name.starts_with("crypto_") => report::KEYS,
        "ip_version" => (Fate::Taken, "host names are resolved accordingly"),
        "rrp_mode" | "link_mode" => LINKS,
        "transport" | "netmtu" | "block_unlisted_ips" | "ip_dscp" => report::TRANSPORT,
        _ if name.starts_with("knet_") => report::TRANSPORT,
        "hold"
        | "join"
        | "send_join"
        | "consensus"
        | "merge"
        | "downcheck"
        | "retransmits_before_loss"
        | "heartbeat_failures_allowed"
        | "max_network_delay"
        | "cancel_token_hold_on_retransmit" => report::TIMING,
        _ if name.starts_with("token_") || name.starts_with("rrp_") || name.ends_with("_const") => {
            report::TIMING
        }
        "version"
        | "cluster_uuid"
        | "config_version"
        | "nodeid"
        | "clear_node_high_bit"
        | "threads"
        | "vsftype"
        | "window_size"
        | "max_messages" => report::INTERNAL,
        _ => return None,
    })
}

const LINKS: (Fate, &str) = (
    Fate::Changed,
    "links are the addresses in --address, in that order, and heartbeats use all of them",
);

fn of_interface(name: &str) -> Option<(Fate, &'static str)> {
    Some(match name {
        "ringnumber" | "linknumber" | "knet_link_priority" => LINKS,
        "bindnetaddr" => (
            Fate::Changed,
            "to keep this link, see that --address has each node's address in this network",
        ),
        "mcastaddr" | "mcastport" | "broadcast" | "ttl" | "transport" => report::TRANSPORT,
        _ if name.starts_with("knet_") => report::TRANSPORT,
        _ => return None,
    })
}

fn of_quorum(name: &str, value: &str) -> Option<(Fate, &'static str)> {
    const COUNTED: (Fate, &str) = (Fate::Changed, "the members are counted");
    const MAJORITY: &str =
        "only a majority continues, or of two nodes the one that has fenced the other";
    let is_off = boolean(value) == Some(false);
    Some(match name {
        "provider" | "expected_votes" | "expected_votes_tracking" => COUNTED,
        "votes" => votes(value),
        "two_node" => (
            Fate::Changed,
            "of two nodes, the one that has fenced the other continues alone; without fencing, takeover-without-fencing decides",
        ),
        "auto_tie_breaker" | "last_man_standing" | "allow_downscale" | "wait_for_all" if is_off => {
            (Fate::Changed, MAJORITY)
        }
        "last_man_standing" if boolean(value) == Some(true) => {
            (Fate::Taken, "as the cluster option last-man-standing=true")
        }
        "last_man_standing_window" => (
            Fate::Changed,
            "with last-man-standing, a node loses its vote once it has left or is fenced",
        ),
        "auto_tie_breaker"
        | "auto_tie_breaker_node"
        | "last_man_standing"
        | "allow_downscale"
        | "wait_for_all" => (Fate::Open, MAJORITY),
        _ => return None,
    })
}

fn votes(value: &str) -> (Fate, &'static str) {
    match value {
        "1" => (Fate::Taken, "every node has one vote"),
        _ => (
            Fate::Open,
            "every node has one vote; a machine that should only vote joins with --witness",
        ),
    }
}
