//! Builds the shell commands that `systole status` advises for undoing a setting, such as maintenance mode or `target-role=Stopped`.
//!
//! The CIB can hold the same setting in several places, so the commands must cover all of those places.

use crate::verification::retries::meta;
use cib::{Element, options::Setting};
use client::{
    attributes::Place,
    nodes,
    resources::{self, Definition},
};

/// Returns a shell command that deletes a cluster option from every property set, under its current name and under its older name.
pub(super) fn delete_option_command(cib: &Element, option: &Setting) -> String {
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

/// Returns a shell command that deletes the attribute `name` of a node: the permanent one, the transient one, or both if both are set.
pub(super) fn delete_node_attribute_command(cib: &Element, node: &str, name: &str) -> String {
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

/// Returns a shell command that sets the meta attribute `name` to `value` on a resource. The command also sets it on every resource nested
/// inside, such as a group member, that overrides it with a different value.
pub(super) fn set_meta_attribute_command(
    cib: &Element,
    resource: &str,
    name: &str,
    value: &str,
) -> String {
    let command =
        |id: &str, force: &str| format!("crm_resource -r {id} -m -p {name} -v {value}{force}");
    let found = Definition::find(cib, resource);
    let parts = found.iter().flat_map(|it| it.element.descendants());
    let parts = parts.filter(|it| resources::is_resource(it) && it.id() != Some(resource));
    let dissenting = parts.filter(|it| {
        meta_value_of_resource_or_template(cib, it, name).is_some_and(|own| own != value)
    });
    let dissenting = Vec::from_iter(dissenting.filter_map(Element::id));
    // If the child of a clone has the meta attribute, `crm_resource` may change the child instead of the clone. `--force` makes it change
    // exactly the resource that is named.
    let is_clone = |it: &Definition| resources::is_clone(it.element);
    let has_choice = found.as_ref().is_some_and(is_clone)
        && (found.iter().flat_map(Definition::children)).any(|it| meta(it, name).is_some());
    if dissenting.is_empty() && !has_choice {
        return command(resource, "");
    }
    let all = [resource].into_iter().chain(dissenting);
    Vec::from_iter(all.map(|id| command(id, " --force"))).join(" && ")
}

/// Returns the value of the meta attribute `name` on the resource itself, or else on its template. Parents and `rsc_defaults` are ignored.
fn meta_value_of_resource_or_template<'e>(
    cib: &'e Element,
    resource: &'e Element,
    name: &str,
) -> Option<&'e str> {
    let template = || {
        cib.child("configuration")?
            .find_id(resource.attr("template")?)
    };
    meta(resource, name).or_else(|| meta(template()?, name))
}

/// Returns whether the meta attribute `name` is set, to any value, on the resource, on its template or in `rsc_defaults`.
pub(super) fn is_meta_attribute_configured(cib: &Element, resource: &str, name: &str) -> bool {
    let defaults = || cib.child("configuration")?.child("rsc_defaults");
    let own = Definition::find(cib, resource)
        .and_then(|it| meta_value_of_resource_or_template(cib, it.element, name));
    own.or_else(|| meta(defaults()?, name)).is_some()
}

fn joined(commands: impl Iterator<Item = String>) -> Option<String> {
    commands.reduce(|all, next| format!("{all} && {next}"))
}
