//! Problems of the copies of a service's data.

use super::problems::{Problem, problem};
use crate::{
    redis::{self, Server},
    verification::data_loss,
};
use cib::Element;
use scheduler::view::{Role, View};

/// The ways in which the configuration would lose data.
pub(super) fn risks(cib: &Element) -> impl Iterator<Item = Problem> {
    let risks = data_loss::find(cib).into_iter();
    risks.map(|risk| problem(format!("{}.", risk.text), risk.expected))
}

/// The services that get no primary until the node with the newest data runs them again. `settled`: the state once the cluster is idle.
pub(super) fn awaited(cib: &Element, settled: &View, now_s: i64) -> impl Iterator<Item = Problem> {
    let servers = redis::servers(cib, now_s).into_iter();
    let waiting = servers.filter(|server| server.waits_for_last_primary);
    waiting.filter_map(|server| without_last_primary(&server, server.last_primary(cib)?, settled))
}

fn without_last_primary(server: &Server, last: &str, view: &View) -> Option<Problem> {
    let instances = || view.resources.iter().filter(|r| r.name == server.id);
    let nodes = instances()
        .flat_map(|r| &r.running_on)
        .filter_map(|at| view.nodes.get(*at));
    let nodes: Vec<&str> = nodes
        .filter(|n| n.online)
        .map(|n| n.name.as_str())
        .collect();
    if nodes.is_empty() || nodes.contains(&last) || instances().any(|r| r.role == Role::Promoted) {
        return None;
    }
    let name = &view
        .resources
        .get(view.top_of(instances().next()?.parent?))?
        .name;
    Some(problem(
        format!(
            "{name} waits for {last}, which was its last primary: the data on {} may be older.",
            nodes.join(", ")
        ),
        format!(
            "let {name} run on {last} again. To go on with the data of another NODE, and lose the writes that it lacks: \
             crm_attribute --name {} --update NODE",
            server.last_primary_property()
        ),
    ))
}
