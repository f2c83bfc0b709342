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
    with_interfaces(configuration).map(|(claim, _)| claim)
}

/// The same, each with its interface if the configuration names that.
pub fn with_interfaces(configuration: &Element) -> impl Iterator<Item = (Claim<'_>, Option<&str>)> {
    of_agents(configuration, |capability| {
        !matches!(capability, Capability::RoutesAddress(_))
    })
}

/// Returns the addresses that an agent brings up with these parameters.
#[must_use]
pub fn in_parameters(agent: Agent<'_>, parameters: &BTreeMap<String, String>) -> Vec<IpAddr> {
    let own = agent
        .capabilities()
        .filter(|it| !matches!(it, Capability::RoutesAddress(_)));
    let written = own.flat_map(|capability| {
        let pairs = parameters.iter();
        pairs.flat_map(move |(name, value)| read(capability, name, value))
    });
    written
        .filter_map(|(address, _)| address.trim().parse().ok())
        .collect()
}

/// Returns every address whose traffic a resource has sent to its node without bringing the address up, in document order.
pub fn routed(configuration: &Element) -> impl Iterator<Item = Claim<'_>> {
    let is_meant = |capability| matches!(capability, Capability::RoutesAddress(_));
    of_agents(configuration, is_meant).map(|(claim, _)| claim)
}

/// The addresses that a parameter has for this capability. Those of a list come with their interfaces.
fn read<'v>(capability: Capability, name: &str, value: &'v str) -> Vec<(&'v str, Option<&'v str>)> {
    let entry = |text: &'v str| {
        let address = text.split_whitespace().next()?.split('/').next()?;
        let mut options = text.split_whitespace().skip_while(|word| *word != "dev");
        Some((address, options.nth(1)))
    };
    match capability {
        Capability::HasAddress(own) | Capability::RoutesAddress(own) if own == name => {
            vec![(value, None)]
        }
        Capability::HasMoreAddresses(own) if own == name => {
            value.split(',').filter_map(entry).collect()
        }
        _ => Vec::new(),
    }
}

fn of_agents(
    configuration: &Element,
    is_meant: fn(Capability) -> bool,
) -> impl Iterator<Item = (Claim<'_>, Option<&str>)> {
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
        let meant = Vec::from_iter(agent.capabilities().filter(|it| is_meant(*it)));
        let pairs = || {
            let sets = definition.children_named("instance_attributes");
            let pairs = sets.flat_map(|set| set.children_named("nvpair"));
            pairs.filter_map(|pair| Some((pair, pair.attr("name")?, pair.attr("value")?)))
        };
        let mut claims = Vec::new();
        let Some(resource) = definition.id().filter(|_| !meant.is_empty()) else {
            return claims;
        };
        let usual = pairs().find(|(_, name, _)| *name == "nic").map(|it| it.2);
        for (pair, name, value) in pairs() {
            for (address, own) in meant.iter().flat_map(|it| read(*it, name, value)) {
                let claim = Claim {
                    resource,
                    pair,
                    address,
                };
                claims.push((claim, own.or(usual)));
            }
        }
        claims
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

    #[test]
    fn every_address_of_a_list_counts_with_its_interface() {
        let more = "192.0.2.2/24, fe80::1/64 dev eth1 preferred_lft 0,";
        let text = format!(
            r#"<resources><primitive id="a" type="vip"><instance_attributes id="i"><nvpair id="n" name="ip" value="192.0.2.1"/>
            <nvpair id="m" name="more_addresses" value="{more}"/><nvpair id="o" name="nic" value="eth0"/>
            </instance_attributes></primitive></resources>"#
        );
        let resources = Element::parse(&text).unwrap();
        let all = with_interfaces(&resources).map(|(it, nic)| (it.address, nic.unwrap()));
        let expected = [
            ("192.0.2.1", "eth0"),
            ("192.0.2.2", "eth0"),
            ("fe80::1", "eth1"),
        ];
        assert_eq!(Vec::from_iter(all), expected);
        let parameters = BTreeMap::from([("more_addresses".to_owned(), more.to_owned())]);
        let found = in_parameters(Agent::named("ocf:systole:vip"), &parameters);
        assert_eq!(format!("{found:?}"), "[192.0.2.2, fe80::1]");
    }
}
