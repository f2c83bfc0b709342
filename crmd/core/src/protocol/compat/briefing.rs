//! The format in which a briefing tells a remote node which secret files it needs, below feature level 7.
//!
//! For each resource with secrets that may run on the remote node, the briefing contains the resource itself or a `<template>` with the
//! same id. The template's parameters refer to the secret files. The node regards the list as complete if every such resource appears.

use cib::Element;
use std::collections::BTreeSet;

/// Adds `<template>` elements to `briefing` that list the secret files which the briefing does not already refer to.
///
/// `unhidden` is the same briefing before its secrets were masked. `files` yields each resource's id, with the names and values of its
/// parameters that refer to secret files.
pub(crate) fn add_templates_listing_secret_files<'f>(
    briefing: &mut Element,
    unhidden: &Element,
    files: impl Iterator<Item = (&'f str, Vec<(&'f str, &'f str)>)>,
) {
    let settings = unhidden
        .descendants()
        .filter(|it| it.name() != "expression");
    let present = settings.filter_map(|it| it.attr("name").zip(it.attr("value")));
    let present = BTreeSet::from_iter(present);
    let ids = BTreeSet::from_iter(unhidden.descendants().filter_map(Element::id));
    let resources = briefing
        .child_or_insert("configuration")
        .child_or_insert("resources");
    for (id, files) in files {
        if !ids.contains(id) {
            resources.push(template(id, &files));
        } else if files.iter().any(|it| !present.contains(it)) {
            // The resource is in the briefing, but some of its file parameters are not. It inherits them from an attribute set of another
            // resource, which this remote node does not receive. List them in an extra template.
            resources.push(template(&format!("{id}-shared"), &files));
        }
    }
}

/// Whether `briefing` contains the resource with this id, or a placeholder `<template>` with the same id.
pub(crate) fn mentions(briefing: &Element, resource: &str) -> bool {
    let configuration = briefing.child("configuration");
    let resources = configuration.and_then(|it| it.child("resources"));
    resources.is_some_and(|it| it.find_id(resource).is_some())
}

/// A template with these values. Unlike a primitive, it has no part in any decision.
fn template(id: &str, values: &[(&str, &str)]) -> Element {
    let mut set = Element::new("instance_attributes").with_attr("id", format!("{id}-secrets"));
    for (number, (name, value)) in values.iter().enumerate() {
        set.push(Element::nvpair(
            format!("{id}-secrets-{number}"),
            name,
            value,
        ));
    }
    Element::new("template").with_attr("id", id).with_child(set)
}
