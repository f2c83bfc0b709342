//! The work that is unfinished when a decision is made, and the actions that it holds up (safety.md, 8).
//!
//! The scheduler cannot know how an operation will end, so whatever it plans for the related resources is withheld. It plans for
//! them again once the operation and its notifications are over.

use crate::{
    recovery_without_fencing::without_instance,
    transition::{Transition, is_fencing, migration_ends},
    view::Awaited,
};
use cib::Element;
use scheduler::{
    Family, Relations,
    graph::{Action, ActionKind},
};
use std::collections::{BTreeMap, BTreeSet};

/// An operation that has not ended, or a fencing that the cluster has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::lead) struct Unfinished {
    /// `None` for a fencing.
    pub(in crate::lead) resource: Option<String>,
    pub(in crate::lead) operation: String,
    pub(in crate::lead) node: String,
    /// The other end of a migration.
    pub(in crate::lead) other_node: Option<String>,
    pub(in crate::lead) source: Source,
}

/// Who sees unfinished work through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::lead) enum Source {
    /// Nobody does: an earlier coordinator has ordered it, or this one has given up on it. Its end is news.
    Foreign,
    /// An aborted transition, which does not do what would have followed.
    Aborted,
    /// A transition that is still valid, or the fencing operations.
    Continued,
    /// Its node is lost, and not yet proven down. The graph orders what is related after that proof, unless the constraint was deleted.
    Lost,
}

impl Unfinished {
    /// Returns `None` unless the action is for a resource on a node.
    pub(super) fn of(action: &Action, source: Source) -> Option<Self> {
        let node = action.node.clone()?;
        let other_node = migration_ends(action).into_iter().find(|end| *end != node);
        Some(Self {
            resource: Some(action.resource.as_ref()?.id.clone()),
            operation: action.operation.clone(),
            other_node: other_node.map(str::to_owned),
            node,
            source,
        })
    }

    /// The operation of an entry in the history of a resource on a node.
    pub(super) fn reported(node: &str, resource: &str, entry: &Element, source: Source) -> Self {
        let ends = ["migrate_source", "migrate_target"].into_iter();
        let mut ends = ends.filter_map(|end| entry.attr(end));
        Self {
            resource: Some(resource.to_owned()),
            operation: entry.attr("operation").unwrap_or_default().to_owned(),
            node: node.to_owned(),
            other_node: ends.find(|end| *end != node).map(str::to_owned),
            source,
        }
    }

    pub(super) fn fencing(node: &str) -> Self {
        Self {
            resource: None,
            operation: "stonith".to_owned(),
            node: node.to_owned(),
            other_node: None,
            source: Source::Continued,
        }
    }

    pub(super) fn awaited(&self) -> Awaited {
        let node = self.node.clone();
        match self
            .resource
            .as_ref()
            .filter(|_| self.source != Source::Lost)
        {
            Some(resource) => Awaited::Operation {
                operation: self.operation.clone(),
                resource: without_instance(resource).to_owned(),
                node,
            },
            None => Awaited::Fencing { node },
        }
    }

    fn name(&self) -> Option<&str> {
        self.resource.as_deref().map(without_instance)
    }
}

/// Which resources count as related.
#[derive(Clone, Debug, Default)]
pub(super) struct Related {
    /// As of the last decision. `None` if the shell does not pass them on: then all resources are related.
    relations: Option<Relations>,
    /// Resources that were related when an operation of one of them began, and that have had unfinished work ever since.
    former: Vec<BTreeSet<String>>,
}

impl Related {
    /// `former`: the resources that have waited for each other under the previous coordinator.
    pub(super) fn new(former: Vec<BTreeSet<String>>) -> Self {
        Self {
            relations: None,
            former,
        }
    }

    /// Takes the relations of a new decision. A constraint that was deleted still counts for the work that began under it.
    pub(super) fn update(&mut self, relations: Option<Relations>, work: &[Unfinished]) {
        let busy = BTreeSet::from_iter(work.iter().filter_map(Unfinished::name));
        let is_busy = |names: &BTreeSet<String>| names.iter().any(|name| busy.contains(&**name));
        self.former.retain(is_busy);
        let Some(before) = std::mem::replace(&mut self.relations, relations) else {
            return;
        };
        let families = busy.iter().filter_map(|name| before.family_of(name));
        let mut members = BTreeMap::from_iter(families.map(|family| (family, Vec::new())));
        if members.is_empty() {
            return;
        }
        for (name, family) in before.resources() {
            members.entry(family).and_modify(|names| names.push(name));
        }
        for names in members.into_values() {
            let families = BTreeSet::from_iter(names.iter().map(|name| self.family_of(name)));
            if families.len() > 1 {
                let names = names.into_iter().map(str::to_owned).collect();
                self.former.retain(|known| *known != names);
                self.former.push(names);
            }
        }
    }

    /// Returns `None` for all resources that the last decision did not know.
    pub(super) fn family_of(&self, resource: &str) -> Option<Family> {
        self.relations.as_ref()?.family_of(resource)
    }

    /// The resources in some families, by their names without instance numbers.
    pub(super) fn members<'r>(
        &'r self,
        families: &'r BTreeSet<Option<Family>>,
    ) -> impl Iterator<Item = &'r str> {
        let relations = self.relations.iter().filter(|_| !families.is_empty());
        let all = relations.flat_map(Relations::resources);
        all.filter_map(|(name, family)| families.contains(&Some(family)).then_some(name))
    }

    /// The actions of a transition that must wait, each with the position of the first piece of work that holds it up. A family
    /// waits as a whole, and so does whatever the graph orders after one of its actions.
    pub(super) fn held_up(&self, t: &Transition, work: &[Unfinished]) -> BTreeMap<u32, usize> {
        let mut held = BTreeMap::new();
        if work.is_empty() {
            return held;
        }
        let Some(relations) = &self.relations else {
            let all = t.actions().filter(|action| !is_fencing(action));
            return all.map(|action| (action.id, 0)).collect();
        };
        let mut free: BTreeMap<Family, Vec<u32>> = BTreeMap::new();
        for action in t.actions() {
            if let Some(family) = relations.family_of_action(action.id) {
                free.entry(family).or_default().push(action.id);
            }
        }
        for (cause, unfinished) in work.iter().enumerate() {
            let families = self.waiting_for(relations, t, unfinished).into_iter();
            let mut found = Vec::from_iter(families.filter_map(|it| free.remove(&it)).flatten());
            while let Some(id) = found.pop() {
                if held.contains_key(&id) {
                    continue;
                }
                held.insert(id, cause);
                let family = relations.family_of_action(id);
                found.extend(family.and_then(|it| free.remove(&it)).unwrap_or_default());
                found.extend(t.followers(id).map(|action| action.id));
            }
        }
        held
    }

    fn waiting_for(&self, relations: &Relations, t: &Transition, work: &Unfinished) -> Vec<Family> {
        let Some(name) = work.name() else {
            // The node may be heard again, but a device is about to hit it.
            let node = work.node.as_str();
            let is_there = |a: &&Action| {
                a.kind == ActionKind::Resource
                    && (a.node.as_deref() == Some(node) || migration_ends(a).contains(&node))
            };
            let there = t.actions().filter(is_there);
            let families = there.filter_map(|action| relations.family_of_action(action.id));
            return families.collect();
        };
        let nodes = [&work.node].into_iter().chain(&work.other_node);
        let nodes = nodes.filter(|_| work.source != Source::Lost);
        let present = nodes.flat_map(|node| relations.waiting_for(name, node));
        let former = self.former.iter().filter(|names| names.contains(name));
        let former = former.flatten().filter_map(|it| relations.family_of(it));
        present.chain(former).collect()
    }
}
