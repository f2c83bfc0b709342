//! Lets a new application use the address of its database, so that clients and administrators know only one.

use super::{
    template::READ_ADDRESS,
    wish::{Template, Wish},
};
use crate::{
    configuration::{self as config, ADDRESS_AGENT, SERVICE, TEMPLATE},
    inspection::database,
};
use cib::Element;
use std::net::IpAddr;

/// Replaces each wished address that a database has already by a dependency on that address. Returns a sentence about each.
pub(super) fn use_addresses_of_databases(
    wish: &mut Wish,
    (name, template): (&str, Template),
    document: &Element,
) -> Vec<String> {
    let runs_on_one_node = !wish.clone && !wish.promotable && wish.hetzner.is_none();
    let is_application = matches!(template, Template::Web | Template::Drbd | Template::Agents);
    let mut told = Vec::new();
    wish.address.retain(|address| {
        let ip = address.split('/').next().unwrap_or_default();
        let owner = owner(ip, document).filter(|_| is_application && runs_on_one_node);
        if let Some((resource, service)) = owner {
            wish.relations.with.push(resource.to_owned());
            told.push(format!(
                "{name} shares the address {ip} with {service}, so it runs where the primary of {service} is."
            ));
        }
        owner.is_none()
    });
    told
}

/// Returns the resource and the service, if this address follows the primary of a database.
fn owner<'d>(ip: &str, document: &'d Element) -> Option<(&'d str, &'d str)> {
    let ip: IpAddr = ip.parse().ok()?;
    let mut tops = config::section(document, "resources");
    let address = tops.find(|it| {
        config::agent(it) == ADDRESS_AGENT
            && config::parameter(it, "ip").is_some_and(|own| own.parse() == Ok(ip))
            && config::meta(it, TEMPLATE).is_some_and(database::is_template)
    })?;
    let id = address.id().filter(|id| !id.ends_with(READ_ADDRESS))?;
    Some((id, config::meta(address, SERVICE)?))
}
