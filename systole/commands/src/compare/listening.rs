//! Asks the node of a running server which check fits it.

use super::machine::{self, Unit};
use crate::{configuration as config, tasks};
use cib::Element;
use client::{agents, source::Source};
use ocf_agents::check::suggest_check_for_server;
use proto::tasks::{Inventory, task::Kind};
use std::fs;

/// The attributes of an otherwise empty `<configuration>` that make an inventory this question. A node of an earlier release ignores
/// them, and answers with an empty inventory.
const AGENT: &str = "listening-agent";
const RESOURCE: &str = "listening-resource";
const ADDRESS: &str = "listening-address";

/// Returns the value of `--check` for a resource of this agent at this address. It is only advice, so a failure counts as no answer.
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

/// Answers that question on this node, if `question` is one.
pub(super) fn answer(question: &Element) -> Option<String> {
    let (resource, agent) = (question.attr(RESOURCE)?, question.attr(AGENT)?);
    let ip = question.attr(ADDRESS).and_then(|it| it.parse().ok());
    match config::agent_parts(agent) {
        ("ocf", _, kind) => suggest_check_for_server(|pid| is_started_by(pid, resource, kind), ip),
        (_, _, name) => {
            let unit = Unit::of(&agents::runner().config().systemctl, name)?;
            let units = ["Id", "ConsistsOf"].map(|it| unit.names(it)).concat();
            let is_member = |pid| machine::unit_of(pid).is_some_and(|it| units.contains(&it));
            suggest_check_for_server(is_member, ip)
        }
    }
}

/// A server inherits the environment of its agent. One that overwrites that with its title is known by the agent's name.
fn is_started_by(pid: i32, resource: &str, kind: &str) -> bool {
    let read = |name| fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
    let variable = format!("OCF_RESOURCE_INSTANCE={resource}");
    read("comm").trim_ascii_end() == kind.as_bytes()
        || read("environ")
            .split(|byte| *byte == 0)
            .any(|it| it == variable.as_bytes())
}
