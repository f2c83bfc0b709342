//! The rooms of the nodes: the groups that may fail together, such as a rack, a fire zone or a data centre.

use crate::Element;
use std::collections::BTreeMap;

/// The permanent node attribute that names a node's room.
pub const ATTRIBUTE: &str = "site";

/// Returns the room of each node that has one. A set with a rule does not count, since a machine does not move with the time of day.
#[must_use]
pub fn by_node(document: &Element) -> BTreeMap<&str, &str> {
    let nodes = document
        .child("configuration")
        .and_then(|c| c.child("nodes"));
    let rooms = nodes
        .into_iter()
        .flat_map(Element::children)
        .filter_map(|node| {
            let sets = node.children_named("instance_attributes");
            let mut pairs = sets
                .filter(|set| set.child("rule").is_none())
                .flat_map(Element::children);
            let room = pairs
                .find(|pair| pair.attr("name") == Some(ATTRIBUTE))?
                .attr("value")?;
            (!room.is_empty()).then_some((node.attr("uname")?, room))
        });
    rooms.collect()
}
