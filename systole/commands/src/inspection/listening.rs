//! Suggests a health check (`--check`) for a running server, by asking the server's node to look at the ports on which the server listens.

use super::machine::{self, Unit};
use crate::{configuration as config, tasks};
use cib::Element;
use client::{agents, source::Source};
use ocf_agents::check::suggest_check_for_server;
use proto::tasks::{Inventory, task::Kind};

/// The request for a suggested health check is sent as an inventory task, whose otherwise empty `<configuration>` has these three
/// attributes. A node whose version does not know them answers with an empty inventory.
const AGENT: &str = "listening-agent";
const RESOURCE: &str = "listening-resource";
const ADDRESS: &str = "listening-address";

/// Asks `node` to suggest a value of `--check` for the running resource, which clients reach at `address`. The suggestion is only advice, so
/// any error just returns `None`.
pub(crate) fn ask(
    source: &mut Source,
    node: &str,
    (resource, agent): (&str, &str),
    address: Option<&str>,
) -> Option<String> {
    let question = Element::new("configuration")
        .with_attr(RESOURCE, resource)
        .with_attr(AGENT, agent)
        .with_attr(ADDRESS, address.unwrap_or_default());
    let additions = question.to_xml_compact();
    let kind = Kind::Inventory(Inventory { additions });
    let outcomes = tasks::request(source, kind, &[node.to_owned()]).ok()?;
    let (_, answer) = outcomes.done.into_iter().next()?;
    let answer: super::inventory::Inventory = serde_json::from_str(&answer).ok()?;
    answer.fitting_check
}

/// Returns a suggested value of `--check` for the resource that `question` names, from the ports on which its server listens on this node.
/// Returns `None` if `question` is an ordinary inventory request, or if no check fits.
pub(super) fn answer(question: &Element) -> Option<String> {
    let (resource, agent) = (question.attr(RESOURCE)?, question.attr(AGENT)?);
    let ip = question.attr(ADDRESS).and_then(|it| it.parse().ok());
    match config::agent_parts(agent) {
        ("ocf", _, kind) => {
            suggest_check_for_server(|pid| process_belongs_to_resource(pid, resource, kind), ip)
        }
        (_, _, name) => {
            let unit = Unit::of(&agents::runner().config().systemctl, name)?;
            let units = ["Id", "ConsistsOf"].map(|it| unit.names(it)).concat();
            let is_in_unit = |pid| machine::unit_of(pid).is_some_and(|it| units.contains(&it));
            suggest_check_for_server(is_in_unit, ip)
        }
    }
}

/// Whether the process `pid` was started by the OCF agent of `resource`. A server normally inherits `OCF_RESOURCE_INSTANCE` from its agent.
/// Some servers overwrite their environment to set their process title, so a process named like the agent's type, `kind`, counts too.
fn process_belongs_to_resource(pid: i32, resource: &str, kind: &str) -> bool {
    let process = host::proc::Entry::of(pid);
    process.name().is_some_and(|it| it == kind)
        || process
            .variable("OCF_RESOURCE_INSTANCE")
            .is_some_and(|it| it == resource)
}
