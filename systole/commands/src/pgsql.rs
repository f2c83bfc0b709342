//! Warns of what a change of the primary costs PostgreSQL: logical slots, and with Debian's agent `pgsql` a standby, because that agent
//! does not let a former primary start again.

use crate::configuration::{self as config, ADDRESS_AGENT, SERVICE, parameter};
use cib::Element;
use ocf_agents::postgresql::Remarks;

pub(crate) const AGENT: &str = "ocf:heartbeat:pgsql";

/// The primitives that replicate with this agent, each with the outermost resource around it.
pub(crate) fn servers(document: &Element) -> impl Iterator<Item = (&Element, &Element)> {
    config::section(document, "resources").flat_map(|top| {
        let servers = top.descendants().filter(|e| {
            e.name() == "primitive"
                && e.attr("type") == Some(config::agent_parts(AGENT).2)
                && matches!(parameter(e, "rep_mode"), Some("sync" | "async"))
        });
        servers.map(move |server| (top, server))
    })
}

/// A warning for each service whose primary ends. `ends` says that by the ids of the outermost resource and of the primitive.
pub(crate) fn warnings(document: &Element, ends: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let losing = servers(document).filter_map(|(top, server)| {
        let name = top.id().filter(|top| server.id().is_some_and(|id| ends(top, id)))?;
        Some(format!(
            "THIS COSTS {name} A STANDBY: with the agent {AGENT}, its present primary will not start again until you give it a new \
             copy. To let the service look after itself: systole service convert {name}"
        ))
    });
    losing.chain(lost_slots(document, &ends)).collect()
}

/// The same for the logical slots alone.
pub(crate) fn lost_slots(document: &Element, ends: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let without_slots = protocol::copies::all(document).filter_map(|(_, id, report)| {
        let slots = Remarks::of(&report).slots_at_risk.join(", ");
        let top = config::section(document, "resources").find(|top| top.find_id(id).is_some())?;
        let name = top.id().filter(|top| !slots.is_empty() && ends(top, id))?;
        Some(format!(
            "If another node becomes the primary of {name}, THESE LOGICAL SLOTS ARE LOST, and their consumers miss changes: {slots}"
        ))
    });
    without_slots.collect()
}

/// A problem for each service whose standbys would go on looking for their primary at an address that a change takes away.
pub(crate) fn lost_addresses(before: &Element, after: &Element) -> Vec<String> {
    let has = |document: &Element, ip: &str| {
        let tops = config::section(document, "resources");
        let mut all = tops.flat_map(config::with_descendants);
        all.any(|e| {
            let kinds = [config::agent_parts(ADDRESS_AGENT).2, "IPaddr2", "IPaddr"];
            e.attr("type").is_some_and(|kind| kinds.contains(&kind))
                && parameter(e, "ip") == Some(ip)
        })
    };
    let cut_off = servers(after).filter_map(|(top, server)| {
        let ip = parameter(server, "master_ip").filter(|ip| has(before, ip) && !has(after, ip))?;
        let name = config::meta(top, SERVICE).or(top.id())?;
        Some(format!(
            "the standbys of {name} would no longer find their primary, because master_ip is still {ip}; change that too, or first run: systole service convert {name}"
        ))
    });
    cut_off.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Element {
        let configuration = include_str!("../../../examples/postgresql/cluster.xml");
        Element::new("cib").with_child(Element::parse(configuration).unwrap())
    }

    #[test]
    fn a_new_address_needs_a_new_master_ip() {
        let text = example().to_xml();
        let changed =
            |old: &str| Element::parse(&text.replace(old, &old.replace("100", "111"))).unwrap();
        let only_address = changed(r#"name="ip" value="192.0.2.100""#);
        assert_eq!(lost_addresses(&example(), &only_address).len(), 1);
        assert_eq!(lost_addresses(&example(), &changed("192.0.2.100")).len(), 0);
    }

    #[test]
    fn only_the_end_of_the_primary_is_warned_of() {
        assert_eq!(warnings(&example(), |_, id| id == "postgresql").len(), 1);
        assert_eq!(warnings(&example(), |_, id| id == "address").len(), 0);
    }
}
