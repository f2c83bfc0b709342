//! What drills and rolling maintenances keep in the configuration while they last. These marks are no part of what a person has
//! configured. Each is a child of a section, and its id is that of its owner, or begins with that and a hyphen.

use crate::{Element, Node, notes};

/// How the comment in `<configuration>` begins in which `systole config` keeps checksums of what files have set.
pub const APPLIED: &str = " systole-applied ";

/// How the comment begins in which `systole config show` gives checksums of what it has shown.
pub const SHOWN: &str = " systole-shown ";

/// Whether this is the comment [`APPLIED`] or [`SHOWN`].
pub(crate) fn has_checksums(node: &Node) -> bool {
    is_applied(node) || matches!(node, Node::Comment(text) if text.starts_with(SHOWN))
}

/// Whether this is the comment [`APPLIED`].
pub fn is_applied(node: &Node) -> bool {
    matches!(node, Node::Comment(text) if text.starts_with(APPLIED))
}

/// A transient node attribute: the nodes that `systole fence check` on this node could not have fenced. While it names one, the
/// status asks the devices about that node itself, because their monitors need not notice the fault.
pub const UNFENCEABLE: &str = "#unfenceable";

/// The owner of a drill's marks.
pub const DRILL: &str = "systole-drill";

/// The owner of a rolling maintenance's marks.
pub const ROLLING: &str = "systole-rolling";

/// Whether this is the id of one of the owner's marks.
pub fn is_of(owner: &str, id: &str) -> bool {
    let rest = id.strip_prefix(owner);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// Whether a child of a section is anybody's mark.
pub fn is_mark(element: &Element) -> bool {
    let id = element.id().unwrap_or_default();
    is_of(DRILL, id) || is_of(ROLLING, id)
}

/// Whether two documents have the same configuration, but for marks and the [notes of agents](crate::notes).
pub fn are_alike(one: &Element, other: &Element) -> bool {
    fn parts(document: &Element) -> impl Iterator<Item = &Element> {
        let sections = document.children_named("configuration");
        let parts = sections
            .flat_map(Element::children)
            .flat_map(Element::children);
        parts.filter(|part| !is_mark(part))
    }
    parts(&notes::without(one)).eq(parts(&notes::without(other)))
}
