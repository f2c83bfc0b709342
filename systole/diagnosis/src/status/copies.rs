//! Problems of the copies of a service's data.

use super::problems::{Problem, problem};
use crate::{
    redis::{self, Server},
    verification::data_loss,
};
use cib::Element;
use scheduler::view::{NodeIndex, Role, View};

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
    if nodes.is_empty() || instances().any(|r| r.role == Role::Promoted) {
        return None;
    }
    let top = view.top_of(instances().next()?.parent?);
    let name = &view.resources.get(top)?.name;
    let choose = format!(
        "crm_attribute --name {} --update NODE",
        server.last_primary_property()
    );
    if !nodes.contains(&last) {
        return Some(problem(
            format!(
                "{name} waits for {last}, which was its last primary: the data on {} may be older.",
                nodes.join(", ")
            ),
            format!(
                "let {name} run on {last} again. To go on with the data of another NODE, and lose the writes that it lacks: {choose}"
            ),
        ));
    }
    let is_last = |at: NodeIndex| view.nodes.get(at).is_some_and(|node| node.name == last);
    let mut bans = view
        .bans
        .iter()
        .filter(|ban| ban.score <= -cib::value::INFINITY);
    let ban = bans.find(|ban| view.top_of(ban.resource) == top && is_last(ban.node))?;
    Some(problem(
        format!(
            "{name} has no primary: its agent promotes only {last}, the last primary that it knows of, and {} forbids that.",
            ban.id
        ),
        format!(
            "if another NODE was the primary after {last}, wait until it is back, and then choose it: {choose}. If none was, delete that constraint"
        ),
    ))
}
