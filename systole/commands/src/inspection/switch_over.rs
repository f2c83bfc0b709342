//! Finds what would go wrong on this node when a converted configuration takes over from keepalived. It runs no script.

use crate::{configuration as config, first_start};
use cib::{Element, agents::Agent};
use client::time;
use diagnosis::checks::is_check;
use nix::{ifaddrs, net::if_};
use ocf_agents::{
    check::{self, settings},
    notify,
    script::obstacles,
};
use scheduler::{Reading, view::View};
use std::{collections::BTreeMap, net::IpAddr};

type Parameters = BTreeMap<String, String>;
/// What is wrong, and what to do about it.
type Obstacle = (String, String);

/// `ids` are the primitives that may run on this node.
pub(super) fn remarks(document: &Element, node: &str, ids: &[&str]) -> Vec<Obstacle> {
    let mut reading = Reading::of(document, time::now_s());
    let view = reading.view();
    let is_switching = view.summary.options.maintenance && keepalived_runs();
    let (mut found, mut held) = (Vec::new(), Vec::new());
    let all = view
        .resources
        .iter()
        .map(|it| (scheduler::base_name(&it.id), &*it.agent));
    for (id, agent) in BTreeMap::from_iter(all) {
        let mut parameters = || {
            reading
                .values(id, Some(node))
                .unwrap_or_default()
                .parameters
        };
        match agent {
            check::AGENT if ids.contains(&id) => found.extend(of_tracker(id, &parameters())),
            notify::AGENT if ids.contains(&id) => found.extend(of_notifier(id, &parameters())),
            config::ADDRESS_AGENT if is_switching && is_held(&parameters()) => held.push(id),
            _ => {}
        }
    }
    if !held.is_empty() {
        found.extend(moves(document, &view, node, &held));
    }
    found
}

/// Whether a constraint depends on the result of a check. Its ban may end at any time, and holds on all nodes before the switch.
pub(super) fn follows_tracker(document: &Element, constraint: &str) -> bool {
    let own = config::section(document, "constraints").filter(|it| it.id() == Some(constraint));
    let mut attributes = own
        .flat_map(Element::descendants)
        .filter_map(|it| it.attr("attribute"));
    attributes.any(|name| {
        let mut all = config::section(document, "resources").flat_map(config::with_descendants);
        all.any(|it| is_check(it) && config::parameter(it, settings::ATTRIBUTE) == Some(name))
    })
}

fn of_tracker(id: &str, parameters: &Parameters) -> Vec<Obstacle> {
    let get = |name: &str| parameters.get(name).filter(|it| !it.is_empty());
    let subject = format!("the check {id}");
    match (
        get(settings::ATTRIBUTE),
        get(settings::COMMAND),
        get(settings::INTERFACE),
    ) {
        (Some(_), Some(line), _) => of_command(&subject, line, get(settings::USER)),
        (Some(_), _, Some(name)) if if_::if_nametoindex(name.as_str()).is_err() => vec![(
            format!("{subject} cannot be run, because there is no interface {name}"),
            format!("create it, or name another: systole service set {id} interface=NAME"),
        )],
        _ => Vec::new(),
    }
}

fn of_notifier(id: &str, parameters: &Parameters) -> Vec<Obstacle> {
    let get = |name: &str| parameters.get(name).filter(|it| !it.is_empty());
    let each = notify::SCRIPTS.into_iter().filter_map(|name| {
        let user = notify::user_of(name).and_then(get);
        Some(of_command(&format!("{name} of {id}"), get(name)?, user))
    });
    each.flatten().collect()
}

fn of_command(subject: &str, line: &str, user: Option<&String>) -> Vec<Obstacle> {
    if line.starts_with(cib::secrets::PREFIX) {
        return Vec::new();
    }
    let reasons = obstacles::on_this_node(line, user.map(String::as_str));
    let cannot = reasons.into_iter().map(|why| {
        (
            format!("{subject} cannot be run, because {why}"),
            "correct that, or take the script out of the configuration. keepalived may have gone on without it".to_owned(),
        )
    });
    let depends = obstacles::use_of_keepalived(line, obstacles::text_of).map(|place| {
        let (what, next) = obstacles::OF_KEEPALIVED
            .split_once(": ")
            .unwrap_or_default();
        (format!("{subject}: {place} {what}"), next.to_owned())
    });
    cannot.chain(depends).collect()
}

fn keepalived_runs() -> bool {
    host::proc::all().any(|it| it.name().is_some_and(|name| name == "keepalived"))
}

/// Whether this node has the first address of a `vip`.
fn is_held(parameters: &Parameters) -> bool {
    let own = cib::addresses::in_parameters(Agent::named(config::ADDRESS_AGENT), parameters);
    let nic = parameters.get("nic").map_or("", String::as_str);
    let all = ifaddrs::getifaddrs().into_iter().flatten();
    // An interface may have several names, and an address with a label is listed as `eth0:label`.
    let index = |name: &str| if_::if_nametoindex(name.split(':').next()?).ok();
    let on_it = all.filter(|it| nic.is_empty() || index(&it.interface_name) == index(nic));
    on_it.filter_map(|it| it.address).any(|it| {
        let v4 = it.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        let v6 = it.as_sockaddr_in6().map(|it| IpAddr::from(it.ip()));
        v4.or(v6).as_ref() == own.first()
    })
}

/// The services with these addresses that would start on another node.
fn moves(document: &Element, view: &View, node: &str, held: &[&str]) -> Vec<Obstacle> {
    let online = view.nodes.iter().filter(|it| it.online);
    let online = Vec::from_iter(online.map(|it| it.name.as_str()));
    let end = View::of(
        &first_start::simulate(document, &online, time::now_s()),
        time::now_s(),
    );
    let each = held.iter().filter_map(|id| {
        let at = end.find(id)?;
        let places = Vec::from_iter(end.locations(at).into_iter().filter_map(|it| end.nodes.get(it)));
        let next = &places.first().filter(|_| places.iter().all(|it| it.name != node))?.name;
        let name = &end.resources.get(end.top_of(at))?.name;
        Some((
            format!("keepalived has the addresses of {name} here, but they will move to {next} at the switch, if its checks pass there"),
            format!(
                "to keep them here: 'crm_resource --ban --resource {name} --node {next}' now, and 'crm_resource --clear --resource {name}' after the switch"
            ),
        ))
    });
    each.collect()
}
