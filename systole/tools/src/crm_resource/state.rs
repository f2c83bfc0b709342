//! The state of resources, as `crm_resource` reads it from the status section.

use cib::Element;
use client::{
    Failure,
    resources::{self, Definition},
    source::Source,
};
use diagnosis::moves;
use scheduler::view::{Kind, NodeIndex, Resource, ResourceIndex, Values, View};
use std::collections::BTreeMap;

/// The document at one time, and the view derived from it.
pub(super) struct State {
    /// Configuration and status.
    pub(super) document: Element,
    /// The state derived from the document.
    pub(super) view: View,
    /// The time, in seconds since the epoch.
    pub(super) now_s: i64,
    /// The resources by id and by the common name of interchangeable instances.
    named: BTreeMap<String, ResourceIndex>,
    /// The first instance of everything that has instances, by its name in the configuration.
    numbered: BTreeMap<String, ResourceIndex>,
}

impl State {
    /// Reads the document.
    ///
    /// # Errors
    /// The document cannot be read.
    pub(super) fn read(source: &mut Source) -> Result<Self, Failure> {
        source.valid_document().map(Self::of)
    }

    /// Returns the state of a document at the current time.
    pub(super) fn of(document: Element) -> Self {
        let now_s = jiff::Timestamp::now().as_second();
        let view = View::of(&document, now_s);
        let mut state = Self {
            document,
            view,
            now_s,
            named: BTreeMap::new(),
            numbered: BTreeMap::new(),
        };
        // Later entries replace earlier ones: an id wins over a common name, and the first resource over the others.
        let all = || state.view.resources.indexed().rev();
        let common = all().map(|(at, _)| (state.constrained_id(at), at));
        let ids = all().map(|(at, r)| (r.id.clone(), at));
        let bases = all().filter_map(|(at, r)| Some((r.id.rsplit_once(':')?.0.to_owned(), at)));
        let (mut named, mut numbered) = (BTreeMap::new(), BTreeMap::new());
        named.extend(common.chain(ids));
        numbered.extend(bases);
        (state.named, state.numbered) = (named, numbered);
        state
    }

    /// Returns a resource by its index; every index that [`Self::find`] returns is valid.
    pub(super) fn resource(&self, place: ResourceIndex) -> Option<&Resource> {
        self.view.resources.get(place)
    }

    /// Returns the index of a resource, found by its id; interchangeable instances are found by their common name.
    ///
    /// # Errors
    /// There is no such resource.
    pub(super) fn find(&self, name: &str) -> Result<ResourceIndex, Failure> {
        let found = self.named.get(name).copied();
        found.ok_or_else(|| resources::not_found(&self.document, name))
    }

    /// Like [`Self::find`], but also finds distinguishable instances by their name in the configuration.
    ///
    /// # Errors
    /// There is no such resource.
    pub(super) fn find_any(&self, name: &str) -> Result<ResourceIndex, Failure> {
        self.any(name)
            .ok_or_else(|| resources::not_found(&self.document, name))
    }

    /// Like [`Self::find_any`], without the search for what was meant instead.
    pub(super) fn any(&self, name: &str) -> Option<ResourceIndex> {
        let found = self.named.get(name).or_else(|| self.numbered.get(name));
        found.copied()
    }

    /// Returns the name that constraints use for a resource.
    pub(super) fn constrained_id(&self, place: ResourceIndex) -> String {
        moves::constrained_id(&self.view, place)
    }

    fn node_name(&self, node: NodeIndex) -> String {
        let node = self.view.nodes.get(node);
        node.map(|n| n.name.clone()).unwrap_or_default()
    }

    /// Returns the nodes where it is active, and whether it is promoted there, for `--locate`.
    pub(super) fn places(&self, place: ResourceIndex, asked: &str) -> Vec<(String, bool)> {
        let Some(r) = self.resource(place) else {
            return Vec::new();
        };
        let name = self.constrained_id(place);
        let mut parts = match (r.kind, &r.bundle) {
            (_, Some(bundle)) => {
                let containers = bundle.replicas.iter().map(|r| r.container);
                let inside = bundle.replicas.iter().filter_map(|r| r.child);
                containers.chain(inside).collect()
            }
            (Kind::Clone, _) => r.children.clone(),
            // The common name of the instances selects all of them.
            _ if r.id != asked || name != r.id => {
                let all = self.view.resources.indices();
                let same = |at: &ResourceIndex| asked == name && self.constrained_id(*at) == name;
                let mut found: Vec<ResourceIndex> = all.filter(same).collect();
                if found.is_empty() {
                    found.push(place);
                }
                found
            }
            _ => vec![place],
        };
        parts.reverse();
        let mut found = Vec::new();
        for part in parts {
            let promoted = moves::promoted_on(&self.view, part);
            let mut nodes = self.view.locations(part);
            nodes.reverse();
            for node in nodes {
                let is_promoted = promoted.contains(&node)
                    && self
                        .resource(part)
                        .is_some_and(|r| r.kind == Kind::Primitive);
                found.push((self.node_name(node), is_promoted));
            }
        }
        found
    }

    /// Returns the definition of a resource.
    pub(super) fn definition(&self, place: ResourceIndex) -> Option<Definition<'_>> {
        let r = self.resource(place)?;
        Definition::find(&self.document, &r.id)
            .or_else(|| Definition::find(&self.document, &r.name))
    }

    /// Returns parameters, meta-attributes and utilization of a resource, on the given node or where it runs.
    pub(super) fn values(&self, place: ResourceIndex, node: Option<&str>) -> Values {
        let id = self.resource(place).map(|r| &*r.id);
        let values = id.and_then(|id| Values::of(&self.document, self.now_s, id, node));
        values.unwrap_or_default()
    }
}
