//! Makes sense of the statements of one node.

use super::{
    addresses::{Address, route},
    balancer::{self, Balancer},
    commands::USUAL_USER,
    fates,
    notify::Scripts,
    syntax::Statement,
    trackers::{Definitions, Kind, Question, Tracked},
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
    /// The interface on which it advertises.
    pub(super) interface: Option<String>,
    pub(super) priority: i64,
    /// It takes the addresses from a master with a lower priority.
    pub(super) preempts: bool,
    /// The longest silence of its master that this node rides out in any case.
    pub(super) silence_ms: u64,
    /// The least and the most time for which it is a backup before it becomes the master.
    pub(super) backup_ms: [u64; 2],
    pub(super) addresses: Vec<Address>,
    pub(super) routes: Vec<Agent>,
    pub(super) tracked: Vec<Tracked>,
    pub(super) scripts: Scripts,
    /// Those of its sync group.
    pub(super) group_scripts: Scripts,
    /// The node's own address, if the file has it.
    pub(super) source: Option<IpAddr>,
    pub(super) peers: Vec<IpAddr>,
}

/// The settings of `global_defs` that others depend on.
struct Globals<'s> {
    script_user: Vec<String>,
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
            "vrrp_script" => definitions.script(it, &globals.script_user, report),
            "vrrp_track_process" => definitions.process(it, report),
            "vrrp_sync_group" => groups.push(Group::of(it, &globals, &definitions, report)),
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
        script_user: Vec::new(),
        interface: "eth0",
        missed_adverts: 3,
    };
    let blocks = statements.iter().filter(|it| it.keyword == "global_defs");
    let settings = blocks.flat_map(|block| &block.block);
    for it in settings.clone() {
        match it.keyword.as_str() {
            "script_user" => globals.script_user.clone_from(&it.values),
            "default_interface" => globals.interface = it.value(),
            "vrrp_down_timer_adverts" => {
                globals.missed_adverts = it.number(1..=100, report).unwrap_or(3);
            }
            _ => fates::leave(it, report),
        }
    }
    // keepalived then runs no script as root instead.
    if globals.script_user.is_empty()
        && settings
            .clone()
            .any(|it| it.keyword == "enable_script_security")
    {
        globals.script_user.push(USUAL_USER.to_owned());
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
                    // keepalived ignores a mask here.
                    let address = it.value().split('/').next().unwrap_or_default();
                    new.source = it.parsed(address, "an address", report);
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
                _ if new.scripts.take(it, &globals.script_user, report) => {}
                _ => match definitions.tracked(it, report) {
                    Some(tracked) => new.tracked.extend(tracked),
                    None => fates::leave(it, report),
                },
            }
        }
        // A silence may begin just before an advertisement is due. A backup with a lower priority waits longer (RFC 3768, 6.1).
        let skew_ms = advert_ms.min(1000) * (256 - new.priority).unsigned_abs() / 256;
        new.silence_ms = advert_ms * (missed - 1).unsigned_abs() + skew_ms / 100 * 100;
        new.backup_ms = [missed, missed + 1].map(|it| advert_ms * it.unsigned_abs());
        if is_master && !new.preempts {
            let text = "keepalived ignored this beside 'state MASTER', so it is left out";
            report.about_once(&format!("nopreempt of {}", new.name), (Fate::Changed, text));
            new.preempts = true;
        }
        new.interface = interface.map(str::to_owned);
        let mut links = Vec::from_iter(interface.filter(|_| tracks_own));
        // keepalived ignores an entry for the instance's own interface, and so its weight.
        let own = Vec::from_iter(links.iter().map(|it| Question::Interface((*it).to_owned())));
        new.tracked.retain(|it| !own.contains(&it.tracker.question));
        for entry in addresses {
            let nic = entry
                .after("dev")
                .or(interface)
                .unwrap_or(globals.interface);
            let is_tracked = tracks_own || Some(nic) != interface;
            new.addresses
                .extend(Address::of(entry, nic, is_tracked, report));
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
    scripts: Scripts,
    keeps_weights: bool,
}

impl<'s> Group<'s> {
    fn of(
        block: &'s Statement,
        globals: &Globals<'_>,
        definitions: &Definitions,
        report: &mut Report,
    ) -> Self {
        let mut group = Self {
            name: block.value(),
            members: Vec::new(),
            tracked: Vec::new(),
            scripts: Scripts::default(),
            keeps_weights: false,
        };
        for it in &block.block {
            match it.keyword.as_str() {
                "group" => group.members.extend(&it.block),
                "global_tracking" | "sync_group_tracking_weight" => group.keeps_weights = true,
                _ if group.scripts.take(it, &globals.script_user, report) => {}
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
                member.group_scripts = self.scripts.clone();
                if !self.keeps_weights {
                    member.drop_weights(report);
                }
                member.tracked.extend(self.tracked.iter().cloned());
            }
        }
    }
}
