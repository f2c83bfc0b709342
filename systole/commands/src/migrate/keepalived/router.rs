//! Makes sense of the statements of one node.

use super::{
    balancer::{self, Balancer},
    fates,
    syntax::Statement,
    trackers::{Definitions, Kind, Tracked},
};
use crate::migrate::{
    elements::Agent,
    report::{Fate, Report},
};
use std::net::IpAddr;

/// The priority by which a node says that the addresses are its own.
const OWNER: i64 = 255;

/// What keepalived does on one node.
#[derive(Debug, Default)]
pub(super) struct Router {
    pub(super) node: String,
    pub(super) instances: Vec<Instance>,
    pub(super) balancers: Vec<Balancer>,
}

/// A `vrrp_instance`.
#[derive(Debug, Default)]
pub(super) struct Instance {
    pub(super) name: String,
    /// The name of its sync group.
    pub(super) group: Option<String>,
    pub(super) router_id: Option<i64>,
    pub(super) priority: i64,
    /// It takes the addresses from a master with a lower priority.
    pub(super) preempts: bool,
    /// How long its master may be silent.
    pub(super) silence_ms: u64,
    pub(super) addresses: Vec<(IpAddr, Agent)>,
    pub(super) routes: Vec<Agent>,
    pub(super) tracked: Vec<Tracked>,
    /// The node's own address, if the file has it.
    pub(super) source: Option<IpAddr>,
    pub(super) peers: Vec<IpAddr>,
}

/// The settings of `global_defs` that others depend on.
struct Globals<'s> {
    script_user: &'s [String],
    interface: &'s str,
    missed_adverts: i64,
}

pub(super) fn read(node: &str, statements: &[Statement], report: &mut Report) -> Router {
    let globals = globals(statements, report);
    let (mut definitions, mut groups) = (Definitions::default(), Vec::new());
    let mut router = Router {
        node: node.to_owned(),
        ..Router::default()
    };
    for it in statements {
        match it.keyword.as_str() {
            "global_defs" | "virtual_server_group" => {}
            "vrrp_script" => definitions.script(it, globals.script_user, report),
            "vrrp_track_process" => definitions.process(it, report),
            "vrrp_sync_group" => groups.push(Group::of(it, &definitions, report)),
            "vrrp_instance" => {
                let instance = Instance::of(it, &globals, &definitions, report);
                router.instances.push(instance);
            }
            "virtual_server" => router
                .balancers
                .extend(balancer::read(it, statements, report)),
            _ => fates::leave(it, report),
        }
    }
    let of_groups = groups.iter().flat_map(|group| &group.tracked);
    let own = router.instances.iter().flat_map(|it| &it.tracked);
    definitions.report_unused(&Vec::from_iter(own.chain(of_groups)), report);
    for group in groups {
        group.join(&mut router.instances, report);
    }
    for owner in router
        .instances
        .iter_mut()
        .filter(|it| it.priority == OWNER)
    {
        let text = "this means that the addresses are the node's own. The cluster adds and removes them, so they must not be in \
                    the node's network configuration";
        report.about_once(
            &format!("priority {OWNER} of {}", owner.name),
            (Fate::Open, text),
        );
        owner.drop_weights(report);
    }
    router
}

fn globals<'s>(statements: &'s [Statement], report: &mut Report) -> Globals<'s> {
    let mut globals = Globals {
        script_user: &[],
        interface: "eth0",
        missed_adverts: 3,
    };
    let blocks = statements.iter().filter(|it| it.keyword == "global_defs");
    for it in blocks.flat_map(|block| &block.block) {
        match it.keyword.as_str() {
            "script_user" => globals.script_user = &it.values,
            "default_interface" => globals.interface = it.value(),
            "vrrp_down_timer_adverts" => {
                globals.missed_adverts = it.number(1..=100, report).unwrap_or(3);
            }
            _ => fates::leave(it, report),
        }
    }
    globals
}

impl Instance {
    fn of(
        block: &Statement,
        globals: &Globals<'_>,
        definitions: &Definitions,
        report: &mut Report,
    ) -> Self {
        let mut new = Self {
            name: block.value().to_owned(),
            priority: 100,
            preempts: true,
            ..Self::default()
        };
        let (mut advert_ms, mut missed) = (1000, globals.missed_adverts);
        let (mut interface, mut tracks_own, mut is_master) = (None, true, false);
        let mut addresses: Vec<&Statement> = Vec::new();
        for it in &block.block {
            match it.keyword.as_str() {
                "state" => is_master = it.value() == "MASTER",
                "interface" => interface = Some(it.value()),
                "dont_track_primary" => tracks_own = false,
                "virtual_router_id" => new.router_id = it.number(1..=255, report),
                "priority" => new.priority = it.number(1..=OWNER, report).unwrap_or(100),
                "preempt" | "nopreempt" => new.preempts = it.keyword == "preempt",
                "advert_int" => advert_ms = it.time_ms(report).unwrap_or(advert_ms),
                "down_timer_adverts" => missed = it.number(1..=100, report).unwrap_or(missed),
                "unicast_src_ip" | "mcast_src_ip" => {
                    new.source = it.parsed(it.value(), "an address", report);
                }
                "unicast_peer" => {
                    let peers = it.block.iter();
                    new.peers.extend(
                        peers.filter_map(|p| p.parsed::<IpAddr>(&p.keyword, "an address", report)),
                    );
                }
                "virtual_ipaddress" | "virtual_ipaddress_excluded" | "virtual_routes"
                    if !it.values.is_empty() =>
                {
                    it.refuse("expected a list in braces", report);
                }
                "virtual_ipaddress" | "virtual_ipaddress_excluded" => addresses.extend(&it.block),
                "virtual_routes" => new
                    .routes
                    .extend(it.block.iter().filter_map(|r| route(r, report))),
                _ => match definitions.tracked(it, report) {
                    Some(tracked) => new.tracked.extend(tracked),
                    None => fates::leave(it, report),
                },
            }
        }
        new.silence_ms = advert_ms * missed.unsigned_abs();
        if is_master && !new.preempts {
            let text = "keepalived ignored this beside 'state MASTER', so it is left out";
            report.about_once(&format!("nopreempt of {}", new.name), (Fate::Changed, text));
            new.preempts = true;
        }
        let mut links = Vec::from_iter(interface.filter(|_| tracks_own));
        for entry in addresses {
            let nic = entry
                .after("dev")
                .or(interface)
                .unwrap_or(globals.interface);
            let is_tracked = tracks_own || Some(nic) != interface;
            new.addresses
                .extend(address(entry, nic, is_tracked, report));
            links.extend(is_tracked.then_some(nic));
        }
        for link in links.into_iter().map(Tracked::interface) {
            if new.tracked.iter().all(|it| it.tracker != link.tracker) {
                new.tracked.push(link);
            }
        }
        new
    }

    /// Does what keepalived does where a priority must not change: it ignores weighted scripts, and lets an interface bar the node.
    fn drop_weights(&mut self, report: &mut Report) {
        for it in self.tracked.iter_mut().filter(|it| it.weight != 0) {
            let text = match it.kind {
                Kind::Script => {
                    "keepalived ignored a script with a weight in a sync group or with priority 255, so it is left out"
                }
                _ => {
                    "keepalived ignored its weight in a sync group or with priority 255, so a failure bars the node"
                }
            };
            let subject = format!("{} of {}", it.tracker.name, self.name);
            report.about_once(&subject, (Fate::Changed, text));
            if it.kind != Kind::Script {
                it.weight = 0;
            }
        }
        self.tracked.retain(|it| it.weight == 0);
    }
}

/// A `vrrp_sync_group`.
struct Group<'s> {
    name: &'s str,
    members: Vec<&'s Statement>,
    tracked: Vec<Tracked>,
    keeps_weights: bool,
}

impl<'s> Group<'s> {
    fn of(block: &'s Statement, definitions: &Definitions, report: &mut Report) -> Self {
        let mut group = Self {
            name: block.value(),
            members: Vec::new(),
            tracked: Vec::new(),
            keeps_weights: false,
        };
        for it in &block.block {
            match it.keyword.as_str() {
                "group" => group.members.extend(&it.block),
                "global_tracking" | "sync_group_tracking_weight" => group.keeps_weights = true,
                _ => match definitions.tracked(it, report) {
                    Some(tracked) => group.tracked.extend(tracked),
                    None => fates::leave(it, report),
                },
            }
        }
        group
    }

    fn join(self, instances: &mut [Instance], report: &mut Report) {
        for line in self.members {
            for name in [&line.keyword].into_iter().chain(&line.values) {
                let Some(member) = instances.iter_mut().find(|it| it.name == *name) else {
                    line.refuse(&format!("there is no vrrp_instance {name}"), report);
                    continue;
                };
                member.group = Some(self.name.to_owned());
                if !self.keeps_weights {
                    member.drop_weights(report);
                }
                member.tracked.extend(self.tracked.iter().cloned());
            }
        }
    }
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

fn address(
    entry: &Statement,
    nic: &str,
    is_tracked: bool,
    report: &mut Report,
) -> Option<(IpAddr, Agent)> {
    let Some((ip, bits)) = network(&entry.keyword) else {
        entry.refuse("expected an address such as 192.0.2.100/24", report);
        return None;
    };
    let mut values = entry.values.iter().map(String::as_str);
    while let Some(option) = values.next() {
        let value = match option {
            "dev" | "label" | "scope" | "brd" | "broadcast" | "peer" | "preferred_lft" => {
                values.next()
            }
            _ => None,
        };
        match (option, value) {
            ("dev", Some(_)) | ("scope", Some("global")) => {}
            ("use_vmac", _) => entry.refuse(fates::VIRTUAL_MAC, report),
            _ if network(option).is_some() => {
                entry.refuse("expected one address on each line", report)
            }
            _ => {
                let written = value.map_or(option.to_owned(), |value| format!("{option} {value}"));
                let text = "the agent vip adds the address without this";
                report.about_once(&format!("{written} of {ip}"), (Fate::Open, text));
            }
        }
    }
    let mut parameters = vec![
        ("ip", ip.to_string()),
        ("cidr_netmask", bits.to_string()),
        ("nic", nic.to_owned()),
    ];
    parameters.extend((!is_tracked).then(|| ("check_link_status", "false".to_owned())));
    Some((ip, Agent::ocf("systole", "vip", parameters)))
}

fn route(entry: &Statement, report: &mut Report) -> Option<Agent> {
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
