//! Resources that may be the new name of one that a stopped node has left running (safety.md, 14).
//!
//! That node cannot be probed. So if what it left running has been deleted since, a resource that it has never looked
//! for counts as running there too, and starts nowhere else.

use crate::{
    state::Replicated,
    status::{HeldStatus, Statuses},
};
use cib::Element;
use protocol::{action::without_instance, ids::NodeName};
use scheduler::history::{is_promoted, is_running};
use std::collections::BTreeSet;

/// The element beside the histories of a node that leaves, which names what does not run there. It has no id, so older
/// releases pass over it.
const ABSENT: &str = "absent";
const NAMES: &str = "resources";

/// That element as XML, if anything is left running.
pub(crate) fn absent(status: &HeldStatus) -> Option<String> {
    let histories = status.resources.iter();
    let (running, absent): (Vec<_>, Vec<_>) =
        histories.partition(|(_, history)| is_running(history));
    let names: Vec<&str> = absent.iter().map(|(id, _)| without_instance(id)).collect();
    let element = Element::new(ABSENT).with_attr(NAMES, names.join(" "));
    (!running.is_empty() && !names.is_empty()).then(|| element.to_xml_compact())
}

/// The ids of all primitives.
pub(crate) fn primitive_ids(cib: &Element) -> BTreeSet<String> {
    let all = resources(cib).flat_map(Element::descendants);
    let ids = all
        .filter(|e| e.name() == "primitive")
        .filter_map(Element::id);
    ids.map(str::to_owned).collect()
}

/// Borrowed state for recognising resources that were renamed or deleted: the configured resource ids, and what each node is known to run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names<'a> {
    pub(crate) log: &'a Replicated,
    pub(crate) statuses: Statuses<'a>,
    /// The ids of all primitive resources in the current configuration, as [`primitive_ids`] returns them.
    pub(crate) primitives: &'a BTreeSet<String>,
    pub(crate) wall_s: i64,
}

impl Names<'_> {
    /// Whether a resource, or the clone's resource that it is an instance of, is in the configuration.
    pub(crate) fn is_configured(&self, resource: &str) -> bool {
        self.primitives.contains(without_instance(resource))
    }

    /// What a node has left running, also under the names that it may have by now.
    pub(crate) fn status_of_detached(&self, node: &NodeName) -> Option<HeldStatus> {
        let mut status = self.log.left_running(node)?;
        for (id, history) in self.new_names(node, &status) {
            status.resources.insert(id, history);
        }
        Some(status)
    }

    /// The resources that wait because they may be running on this node under a deleted name.
    pub(crate) fn perhaps_renamed(&self, node: &NodeName) -> Vec<String> {
        let status = self.log.left_running(node).unwrap_or_default();
        let names = self.new_names(node, &status).into_iter();
        names.map(|(id, _)| id).collect()
    }

    /// Each with the history of what it may be. A resource with the same agent and parameters is taken for certain;
    /// without one, any may be it.
    fn new_names(&self, node: &NodeName, left: &HeldStatus) -> Vec<(String, Element)> {
        let deleted = left.resources.iter().filter(|(id, history)| {
            !self.is_configured(id)
                && history.attr("class") != Some("stonith")
                && is_running(history)
        });
        let deleted: Vec<&Element> = deleted.map(|(_, history)| history).collect();
        if deleted.is_empty() {
            return Vec::new();
        }
        let unknown = self.unknown_to(node, left);
        let is_same = |new: &Element, old: &Element| self.is_same(new, old);
        let open = deleted
            .iter()
            .filter(|old| !unknown.iter().any(|new| is_same(new, old)));
        let open = open.max_by_key(|old| is_promoted(old));
        let renamed = unknown.iter().filter_map(|new| {
            let old = deleted.iter().find(|old| is_same(new, old)).or(open)?;
            Some((new.id()?.to_owned(), as_history_of(new, old)))
        });
        renamed.collect()
    }

    /// The primitives that a node has not looked for, and that have not run on another either. A clone may have: its
    /// instances on other nodes are no obstacle to one more.
    fn unknown_to(&self, node: &NodeName, left: &HeldStatus) -> Vec<&Element> {
        let beside = self
            .log
            .members
            .get(node)
            .into_iter()
            .flat_map(|m| &m.detached);
        let beside: Vec<Element> = beside
            .map(|xml| crate::history::read(None, xml))
            .filter(|e| e.name() == ABSENT)
            .collect();
        let absent = beside
            .iter()
            .filter_map(|e| e.attr(NAMES))
            .flat_map(|names| names.split(' '));
        let known = left.resources.keys().map(|id| without_instance(id));
        let known: BTreeSet<&str> = known.chain(absent).collect();
        let has_run = |history: &Element| {
            is_running(history)
                || history
                    .children()
                    .any(|e| e.attr("operation") != Some("monitor"))
        };
        let others = self.log.members.iter().filter(|(_, m)| m.is_active());
        let others: Vec<&HeldStatus> = others
            .filter_map(|(name, _)| self.statuses.of(name))
            .collect();
        let is_elsewhere = |id: &str| {
            others
                .iter()
                .any(|k| k.resources.get(id).is_some_and(has_run))
        };
        let tops = resources(&self.log.cib).flat_map(Element::children);
        let all = tops.flat_map(|top| {
            let runs_once = ["primitive", "group"].contains(&top.name());
            let parts = std::iter::once(top).chain(top.descendants());
            parts.map(move |part| (part, runs_once))
        });
        let unknown = all.filter(|(part, runs_once)| {
            let is_unknown = |id: &str| !(known.contains(id) || *runs_once && is_elsewhere(id));
            part.name() == "primitive"
                && part.attr("class") != Some("stonith")
                && part.id().is_some_and(is_unknown)
        });
        unknown.map(|(part, _)| part).collect()
    }

    /// Whether a primitive has the agent and the parameters that a history shows.
    fn is_same(&self, primitive: &Element, history: &Element) -> bool {
        if AGENT
            .iter()
            .any(|name| primitive.attr(name) != history.attr(name))
        {
            return false;
        }
        let values =
            scheduler::named_values(&self.log.cib, primitive, "instance_attributes", self.wall_s);
        let digest = scheduler::digest::of_parameters(
            values.iter().map(|(name, value)| (&**name, &**value)),
        );
        // Without parameters, an agent tells its services apart by their names alone.
        let is_told_apart = !values.is_empty() || primitive.attr("class") != Some("ocf");
        is_told_apart
            && history
                .children()
                .any(|e| e.attr("op-digest") == Some(&digest))
    }
}

/// The attributes that name an agent.
const AGENT: [&str; 3] = ["class", "provider", "type"];

/// A history under the name and with the agent of a primitive.
fn as_history_of(primitive: &Element, history: &Element) -> Element {
    let (old, new) = (
        history.id().unwrap_or_default(),
        primitive.id().unwrap_or_default(),
    );
    let mut renamed = history.clone().with_attr("id", new);
    if primitive.attr("type").is_some() {
        renamed.remove_attr("provider");
    }
    for (name, value) in primitive.attrs().filter(|(name, _)| AGENT.contains(name)) {
        renamed.set_attr(name, value);
    }
    for entry in renamed.children_mut() {
        entry.retain_attrs(|name, _| !name.contains("digest"));
        for name in ["id", "operation_key"] {
            if let Some(rest) = entry.attr(name).and_then(|text| text.strip_prefix(old)) {
                let text = format!("{new}{rest}");
                entry.set_attr(name, text);
            }
        }
    }
    renamed
}

fn resources(cib: &Element) -> impl Iterator<Item = &Element> {
    let configuration = cib.child("configuration");
    configuration.and_then(|c| c.child("resources")).into_iter()
}
