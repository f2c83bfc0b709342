//! How a briefing lists its files with secrets below feature level 7.
//!
//! Such a briefing has a template for every resource with secrets that may come to the remote node. The template holds the references
//! to the files. The node takes the list for complete if every such resource is mentioned.

use cib::Element;
use std::collections::BTreeSet;

/// Adds the templates. `unhidden` is the briefing before its secrets were hidden, and `files` has the parameters of each resource
/// that refer to files.
pub(crate) fn add_templates<'f>(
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
            // The resource takes these parameters from a set that belongs to a resource of another node.
            resources.push(template(&format!("{id}-shared"), &files));
        }
    }
}

/// Whether a briefing has a resource, or the template that stands for the resource.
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
