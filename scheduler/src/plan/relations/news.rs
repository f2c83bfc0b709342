//! Whose plans a change in the status can make wrong.

use std::collections::BTreeSet;

use cib::options;

use super::{Family, Relations};
use crate::read::status::PROBES_WAIT;

/// The attributes with a meaning for the whole node, besides its options and those that begin with `#`.
const OF_NODE: [&str; 5] = [
    "shutdown",
    "terminate",
    "site-name",
    "resource-discovery-enabled",
    PROBES_WAIT,
];

/// Attributes that belong to the resource whose name follows.
const OF_RESOURCE: [&str; 3] = ["master-", "fail-count-", "last-failure-"];

/// A change in the status of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum News {
    /// The history of this resource has changed unexpectedly.
    Resource(String),
    /// This transient attribute has changed.
    Attribute(String),
}

impl Relations {
    /// The families that news is about, with all that need them and all that they need. `None`: it may concern any.
    #[must_use]
    pub fn concerned_by(&self, news: &News) -> Option<BTreeSet<Family>> {
        let subjects = match news {
            News::Resource(name) => BTreeSet::from([self.family_of(name)?]),
            News::Attribute(name) => self.subjects_of(name)?,
        };
        let mut concerned = self.reached_from(&subjects, true);
        concerned.append(&mut self.reached_from(&subjects, false));
        let decides_on_node = |it: &Family| self.families[it.0].decides_on_node;
        (!concerned.iter().any(decides_on_node)).then_some(concerned)
    }

    fn subjects_of(&self, attribute: &str) -> Option<BTreeSet<Family>> {
        let is_option = options::NODE.iter().any(|it| it.is_called(attribute));
        if attribute.starts_with('#') || is_option || OF_NODE.contains(&attribute) {
            return None;
        }
        let mut subjects = self.readers.get(attribute).cloned().unwrap_or_default();
        if let Some(rest) = OF_RESOURCE.iter().find_map(|it| attribute.strip_prefix(it)) {
            let name = rest.split_once('#').map_or(rest, |(name, _)| name);
            subjects.extend(self.family_of(name));
        }
        Some(subjects)
    }

    /// These families, and those that need them or else those that they need, also through others.
    fn reached_from(&self, subjects: &BTreeSet<Family>, are_needed: bool) -> BTreeSet<Family> {
        let mut reached = subjects.clone();
        let mut found = Vec::from_iter(subjects.iter().copied());
        while let Some(family) = found.pop() {
            let names = self.names_of(family).iter();
            let ties = names.filter_map(|name| self.resources.get(name));
            let ties = ties.flat_map(|resource| &resource.ties);
            let ties = ties.filter(|tie| tie.kind.is_needed() == are_needed);
            let others = ties.filter_map(|tie| self.family_of(&tie.other));
            found.extend(others.filter(|other| reached.insert(*other)));
        }
        reached
    }
}
