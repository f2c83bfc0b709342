//! Finds the IP addresses that the resources of a configuration stand for.

use cib::{Element, addresses};
use std::collections::BTreeMap;

/// Returns the addresses by resource: for the members of a group one by one, for a clone as a whole.
#[must_use]
pub fn by_resource(document: &Element) -> BTreeMap<String, Vec<String>> {
    let configuration = document.child("configuration");
    let resources = configuration.and_then(|c| c.child("resources"));
    let mut of_primitives = BTreeMap::<_, Vec<_>>::new();
    let claims = resources
        .into_iter()
        .flat_map(|all| addresses::claimed(all).chain(addresses::routed(all)));
    for claim in claims {
        let known = of_primitives.entry(claim.resource).or_default();
        known.push(claim.address.to_owned());
    }
    let tops = resources.into_iter().flat_map(Element::children);
    let shown = tops.flat_map(|top| match top.name() {
        "group" => top.children_named("primitive").collect(),
        _ => vec![top],
    });
    let found = shown.filter_map(|resource| {
        let inside = std::iter::once(resource).chain(resource.descendants());
        let primitives = inside.filter(|e| e.name() == "primitive");
        let addresses = primitives.filter_map(|primitive| of_primitives.get(primitive.id()?));
        let addresses = Vec::from_iter(addresses.flatten().cloned());
        Some((resource.id()?.to_owned(), addresses)).filter(|(_, all)| !all.is_empty())
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_shown_by_its_members_and_a_clone_as_a_whole() {
        let primitive = |id: &str, agent: &str, ip: &str| {
            format!(
                "<primitive id='{id}' type='{agent}'><instance_attributes id='{id}-i'>\
                 <nvpair id='{id}-n' name='ip' value='{ip}'/></instance_attributes></primitive>"
            )
        };
        let text = format!(
            "<cib><configuration><resources><group id='site'>{}{}{}</group><clone id='all'>{}</clone></resources></configuration></cib>",
            primitive("route", "hetzner-failover-ip", "192.0.2.1"),
            primitive("address", "vip", "192.0.2.1"),
            primitive("web", "apache", "192.0.2.1"),
            primitive("each", "IPaddr2", "192.0.2.2"),
        );
        let found = by_resource(&Element::parse(&text).unwrap());
        let expected = [
            ("address", "192.0.2.1"),
            ("all", "192.0.2.2"),
            ("route", "192.0.2.1"),
        ];
        let expected = expected.map(|(id, ip)| (id.to_owned(), vec![ip.to_owned()]));
        assert_eq!(found, BTreeMap::from(expected));
    }
}
