//! Matches the instances of all nodes, and collects those that move together into a service.

use super::{
    balancer::Balancer,
    router::{Instance, Router},
    trackers::Tracked,
};
use crate::migrate::{
    elements::Agent,
    report::{Fate, Report},
};
use std::{collections::BTreeSet, net::IpAddr};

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
    pub(super) tracked: BTreeSet<&'r Tracked>,
    /// In the order of their starts.
    pub(super) parts: Vec<Part<'r>>,
}

/// A virtual server, an address or a route.
#[derive(Debug)]
pub(super) struct Part<'r> {
    /// What it is. Parts of different nodes with the same name are one resource.
    pub(super) name: String,
    pub(super) agent: &'r Agent,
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
        report.wrong("no file has a vrrp_instance with an address, or a virtual_server");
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
    let shares_address = one.addresses.iter().any(|(ip, _)| has(other, *ip));
    let is_linked = match router.node == other_router.node {
        true => one.group.is_some() && one.group == other.group,
        false => (&one.name, one.router_id) == (&other.name, other.router_id),
    };
    shares_address || is_linked
}

fn has(instance: &Instance, address: IpAddr) -> bool {
    instance.addresses.iter().any(|(ip, _)| *ip == address)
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
    let sides: Vec<Side<'r>> = routers.iter().filter_map(side).collect();
    if sides.iter().all(|side| side.parts.is_empty()) {
        let text = "it has no address and no route, so it is left out with all that it tracks";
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
    let addresses = instances.iter().flat_map(|it| &it.addresses);
    let addresses = addresses.map(|(ip, agent)| Part::of(ip.to_string(), agent));
    let routes = instances.iter().flat_map(|it| &it.routes).map(|agent| {
        let parameters = agent.parameters.iter();
        let names =
            parameters.filter(|(name, _)| ["destination", "table", "family"].contains(name));
        let names = Vec::from_iter(names.map(|(_, value)| value.as_str()));
        Part::of(format!("route {}", names.join(" ")), agent)
    });
    Some(Side {
        node: &router.node,
        priority,
        preempts: instances.iter().all(|it| it.preempts),
        tracked: instances.iter().flat_map(|it| &it.tracked).collect(),
        parts: balancers.chain(addresses).chain(routes).collect(),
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
                tracked: BTreeSet::new(),
                parts: vec![Part::of_balancer(balancer)],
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
        for Part { name, .. } in &side.parts {
            if !seen.insert(name) {
                report.wrong(format!("{subject} has {name} twice on {}", side.node));
            }
            let lacks = |other: &&Side<'_>| other.parts.iter().all(|it| it.name != *name);
            for other in service.sides.iter().filter(lacks) {
                report.wrong(format!(
                    "{subject} has {name} on {}, but not on {}: make their files agree",
                    side.node, other.node
                ));
            }
        }
    }
}

impl<'r> Part<'r> {
    fn of(name: String, agent: &'r Agent) -> Self {
        Self {
            name,
            agent,
            balancer: None,
        }
    }

    fn of_balancer(balancer: &'r Balancer) -> Self {
        Self {
            balancer: Some(balancer),
            ..Self::of(balancer.name.clone(), &balancer.agent)
        }
    }
}
