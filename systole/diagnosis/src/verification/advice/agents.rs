//! Advice from the metadata of the agents that are installed on this machine.

use super::{Advice, choice, slip};
use cib::{Element, options, suggest};
use client::agents::{runner, runtime};
use ocf_runner::{Runner, metadata::Metadata};
use scheduler::Reading;
use std::collections::{BTreeMap, BTreeSet};

/// Operations that every cluster supports, whatever an agent lists.
const OPERATIONS: [&str; 12] = [
    "demote",
    "migrate_from",
    "migrate_to",
    "monitor",
    "notify",
    "promote",
    "reload",
    "reload-agent",
    "start",
    "status",
    "stop",
    "validate-all",
];

/// Finds missing agents, unknown or missing parameters, and unknown operations.
pub(super) fn find(document: &Element) -> Vec<Advice> {
    let runner = runner();
    let mut known = BTreeMap::new();
    let mut reading = None;
    let mut found = Vec::new();
    let configuration = document.child("configuration");
    let resources = configuration.and_then(|c| c.child("resources"));
    let primitives = resources.into_iter().flat_map(Element::descendants);
    let mut seen = BTreeSet::new();
    for primitive in primitives.filter(|e| e.name() == "primitive") {
        // If two resources have the same id, their parameters cannot be told apart.
        if !seen.insert(primitive.id()) {
            continue;
        }
        let template = primitive
            .attr("template")
            .and_then(|id| resources?.find_id(id));
        let definition = template.unwrap_or(primitive);
        let agent = (definition.attr("provider"), definition.attr("type"));
        let (Some("ocf"), (Some(provider), Some(kind))) = (definition.attr("class"), agent) else {
            continue;
        };
        let agent = known.entry((provider, kind));
        match agent.or_insert_with(|| Agent::of(&runner, provider, kind)) {
            Agent::Described(metadata) => {
                parameters(primitive, definition, metadata, &mut found);
                required(document, &mut reading, primitive, metadata, &mut found);
                operations(primitive, metadata, &mut found);
            }
            Agent::Missing { text, expected } => {
                found.push(slip(primitive, text.clone(), expected.clone()))
            }
            Agent::Unknown => {}
        }
    }
    found
}

/// What this machine knows of an agent.
enum Agent {
    Described(Metadata),
    Missing { text: String, expected: String },
    Unknown,
}

impl Agent {
    fn of(runner: &Runner, provider: &str, kind: &str) -> Self {
        let agents = runner.agents(provider);
        if agents.is_empty() {
            // If no provider has a similar name, this machine probably lacks the agents.
            let providers = runner.providers();
            let meant = suggest(provider, providers.iter().map(String::as_str));
            let text = format!("there is no agent provider '{provider}' on this machine");
            return meant.map_or(Self::Unknown, |expected| Self::Missing { text, expected });
        }
        if !agents.iter().any(|a| a == kind) {
            let meant = suggest(kind, agents.iter().map(String::as_str));
            let otherwise = || "install it on every node that may run the resource".to_owned();
            return Self::Missing {
                text: format!("no agent ocf:{provider}:{kind} is installed on this machine"),
                expected: meant.unwrap_or_else(otherwise),
            };
        }
        metadata_of(runner, provider, kind).map_or(Self::Unknown, Self::Described)
    }
}

fn metadata_of(runner: &Runner, provider: &str, kind: &str) -> Option<Metadata> {
    let asked = runtime().ok()?.block_on(runner.metadata(provider, kind));
    asked.ok().map(|(_, metadata)| metadata)
}

/// Returns what is wrong with a parameter that the agent does not know, and what would be correct. `None` if the
/// parameter is known or the agent is not installed.
pub(super) fn on_parameter(primitive: &Element, name: &str) -> Option<(String, String)> {
    let agent = (primitive.attr("provider")?, primitive.attr("type")?);
    let metadata = metadata_of(&runner(), agent.0, agent.1)?;
    unknown_parameter(primitive, &metadata, name)
}

fn unknown_parameter(
    primitive: &Element,
    metadata: &Metadata,
    name: &str,
) -> Option<(String, String)> {
    let names = || metadata.parameters.iter().map(|p| p.name.as_str());
    // Every agent supports tracing.
    if names().any(|n| n == name) || name.starts_with("trace_") {
        return None;
    }
    let text = format!("{} has no parameter '{name}'", metadata.name);
    let expected = match suggest(name, names()) {
        Some(meant) => meant,
        None if options::find(&[options::RESOURCE], name).is_some() => {
            "it is a meta-attribute: set it in <meta_attributes>".to_owned()
        }
        None => {
            let part = |name| primitive.attr(name).unwrap_or_default();
            let agent = format!("{}:{}:{}", part("class"), part("provider"), part("type"));
            format!("'crm_resource --show-metadata {agent}' lists its parameters")
        }
    };
    Some((text, expected))
}

/// `definition` names the agent: it is the primitive or its template.
fn parameters(
    primitive: &Element,
    definition: &Element,
    metadata: &Metadata,
    found: &mut Vec<Advice>,
) {
    let names = || metadata.parameters.iter().map(|p| p.name.as_str());
    let sets = primitive.children_named("instance_attributes");
    for pair in sets.flat_map(|set| set.children_named("nvpair")) {
        let unknown = pair.attr("name");
        let unknown = unknown.and_then(|name| unknown_parameter(definition, metadata, name));
        found.extend(unknown.map(|(text, expected)| slip(pair, text, expected)));
    }
    let sets = primitive.children_named("meta_attributes");
    for pair in sets.flat_map(|set| set.children_named("nvpair")) {
        let name = pair.attr("name").unwrap_or_default();
        if names().any(|n| n == name) && options::find(&[options::RESOURCE], name).is_none() {
            let text = format!(
                "'{name}' is a parameter of {}, not a meta-attribute",
                metadata.name
            );
            let expected = "set it in <instance_attributes>".to_owned();
            found.push(slip(pair, text, expected));
        }
    }
}

/// Reports required parameters that are not set, or empty. `reading` keeps the document for the next call once it had to be read.
fn required<'d>(
    document: &'d Element,
    reading: &mut Option<Reading<'d>>,
    primitive: &Element,
    metadata: &Metadata,
    found: &mut Vec<Advice>,
) {
    let mut required = metadata.parameters.iter().filter(|p| p.required).peekable();
    if required.peek().is_none() {
        return;
    }
    let reading = reading.get_or_insert_with(|| Reading::of(document, client::time::now_s()));
    let id = primitive.id().unwrap_or_default();
    let values = reading.values(id, None).unwrap_or_default();
    // A set with a rule may empty a parameter on only one node.
    let sets = primitive.children_named("instance_attributes");
    let own = sets
        .flat_map(Element::children)
        .filter_map(|pair| pair.attr("name").zip(pair.attr("value")));
    let all = own.chain(
        values
            .parameters
            .iter()
            .map(|(name, value)| (&**name, &**value)),
    );
    let empty: BTreeSet<&str> = all
        .filter(|(_, value)| value.trim().is_empty())
        .map(|(name, _)| name)
        .collect();
    for parameter in required {
        let remedy = match &parameter.name {
            name if empty.contains(&**name) => "it is empty, so give it a value",
            name if !values.parameters.contains_key(name) => "add it",
            _ => continue,
        };
        let text = format!("{} needs the parameter '{}'", metadata.name, parameter.name);
        let expected = match parameter.shortdesc.trim() {
            "" => remedy.to_owned(),
            meaning => format!("{remedy}: {meaning}"),
        };
        found.push(slip(primitive, text, expected));
    }
}

fn operations(primitive: &Element, metadata: &Metadata, found: &mut Vec<Advice>) {
    let operations = primitive.child("operations").into_iter();
    for op in operations.flat_map(|o| o.children_named("op")) {
        let Some(name) = op.attr("name") else {
            continue;
        };
        let own = metadata.actions.iter().map(|a| a.name.as_str());
        if OPERATIONS.contains(&name) || own.clone().any(|n| n == name) {
            found.extend(too_short(op, name, metadata));
            continue;
        }
        let text = format!("there is no operation '{name}'");
        let expected = match suggest(name, OPERATIONS) {
            Some(meant) => meant,
            None => format!(
                "{} supports {}",
                metadata.name,
                own.collect::<Vec<_>>().join(", ")
            ),
        };
        found.push(slip(op, text, expected));
    }
}

/// Reports an operation whose timeout is shorter than the agent recommends. A notification that runs out of time is no failure.
fn too_short(op: &Element, name: &str, metadata: &Metadata) -> Option<Advice> {
    if name == "notify" {
        return None;
    }
    let given_ms = cib::value::duration_ms(op.attr("timeout")?)?;
    let times = metadata.actions.iter().filter(|a| a.name == name);
    let least_ms = times.filter_map(|a| a.timeout_ms).min()?;
    let text = format!(
        "{} may need longer for '{name}' than {} s",
        metadata.name,
        given_ms / 1000
    );
    let expected = format!("its metadata recommends {} s", least_ms / 1000);
    (given_ms < least_ms).then(|| choice(op, text, expected))
}
