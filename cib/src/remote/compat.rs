//! Released functions that the daemons and tools do not use. What a remote node learns is decided by `crmd_core::disclosure`,
//! which asks the scheduler, as this crate cannot.

use super::HIDDEN;
use crate::{
    Element,
    secrets::{self, Secret},
};
use std::collections::BTreeSet;

/// Returns the secrets of the resources that no plain ban keeps off a remote node. That may be more than the node gets.
#[must_use]
pub fn secrets_for(document: &Element, node: &str) -> BTreeSet<Secret> {
    let resources = section(document, "resources");
    let primitives = resources.flat_map(|top| primitives_on(document, top, node));
    let definitions = primitives.flat_map(|it| {
        let template = it.attr("template").and_then(|id| document.find_id(id));
        let is_device = template.unwrap_or(it).attr("class") == Some("stonith");
        template.into_iter().chain([it]).filter(move |_| !is_device)
    });
    let pairs = definitions.flat_map(Element::descendants);
    let shared = pairs.flat_map(|it| {
        let named = it.attr("id-ref").and_then(|id| document.find_id(id));
        let named = named.into_iter().flat_map(|it| it.children().chain([it]));
        named.chain([it])
    });
    shared
        .filter_map(|it| Secret::of(it.attr("name")?, it.attr("value")?))
        .collect()
}

fn section<'a>(document: &'a Element, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
    let found = document
        .child("configuration")
        .and_then(|it| it.child(name));
    found.into_iter().flat_map(Element::children)
}

fn primitives_on<'a>(document: &Element, resource: &'a Element, node: &str) -> Vec<&'a Element> {
    match resource.name() {
        "primitive" | "group" | "clone" | "master" if is_kept_off(document, resource, node) => {
            Vec::new()
        }
        "primitive" => vec![resource],
        "group" | "clone" | "master" => resource
            .children()
            .flat_map(|it| primitives_on(document, it, node))
            .collect(),
        _ => Vec::new(),
    }
}

/// Whether a resource is certain neither to run nor to be probed on a remote node.
fn is_kept_off(document: &Element, resource: &Element, node: &str) -> bool {
    let own = section(document, "constraints")
        .filter(|it| it.name() == "rsc_location" && it.attr("rsc") == resource.id());
    let own = Vec::from_iter(own);
    let with = |kind| {
        own.iter()
            .filter(move |it| it.attr("resource-discovery") == Some(kind))
    };
    let is_ban = |it: &Element| it.attr("score") == Some("-INFINITY") && it.attr("role").is_none();
    let holds = |condition: &Element| {
        let words = ["attribute", "operation", "value"].map(|name| condition.attr(name));
        words == ["#kind", "ne", "cluster"].map(Some) || words == ["#uname", "eq", node].map(Some)
    };
    let bans = |it: &&Element| match it.child("rule") {
        Some(rule) => {
            it.attr("role").is_none()
                && is_ban(rule)
                && !rule.is_empty()
                && rule.children().all(holds)
        }
        None => is_ban(it) && it.attr("node") == Some(node),
    };
    let is_elsewhere = |it: &&Element| {
        it.attr("node")
            .is_some_and(|name| !name.eq_ignore_ascii_case(node))
    };
    with("never").any(bans)
        || with("exclusive").next().is_some() && with("exclusive").all(is_elsewhere)
}

/// Returns a document without the passwords in the name-value pairs of its configuration.
#[must_use]
pub fn without_passwords(mut document: Element) -> Element {
    document
        .child_mut("configuration")
        .into_iter()
        .for_each(hide);
    document
}

fn hide(element: &mut Element) {
    let pair = element.attr("name").zip(element.attr("value"));
    if pair.is_some_and(|(name, value)| secrets::must_hide(name, value)) {
        element.set_attr("value", HIDDEN);
    }
    element.children_mut().for_each(hide);
}
