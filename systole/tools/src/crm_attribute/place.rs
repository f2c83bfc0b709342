//! Finds attributes in the document, and creates the edits that set and delete them.

use super::Wanted;
use cib::{
    Element,
    edit::{Action, Operation},
};
use client::{Failure, nodes::Node, source::Source};
use crmd_core::request::UTILIZATION;

/// A section that holds attributes; where it covers all nodes, the part of one node.
#[derive(Debug)]
pub(crate) enum Place {
    /// Attributes that a node keeps until it restarts.
    Transient(Node),
    /// Capacities that a node keeps until it restarts.
    TransientUtilization(Node),
    /// Permanent attributes of a node.
    Node(Node),
    /// The capacity of a node.
    Utilization(Node),
    /// Options in this section.
    Section(&'static str),
}

/// An existing attribute.
#[derive(Debug)]
pub(crate) struct Found {
    /// The name.
    pub(crate) name: String,
    /// The value.
    pub(crate) value: String,
    /// The id of the attribute.
    pub(crate) id: String,
    /// The id of the set that contains it.
    pub(crate) set: String,
}

impl Place {
    /// Returns the place for a value of `--type`.
    ///
    /// # Errors
    /// The section does not exist, or it needs a node and none is given.
    pub(crate) fn new(
        section: &str,
        node: Option<Node>,
        utilization: bool,
    ) -> Result<Self, Failure> {
        let node = || {
            node.clone()
                .ok_or_else(|| Failure::usage("specify the node with --node NAME"))
        };
        Ok(match section {
            "nodes" if utilization => Self::Utilization(node()?),
            "nodes" => Self::Node(node()?),
            "status" if utilization => Self::TransientUtilization(node()?),
            "status" => Self::Transient(node()?),
            "crm_config" => Self::Section("crm_config"),
            "rsc_defaults" => Self::Section("rsc_defaults"),
            "op_defaults" => Self::Section("op_defaults"),
            "tickets" => {
                let text = "tickets are shown and changed with crm_ticket";
                return Err(Failure::usage(text));
            }
            other => {
                let text = format!(
                    "'{other}' is not a section with attributes; use crm_config, nodes, status, \
                     rsc_defaults or op_defaults"
                );
                return Err(Failure::usage(text));
            }
        })
    }

    /// Returns the section's name.
    pub(crate) fn section(&self) -> &'static str {
        match self {
            Self::Transient(_) | Self::TransientUtilization(_) => "status",
            Self::Node(_) | Self::Utilization(_) => "nodes",
            Self::Section(section) => section,
        }
    }

    /// Returns the id of the set that new attributes are added to.
    pub(crate) fn default_set(&self) -> String {
        match self {
            Self::Transient(node) => format!("status-{}", node.id),
            Self::TransientUtilization(node) => format!("utilization-status-{}", node.id),
            Self::Node(node) => format!("nodes-{}", node.id),
            Self::Utilization(node) => format!("nodes-{}-utilization", node.id),
            Self::Section("crm_config") => cib::options::BOOTSTRAP.to_owned(),
            Self::Section("op_defaults") => "op_defaults-options".to_owned(),
            Self::Section(_) => "rsc_defaults-options".to_owned(),
        }
    }

    fn set_name(&self) -> &'static str {
        match self {
            Self::Transient(_) | Self::Node(_) => "instance_attributes",
            Self::Utilization(_) | Self::TransientUtilization(_) => "utilization",
            Self::Section("crm_config") => "cluster_property_set",
            Self::Section(_) => "meta_attributes",
        }
    }

    /// Returns the matching attributes in document order.
    pub(crate) fn find(&self, document: &Element, wanted: &Wanted) -> Vec<Found> {
        let right_set = |set: &&Element| wanted.set.is_none() || set.id() == wanted.set.as_deref();
        let sets = self.sets(document).into_iter().filter(right_set);
        sets.flat_map(|set| {
            set.children_named("nvpair").filter_map(|pair| {
                Some(Found {
                    name: pair.attr("name")?.to_owned(),
                    value: pair.attr("value").unwrap_or_default().to_owned(),
                    id: pair.id()?.to_owned(),
                    set: set.id().unwrap_or_default().to_owned(),
                })
            })
        })
        .filter(|f| wanted.name.matches(&f.name))
        .filter(|f| wanted.id.as_ref().is_none_or(|id| *id == f.id))
        .collect()
    }

    fn sets<'d>(&self, document: &'d Element) -> Vec<&'d Element> {
        let configuration = document.child("configuration");
        let holder = match self {
            Self::Transient(node) | Self::TransientUtilization(node) => document
                .child("status")
                .into_iter()
                .flat_map(|s| s.children_named("node_state"))
                .filter(|s| s.id() == Some(&node.id) || s.attr("uname") == Some(&node.name))
                .find_map(|s| s.child("transient_attributes")),
            Self::Node(node) | Self::Utilization(node) => configuration
                .and_then(|c| c.child("nodes"))
                .into_iter()
                .flat_map(|n| n.children_named("node"))
                .find(|n| n.id() == Some(&node.id)),
            Self::Section(section) => configuration.and_then(|c| c.child(section)),
        };
        let holder = holder.into_iter();
        holder
            .flat_map(|h| h.children_named(self.set_name()))
            .collect()
    }

    /// Returns the node that keeps a transient attribute, and the name under which it does.
    fn transient(&self, name: &str) -> Option<(&Node, String)> {
        match self {
            Self::Transient(node) => Some((node, name.to_owned())),
            Self::TransientUtilization(node) => Some((node, format!("{UTILIZATION}{name}"))),
            _ => None,
        }
    }

    /// Sets an attribute.
    ///
    /// # Errors
    /// The change was refused.
    pub(crate) fn write(
        &self,
        source: &mut Source,
        name: &str,
        set: &str,
        id: &str,
        value: &str,
    ) -> Result<(), Failure> {
        if let Some((node, name)) = self.transient(name) {
            return source.set_transient(node, &name, Some(value));
        }
        let pair = Element::nvpair(id, name, value);
        let set = Element::new(self.set_name())
            .with_attr("id", set)
            .with_child(pair);
        let element = match self {
            Self::Node(node) | Self::Utilization(node) => {
                let element = Element::new("node").with_attr("id", &node.id);
                let element = match node.is_remote() {
                    true => element
                        .with_attr("type", "remote")
                        .with_attr("uname", &node.name),
                    false => element,
                };
                element.with_child(set)
            }
            Self::Section(_) | Self::Transient(_) | Self::TransientUtilization(_) => set,
        };
        let mut edit = Operation::new(Action::Modify, Some(element)).in_section(self.section());
        edit.allow_create = true;
        source.apply(&edit)
    }

    /// Deletes an attribute.
    ///
    /// # Errors
    /// The change was refused.
    pub(crate) fn delete(&self, source: &mut Source, name: &str, id: &str) -> Result<(), Failure> {
        if let Some((node, name)) = self.transient(name) {
            return source.set_transient(node, &name, None);
        }
        let pair = Element::new("nvpair").with_attr("id", id);
        source.apply(&Operation::new(Action::Delete, Some(pair)).in_section(self.section()))
    }
}
