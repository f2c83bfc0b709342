//! Builds parts of a configuration, and changes that of the cluster.

use cib::{
    Element,
    edit::{Action, Operation},
    patch::{self, Style},
};
use client::{
    Failure, agents,
    daemon::DaemonError,
    names,
    source::{Source, of_daemon},
};
pub(crate) use ocf_runner::DRBD_DEVICES;
use ocf_runner::metadata::Metadata;
use protocol::request::{RefusalKind, Request};
use std::time::Duration;

pub(crate) const ADDRESS_AGENT: &str = "ocf:systole:vip";
/// The agent that has Hetzner send the traffic for an address to its node.
pub(crate) const ROUTE_AGENT: &str = "ocf:systole:hetzner-failover-ip";
pub(crate) const FILE_SYSTEM_AGENT: &str = "ocf:heartbeat:Filesystem";
pub(crate) const DRBD_AGENT: &str = "ocf:linbit:drbd";
/// The meta-attribute that names the service to which a resource belongs.
pub(crate) const SERVICE: &str = scheduler::SERVICE;
/// The meta-attribute that names the template from which it was made.
pub(crate) const TEMPLATE: &str = diagnosis::verification::TEMPLATE;

/// Elements that mean nothing without children.
const CONTAINERS: [&str; 4] = [
    "alerts",
    "cluster_property_set",
    "instance_attributes",
    "tag",
];

pub(crate) fn element(name: &str, id: &str) -> Element {
    Element::new(name).with_attr("id", id)
}

/// The wanted id, with a number behind it if it is taken.
pub(crate) fn unused_id(wanted: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut ids = std::iter::once(wanted.to_owned()).chain((2..).map(|n| format!("{wanted}-{n}")));
    ids.find(|id| !is_taken(id)).unwrap_or_default()
}

/// Whether this is a colocation with a negative score.
pub(crate) fn keeps_apart(constraint: &Element) -> bool {
    constraint.name() == "rsc_colocation"
        && constraint
            .attr("score")
            .is_some_and(|score| score.starts_with('-'))
}

/// The agent of a primitive, as `class:provider:type` or `class:type`.
pub(crate) fn agent(primitive: &Element) -> String {
    let parts = ["class", "provider", "type"].map(|name| primitive.attr(name));
    Vec::from_iter(parts.into_iter().flatten()).join(":")
}

/// Splits `class:provider:type` or `class:type`.
pub(crate) fn agent_parts(agent: &str) -> (&str, Option<&str>, &str) {
    let (class, rest) = agent.split_once(':').unwrap_or_default();
    match rest.split_once(':').filter(|_| class == "ocf") {
        Some((provider, kind)) => (class, Some(provider), kind),
        None => (class, None, rest),
    }
}

/// The metadata of an OCF agent that is installed here.
pub(crate) fn metadata(agent: &str) -> Option<Metadata> {
    let (_, provider, kind) = agent_parts(agent);
    let (runtime, runner) = (agents::runtime().ok()?, agents::runner());
    let (_, metadata) = runtime.block_on(runner.metadata(provider?, kind)).ok()?;
    Some(metadata)
}

pub(crate) fn primitive(
    id: &str,
    agent: &str,
    parameters: &[(&str, &str)],
    operations: Vec<Element>,
) -> Element {
    let (class, provider, kind) = agent_parts(agent);
    let mut primitive = element("primitive", id).with_attr("class", class);
    if let Some(provider) = provider {
        primitive.set_attr("provider", provider);
    }
    primitive.set_attr("type", kind);
    if !parameters.is_empty() {
        primitive.push(set(
            "instance_attributes",
            &format!("{id}-params"),
            parameters,
        ));
    }
    let operations = operations.into_iter();
    primitive.with_child(operations.fold(Element::new("operations"), Element::with_child))
}

pub(crate) fn operation(resource: &str, name: &str, interval: &str, timeout_s: u64) -> Element {
    element("op", &format!("{resource}-{name}-{interval}"))
        .with_attr("name", name)
        .with_attr("interval", interval)
        .with_attr("timeout", format!("{timeout_s}s"))
}

pub(crate) fn with_meta(mut resource: Element, pairs: &[(&str, &str)]) -> Element {
    let id = format!("{}-meta", resource.id().unwrap_or_default());
    let mut new = set("meta_attributes", &id, pairs);
    let earlier = resource.children().filter(|child| child.id() == Some(&id));
    earlier
        .flat_map(Element::children)
        .for_each(|pair| new.push(pair.clone()));
    resource.retain_children(|child| child.id() != Some(&id));
    resource.insert_child(0, new);
    resource
}

pub(crate) fn set(kind: &str, id: &str, pairs: &[(&str, &str)]) -> Element {
    let pairs = pairs.iter().map(|(name, value)| {
        let pair = element("nvpair", &format!("{id}-{}", names::sanitized(name)));
        pair.with_attr("name", name).with_attr("value", value)
    });
    pairs.fold(element(kind, id), Element::with_child)
}

/// The names and values in the sets of this kind.
pub(crate) fn pairs<'e>(
    owner: &'e Element,
    kind: &'e str,
) -> impl Iterator<Item = (&'e str, &'e str)> {
    let pairs = owner.children_named(kind).flat_map(Element::children);
    pairs.filter_map(|pair| Some((pair.attr("name")?, pair.attr("value")?)))
}

pub(crate) fn meta<'e>(resource: &'e Element, name: &str) -> Option<&'e str> {
    let mut all = pairs(resource, "meta_attributes");
    all.find(|(known, _)| *known == name).map(|pair| pair.1)
}

pub(crate) fn parameter<'e>(primitive: &'e Element, name: &str) -> Option<&'e str> {
    let mut all = pairs(primitive, "instance_attributes");
    all.find(|(known, _)| *known == name).map(|pair| pair.1)
}

pub(crate) fn with_descendants(element: &Element) -> impl Iterator<Item = &Element> {
    std::iter::once(element).chain(element.descendants())
}

/// The children of a section of a document's configuration.
pub(crate) fn section<'e>(
    document: &'e Element,
    name: &str,
) -> impl Iterator<Item = &'e Element> + use<'e> {
    let section = document.child("configuration").and_then(|c| c.child(name));
    section.into_iter().flat_map(Element::children)
}

/// Whether the defaults for all resources have this meta attribute.
pub(crate) fn has_default(document: &Element, name: &str) -> bool {
    let mut defaults = section(document, "rsc_defaults").flat_map(Element::children);
    defaults.any(|pair| pair.attr("name") == Some(name))
}

/// Adds what is in the sections of `new` to those of a configuration.
pub(crate) fn merge(configuration: &mut Element, new: &Element) {
    for section in new.children() {
        let into = configuration.child_or_insert(section.name());
        section
            .children()
            .for_each(|child| into.push(child.clone()));
    }
}

/// Removes elements at any depth, and the containers that this leaves empty.
pub(crate) fn prune(parent: &mut Element, goes: &impl Fn(&Element) -> bool) {
    parent.retain_children(|child| {
        let is_container = CONTAINERS.contains(&child.name());
        !(goes(child) || is_container && only_holds(child, goes))
    });
    parent.children_mut().for_each(|child| prune(child, goes));
}

fn only_holds(container: &Element, goes: &impl Fn(&Element) -> bool) -> bool {
    container.children().next().is_some() && container.children().all(goes)
}

/// Edits the configuration in one step. Only the difference is sent, so that other people's changes are kept.
///
/// # Errors
/// The change was refused.
pub(crate) fn change(source: &mut Source, edit: impl FnOnce(&mut Element)) -> Result<(), Failure> {
    let old = source.document()?;
    let mut new = old.clone();
    edit(new.child_or_insert("configuration"));
    send_difference(source, &old, &new)
}

/// Makes the change from one document to another in one step.
///
/// # Errors
/// The change was refused.
pub(crate) fn send_difference(
    source: &mut Source,
    old: &Element,
    new: &Element,
) -> Result<(), Failure> {
    let style = Style {
        versions: false,
        digest: false,
        attribute_order: false,
    };
    match patch::diff(old, new, style) {
        Some(patch) => source.apply(&Operation::new(Action::Patch, Some(patch))),
        None => Ok(()),
    }
}

pub(crate) fn set_transient(
    source: &mut Source,
    node: &str,
    name: &str,
    value: Option<String>,
) -> Result<(), Failure> {
    let request = Request::Attribute {
        node: node.into(),
        name: name.to_owned(),
        value,
    };
    source
        .live()?
        .request(&request, None)
        .map(drop)
        .map_err(of_daemon)
}

/// Erases the history and the fail counts of a resource on all nodes. One that is still configured is probed again.
pub(crate) fn forget(source: &mut Source, resource: &str) -> Result<(), Failure> {
    let request = Request::Cleanup {
        resource: Some(resource.to_owned()),
        node: None,
        failed_only: false,
    };
    match source.live()?.request(&request, None) {
        Err(DaemonError::Refused(refusal)) if refusal.kind == RefusalKind::NotFound => Ok(()),
        answer => answer.map(drop).map_err(of_daemon),
    }
}

/// Waits for the cluster to have nothing left to do, at most for `limit`.
pub(crate) fn is_idle(source: &mut Source, limit: Duration) -> Result<bool, Failure> {
    match source.live()?.request(&Request::WaitIdle, Some(limit)) {
        Err(DaemonError::Refused(refusal)) if refusal.kind == RefusalKind::TimedOut => Ok(false),
        answer => answer.map(|_| true).map_err(of_daemon),
    }
}
