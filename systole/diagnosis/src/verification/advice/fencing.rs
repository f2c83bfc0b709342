//! Advice on fence devices that do not exist or cannot fence a node.

use super::{Advice, choice, resources::options_of, slip};
use crate::fence_agents;
use cib::{
    Element,
    options::{cluster, fencing, operation},
    suggest,
};
use scheduler::Options;
use stonithd_core::{Device, HostCheck, Registry, Verb};
use stonithd_plugins::Declaration;

/// Finds agents that are not installed, settings that the fencing daemon cannot use, and nodes that no device can
/// fence.
pub(super) fn find(document: &Element) -> Vec<Advice> {
    let mut found = Vec::new();
    let (registry, unread) = Registry::read(document);
    for wrong in unread {
        let element = document.find_id(&wrong.id).unwrap_or(document);
        let (text, expected) = match wrong.text.rsplit_once("; ") {
            Some((text, expected)) => (text, expected),
            None => (wrong.text.as_str(), "it is ignored"),
        };
        found.push(slip(element, text.to_owned(), expected.to_owned()));
    }
    let agents = fence_agents::names();
    for device in registry.devices.values() {
        let Some(element) = document.find_id(&device.id) else {
            continue;
        };
        match fence_agents::built_in(&device.kind) {
            Some(built_in) => found.extend(parameters(element, device, built_in)),
            None => found.extend(agent(element, &device.kind, &agents)),
        }
    }
    let options = Options::of(document, jiff::Timestamp::now().as_second());
    if !options.fencing {
        found.extend(wanted(document));
    }
    if !options.fencing || registry.devices.is_empty() {
        return found;
    }
    let may_fence = |node: &str| {
        let mut devices = registry.devices.values();
        devices.any(|d| d.host_check != HostCheck::StaticList || d.static_targets.contains(node))
    };
    let nodes = document
        .child("configuration")
        .and_then(|c| c.child("nodes"));
    let nodes = nodes.into_iter().flat_map(|n| n.children_named("node"));
    for node in nodes.filter(|n| n.attr("type").is_none_or(|kind| kind == "member")) {
        let name = node.attr("uname").unwrap_or_default();
        if !may_fence(name) {
            let text = format!(
                "no fence device can fence '{name}', so its resources will not be recovered"
            );
            let expected = format!(
                "add it to a device's {} or {} (node1:1;node2:2)",
                fencing::HOST_LIST.name,
                fencing::HOST_MAP.name
            );
            found.push(slip(node, text, expected));
        }
    }
    found
}

/// Checks the parameters of a device against the declaration of its built-in plugin, without calling anything.
fn parameters(element: &Element, device: &Device, of: &Declaration) -> Vec<Advice> {
    let its_own = device.call(Verb::Monitor, "", 0).parameters;
    let sets = || element.children_named("instance_attributes");
    let pair = |name: &str| {
        let mut pairs = sets().flat_map(|set| set.children_named("nvpair"));
        pairs.find(|pair| pair.attr("name") == Some(name))
    };
    let wrong = of.check(&its_own).into_iter();
    wrong
        .map(|w| slip(pair(&w.parameter).unwrap_or(element), w.text, w.expected))
        .collect()
}

/// Finds failures that should fence a node although fencing is disabled.
fn wanted(document: &Element) -> Vec<Advice> {
    let configuration = document.child("configuration").into_iter();
    let operations = configuration.flat_map(Element::descendants);
    let operations = operations.filter(|e| ["op", "op_defaults"].contains(&e.name()));
    let fences = |e: &&Element| operation::ON_FAIL.text(&options_of(e)) == Some("fence");
    let wanted = operations.filter(fences).map(|op| {
        let text = "on-fail is 'fence', but fencing is disabled: the resource is stopped instead";
        let option = cluster::FENCING_ENABLED.name;
        let expected = format!("enable it (crm_attribute -n {option} -v true), or use restart");
        match op.name() {
            "op" => choice(op, text.to_owned(), expected),
            _ => slip(op, text.to_owned(), expected),
        }
    });
    wanted.collect()
}

fn agent(device: &Element, kind: &str, agents: &[String]) -> Option<Advice> {
    if agents.iter().any(|a| a == kind) {
        return None;
    }
    let expected = match suggest(kind, agents.iter().map(String::as_str)) {
        Some(meant) => meant,
        // Without any fence agent, this machine cannot tell.
        None if !agents.iter().any(|a| a.starts_with("fence_")) => return None,
        None => "install it on every node".to_owned(),
    };
    let text = format!("no fence agent '{kind}' is installed on this machine");
    Some(slip(device, text, expected))
}
