//! Finds attributes in the document, and sets and deletes them.

use crate::{Failure, exit, names, nodes::Node, source::Source};
use cib::{
    Element,
    edit::{Action, Operation},
};
use protocol::request::UTILIZATION;

/// A section that holds attributes; where it covers all nodes, the part of one node.
#[derive(Debug)]
pub enum Place {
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

/// An attribute, and where it is in the document.
#[derive(Debug)]
pub struct Attribute {
    /// The name.
    pub name: String,
    /// The value.
    pub value: String,
    /// The id of the attribute.
    pub id: String,
    /// The id of the set that contains it.
    pub set: String,
}

impl Place {
    /// Returns the section's name.
    pub fn section(&self) -> &'static str {
        match self {
            Self::Transient(_) | Self::TransientUtilization(_) => "status",
            Self::Node(_) | Self::Utilization(_) => "nodes",
            Self::Section(section) => section,
        }
    }

    /// Returns the id of the set that new attributes are added to.
    fn default_set(&self) -> String {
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

    /// Returns the attributes with this name, or all, in document order.
    pub fn find(&self, document: &Element, name: Option<&str>) -> Vec<Attribute> {
        let sets = self.sets(document).into_iter();
        sets.flat_map(|set| {
            set.children_named("nvpair").filter_map(|pair| {
                Some(Attribute {
                    name: pair.attr("name")?.to_owned(),
                    value: pair.attr("value").unwrap_or_default().to_owned(),
                    id: pair.id()?.to_owned(),
                    set: set.id().unwrap_or_default().to_owned(),
                })
            })
        })
        .filter(|found| name.is_none_or(|name| name == found.name))
        .collect()
    }

    /// Returns an attribute that is yet to be written. Its `set` and its `id` get the usual ids unless they are given.
    pub fn new_attribute(&self, name: &str, set: Option<&str>, id: Option<&str>) -> Attribute {
        let set = set.map_or_else(|| self.default_set(), str::to_owned);
        let usual_id = || format!("{set}-{}", names::sanitized(name));
        Attribute {
            name: name.to_owned(),
            value: String::new(),
            id: id.map_or_else(usual_id, str::to_owned),
            set,
        }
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
    pub fn write(
        &self,
        source: &mut Source,
        attribute: &Attribute,
        value: &str,
    ) -> Result<(), Failure> {
        let Attribute { name, id, set, .. } = attribute;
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

    /// Sets the last attribute with this name. If there is none, creates one, with the given `new_id` or the usual one.
    ///
    /// # Errors
    /// The change was refused.
    pub fn set(
        &self,
        source: &mut Source,
        document: &Element,
        name: &str,
        value: &str,
        new_id: Option<&str>,
    ) -> Result<(), Failure> {
        let present = self.find(document, Some(name)).pop();
        let attribute = present.unwrap_or_else(|| self.new_attribute(name, None, new_id));
        self.write(source, &attribute, value)
    }

    /// Deletes an attribute.
    ///
    /// # Errors
    /// The change was refused.
    pub fn delete(&self, source: &mut Source, attribute: &Attribute) -> Result<(), Failure> {
        let Attribute { name, id, .. } = attribute;
        if let Some((node, name)) = self.transient(name) {
            return source.set_transient(node, &name, None);
        }
        let pair = Element::new("nvpair").with_attr("id", id);
        source.apply(&Operation::new(Action::Delete, Some(pair)).in_section(self.section()))
    }
}

/// Checks that a name stands for no more than one attribute.
///
/// # Errors
/// Several were found.
pub fn check_unique(found: &[Attribute]) -> Result<(), Failure> {
    match found {
        [] | [_] => Ok(()),
        _ => Err(Failure::new(
            exit::MULTIPLE,
            "specify which one with --set-name or --id",
        )),
    }
}
