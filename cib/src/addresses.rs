//! IP addresses that are managed by resources.

use crate::{
    Element,
    agents::{Agent, Capability},
};
use std::{collections::BTreeMap, net::IpAddr};

/// An address that a resource manages.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'e> {
    /// Id of the resource, or of its template.
    pub resource: &'e str,
    /// The `nvpair` that contains the address.
    pub pair: &'e Element,
    /// The address as it is written there.
    pub address: &'e str,
}

/// Returns every address that a resource of the configuration manages, in document order.
pub fn claimed(configuration: &Element) -> impl Iterator<Item = Claim<'_>> {
    of_agents(configuration, |capability| match capability {
        Capability::HasAddress(parameter) => Some(parameter),
        _ => None,
    })
}

/// Returns every address whose traffic a resource has sent to its node without bringing the address up, in document order.
pub fn routed(configuration: &Element) -> impl Iterator<Item = Claim<'_>> {
    of_agents(configuration, |capability| match capability {
        Capability::RoutesAddress(parameter) => Some(parameter),
        _ => None,
    })
}

/// `parameter_of` returns the name of the parameter with the address, if a capability is the one that is meant.
fn of_agents(
    configuration: &Element,
    parameter_of: fn(Capability) -> Option<&'static str>,
) -> impl Iterator<Item = Claim<'_>> {
    let definitions = configuration.descendants();
    let definitions = definitions.filter(|e| matches!(e.name(), "primitive" | "template"));
    let mut templates = BTreeMap::new();
    definitions.flat_map(move |definition| {
        let find = |id| {
            *templates
                .entry(id)
                .or_insert_with(|| configuration.find_id(id))
        };
        let template = definition.attr("template").and_then(find);
        let inherited = |name| definition.attr(name).or_else(|| template?.attr(name));
        // A fragment of a configuration may name only the type.
        let provider = inherited("provider").unwrap_or_default();
        let agent = Agent::new(Some(provider), inherited("type").unwrap_or_default());
        let parameter = agent.capabilities().find_map(parameter_of);
        let sets = definition.children_named("instance_attributes");
        let pairs = sets.flat_map(|set| set.children_named("nvpair"));
        let named = pairs.filter(move |p| parameter.is_some() && p.attr("name") == parameter);
        named.filter_map(|pair| {
            Some(Claim {
                resource: definition.id()?,
                pair,
                address: pair.attr("value")?,
            })
        })
    })
}

impl Claim<'_> {
    /// Whether this is the given address, in any notation.
    #[must_use]
    pub fn is_of(&self, address: &str) -> bool {
        let parsed = |text: &str| text.trim().parse::<IpAddr>().ok();
        match (parsed(self.address), parsed(address)) {
            (Some(own), Some(other)) => own == other,
            _ => self.address == address,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_in_another_way_it_is_the_same_address() {
        let text = r#"<resources><primitive id="a" type="IPv6addr"><instance_attributes id="i">
            <nvpair id="n" name="ipv6addr" value="2001:DB8:0::1"/><nvpair id="m" name="ip" value="192.0.2.1"/>
            </instance_attributes></primitive></resources>"#;
        let resources = Element::parse(text).unwrap();
        let all: Vec<Claim> = claimed(&resources).collect();
        assert_eq!(all.len(), 1);
        assert!(all[0].is_of("2001:db8::1") && !all[0].is_of("192.0.2.1"));
    }
}
