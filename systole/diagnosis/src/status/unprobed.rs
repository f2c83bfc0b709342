//! What only looks stopped, because the cluster has not probed it yet. A refresh or a clean-up erases what was known.

use super::{
    by_hand,
    problems::{Problem, problem},
};
use crate::view::in_service;
use cib::Element;
use scheduler::view::{Probes, ResourceIndex, Role, View};
use std::collections::{BTreeMap, BTreeSet};

/// The probes on which the report depends.
#[derive(Debug, Default)]
pub(super) struct Unprobed {
    probes: Probes,
    /// The resources that are not known to be in service, each with the nodes on which a probe may still find it so.
    resources: BTreeMap<ResourceIndex, BTreeSet<String>>,
}

impl Unprobed {
    /// Asks the scheduler, unless everything is in service and no node is meant to be empty.
    pub(super) fn of(cib: &Element, view: &View, now_s: i64) -> Self {
        let absent = Vec::from_iter(in_service::configured(view).filter(|at| !serves(view, *at)));
        if absent.is_empty() && !view.nodes.iter().any(|it| it.standby) {
            return Self::default();
        }
        let probes = Probes::to_come(cib, now_s);
        let all = absent.into_iter().map(|at| (at, probes.may_find(view, at)));
        Self {
            resources: all.filter(|(_, nodes)| !nodes.is_empty()).collect(),
            probes,
        }
    }

    /// Whether it is open if a resource is in service.
    pub(super) fn covers(&self, resource: ResourceIndex) -> bool {
        self.resources.contains_key(&resource)
    }

    /// The nodes whose probes will tell that.
    pub(super) fn nodes_of(&self, resource: ResourceIndex) -> Vec<String> {
        let nodes = self.resources.get(&resource).into_iter().flatten();
        nodes.cloned().collect()
    }

    /// The names of all resources of which it is open.
    pub(super) fn names(&self, view: &View) -> Vec<String> {
        let all = self.resources.keys();
        all.map(|at| view.resources[*at].name.clone()).collect()
    }

    /// Whether anything is still to be probed on a node.
    pub(super) fn is_due_on(&self, node: &str) -> bool {
        self.probes.all().any(|(_, at)| at == node)
    }

    /// One problem for all those resources.
    pub(super) fn problem(&self, view: &View) -> Option<Problem> {
        let nodes = BTreeSet::from_iter(self.resources.values().flatten().map(String::as_str));
        (!nodes.is_empty()).then(|| {
            problem(
                format!(
                    "The state of {} is not known: the probes on {} are still to come.",
                    self.names(view).join(", "),
                    Vec::from_iter(nodes).join(", ")
                ),
                "wait; crm_resource --wait returns when the cluster has finished",
            )
        })
    }
}

/// Whether a resource is known to be in service, with a primary if it needs one.
pub(super) fn serves(view: &View, at: ResourceIndex) -> bool {
    let resource = &view.resources[at];
    match resource.promotable && !by_hand::is_kept_unpromoted(resource) {
        true => in_service::role(view, at) == Some(Role::Promoted),
        false => in_service::serves(view, at),
    }
}
