//! What the resources of a service get although their configuration does not say so. A service that an earlier release has made is thus
//! as safe as a new one.

use crate::value::names::{SERVICE, TEMPLATE};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::{clone, resource},
};
use std::collections::BTreeMap;

/// The meta attribute that has an address reset its clients' connections, unless the address has a parameter for that.
pub const RESETS_BY_DEFAULT: &str = "resets-by-default";

/// The template that knows nothing about its agents.
pub const OF_ANY_AGENTS: &str = "agents";

/// A failure must expire, or a passing fault on each node would leave a service with no node.
const FAILURE_TIMEOUT_MS: u64 = 120_000;

/// Parts of the names of units and programs that serve NFS.
const NFS: [&str; 2] = ["nfs", "ganesha"];

type Meta = BTreeMap<String, String>;

/// Returns the time after which the failures of a resource with these meta attributes expire, or 0.
pub(super) fn failure_timeout_ms(meta: &Meta) -> u64 {
    let is_of_any_agents = meta.get(TEMPLATE).is_some_and(|it| it == OF_ANY_AGENTS);
    match (
        clone::PROMOTABLE.is_on(meta),
        resource::FAILURE_TIMEOUT.text(meta),
    ) {
        // Such an agent may let a copy that has failed be promoted with old data.
        (true, _) if is_of_any_agents && !resource::RETRY_COPIES.is_on(meta) => 0,
        (false, None) if meta.contains_key(TEMPLATE) => FAILURE_TIMEOUT_MS,
        _ => resource::FAILURE_TIMEOUT.ms(meta),
    }
}

/// Adds to the meta attributes of an outermost resource, which its members inherit.
pub(super) fn complete(top: &Element, meta: &mut Meta) {
    if meta.contains_key(SERVICE) && may_reset_connections(top) {
        meta.insert(RESETS_BY_DEFAULT.to_owned(), "true".to_owned());
    }
}

/// Returns the meta attributes from which the agent of an address takes its defaults.
pub(crate) fn told_to_agent<'m>(
    agent: Agent<'_>,
    meta: &'m Meta,
) -> impl Iterator<Item = (&'m String, &'m String)> {
    let is_meant = meta.contains_key(SERVICE) && can_reset(agent);
    let names = [SERVICE, RESETS_BY_DEFAULT]
        .into_iter()
        .filter(move |_| is_meant);
    names.filter_map(|name| meta.get_key_value(name))
}

fn can_reset(agent: Agent<'_>) -> bool {
    let mut all = agent.capabilities();
    all.any(|it| matches!(it, Capability::ResetsConnections(_)))
}

/// Returns whether an outermost resource has addresses that should tell their clients when they move.
///
/// They should not if the clients ride out a move only as long as nobody tells them, or if every node has the address and only its route
/// moves. Those that were converted from keepalived behave as they did before.
#[must_use]
pub fn may_reset_connections(top: &Element) -> bool {
    let all = || std::iter::once(top).chain(top.descendants());
    let is_nfs = |name: &str| NFS.iter().any(|part| name.contains(part));
    let is_quiet = |it: &Element| match (it.name(), it.attr("name")) {
        ("primitive", _) => {
            Agent::of(it).has(Capability::NeedsQuietMoves) || it.attr("type").is_some_and(is_nfs)
        }
        ("nvpair", Some("binfile" | TEMPLATE)) => it.attr("value").is_some_and(is_nfs),
        ("nvpair", Some("assume_free")) => true,
        _ => false,
    };
    let is_address = |it: &Element| it.name() == "primitive" && can_reset(Agent::of(it));
    top.name() != "clone" && all().any(is_address) && !all().any(is_quiet)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_of_a_service_expire_unless_a_retry_could_promote_old_data() {
        let seconds = |pairs: &str| {
            let pairs = pairs.split(' ').filter_map(|it| it.split_once('='));
            failure_timeout_ms(&pairs.map(|(a, b)| (a.to_owned(), b.to_owned())).collect()) / 1_000
        };
        assert_eq!(seconds(""), 0);
        assert_eq!(seconds("systole-template=web"), 120);
        assert_eq!(seconds("systole-template=web failure-timeout=0"), 0);
        assert_eq!(seconds("systole-template=redis promotable=true"), 0);
        let own = "promotable=true failure-timeout=30s";
        assert_eq!(seconds(own), 30);
        assert_eq!(seconds(&format!("{own} systole-template=redis")), 30);
        assert_eq!(seconds(&format!("{own} systole-template=agents")), 0);
        assert_eq!(
            seconds(&format!("{own} systole-template=agents retry-copies=true")),
            30
        );
    }
}
