//! The commands that take a setting back. A setting can come from several places, and the command must reach all of them.

use crate::verification::retries::meta;
use cib::{Element, options::Setting};
use client::{
    attributes::Place,
    nodes,
    resources::{self, Definition},
};

/// Deletes a cluster option, under both of its names and from every set.
pub(super) fn option(cib: &Element, option: &Setting) -> String {
    let place = Place::Section("crm_config");
    let commands = option
        .names()
        .filter_map(|name| match place.find(cib, Some(name)).len() {
            0 => None,
            1 => Some(format!("crm_attribute -n {name} -D")),
            _ => Some(format!("crm_attribute --pattern '^{name}$' -D")),
        });
    joined(commands).unwrap_or_else(|| format!("crm_attribute -n {} -D", option.name))
}

/// Deletes an attribute of a node, whether it is permanent or lasts until the next boot.
pub(super) fn node_attribute(cib: &Element, node: &str, name: &str) -> String {
    let command = |lifetime| format!("crm_attribute -N {node} -n {name}{lifetime} -D");
    let places = nodes::find(cib, node).into_iter().flat_map(|node| {
        [
            (Place::Node(node.clone()), ""),
            (Place::Transient(node), " -l reboot"),
        ]
    });
    let places = places.filter(|(place, _)| !place.find(cib, Some(name)).is_empty());
    joined(places.map(|(_, lifetime)| command(lifetime))).unwrap_or_else(|| command(""))
}

/// Gives a meta-attribute this value in a resource, and in each of its parts that says otherwise.
pub(super) fn meta_attribute(cib: &Element, resource: &str, name: &str, value: &str) -> String {
    let command =
        |id: &str, force: &str| format!("crm_resource -r {id} -m -p {name} -v {value}{force}");
    let found = Definition::find(cib, resource);
    let parts = found.iter().flat_map(|it| it.element.descendants());
    let parts = parts.filter(|it| resources::is_resource(it) && it.id() != Some(resource));
    let dissenting = parts.filter(|it| own_value(cib, it, name).is_some_and(|own| own != value));
    let dissenting = Vec::from_iter(dissenting.filter_map(Element::id));
    // Without --force, the tool chooses between a clone and its child.
    let is_clone = |it: &Definition| resources::is_clone(it.element);
    let has_choice = found.as_ref().is_some_and(is_clone)
        && (found.iter().flat_map(Definition::children)).any(|it| meta(it, name).is_some());
    if dissenting.is_empty() && !has_choice {
        return command(resource, "");
    }
    let all = [resource].into_iter().chain(dissenting);
    Vec::from_iter(all.map(|id| command(id, " --force"))).join(" && ")
}

/// The value that a resource or its template sets.
fn own_value<'e>(cib: &'e Element, resource: &'e Element, name: &str) -> Option<&'e str> {
    let template = || {
        cib.child("configuration")?
            .find_id(resource.attr("template")?)
    };
    meta(resource, name).or_else(|| meta(template()?, name))
}

/// Whether a resource, its template or the defaults of resources mention a meta-attribute.
pub(super) fn is_mentioned(cib: &Element, resource: &str, name: &str) -> bool {
    let defaults = || cib.child("configuration")?.child("rsc_defaults");
    let own = Definition::find(cib, resource).and_then(|it| own_value(cib, it.element, name));
    own.or_else(|| meta(defaults()?, name)).is_some()
}

fn joined(commands: impl Iterator<Item = String>) -> Option<String> {
    commands.reduce(|all, next| format!("{all} && {next}"))
}
