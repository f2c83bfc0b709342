//! Says which files reach a service's next node, or need not.

use cib::{
    Element,
    agents::{Agent, Capability},
};
use ocf_agents::{files, mirror};
use scheduler::Reading;
use std::path::PathBuf;

/// The meta attribute with the paths that rightly differ between the nodes. A colon separates them.
pub const LOCAL_FILES: &str = "local-files";

/// Returns the paths that a primitive mounts, mirrors or copies.
#[must_use]
pub fn of_primitive(primitive: &Element) -> Vec<PathBuf> {
    let sets = primitive
        .children_named("instance_attributes")
        .flat_map(Element::children);
    let value = |name| {
        sets.into_iter()
            .find(|it| it.attr("name") == Some(name))?
            .attr("value")
    };
    match (primitive.attr("provider"), primitive.attr("type")) {
        (Some("systole"), Some("files")) => files::paths(value(files::PATHS).unwrap_or_default())
            .map(PathBuf::from)
            .collect(),
        (Some("systole"), Some("mirror")) => {
            Vec::from_iter(value(mirror::DIRECTORY).map(PathBuf::from))
        }
        _ if Agent::of(primitive).has(Capability::Mounts) => {
            Vec::from_iter(value("directory").map(PathBuf::from))
        }
        _ => Vec::new(),
    }
}

/// Returns the paths that any resource mounts, mirrors or copies.
#[must_use]
pub fn all(document: &Element) -> Vec<PathBuf> {
    let resources = document
        .children_named("configuration")
        .flat_map(|it| it.children_named("resources"));
    resources
        .flat_map(Element::descendants)
        .filter(|it| it.name() == "primitive")
        .flat_map(of_primitive)
        .collect()
}

/// Returns the paths of which the administrator has said that each node has its own, for one primitive.
pub fn local(reading: &mut Reading, id: &str) -> Vec<PathBuf> {
    let value = reading
        .values(id, None)
        .and_then(|mut it| it.meta.remove(LOCAL_FILES));
    files::paths(&value.unwrap_or_default())
        .map(PathBuf::from)
        .collect()
}
