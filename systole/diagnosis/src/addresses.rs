//! Finds the IP addresses that the resources of a configuration stand for.

use cib::Element;
use std::collections::BTreeMap;

/// The agents of addresses, each with the parameter that holds the address.
const AGENTS: [(&str, &str); 5] = [
    ("vip", "ip"),
    ("hetzner-failover-ip", "ip"),
    ("IPaddr", "ip"),
    ("IPaddr2", "ip"),
    ("IPv6addr", "ipv6addr"),
];

/// Returns the addresses by resource: for the members of a group one by one, for a clone as a whole.
#[must_use]
pub fn by_resource(document: &Element) -> BTreeMap<String, Vec<String>> {
    let configuration = document.child("configuration");
    let resources = configuration.and_then(|c| c.child("resources"));
    let tops = resources.into_iter().flat_map(Element::children);
    let shown = tops.flat_map(|top| match top.name() {
        "group" => top.children_named("primitive").collect(),
        _ => vec![top],
    });
    let found = shown.filter_map(|resource| {
        let inside = std::iter::once(resource).chain(resource.descendants());
        let primitives = inside.filter(|e| e.name() == "primitive");
        let addresses = Vec::from_iter(primitives.flat_map(of_primitive));
        Some((resource.id()?.to_owned(), addresses)).filter(|(_, all)| !all.is_empty())
    });
    found.collect()
}

/// With rules, a primitive has several.
fn of_primitive(primitive: &Element) -> impl Iterator<Item = String> {
    let is_meant = |name| AGENTS.contains(&(primitive.attr("type").unwrap_or_default(), name));
    let sets = primitive.children_named("instance_attributes");
    let pairs = sets.flat_map(Element::children);
    pairs
        .filter(move |pair| pair.attr("name").is_some_and(is_meant))
        .filter_map(|pair| pair.attr("value").map(str::to_owned))
}
