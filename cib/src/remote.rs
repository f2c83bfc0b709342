//! Remote and guest nodes: which members they are, and which resources connect them.

pub use crate::secret_files::SecretFileParameter;

use crate::{Element, options::resource::REMOTE_NODE};
use std::collections::BTreeMap;

/// The ids above this one belong to remote nodes. The id is in a node's certificate, so every program can tell what a caller is.
pub const IDS_ABOVE: u64 = 1 << 40;

/// How the secret of a join token begins that is good only for a remote node. Its digest ends with the same word.
pub const TOKEN_MARK: &str = "remote";

/// The port on which a machine waits to become a remote node.
pub const PORT: u16 = 3121;

/// What a remote node reads instead of a password.
pub const HIDDEN: &str = "****";

/// Whether a member's id is that of a remote node.
#[must_use]
pub const fn is_id(id: u64) -> bool {
    id > IDS_ABOVE
}

/// The remote nodes that a document's resources connect. Each guest node has the resource that is its machine.
#[must_use]
pub fn connected(document: &Element) -> BTreeMap<&str, Option<&str>> {
    let mut found = BTreeMap::new();
    if let Some(resources) = document
        .child("configuration")
        .and_then(|c| c.child("resources"))
    {
        collect(document, resources, &mut found);
    }
    found
}

/// Whether a node runs in a machine that is a resource.
#[must_use]
pub fn is_guest(document: &Element, node: &str) -> bool {
    matches!(connected(document).get(node), Some(Some(_)))
}

fn collect<'a>(
    document: &'a Element,
    parent: &'a Element,
    found: &mut BTreeMap<&'a str, Option<&'a str>>,
) {
    for child in parent.children() {
        match (child.name(), child.id()) {
            ("primitive", Some(id)) if is_connection(child) => {
                found.entry(id).or_default();
            }
            ("primitive", Some(id)) => {
                let guest = guest_in(child, |id| document.find_id(id));
                found.extend(guest.map(|guest| (guest, Some(id))));
            }
            ("group" | "clone" | "master", _) => collect(document, child, found),
            _ => {}
        }
    }
}

/// Whether a primitive is the connection to the remote node of the same name.
#[must_use]
pub fn is_connection(primitive: &Element) -> bool {
    ["class", "provider", "type"].map(|name| primitive.attr(name))
        == ["ocf", "pacemaker", "remote"].map(Some)
}

/// Returns the guest node that a primitive is the machine of. `find` returns the set that an `id-ref` names.
pub fn guest_in<'a>(
    primitive: &'a Element,
    find: impl Fn(&str) -> Option<&'a Element>,
) -> Option<&'a str> {
    let sets = primitive.children_named("meta_attributes");
    let sets = sets.filter_map(|set| set.attr("id-ref").map_or(Some(set), &find));
    let mut pairs = sets.flat_map(|set| set.children_named("nvpair"));
    pairs
        .find(|pair| pair.attr("name") == Some(REMOTE_NODE.name))?
        .attr("value")
}

/// Returns a connection for a remote node that has joined by itself.
#[must_use]
pub fn connection(node: &str) -> Element {
    let monitor = Element::new("op")
        .with_attr("id", format!("{node}-monitor-interval-60s"))
        .with_attr("name", "monitor")
        .with_attr("interval", "60s");
    Element::new("primitive")
        .with_attr("id", node)
        .with_attr("class", "ocf")
        .with_attr("provider", "pacemaker")
        .with_attr("type", "remote")
        .with_child(Element::new("operations").with_child(monitor))
}

/// The ids of the pairs that have what a remote node reads instead of a password.
pub fn hidden_passwords(document: &Element) -> impl Iterator<Item = &str> {
    let all = document
        .child("configuration")
        .into_iter()
        .flat_map(Element::descendants);
    all.filter(|pair| pair.attr("value") == Some(HIDDEN))
        .filter_map(Element::id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(resources: &str) -> Element {
        Element::parse(&format!(
            "<cib><configuration><resources>{resources}</resources></configuration></cib>"
        ))
        .unwrap()
    }

    #[test]
    fn connections_and_machines_name_their_nodes() {
        let machine = r#"<group id="g"><primitive id="vm"><meta_attributes><nvpair name="remote-node" value="guest"/>
            </meta_attributes></primitive><primitive id="other"/></group>"#;
        let document = document(&(connection("far").to_xml() + machine));
        assert_eq!(
            connected(&document),
            [("far", None), ("guest", Some("vm"))].into()
        );
    }

    #[test]
    fn a_machine_may_take_the_name_of_its_guest_from_a_shared_set() {
        let resources = r#"<template id="t"><meta_attributes id="m"><nvpair name="remote-node" value="guest"/></meta_attributes></template>
            <primitive id="vm"><meta_attributes id-ref="m"/></primitive>"#;
        assert!(is_guest(&document(resources), "guest"));
    }
}
