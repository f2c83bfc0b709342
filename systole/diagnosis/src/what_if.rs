//! Assumed changes to a CIB. Every tool that asks "what if" makes them here: `explain`, `status`, `crm_simulate` and `ocf-runner`.
//!
//! An `Edit` can be parsed, printed, applied to a copy, and shown as the command that makes it on a cluster. [`status`] has the
//! single events that edits are made of.

pub mod status;

use std::fmt;

use cib::Element;
use scheduler::{
    base_name,
    view::{Role, View},
};

use crate::moves::{self, Wish};
use client::{Failure, names, nodes};
use status::{NodeChange, TicketChange};

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    /// A node comes up, is stopped cleanly, or fails.
    Node(NodeChange, String),
    /// A node that had to be fenced is confirmed down.
    Fenced(String),
    /// A node enters or leaves standby.
    Standby(String, bool),
    /// A node attribute: set permanently, or deleted wherever it was set.
    Attribute(String, String, Option<String>),
    /// The capacity of a node: node, name, value.
    Capacity(String, String, String),
    /// The next monitor of a resource on a node fails.
    ResourceFails(String, String),
    /// The fail counts of a resource on a node are cleared.
    ForgetFailures(String, String),
    /// Like `ForgetFailures`, and the history of the resource on the node is cleared too.
    CleanUp(String, String),
    /// A constraint, or one of its rules, is deleted.
    Without(String),
    /// The cluster has quorum, or does not.
    Quorum(bool),
    /// A ticket is granted, revoked, put on standby or activated.
    Ticket(TicketChange, String),
    /// A cluster option is set.
    Setting(String, String),
    /// A meta-attribute of a resource is set.
    Meta(String, String, String),
    /// A resource is moved to a node, as by `crm_resource --move`.
    Move(String, String),
    /// A resource is moved to a node and promoted there (`crm_resource --move --promoted`).
    Promote(String, String),
}

/// The forms of `--if`, for messages and help.
pub(crate) const FORMS: &str = "'node-online NODE', 'node-offline NODE', 'node-fail NODE', \
     'fenced NODE', 'standby NODE', 'unstandby NODE', 'attribute NODE NAME=VALUE', \
     'no-attribute NODE NAME', 'capacity NODE NAME=VALUE', 'resource-fail RESOURCE NODE', \
     'forget-failures RESOURCE NODE', 'cleanup RESOURCE NODE', 'without CONSTRAINT', \
     'quorum yes|no', 'ticket-grant TICKET', 'ticket-revoke TICKET', 'ticket-standby TICKET', \
     'ticket-activate TICKET', 'option NAME=VALUE', 'meta RESOURCE NAME=VALUE', \
     'move RESOURCE NODE', 'promote RESOURCE NODE'";

impl Edit {
    /// Parses a change.
    ///
    /// # Errors
    /// The text is not a change; the message lists the forms.
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let words: Vec<&str> = text.split_whitespace().collect();
        parse_words(&words).ok_or_else(|| {
            let text = format!("'{text}' is not a valid change; use one of {FORMS}");
            Failure::usage(text)
        })
    }

    /// Whether a node comes or goes.
    pub(crate) fn is_of_a_node(&self) -> bool {
        matches!(self, Self::Node(..) | Self::Fenced(_))
    }

    /// Applies the change to a document.
    ///
    /// # Errors
    /// The document does not contain what the change names.
    pub(crate) fn apply(&self, cib: &mut Element, now_s: i64) -> Result<(), Failure> {
        match self {
            Self::Node(change, node) => {
                known_node(cib, node)?;
                change_node(cib, *change, node, now_s);
            }
            Self::Fenced(node) => {
                known_node(cib, node)?;
                status::change_node(cib, NodeChange::Down, node);
            }
            Self::Standby(node, true) => {
                set_node_attribute(cib, node, "instance_attributes", "standby", "on")?;
            }
            Self::Standby(node, false) => forget_attributes(cib, node, &|n| n == "standby")?,
            Self::Attribute(node, name, Some(value)) => {
                set_node_attribute(cib, node, "instance_attributes", name, value)?;
            }
            Self::Attribute(node, name, None) => {
                forget_attributes(cib, node, &|n| n == name)?;
            }
            Self::Capacity(node, name, value) => {
                set_node_attribute(cib, node, "utilization", name, value)?;
            }
            Self::ResourceFails(resource, node) => fail(cib, resource, node, now_s)?,
            Self::ForgetFailures(resource, node) => forget_failures(cib, resource, node)?,
            Self::CleanUp(resource, node) => {
                forget_failures(cib, resource, node)?;
                forget_operations(cib, resource, node);
            }
            Self::Without(id) => without(cib, id)?,
            Self::Quorum(has) => {
                cib.set_attr("have-quorum", if *has { "1" } else { "0" });
            }
            Self::Ticket(change, name) => status::change_ticket(cib, *change, name, now_s),
            Self::Setting(name, value) => set_option(cib, name, value),
            Self::Meta(resource, name, value) => set_meta(cib, resource, name, value)?,
            Self::Move(resource, node) => move_to(cib, resource, node, Role::Started)?,
            Self::Promote(resource, node) => move_to(cib, resource, node, Role::Promoted)?,
        }
        Ok(())
    }

    /// Returns the command that makes the change, and whether it also works on a file (`CIB_file`). `None`: no command
    /// does it; something has to be done to a machine.
    pub(crate) fn command(&self, cib: &Element) -> Option<(Vec<String>, bool)> {
        let (words, on_file): (Vec<&str>, bool) = match self {
            Self::Node(..) | Self::Quorum(_) | Self::ResourceFails(..) => return None,
            Self::Fenced(node) => (vec!["stonith_admin", "--confirm", node], false),
            Self::Standby(node, true) => (vec!["crm_standby", "-N", node, "-v", "on"], true),
            Self::Standby(node, false) => (vec!["crm_standby", "-N", node, "-D"], true),
            Self::Attribute(node, name, Some(value)) => (
                vec!["crm_attribute", "-N", node, "-n", name, "-v", value],
                true,
            ),
            Self::Attribute(node, name, None) => {
                let transient = is_transient(cib, node, name);
                let lifetime = if transient { "reboot" } else { "forever" };
                let words = vec![
                    "crm_attribute",
                    "-N",
                    node,
                    "-n",
                    name,
                    "-l",
                    lifetime,
                    "-D",
                ];
                (words, true)
            }
            Self::Capacity(node, name, value) => {
                let words = vec!["crm_attribute", "-N", node, "-z", "-n", name, "-v", value];
                (words, true)
            }
            Self::ForgetFailures(resource, node) | Self::CleanUp(resource, node) => (
                vec!["systole", "service", "cleanup", resource, "--node", node],
                false,
            ),
            Self::Without(id) => return Some((moves::constraint_removal_command(cib, id), true)),
            Self::Ticket(change, name) => {
                let how = match change {
                    TicketChange::Grant => "--grant",
                    TicketChange::Revoke => "--revoke",
                    TicketChange::Standby => "--standby",
                    TicketChange::Activate => "--activate",
                };
                (vec!["crm_ticket", "-t", name, how, "--force"], true)
            }
            Self::Setting(name, value) => (
                vec!["crm_attribute", "-t", "crm_config", "-n", name, "-v", value],
                true,
            ),
            Self::Meta(resource, name, value) => {
                let words = vec![
                    "crm_resource",
                    "-r",
                    resource,
                    "--meta",
                    "-p",
                    name,
                    "-v",
                    value,
                ];
                (words, true)
            }
            Self::Move(resource, node) => (
                vec!["crm_resource", "--move", "-r", resource, "-N", node],
                true,
            ),
            Self::Promote(resource, node) => {
                let words = vec![
                    "crm_resource",
                    "--move",
                    "--promoted",
                    "-r",
                    resource,
                    "-N",
                    node,
                ];
                (words, true)
            }
        };
        Some((words.into_iter().map(str::to_owned).collect(), on_file))
    }

    /// Describes the change where there is no command.
    pub(crate) fn in_words(&self) -> String {
        match self {
            Self::Node(NodeChange::Up, node) => {
                format!("bring {node} back (on {node}: systole cluster start)")
            }
            Self::Node(NodeChange::Down, node) => format!("stop the cluster on {node}"),
            Self::Node(NodeChange::Fail, node) => format!("{node} fails"),
            Self::Quorum(true) => "restore the cluster's quorum".to_owned(),
            Self::Quorum(false) => "the cluster loses quorum".to_owned(),
            Self::ResourceFails(resource, node) => format!("{resource} fails on {node}"),
            Self::Fenced(node) => {
                format!("make sure that {node} is powered off, then confirm that")
            }
            other => other.to_string(),
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(NodeChange::Up, node) => write!(f, "node-online {node}"),
            Self::Node(NodeChange::Down, node) => write!(f, "node-offline {node}"),
            Self::Node(NodeChange::Fail, node) => write!(f, "node-fail {node}"),
            Self::Fenced(node) => write!(f, "fenced {node}"),
            Self::Standby(node, true) => write!(f, "standby {node}"),
            Self::Standby(node, false) => write!(f, "unstandby {node}"),
            Self::Attribute(node, name, Some(value)) => {
                write!(f, "attribute {node} {name}={value}")
            }
            Self::Attribute(node, name, None) => write!(f, "no-attribute {node} {name}"),
            Self::Capacity(node, name, value) => write!(f, "capacity {node} {name}={value}"),
            Self::ResourceFails(resource, node) => write!(f, "resource-fail {resource} {node}"),
            Self::ForgetFailures(resource, node) => {
                write!(f, "forget-failures {resource} {node}")
            }
            Self::CleanUp(resource, node) => write!(f, "cleanup {resource} {node}"),
            Self::Without(id) => write!(f, "without {id}"),
            Self::Quorum(has) => write!(f, "quorum {}", if *has { "yes" } else { "no" }),
            Self::Ticket(TicketChange::Grant, name) => write!(f, "ticket-grant {name}"),
            Self::Ticket(TicketChange::Revoke, name) => write!(f, "ticket-revoke {name}"),
            Self::Ticket(TicketChange::Standby, name) => write!(f, "ticket-standby {name}"),
            Self::Ticket(TicketChange::Activate, name) => write!(f, "ticket-activate {name}"),
            Self::Setting(name, value) => write!(f, "option {name}={value}"),
            Self::Meta(resource, name, value) => write!(f, "meta {resource} {name}={value}"),
            Self::Move(resource, node) => write!(f, "move {resource} {node}"),
            Self::Promote(resource, node) => write!(f, "promote {resource} {node}"),
        }
    }
}

fn parse_words(words: &[&str]) -> Option<Edit> {
    let own = |text: &str| text.to_owned();
    let pair = |text: &str| {
        let (name, value) = text.split_once('=')?;
        Some((name.to_owned(), value.to_owned()))
    };
    Some(match *words {
        ["node-online", node] => Edit::Node(NodeChange::Up, own(node)),
        ["node-offline", node] => Edit::Node(NodeChange::Down, own(node)),
        ["node-fail", node] => Edit::Node(NodeChange::Fail, own(node)),
        ["fenced", node] => Edit::Fenced(own(node)),
        ["standby", node] => Edit::Standby(own(node), true),
        ["unstandby", node] => Edit::Standby(own(node), false),
        ["attribute", node, set] => {
            let (name, value) = pair(set)?;
            Edit::Attribute(own(node), name, Some(value))
        }
        ["no-attribute", node, name] => Edit::Attribute(own(node), own(name), None),
        ["capacity", node, set] => {
            let (name, value) = pair(set)?;
            Edit::Capacity(own(node), name, value)
        }
        ["resource-fail", resource, node] => Edit::ResourceFails(own(resource), own(node)),
        ["forget-failures", resource, node] => Edit::ForgetFailures(own(resource), own(node)),
        ["cleanup", resource, node] => Edit::CleanUp(own(resource), own(node)),
        ["without", id] => Edit::Without(own(id)),
        ["quorum", "yes"] => Edit::Quorum(true),
        ["quorum", "no"] => Edit::Quorum(false),
        ["ticket-grant", name] => Edit::Ticket(TicketChange::Grant, own(name)),
        ["ticket-revoke", name] => Edit::Ticket(TicketChange::Revoke, own(name)),
        ["ticket-standby", name] => Edit::Ticket(TicketChange::Standby, own(name)),
        ["ticket-activate", name] => Edit::Ticket(TicketChange::Activate, own(name)),
        ["option", set] => {
            let (name, value) = pair(set)?;
            Edit::Setting(name, value)
        }
        ["meta", resource, set] => {
            let (name, value) = pair(set)?;
            Edit::Meta(own(resource), name, value)
        }
        ["move", resource, node] => Edit::Move(own(resource), own(node)),
        ["promote", resource, node] => Edit::Promote(own(resource), own(node)),
        _ => return None,
    })
}

fn known_node(cib: &Element, name: &str) -> Result<nodes::Node, Failure> {
    nodes::find(cib, name).ok_or_else(|| {
        let all: Vec<String> = nodes::all(cib).into_iter().map(|n| n.name).collect();
        let text = format!(
            "there is no node '{name}'; the nodes are {}",
            all.join(", ")
        );
        Failure::no_such(text)
    })
}

fn no_resource(name: &str) -> Failure {
    Failure::no_such(format!("there is no resource '{name}'"))
}

/// Sets a permanent attribute or the utilization of a node.
fn set_node_attribute(
    cib: &mut Element,
    node: &str,
    block: &str,
    name: &str,
    value: &str,
) -> Result<(), Failure> {
    let node = known_node(cib, node)?;
    let list = cib
        .child_or_insert("configuration")
        .child_or_insert("nodes");
    if !list.children().any(|n| n.id() == Some(&node.id)) {
        let fresh = Element::new("node")
            .with_attr("id", &node.id)
            .with_attr("uname", &node.name);
        list.push(fresh.with_attr("type", "remote"));
    }
    let entry = list
        .children_mut()
        .find(|n| n.id() == Some(node.id.as_str()));
    if let Some(entry) = entry {
        let prefix = if block == "utilization" {
            "utilization"
        } else {
            "nodes"
        };
        set_pair(entry, block, &format!("{prefix}-{}", node.id), name, value);
    }
    Ok(())
}

/// Sets a name and value where the name is already set, else in the first block without a rule, which is created if
/// needed.
fn set_pair(owner: &mut Element, block: &str, new_id: &str, name: &str, value: &str) {
    for set in owner.children_mut().filter(|b| b.name() == block) {
        if let Some(pair) = set.children_mut().find(|p| p.attr("name") == Some(name)) {
            pair.set_attr("value", value);
            return;
        }
    }
    let free = |b: &Element| b.name() == block && b.child("rule").is_none() && b.id().is_some();
    let at = owner.children().position(free);
    if at.is_none() {
        owner.push(Element::new(block).with_attr("id", new_id));
    }
    if let Some(set) = owner.children_mut().find(|b| free(b)) {
        let id = set.id().unwrap_or(new_id).to_owned();
        let pair = Element::nvpair(format!("{id}-{}", names::sanitized(name)), name, value);
        set.push(pair);
    }
}

fn set_option(cib: &mut Element, name: &str, value: &str) {
    let config = cib
        .child_or_insert("configuration")
        .child_or_insert("crm_config");
    let id = cib::options::BOOTSTRAP;
    set_pair(config, "cluster_property_set", id, name, value);
}

/// Changes the state of a node. If it is stopped cleanly, resources that the cluster leaves alone (maintenance) keep
/// running there; if it is fenced, nothing runs there any more.
fn change_node(cib: &mut Element, change: NodeChange, node: &str, now_s: i64) {
    let has_state = node_state(cib, node).is_some();
    if change == NodeChange::Fail && has_state && !scheduler::Options::of(cib, now_s).fencing {
        *cib = protocol::what_if::lost(cib, node, now_s);
        return;
    }
    let alone = scheduler::schedule(cib, now_s).left_alone;
    let alone: Vec<&str> = alone
        .iter()
        .filter(|(at, _)| at == node)
        .map(|(_, resource)| resource.as_str())
        .collect();
    let mut running = node_state(cib, node).and_then(|s| s.child("lrm").cloned());
    status::change_node(cib, change, node);
    if alone.is_empty() {
        return;
    }
    if change == NodeChange::Fail && scheduler::schedule(cib, now_s).fencing.contains_key(node) {
        status::change_node(cib, NodeChange::Down, node);
    }
    if change == NodeChange::Down {
        if let Some(all) = running.as_mut().and_then(|l| l.child_mut("lrm_resources")) {
            all.retain_children(|r| r.id().is_some_and(|id| alone.contains(&base_name(id))));
        }
        if let Some(state) = node_state(cib, node) {
            state.set_attr("detached", "true");
            running.into_iter().for_each(|lrm| state.push(lrm));
        }
    }
}

fn node_state<'c>(cib: &'c mut Element, node: &str) -> Option<&'c mut Element> {
    let states = cib.child_mut("status").into_iter();
    let mut states = states.flat_map(Element::children_mut);
    states.find(|s| s.attr("uname") == Some(node))
}

/// Deletes attributes of a node, permanent and transient.
fn forget_attributes(
    cib: &mut Element,
    node: &str,
    wanted: &dyn Fn(&str) -> bool,
) -> Result<(), Failure> {
    let node = known_node(cib, node)?;
    let permanent = cib
        .child_mut("configuration")
        .and_then(|c| c.child_mut("nodes"));
    forget_in(permanent, &node.id, wanted);
    forget_in(cib.child_mut("status"), &node.id, wanted);
    Ok(())
}

fn forget_in(section: Option<&mut Element>, id: &str, wanted: &dyn Fn(&str) -> bool) {
    let Some(section) = section else {
        return;
    };
    for entry in section.children_mut().filter(|n| n.id() == Some(id)) {
        forget_below(entry, wanted);
    }
}

fn forget_below(element: &mut Element, wanted: &dyn Fn(&str) -> bool) {
    let is_it = |e: &Element| e.name() == "nvpair" && e.attr("name").is_some_and(wanted);
    element.retain_children(|child| !is_it(child));
    for child in element.children_mut() {
        if matches!(child.name(), "transient_attributes" | "instance_attributes") {
            forget_below(child, wanted);
        }
    }
}

fn is_transient(cib: &Element, node: &str, name: &str) -> bool {
    let Some(node) = nodes::find(cib, node) else {
        return false;
    };
    let all = nodes::transient_attributes(cib, &node);
    all.into_iter().any(|(known, _)| known == name)
}

/// Returns whether the name of a fail count (without its prefix) belongs to a resource or an instance of it.
fn is_of(rest: &str, resource: &str) -> bool {
    let name = rest.split_once('#').map_or(rest, |(name, _)| name);
    name == resource || base_name(name) == resource
}

fn forget_failures(cib: &mut Element, resource: &str, node: &str) -> Result<(), Failure> {
    let about = |name: &str| {
        ["fail-count-", "last-failure-"].iter().any(|prefix| {
            name.strip_prefix(prefix)
                .is_some_and(|r| is_of(r, resource))
        })
    };
    forget_attributes(cib, node, &about)
}

/// Deletes the history of a resource on a node, as a clean-up does before the resource is probed again.
fn forget_operations(cib: &mut Element, resource: &str, node: &str) {
    let id = nodes::find(cib, node).map(|n| n.id);
    let Some(status) = cib.child_mut("status") else {
        return;
    };
    for state in status.children_mut().filter(|s| s.id() == id.as_deref()) {
        let list = state
            .child_mut("lrm")
            .and_then(|lrm| lrm.child_mut("lrm_resources"));
        if let Some(list) = list {
            list.retain_children(|r| !r.id().is_some_and(|id| is_of(id, resource)));
        }
    }
}

/// Records a failed monitor.
fn fail(cib: &mut Element, resource: &str, node: &str, now_s: i64) -> Result<(), Failure> {
    known_node(cib, node)?;
    let definition = cib.find_id(resource).ok_or_else(|| no_resource(resource))?;
    let monitors = definition
        .descendants()
        .filter(|op| op.name() == "op" && op.attr("name") == Some("monitor"));
    let interval_ms = monitors
        .filter_map(|op| cib::value::duration_ms(op.attr("interval")?))
        .find(|ms| *ms > 0);
    let interval_ms = interval_ms.unwrap_or(10_000);
    let spec = format!("{resource}_monitor_{interval_ms}@{node}=1");
    let view = View::of_status(cib, now_s);
    status::operation_as_configured(cib, &view, &spec, now_s)
}

/// Deletes a constraint or a rule.
fn without(cib: &mut Element, id: &str) -> Result<(), Failure> {
    let list = cib
        .child_mut("configuration")
        .and_then(|c| c.child_mut("constraints"));
    let Some(list) = list else {
        return Err(no_constraint(id));
    };
    let before = list.children().count();
    list.retain_children(|c| c.id() != Some(id));
    if list.children().count() < before {
        return Ok(());
    }
    let mut found = false;
    for constraint in list.children_mut() {
        let rules = constraint.children().count();
        constraint.retain_children(|rule| rule.id() != Some(id));
        found |= constraint.children().count() < rules;
    }
    // Delete constraints that have become empty.
    let says_something = |c: &Element| {
        c.name() != "rsc_location" || c.attr("node").is_some() || c.children().next().is_some()
    };
    list.retain_children(says_something);
    if found {
        Ok(())
    } else {
        Err(no_constraint(id))
    }
}

fn no_constraint(id: &str) -> Failure {
    Failure::no_such(format!("there is no constraint '{id}'"))
}

fn set_meta(cib: &mut Element, resource: &str, name: &str, value: &str) -> Result<(), Failure> {
    let resources = cib
        .child_mut("configuration")
        .and_then(|c| c.child_mut("resources"));
    let found = resources.and_then(|r| find_mut(r, resource));
    let found = found.ok_or_else(|| no_resource(resource))?;
    let id = format!("{resource}-meta_attributes");
    set_pair(found, "meta_attributes", &id, name, value);
    Ok(())
}

fn find_mut<'e>(element: &'e mut Element, id: &str) -> Option<&'e mut Element> {
    for child in element.children_mut() {
        if child.id() == Some(id) {
            return Some(child);
        }
        if matches!(child.name(), "group" | "clone" | "master" | "bundle")
            && let Some(found) = find_mut(child, id)
        {
            return Some(found);
        }
    }
    None
}

/// Like `crm_resource --move -N`: replaces an earlier preference and the ban from the node by a new preference.
fn move_to(cib: &mut Element, resource: &str, node: &str, role: Role) -> Result<(), Failure> {
    let node = known_node(cib, node)?.name;
    if cib.find_id(resource).is_none() {
        return Err(no_resource(resource));
    }
    let wish = Wish {
        resource,
        node: &node,
        role,
        until: None,
    };
    let constraint = wish.preference(cib);
    let list = cib
        .child_or_insert("configuration")
        .child_or_insert("constraints");
    list.retain_children(|c| !wish.replaces(c));
    list.push(constraint);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With fencing off, a lost node is assumed to have stopped its resources after a while. If it leaves any resource
    /// alone, all of them wait for a person.
    #[test]
    fn who_leaves_something_running_keeps_the_rest() {
        let resource = |id: &str, meta: &str| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="{id}-m">{meta}
                </meta_attributes></primitive>"#
            )
        };
        let history = |id: &str| {
            format!(
                r#"<lrm_resource id="{id}" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="{id}_last_0"
                operation="start" operation_key="{id}_start_0" transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a"
                call-id="3" rc-code="0" op-status="0" interval="0"/></lrm_resource>"#
            )
        };
        let state = |id: u8, name: &str, histories: &str| {
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">
                <lrm id="{id}"><lrm_resources>{histories}</lrm_resources></lrm></node_state>"#
            )
        };
        let db_after = |meta: &str| {
            let text = format!(
                r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o"><nvpair id="o1"
                name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes><node id="1" uname="alpha"/>
                <node id="2" uname="beta"/><node id="3" uname="gamma"/></nodes><resources>{}{}</resources><constraints/>
                </configuration><status>{}{}{}</status></cib>"#,
                resource("db", ""),
                resource("web", meta),
                state(1, "alpha", ""),
                state(2, "beta", &(history("db") + &history("web"))),
                state(3, "gamma", ""),
            );
            let mut cib = Element::parse(&text).unwrap();
            let fails = Edit::parse("node-fail beta").unwrap();
            fails.apply(&mut cib, 1_000).unwrap();
            let places = scheduler::explain::outcome(&cib, 1_000, "db").unwrap();
            places.into_iter().map(|p| p.node).collect::<Vec<_>>()
        };
        assert_ne!(db_after(""), ["beta"]);
        let alone = r#"<nvpair id="n" name="maintenance" value="true"/>"#;
        assert_eq!(db_after(alone), ["beta"]);
    }

    #[test]
    fn every_form_is_read_and_written_the_same() {
        let forms = FORMS.split('\'').skip(1).step_by(2);
        let mut seen = 0;
        for form in forms {
            let text = form.replace("yes|no", "no");
            assert_eq!(Edit::parse(&text).unwrap().to_string(), text);
            seen += 1;
        }
        assert_eq!(seen, 22);
        for wrong in [
            "",
            "node-online",
            "meta r name",
            "quorum maybe",
            "explode n1",
        ] {
            assert!(Edit::parse(wrong).is_err(), "{wrong}");
        }
    }
}
