//! Which resources the cluster has yet to probe on which nodes.

use std::collections::{BTreeMap, BTreeSet};

use cib::Element;

use super::{Kind, ResourceIndex, View};
use crate::{model::graph::ActionKind, run::run, value::names::base_name};

/// The probes that are planned or in progress. Until its probe has ended, a [`View`] shows a resource as stopped on a node although
/// it may run there, as after a refresh.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Probes(BTreeMap<String, BTreeSet<String>>);

impl Probes {
    /// Runs the scheduler for the moment `now_s` (seconds since the epoch).
    #[must_use]
    pub fn to_come(cib: &Element, now_s: i64) -> Self {
        let mut probes = Self::default();
        let synapses = run(cib, now_s, false).graph.synapses;
        for action in synapses.into_iter().flat_map(|it| it.actions) {
            let is_probe =
                action.kind == ActionKind::Resource && action.key.ends_with("_monitor_0");
            if let (true, Some(resource), Some(node)) = (is_probe, action.resource, action.node) {
                let name = base_name(&resource.id).to_owned();
                probes.0.entry(name).or_default().insert(node);
            }
        }
        probes
    }

    /// Returns each primitive, by its name without an instance number, with a node on which it is to be probed.
    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.0.iter();
        all.flat_map(|(name, nodes)| nodes.iter().map(move |node| (&**name, &**node)))
    }

    /// Returns the nodes on which a probe may still find a resource in service that the view does not show in service. A primitive
    /// outside a clone has none once it has been seen active or has failed, because the cluster then knows why it is down.
    #[must_use]
    pub fn may_find(&self, view: &View, resource: ResourceIndex) -> BTreeSet<String> {
        let is_open = |at: &ResourceIndex| {
            view.resources[view.top_of(*at)].kind == Kind::Clone
                || view.resources[*at].running_on.is_empty()
                    && !view.failures.iter().any(|it| it.resource == *at)
        };
        let parts = view.primitives(resource).into_iter().filter(is_open);
        let nodes = parts.filter_map(|at| self.0.get(base_name(&view.resources[at].id)));
        nodes.flatten().cloned().collect()
    }
}
