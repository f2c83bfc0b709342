//! Matches the instances of all nodes, and collects those that move together into a service.

use super::{
    addresses::{self, Address},
    balancer::Balancer,
    notify::Scripts,
    router::{Instance, Router},
    trackers::Tracked,
};
use crate::migrate::{
    elements::Agent,
    report::{Fate, Report},
};
use std::{collections::BTreeSet, net::IpAddr};

/// The name of the part that stands for a master with nothing but scripts.
const ROLE: &str = "the role of the master";

/// An instance, a sync group, or a virtual server that belongs to no instance.
#[derive(Debug)]
pub(super) struct Service<'r> {
    /// Its name in the first file that has it.
    pub(super) name: String,
    /// The keyword and name by which the report calls it.
    pub(super) subject: String,
    /// It has no address that moves.
    pub(super) runs_everywhere: bool,
    /// What it is on each node that has it.
    pub(super) sides: Vec<Side<'r>>,
}

/// A service on one node.
#[derive(Debug)]
pub(super) struct Side<'r> {
    pub(super) node: &'r str,
    pub(super) priority: i64,
    pub(super) preempts: bool,
    /// The longest [`Instance::backup_ms`] of its instances.
    pub(super) backup_ms: [u64; 2],
    pub(super) tracked: BTreeSet<&'r Tracked>,
    /// In the order of their starts.
    pub(super) parts: Vec<Part<'r>>,
    addresses: Vec<&'r Address>,
    /// Those of its instances that have scripts, and then its sync group if that has some.
    pub(super) notified: Vec<Notified<'r>>,
}

/// An instance or a sync group with its notify scripts.
#[derive(Debug)]
pub(super) struct Notified<'r> {
    pub(super) name: &'r str,
    pub(super) scripts: &'r Scripts,
    /// `None`: it is a sync group.
    pub(super) instance: Option<&'r Instance>,
}

/// A virtual server, the addresses, or a route.
#[derive(Debug)]
pub(super) struct Part<'r> {
    /// What it is. Parts of different nodes with the same name are one resource.
    pub(super) name: String,
    pub(super) agent: Agent,
    pub(super) balancer: Option<&'r Balancer>,
}

pub(super) fn of<'r>(routers: &'r [Router], report: &mut Report) -> Vec<Service<'r>> {
    let sets = matched(routers).into_iter();
    let mut services = Vec::from_iter(sets.filter_map(|set| moving(&set, routers, report)));
    services.extend(fixed(routers));
    for service in &services {
        compare(service, report);
    }
    if services.is_empty() {
        report.wrong(
            "no file has a vrrp_instance with an address or a notify script, or a virtual_server",
        );
    }
    services
}

type Member<'r> = (&'r Router, &'r Instance);

/// Returns the sets of instances that belong together, in the order of the files.
fn matched(routers: &[Router]) -> Vec<Vec<Member<'_>>> {
    let all = routers
        .iter()
        .flat_map(|router| router.instances.iter().map(move |it| (router, it)));
    let mut left: Vec<Member<'_>> = all.collect();
    let mut sets = Vec::new();
    while !left.is_empty() {
        let (mut set, mut next) = (vec![left.remove(0)], 0);
        while let Some(&known) = set.get(next) {
            set.extend(left.extract_if(.., |other| belong_together(known, *other)));
            next += 1;
        }
        sets.push(set);
    }
    sets
}

/// Names may differ by node. A router id is unique only within one network, so it decides only together with the name.
fn belong_together((router, one): Member<'_>, (other_router, other): Member<'_>) -> bool {
    // Nodes may have other names for an interface, so the name decides only if a node has the address on several.
    let is_ambiguous = |ip: IpAddr, router: &Router| {
        let all = router.instances.iter().flat_map(|it| &it.addresses);
        BTreeSet::from_iter(all.filter(|it| it.ip == ip).map(|it| &it.nic)).len() > 1
    };
    let is_same = |a: &Address, b: &Address| {
        a.ip == b.ip
            && (a.nic == b.nic || !is_ambiguous(a.ip, router) && !is_ambiguous(a.ip, other_router))
    };
    let mut own = one.addresses.iter();
    let shares_address = own.any(|a| other.addresses.iter().any(|b| is_same(a, b)));
    let is_linked = match router.node == other_router.node {
        true => one.group.is_some() && one.group == other.group,
        false => (&one.name, one.router_id) == (&other.name, other.router_id),
    };
    shares_address || is_linked
}

fn has(instance: &Instance, address: IpAddr) -> bool {
    instance.addresses.iter().any(|it| it.ip == address)
}

fn moving<'r>(
    set: &[Member<'r>],
    routers: &'r [Router],
    report: &mut Report,
) -> Option<Service<'r>> {
    let (_, first) = set.first()?;
    let (keyword, name) = match set.iter().find_map(|(_, it)| it.group.as_ref()) {
        Some(group) => ("vrrp_sync_group", group),
        None => ("vrrp_instance", &first.name),
    };
    let subject = format!("{keyword} {name}");
    let side = |router: &'r Router| {
        let own = set.iter().filter(|(owner, _)| owner.node == router.node);
        side(
            router,
            &Vec::from_iter(own.map(|(_, it)| *it)),
            &subject,
            report,
        )
    };
    let mut sides: Vec<Side<'r>> = routers.iter().filter_map(side).collect();
    add_addresses(&mut sides);
    let is_empty = sides.iter().all(|side| side.parts.is_empty());
    if is_empty && sides.iter().any(|side| !side.notified.is_empty()) {
        let stand_in = || Part::of(ROLE.to_owned(), Agent::ocf("systole", "Dummy", Vec::new()));
        sides
            .iter_mut()
            .for_each(|side| side.parts.push(stand_in()));
        let text = "it has only scripts, so nothing shows which node is its master now. It starts on the node with the highest \
                    priority; to prevent that, ban it there with crm_resource until the switch is over";
        report.about_once(&subject, (Fate::Changed, text));
    } else if is_empty {
        let text = "it has no address, no route and no notify script, so it is left out with all that it tracks";
        report.about_once(&subject, (Fate::Open, text));
        return None;
    }
    if let ([only], [_, _, ..]) = (sides.as_slice(), routers) {
        let text = format!(
            "only the file of {} has it, so no other node takes it over",
            only.node
        );
        report.about_once(&subject, (Fate::Open, &text));
    }
    let ids = BTreeSet::from_iter(set.iter().map(|(_, it)| it.router_id));
    if keyword == "vrrp_instance" && ids.len() > 1 {
        let text = "its addresses had several values of virtual_router_id, and so several masters; now they have one";
        report.about_once(&subject, (Fate::Changed, text));
    }
    Some(Service {
        name: name.clone(),
        subject,
        runs_everywhere: false,
        sides,
    })
}

/// Gives each side its addresses, in the order of the first side, after its virtual servers and before its routes.
fn add_addresses(sides: &mut [Side<'_>]) {
    let first = sides.iter().flat_map(|side| &side.addresses);
    let order = Vec::from_iter(first.map(|it| it.ip));
    for side in sides {
        side.addresses
            .sort_by_key(|it| order.iter().position(|ip| *ip == it.ip));
        let names = Vec::from_iter(side.addresses.iter().map(|it| it.ip.to_string()));
        let at = side.parts.iter().filter(|it| it.balancer.is_some()).count();
        let part = addresses::together(&side.addresses).map(|it| Part::of(names.join(", "), it));
        side.parts.splice(at..at, part);
    }
}

fn side<'r>(
    router: &'r Router,
    instances: &[&'r Instance],
    subject: &str,
    report: &mut Report,
) -> Option<Side<'r>> {
    let priority = instances.iter().map(|it| it.priority).max()?;
    if instances.iter().any(|it| it.priority != priority) {
        let text =
            "its instances have different priorities on one node, of which the highest counts";
        report.about_once(subject, (Fate::Changed, text));
    }
    let is_own = |balancer: &&Balancer| instances.iter().any(|it| has(it, balancer.address));
    let balancers = router
        .balancers
        .iter()
        .filter(is_own)
        .map(Part::of_balancer);
    let routes = instances.iter().flat_map(|it| &it.routes).map(|agent| {
        let parameters = agent.parameters.iter();
        let names =
            parameters.filter(|(name, _)| ["destination", "table", "family"].contains(name));
        let names = Vec::from_iter(names.map(|(_, value)| value.as_str()));
        Part::of(format!("route {}", names.join(" ")), agent.clone())
    });
    let own = instances.iter().map(|it| Notified {
        name: &it.name,
        scripts: &it.scripts,
        instance: Some(it),
    });
    let group = instances.iter().find_map(|it| {
        Some(Notified {
            name: it.group.as_deref()?,
            scripts: &it.group_scripts,
            instance: None,
        })
    });
    Some(Side {
        node: &router.node,
        priority,
        preempts: instances.iter().all(|it| it.preempts),
        backup_ms: instances.iter().map(|it| it.backup_ms).max()?,
        tracked: instances.iter().flat_map(|it| &it.tracked).collect(),
        parts: balancers.chain(routes).collect(),
        addresses: instances.iter().flat_map(|it| &it.addresses).collect(),
        notified: own
            .chain(group)
            .filter(|it| !it.scripts.0.is_empty())
            .collect(),
    })
}

/// The virtual servers whose address no instance of their node has.
fn fixed(routers: &[Router]) -> Vec<Service<'_>> {
    let mut services: Vec<Service<'_>> = Vec::new();
    for router in routers {
        let is_fixed = |b: &&Balancer| !router.instances.iter().any(|it| has(it, b.address));
        for balancer in router.balancers.iter().filter(is_fixed) {
            let side = Side {
                node: &router.node,
                priority: 0,
                preempts: false,
                backup_ms: [0; 2],
                tracked: BTreeSet::new(),
                parts: vec![Part::of_balancer(balancer)],
                addresses: Vec::new(),
                notified: Vec::new(),
            };
            match services.iter_mut().find(|it| it.subject == balancer.name) {
                Some(service) => service.sides.push(side),
                None => services.push(Service {
                    name: "balancer".to_owned(),
                    subject: balancer.name.clone(),
                    runs_everywhere: true,
                    sides: vec![side],
                }),
            }
        }
    }
    services
}

/// A service has the same parts wherever it runs, and each of them once.
fn compare(service: &Service<'_>, report: &mut Report) {
    let subject = &service.subject;
    for side in &service.sides {
        let mut seen = BTreeSet::new();
        let own = side.items();
        for item @ (name, _) in &own {
            if !seen.insert(item) {
                report.wrong(format!("{subject} has {name} twice on {}", side.node));
            }
            let count = |items: &[(String, &str)]| items.iter().filter(|it| it.0 == *name).count();
            let lacks = |other: &&Side<'_>| count(&other.items()) < count(&own);
            for other in service.sides.iter().filter(lacks) {
                report.wrong(format!(
                    "{subject} has {name} on {}, but not on {}: make their files agree",
                    side.node, other.node
                ));
            }
        }
    }
}

impl Side<'_> {
    /// The names of its single addresses and its other parts, each address with its interface.
    fn items(&self) -> Vec<(String, &str)> {
        let others = self.parts.iter().filter(|it| it.agent.kind != "vip");
        let addresses = self
            .addresses
            .iter()
            .map(|it| (it.ip.to_string(), &*it.nic));
        addresses
            .chain(others.map(|it| (it.name.clone(), "")))
            .collect()
    }
}

impl<'r> Part<'r> {
    fn of(name: String, agent: Agent) -> Self {
        Self {
            name,
            agent,
            balancer: None,
        }
    }

    fn of_balancer(balancer: &'r Balancer) -> Self {
        Self {
            balancer: Some(balancer),
            ..Self::of(balancer.name.clone(), balancer.agent.clone())
        }
    }
}
