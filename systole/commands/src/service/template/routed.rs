//! The option `--hetzner`: addresses that the provider routes to one node. Each has two parts, the address and its route.

use super::{Made, Maker, Part, numbered, part::ip_and_bits};
use crate::{
    configuration::{self as config, ROUTE_AGENT},
    service::{
        relations::{colocation, order},
        routes::SERVERS,
    },
};
use cib::{Element, options::resource::ALLOW_MIGRATE};
use client::{Failure, exit};
use std::{collections::BTreeSet, net::IpAddr};
use stonithd_plugins::routing;

/// # Errors
/// No fence device has the login, or another resource routes one of the addresses.
pub(super) fn check(maker: &Maker<'_>) -> Result<(), Failure> {
    let Some(device) = &maker.wish.hetzner else {
        return Ok(());
    };
    check_device(maker.document, device)?;
    let own = Vec::from_iter(maker.routes().map(|route| maker.id(&route.role)));
    let configuration = maker.document.child("configuration");
    let claims = configuration.into_iter().flat_map(cib::addresses::routed);
    for claim in claims.filter(|claim| !own.iter().any(|id| id == claim.resource)) {
        if let Some(ip) = maker.routed().find(|ip| move_together(ip, claim.address)) {
            let text = format!(
                "{ip} moves with {}, which {} already routes: the two would take it from each other",
                claim.address, claim.resource
            );
            return Err(Failure::new(exit::EXISTS, text));
        }
    }
    Ok(())
}

/// Without a name, each node takes a device that it may use. That is right only if all devices are of one type.
fn check_device(document: &Element, named: &str) -> Result<(), Failure> {
    let all = config::section(document, "resources").flat_map(config::with_descendants);
    let devices = all.filter(|it| it.attr("class") == Some("stonith"));
    let devices = devices.filter_map(|it| it.id().zip(it.attr("type")));
    let (ids, kinds): (Vec<_>, BTreeSet<_>) =
        devices.filter(|(_, kind)| routing().contains(kind)).unzip();
    let choice = format!("--hetzner={}", ids.join(" or --hetzner="));
    match named {
        _ if ids.is_empty() => Err(Failure::new(
            exit::CONFIG,
            "--hetzner uses the login of a fence device, and there is none for Hetzner: \
             run 'systole fence setup hetzner-cloud', or 'systole fence setup hetzner-robot' for dedicated servers",
        )),
        "" if kinds.len() > 1 => Err(Failure::usage(format!(
            "there are fence devices for both Robot and the cloud: say which has the address, with {choice}"
        ))),
        _ if named.is_empty() || ids.contains(&named) => Ok(()),
        _ => Err(Failure::no_such(format!(
            "there is no fence device '{named}' for Hetzner: use {choice}"
        ))),
    }
}

/// In IPv6, Hetzner routes a whole /64 subnet.
fn move_together(one: &str, other: &str) -> bool {
    match [one, other].map(str::parse::<IpAddr>) {
        [Ok(IpAddr::V6(a)), Ok(IpAddr::V6(b))] => a.segments()[..4] == b.segments()[..4],
        _ => one == other,
    }
}

impl Part {
    /// Routed packets need no neighbour to know the address. On `lo`, it does not become the source of the node's own connections.
    pub(super) fn routed_address(role: &str, address: &str) -> Self {
        Self::address(role, ip_and_bits(address).0).with("nic", "lo")
    }
}

impl Maker<'_> {
    /// The addresses that need a route of their own.
    fn routed(&self) -> impl Iterator<Item = &str> {
        let mut all: Vec<&str> = Vec::new();
        let given = self.wish.address.iter().map(|it| ip_and_bits(it).0);
        for ip in given.filter(|_| self.wish.hetzner.is_some()) {
            if !all.iter().any(|known| move_together(known, ip)) {
                all.push(ip);
            }
        }
        all.into_iter()
    }

    /// The parts `route`, `route-2` and so on.
    pub(super) fn routes(&self) -> impl Iterator<Item = Part> {
        let device = self.wish.hetzner.as_deref().filter(|it| !it.is_empty());
        self.routed().zip(1..).map(move |(ip, number)| {
            let route = Part {
                interval: "60s".to_owned(),
                ..Part::new(&numbered("route", number), ROUTE_AGENT)
            };
            route.with("ip", ip).with_any("device", device)
        })
    }

    /// The routes come last in a group, where the options of the service reach them. A new service then [takes them out](crate::service::routes::follow).
    pub(super) fn with_routes(&self, group: Element) -> Element {
        let routes = self.routes().map(|route| self.member(&route));
        routes.fold(group, Element::with_child)
    }

    /// The parts run on every node, and the service's name stands for the routes. A route that migrates is stopped on the old node
    /// only after it has switched, so the order keeps the parts there running until then.
    pub(super) fn on_every_node(&self, parts: &[Part]) -> Made {
        let routes = Vec::from_iter(self.routes().map(|route| Part {
            meta: vec![(ALLOW_MIGRATE.name, "true".to_owned())],
            ..route
        }));
        let servers = self.id(SERVERS);
        let resources = vec![
            self.marked(self.grouped(self.name, &routes), &self.placement()),
            self.cloned(&servers, parts),
        ];
        let constraints = vec![
            colocation(self.name, &servers),
            // An order that names a group would not hold a migration back until the new node's parts run.
            order((&servers, "start"), (&self.id("route"), "start")),
        ];
        (resources, constraints)
    }
}
