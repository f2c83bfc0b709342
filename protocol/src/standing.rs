//! How a document tells the scheduler where each node stands, and whether nodes can be fenced.

use cib::{Element, options::cluster};

/// The standing of a node in the cluster, which determines its `<node_state>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// A working member.
    Online,
    /// Up, but not admitted yet.
    Joining,
    /// Lost, and not proven to be down.
    Unclean,
    /// Lost while fencing is disabled, with no reason to assume that its resources have stopped: they count as still
    /// running there.
    Held,
    /// It left cleanly, and resources were deliberately left running there.
    Detached,
    /// Proven down, or left.
    Offline,
}

/// The attributes of `<node_state>` for a standing.
pub fn standing_marks(standing: Standing) -> impl Iterator<Item = (&'static str, &'static str)> {
    let (in_ccm, crmd, join, expected) = match standing {
        Standing::Online => ("true", "online", "member", "member"),
        Standing::Joining => ("true", "online", "down", "down"),
        Standing::Unclean | Standing::Held => ("false", "offline", "down", "member"),
        Standing::Offline | Standing::Detached => ("false", "offline", "down", "down"),
    };
    let marks = [
        ("in_ccm", in_ccm),
        ("crmd", crmd),
        ("crm-debug-origin", "systole"),
        ("join", join),
        ("expected", expected),
    ];
    let is_held = matches!(standing, Standing::Held | Standing::Detached);
    let held = is_held.then_some(("detached", "true"));
    marks.into_iter().chain(held)
}

/// The document that the last remaining node decides on, with fencing disabled. No other node could fence it or take
/// over its resources, so a resource that fails to stop is left alone and the others continue.
pub fn without_fencing(mut document: Element) -> Element {
    let option = &cluster::FENCING_ENABLED;
    let is_it = |pair: &Element| pair.attr("name").is_some_and(|name| option.is_called(name));
    let configuration = document.child_or_insert("configuration");
    let options = configuration.child_or_insert("crm_config");
    options
        .children_mut()
        .for_each(|set| set.retain_children(|pair| !is_it(pair)));
    let off = Element::new("nvpair")
        .with_attr("id", "systole-last-node-fencing")
        .with_attr("name", option.name)
        .with_attr("value", "false");
    let set = Element::new("cluster_property_set").with_attr("id", "systole-last-node");
    options.push(set.with_child(off));
    document
}

/// Whether a device must unfence nodes (grant them access to storage) before anything runs there.
pub fn has_unfencing(document: &Element) -> bool {
    let says =
        |e: &Element| e.attr("name") == Some("provides") && e.attr("value") == Some("unfencing");
    let configuration = document.children_named("configuration");
    configuration.flat_map(Element::descendants).any(says)
}
