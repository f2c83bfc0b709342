//! Has a service follow its routes. `add` does that for every template, and `set` on request. Both also record where the addresses lead.

use super::{
    relations::{colocation, order},
    settings::{self, META},
};
use crate::{
    configuration::{self as config, ROUTE_AGENT, SERVICE, TEMPLATE},
    routes::look,
};
use cib::{
    Element,
    options::{
        clone::PROMOTABLE,
        group::ORDERED,
        resource::{FAILURE_TIMEOUT, IS_MANAGED, MAINTENANCE, TARGET_ROLE},
    },
    routes::{FOLLOWED, Purpose, RECORD, Record, is_same_server},
};
use client::{Failure, exit, source::Source, time};
use diagnosis::{
    drill::Placement,
    routes::{self, Route},
};
use scheduler::view::View;
use std::{net::IpAddr, time::Duration};

/// What a route keeps of its group's meta attributes when it leaves that group.
const INHERITED: [&str; 6] = [
    SERVICE,
    TEMPLATE,
    FAILURE_TIMEOUT.name,
    TARGET_ROLE.name,
    IS_MANAGED.name,
    MAINTENANCE.name,
];

/// How long `start` waits for the probes of a route.
const PROBING: Duration = Duration::from_secs(10);

/// The end of the id of the clone that has the addresses and servers, if only the routes move.
pub(super) const SERVERS: &str = "servers";

/// Returns the id of that clone, if the service has one.
pub(super) fn servers_of<'c>(configuration: &'c Element, name: &str) -> Option<&'c str> {
    let clone = configuration
        .child("resources")?
        .find_id(&format!("{name}-{SERVERS}"))?;
    clone
        .id()
        .filter(|_| config::meta(clone, SERVICE) == Some(name))
}

/// Whether the service exists with routes that it does not follow, as earlier releases have made it.
pub(super) fn are_ignored(document: &Element, name: &str) -> bool {
    of_service(document, name).any(|it| !it.is_followed)
}

fn of_service<'n>(document: &Element, name: &'n str) -> impl Iterator<Item = Route> + use<'n> {
    let all = routes::all(document).into_iter();
    all.filter(move |it| it.service.as_deref() == Some(name))
}

/// Changes the service with this name so that no route waits for another, and no other part for a route. Nothing has to restart
/// for that. Returns whether it has a route.
///
/// # Errors
/// The meta attributes of a route depend on a rule.
pub(super) fn follow(configuration: &mut Element, name: &str) -> Result<bool, Failure> {
    let before = configuration.clone();
    let tops = before
        .children_named("resources")
        .flat_map(Element::children);
    let mut has_route = false;
    for top in tops.filter(|it| it.id() == Some(name) || config::meta(it, SERVICE) == Some(name)) {
        let is_route = |it: &&Element| config::agent(it) == ROUTE_AGENT;
        let own = Vec::from_iter(config::with_descendants(top).filter(is_route));
        let (group, servers) = (top.id().unwrap_or_default(), servers_of(&before, name));
        for id in own.iter().filter_map(|it| it.id()) {
            has_route = true;
            settings::put(configuration, id, META, FOLLOWED, Some("true"))?;
            match (top.name(), servers) {
                ("group", Some(servers)) => {
                    require(configuration, order((servers, "start"), (id, "start")))
                }
                ("group", None) if ends_group(top, id) => detach(configuration, top, id)?,
                // Otherwise the promotion would wait for the switch, and for an API that is down.
                ("primitive", None) if is_replicated(&before, name) => {
                    let after = order((name, "promote"), (id, "start"));
                    require(configuration, after.with_attr("symmetrical", "false"));
                }
                _ => {}
            }
        }
        if servers.is_some() && own.len() > 1 {
            settings::put(configuration, group, META, ORDERED.name, Some("false"))?;
        }
    }
    Ok(has_route)
}

fn is_replicated(configuration: &Element, name: &str) -> bool {
    let main = configuration
        .child("resources")
        .and_then(|it| it.find_id(name));
    main.and_then(|it| config::meta(it, PROMOTABLE.name)) == Some("true")
}

/// Returns the routes that have left the group with this name. They still follow it.
pub(super) fn detached(configuration: &Element, name: &str) -> Vec<String> {
    let tops = || {
        configuration
            .children_named("resources")
            .flat_map(Element::children)
    };
    let is_group = tops().any(|it| it.name() == "group" && it.id() == Some(name));
    let own = tops().filter(|it| {
        is_group && config::agent(it) == ROUTE_AGENT && config::meta(it, SERVICE) == Some(name)
    });
    own.filter_map(Element::id).map(str::to_owned).collect()
}

/// Gives those routes what has changed since the configuration `before` among the options that they would inherit in the group.
///
/// # Errors
/// The meta attributes of a route depend on a rule.
pub(super) fn pass_on(
    before: &Element,
    configuration: &mut Element,
    name: &str,
) -> Result<(), Failure> {
    for option in INHERITED {
        let [old, new] = [before, &*configuration].map(|it| {
            let group = it.child("resources")?.find_id(name)?;
            config::meta(group, option).map(str::to_owned)
        });
        for id in detached(configuration, name).iter().filter(|_| old != new) {
            settings::put(configuration, id, META, option, new.as_deref())?;
        }
    }
    Ok(())
}

/// Whether a route comes after all addresses and servers of its group, as the templates put it.
fn ends_group(group: &Element, route: &str) -> bool {
    let is_part =
        |it: &Element| config::agent(it) != ROUTE_AGENT && !diagnosis::checks::is_check(it);
    let mut rest = group
        .children_named("primitive")
        .skip_while(|it| it.id() != Some(route));
    group.children_named("primitive").any(is_part) && !rest.any(is_part)
}

/// Takes a route out of its group. It still comes last: no slow switch is spent on a server that does not start.
fn detach(configuration: &mut Element, group: &Element, id: &str) -> Result<(), Failure> {
    let (name, resources) = (
        group.id().unwrap_or_default(),
        configuration.child_or_insert("resources"),
    );
    let Some(route) = resources.find_id(id).cloned() else {
        return Ok(());
    };
    config::prune(resources, &|it| *it == route);
    resources.push(route.clone());
    for option in INHERITED {
        if let (Some(value), None) = (config::meta(group, option), config::meta(&route, option)) {
            settings::put(configuration, id, META, option, Some(value))?;
        }
    }
    require(configuration, colocation(id, name));
    require(configuration, order((name, "start"), (id, "start")));
    Ok(())
}

fn require(configuration: &mut Element, mut constraint: Element) {
    if !configuration
        .child_or_insert("constraints")
        .children()
        .any(|it| *it == constraint)
    {
        let id = settings::unused_id(configuration, constraint.id().unwrap_or_default());
        constraint.set_attr("id", id);
        configuration
            .child_or_insert("constraints")
            .push(constraint);
    }
}

/// Records that the routes of a service lead to the nodes on which they work, unless they have a record.
pub(super) fn record_running(configuration: &mut Element, before: &Element, name: &str) {
    let placement = Placement::of(&View::of(before, time::now_s()));
    for route in of_service(before, name) {
        if let Some(node) = placement.get(&route.id).nodes.pop_first() {
            record(configuration, before, &route, node);
        }
    }
}

/// Asks Hetzner about the addresses of a `new` service, and records those that lead to an address by which the cluster knows a node.
/// Any other node finds its address when it probes the route, so the prediction may then name the wrong node.
///
/// # Errors
/// An address is in the failover subnet of another service.
pub(super) fn record_new(
    source: &mut Source,
    document: &Element,
    new: &mut Element,
) -> Result<(), Failure> {
    let existing = routes::all(document);
    for route in routes::all(&Element::new("cib").with_child(new.clone())) {
        let Some(outcome) = look(source, &route, Purpose::Change) else {
            break;
        };
        if let Some(subnet) = outcome.subnet
            && let Some(other) = existing.iter().find(|it| contains(subnet, &it.address))
        {
            let text = format!(
                "{} moves with {}, which {} already routes, because both are in the failover subnet {}/{}: the two would take it from each other",
                route.address, other.address, other.id, subnet.0, subnet.1
            );
            return Err(Failure::new(exit::EXISTS, text));
        }
        let Some(server) = outcome.server else {
            break;
        };
        let state = source.live()?.view().map_err(client::source::of_daemon)?;
        let mut members = state.members.into_iter();
        if let Some(member) =
            members.find(|it| it.addresses.iter().any(|own| is_same_server(&server, own)))
        {
            record(new, document, &route, member.node.to_string());
        }
    }
    Ok(())
}

fn contains((first, bits): (IpAddr, u8), address: &str) -> bool {
    match (first, address.parse()) {
        (IpAddr::V4(first), Ok(IpAddr::V4(address))) => {
            (first.to_bits() ^ address.to_bits()).leading_zeros() >= bits.into()
        }
        _ => false,
    }
}

fn record(configuration: &mut Element, document: &Element, route: &Route, node: String) {
    let name = format!("{}{RECORD}", route.id);
    let mut pairs = config::section(document, "crm_config").flat_map(Element::children);
    if pairs.any(|it| it.attr("name") == Some(&name)) {
        return;
    }
    let mut record = Record::of(&route.address);
    record.node = Some(node);
    let pair = Element::nvpair(format!("{name}-value"), &name, record.to_string());
    if configuration.child("crm_config").is_none() {
        configuration.insert_child(0, Element::new("crm_config"));
    }
    let set = config::element("cluster_property_set", &name).with_child(pair);
    configuration.child_or_insert("crm_config").push(set);
}

/// Has the nodes look again at the stopped routes of a service that somebody has switched meanwhile. Returns whether there is one.
///
/// # Errors
/// The cluster does not answer.
pub(super) fn probe_stopped(
    source: &mut Source,
    document: &Element,
    name: &str,
) -> Result<bool, Failure> {
    let mut has_probed = false;
    for route in of_service(document, name).filter(|it| it.is_followed) {
        let placement = Placement::of(&View::of(document, time::now_s()));
        if placement.get(&route.id).nodes.is_empty()
            && let Some(server) = look(source, &route, Purpose::Change).and_then(|it| it.server)
            && route.record.server.as_ref() != Some(&server)
        {
            config::forget(source, &route.id)?;
            has_probed = true;
        }
    }
    if has_probed {
        config::is_idle(source, PROBING)?;
    }
    Ok(has_probed)
}
