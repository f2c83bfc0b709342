//! Finds replicated servers that a wrapper such as `mysqld_safe` restarts without the cluster's knowledge.

use super::advice::problem;
use cib::{
    Element,
    agents::{Agent, Capability},
    schema::Problem,
};
use ocf_runner::implied::{BINARY, chosen_wrapper};
use scheduler::{Reading, base_name};
use std::collections::BTreeMap;

/// Returns a risk for each primitive in a promotable clone whose parameters ask for the wrapper.
pub(super) fn find(document: &Element, now_s: i64) -> Vec<Problem> {
    let resources = document
        .child("configuration")
        .and_then(|it| it.child("resources"));
    let elements = || resources.into_iter().flat_map(Element::descendants);
    // Reading a large document takes a while.
    if elements().all(|it| server_of(Agent::of(it)).is_none()) {
        return Vec::new();
    }
    let mut reading = Reading::of(document, now_s);
    let view = reading.view();
    let instances = view.resources.iter().filter(|it| it.in_promotable);
    let servers =
        instances.filter_map(|it| Some((base_name(&it.id), server_of(Agent::named(&it.agent))?)));
    let servers = BTreeMap::from_iter(servers);
    let risks = elements().filter(|it| it.name() == "primitive").filter_map(|primitive| {
        let id = primitive.id()?;
        let server = servers.get(id)?;
        let parameters = reading.values(id, None)?.parameters;
        let wrapper = chosen_wrapper(&parameters)?;
        let text = format!(
            "{id} can lose its data: {wrapper} restarts a crashed server before the cluster notices, without the agent's settings for \
             replication, and a replica that has fallen behind can then be promoted"
        );
        let remedy = format!(
            "let the agent start the server itself, which restarts every instance: systole service set {id} {BINARY}={server}"
        );
        Some(problem(primitive, text, remedy))
    });
    risks.collect()
}

fn server_of(agent: Agent<'_>) -> Option<&'static str> {
    agent
        .capabilities()
        .find_map(|capability| match capability {
            Capability::WrapsServer(server) => Some(server),
            _ => None,
        })
}
