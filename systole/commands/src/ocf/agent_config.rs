//! Creates a configuration for an agent that is not in any, as crmsh or pcs would write it.

use super::arguments::SubjectArguments;
use cib::Element;
use client::{Failure, agents, source};
use ocf_runner::{Action, LocateError, Runner, metadata::Metadata};

/// Returns a configuration with one node and one resource. Agents that can be promoted or notified become a clone.
///
/// # Errors
/// The name of the agent is malformed.
pub(super) fn document(
    spec: &str,
    arguments: &SubjectArguments,
    runner: &Runner,
) -> Result<Element, Failure> {
    let parts: Vec<&str> = spec.split(':').collect();
    let name = &arguments.name;
    let primitive = Element::new("primitive").with_attr("id", name);
    let (primitive, metadata) = match parts.as_slice() {
        ["ocf", provider, kind] => {
            let action = Action {
                class: "ocf".to_owned(),
                provider: Some((*provider).to_owned()),
                kind: (*kind).to_owned(),
                ..Action::default()
            };
            let known = runner.agents(provider);
            if let Err(LocateError::NotInstalled { .. }) = runner.locate(&action)
                && let Some(meant) = cib::suggest(kind, known.iter().map(String::as_str))
            {
                let text = format!("there is no agent {spec} on this machine; {meant}");
                return Err(Failure::no_such(text));
            }
            // Without metadata the agent gets default timeouts. It reports what is wrong when it runs.
            let metadata = agents::runtime()?.block_on(runner.metadata(provider, kind));
            let primitive = primitive
                .with_attr("class", "ocf")
                .with_attr("provider", provider);
            let metadata = metadata.map(|(_, metadata)| metadata).unwrap_or_default();
            (primitive.with_attr("type", kind), metadata)
        }
        [class, kind] if *class != "ocf" => {
            let primitive = primitive.with_attr("class", class).with_attr("type", kind);
            (primitive, Metadata::default())
        }
        _ => {
            let text = format!(
                "'{spec}' is not the name of an agent: write it like ocf:heartbeat:IPaddr2 or systemd:nginx"
            );
            return Err(Failure::usage(text));
        }
    };
    let primitive = primitive
        .with_child(parameters(name, arguments))
        .with_child(operations(name, &metadata));
    let mut document = cib::edit::empty_document();
    let node = arguments.node.clone().unwrap_or_else(source::host_name);
    let node = Element::new("node")
        .with_attr("id", "1")
        .with_attr("uname", node);
    let configuration = document.child_or_insert("configuration");
    configuration.child_or_insert("nodes").push(node);
    let resources = configuration.child_or_insert("resources");
    resources.push(cloned(primitive, name, &metadata));
    // Without a fence device nothing would start, whatever the agent answers.
    let device = Element::new("primitive")
        .with_attr("id", format!("{name}-fencing"))
        .with_attr("class", "stonith")
        .with_attr("type", "any");
    resources.push(device);
    Ok(document)
}

fn parameters(name: &str, arguments: &SubjectArguments) -> Element {
    let id = format!("{name}-parameters");
    let set = Element::new("instance_attributes").with_attr("id", &id);
    arguments.parameters.iter().fold(set, |set, (name, value)| {
        set.with_child(pair(&id, name, value))
    })
}

fn pair(set: &str, name: &str, value: &str) -> Element {
    Element::nvpair(format!("{set}-{name}"), name, value)
}

fn operations(name: &str, metadata: &Metadata) -> Element {
    let all = metadata.actions.iter().enumerate();
    all.fold(Element::new("operations"), |all, (number, action)| {
        let mut op = Element::new("op")
            .with_attr("id", format!("{name}-{}-{number}", action.name))
            .with_attr("name", &action.name)
            .with_attr("interval", format!("{}ms", action.interval_ms.unwrap_or(0)));
        if let Some(timeout_ms) = action.timeout_ms {
            op.set_attr("timeout", format!("{timeout_ms}ms"));
        }
        if let Some(role) = &action.role {
            op.set_attr("role", role);
        }
        all.with_child(op)
    })
}

fn cloned(primitive: Element, name: &str, metadata: &Metadata) -> Element {
    let has = |action: &str| metadata.actions.iter().any(|a| a.name == action);
    let metas = [("promotable", has("promote")), ("notify", has("notify"))];
    if metas.iter().all(|(_, on)| !on) {
        return primitive;
    }
    let id = format!("{name}-clone");
    let set = Element::new("meta_attributes").with_attr("id", format!("{id}-meta"));
    let on = metas.iter().filter(|(_, on)| *on);
    let set = on.fold(set, |set, (name, _)| {
        set.with_child(pair(&id, name, "true"))
    });
    let clone = Element::new("clone").with_attr("id", &id);
    clone.with_child(set).with_child(primitive)
}
