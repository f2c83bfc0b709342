//! What a change means for the addresses that Hetzner routes: which are switched, what that costs, and whether it can be done now.

use crate::configuration as config;
use cib::{
    Element,
    routes::{Attempt, Outcome, Purpose},
};
use client::{fencing::Fencing, source::Source, time};
use diagnosis::{
    drill::Placement,
    routes::{self, Route},
};
use scheduler::{show_moment, view::View};
use std::time::Duration;

/// How long a command waits for Hetzner's answer.
const LIMIT: Duration = Duration::from_secs(5);

/// Asks Hetzner where an address leads. `None` if this user or this node cannot ask.
pub(crate) fn look(source: &Source, route: &Route, purpose: Purpose) -> Option<Outcome> {
    let address = route.address.parse().ok().filter(|_| !source.is_file())?;
    let attempt = Attempt::new(address, None, purpose);
    Fencing::connect()
        .ok()?
        .try_route(&route.device, &attempt, LIMIT)
        .ok()
}

/// An address that gets another node.
#[derive(Clone, Debug)]
pub(crate) struct Switch {
    pub(crate) route: Route,
    pub(crate) from: String,
    pub(crate) to: String,
    /// How long it is expected to take, in words.
    pub(crate) takes: String,
}

/// Returns the switches between two placements.
pub(crate) fn switches(document: &Element, before: &Placement, after: &Placement) -> Vec<Switch> {
    let all = routes::all(document).into_iter().filter_map(|route| {
        let from = before.get(&route.id).nodes.pop_first();
        let from = from.or_else(|| route.record.node.clone())?;
        let to = after
            .get(&route.id)
            .nodes
            .pop_first()
            .filter(|to| *to != from)?;
        let takes = match route.record.took_s {
            Some(s) => format!("about {s} s"),
            None if is_at_robot(document, &route) => "20 to 110 s".to_owned(),
            None => "some seconds".to_owned(),
        };
        Some(Switch {
            route,
            from,
            to,
            takes,
        })
    });
    all.collect()
}

fn is_at_robot(document: &Element, route: &Route) -> bool {
    let mut all = config::section(document, "resources").flat_map(config::with_descendants);
    all.any(|it| {
        it.attr("type") == Some("hetzner-robot")
            && (route.device.is_empty() || it.id() == Some(&route.device))
    })
}

/// Says in sentences why these switches would not succeed now. Hetzner is asked once for each account.
pub(crate) fn obstacles(source: &Source, view: &View, switches: &[Switch]) -> Vec<String> {
    let (mut found, mut asked) = (Vec::new(), Vec::new());
    for Switch { route, to, .. } in switches {
        let address = &route.address;
        if let Some(short) = route
            .shortage_on(to, view, time::now_s())
            .filter(|it| it.is_of_orders)
        {
            found.push(format!(
                "{to} is short of orders to Robot, and would not switch {address} before {}.",
                show_moment(short.until_s)
            ));
        }
        if !asked.contains(&&route.device) {
            asked.push(&route.device);
            let problem = look(source, route, Purpose::Person).and_then(|it| it.problem);
            found.extend(problem.map(|why| {
                format!("Hetzner's API is down or refuses, so {address} cannot be switched to {to}, where no client would reach the service: {why}.")
            }));
        }
    }
    found
}
