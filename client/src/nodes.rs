//! Lists the nodes of a configuration: cluster members, remote nodes and guests.

use cib::{Element, suggest};
use protocol::request::UTILIZATION;

/// The kind of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A member that runs the daemons.
    Cluster,
    /// A virtual machine or container that a resource starts.
    Guest,
    /// A host managed through a connection resource.
    Remote,
}

impl Kind {
    /// Returns Pacemaker's word for the kind.
    pub fn word(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Guest => "guest",
            Self::Remote => "remote",
        }
    }
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// `uname`.
    pub name: String,
    /// Its number in the cluster; for guests and remote nodes, the name.
    pub id: String,
    /// The kind of node.
    pub kind: Kind,
}

impl Node {
    /// Returns whether it is a guest or a remote node.
    pub fn is_remote(&self) -> bool {
        self.kind != Kind::Cluster
    }
}

/// Returns every node of the document: members, then guests, then remote nodes, each in document order.
pub fn all(document: &Element) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for node in members(document).into_iter().chain(guests(document)) {
        if !nodes.iter().any(|n| n.name == node.name) {
            nodes.push(node);
        }
    }
    nodes.extend(remotes(document, &nodes));
    nodes
}

/// Whether the document has a node in the membership, even if it has not joined yet.
pub fn is_in_membership(document: &Element, node: &Node) -> bool {
    let states = document.child("status").into_iter();
    let mut states = states.flat_map(|s| s.children_named("node_state"));
    let state = states.find(|s| s.id() == Some(&node.id) || s.attr("uname") == Some(&node.name));
    state.is_some_and(scheduler::is_in_membership)
}

/// Returns the node with this name.
pub fn find(document: &Element, name: &str) -> Option<Node> {
    let same = |n: &Node| n.name.eq_ignore_ascii_case(name);
    all(document).into_iter().find(same)
}

/// Returns the node with this name or number.
pub fn find_by_any(document: &Element, name: &str) -> Option<Node> {
    let by_number = || all(document).into_iter().find(|n| n.id == name);
    find(document, name).or_else(by_number)
}

/// Returns the message for a node that does not exist.
pub fn not_found(document: &Element, name: &str) -> String {
    let all = all(document);
    let meant = suggest(name, all.iter().map(|n| n.name.as_str()));
    let meant = meant.map_or_else(String::new, |meant| format!("; {meant}"));
    format!("Node '{name}' not found{meant}")
}

fn configuration(document: &Element) -> Option<&Element> {
    document.child("configuration")
}

fn members(document: &Element) -> Vec<Node> {
    let listed = configuration(document)
        .and_then(|c| c.child("nodes"))
        .into_iter()
        .flat_map(|n| n.children_named("node"))
        .filter(|n| !matches!(n.attr("type"), Some("remote")));
    let node = |n: &Element| {
        Some(Node {
            name: n.attr("uname")?.to_owned(),
            id: n.id()?.to_owned(),
            kind: Kind::Cluster,
        })
    };
    listed.filter_map(node).collect()
}

fn primitives(document: &Element) -> impl Iterator<Item = &Element> {
    configuration(document)
        .and_then(|c| c.child("resources"))
        .into_iter()
        .flat_map(Element::descendants)
        .filter(|e| e.name() == "primitive")
}

/// Returns the primitives with the meta-attribute `remote-node`.
fn guests(document: &Element) -> Vec<Node> {
    let name = |p| cib::remote::guest_in(p, |id| document.find_id(id)).map(str::to_owned);
    primitives(document)
        .filter_map(name)
        .map(|name| Node {
            id: name.clone(),
            name,
            kind: Kind::Guest,
        })
        .collect()
}

/// Returns connections of `ocf:pacemaker:remote`, and all other nodes marked as remote.
fn remotes(document: &Element, known: &[Node]) -> Vec<Node> {
    let connections = primitives(document)
        .filter(|p| p.attr("type") == Some("remote") && p.attr("provider") == Some("pacemaker"))
        .filter_map(Element::id);
    let states = document
        .child("status")
        .into_iter()
        .flat_map(|s| s.children_named("node_state"))
        .filter(|s| s.attr("remote_node") == Some("true"))
        .filter_map(|s| s.attr("uname"));
    let listed = configuration(document)
        .and_then(|c| c.child("nodes"))
        .into_iter()
        .flat_map(|n| n.children_named("node"))
        .filter(|n| n.attr("type") == Some("remote"))
        .filter_map(|n| n.attr("uname"));
    let mut found: Vec<Node> = Vec::new();
    for name in connections.chain(listed).chain(states) {
        let is_known = |n: &Node| n.name == name;
        if !known.iter().any(is_known) && !found.iter().any(is_known) {
            found.push(Node {
                name: name.to_owned(),
                id: name.to_owned(),
                kind: Kind::Remote,
            });
        }
    }
    found
}

/// Returns the transient attributes of a node, in document order.
///
/// The names of capacities begin with [`UTILIZATION`].
pub fn transient_attributes(document: &Element, node: &Node) -> Vec<(String, String)> {
    document
        .child("status")
        .into_iter()
        .flat_map(|s| s.children_named("node_state"))
        .filter(|s| s.id() == Some(&node.id) || s.attr("uname") == Some(&node.name))
        .flat_map(|s| s.children_named("transient_attributes"))
        .flat_map(Element::children)
        .flat_map(|set| {
            let prefix = if set.name() == "utilization" {
                UTILIZATION
            } else {
                ""
            };
            let pairs = set.descendants().filter(|e| e.name() == "nvpair");
            pairs.filter_map(move |p| {
                Some((
                    format!("{prefix}{}", p.attr("name")?),
                    p.attr("value")?.to_owned(),
                ))
            })
        })
        .collect()
}
