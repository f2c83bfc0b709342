//! Asks the scheduler what would become of a resource if an agent reported a failure now, or after its stop. Nothing is changed.

use crate::{call::Call, cluster::Cluster};
use cib::Element;
use client::{nodes, time};
use scheduler::{
    Failing, base_name,
    view::{Kind, Resource, Role, View},
};

/// How much a failure counts towards the `migration-threshold`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Weight {
    /// As a failed monitor.
    One,
    /// As a failed start, which bars the node.
    Barring,
}

/// The state of a cluster that has dealt with a failure.
pub(crate) struct Outlook(View);

impl Outlook {
    pub(crate) fn after(
        document: &Element,
        failed: &str,
        node: &str,
        weight: Weight,
        now_s: i64,
    ) -> Self {
        let failing = Failing {
            resource: failed.to_owned(),
            op: "start".to_owned(),
            interval_ms: 0,
            node: node.to_owned(),
            rc: 1,
        };
        let offset = match weight {
            Weight::One => "1",
            Weight::Barring => "INFINITY",
        };
        let id = nodes::find(document, node).map(|node| node.id);
        let mut document = document.clone();
        scheduler::count_failure(
            &mut document,
            &id.unwrap_or_default(),
            &failing,
            offset,
            now_s,
        );
        let graph = scheduler::schedule(&document, now_s).graph;
        let end = scheduler::simulate(&document, &graph, now_s).cib;
        Self(View::of(&end, now_s))
    }

    /// The node on which a primitive would run, in the promoted role if it has one.
    pub(crate) fn node_of(&self, primitive: &str) -> Option<String> {
        self.nodes_of(primitive).into_iter().next()
    }

    /// The same for all its instances.
    pub(crate) fn nodes_of(&self, primitive: &str) -> Vec<String> {
        let serves = |it: &&Resource| {
            scheduler::base_name(&it.id) == primitive
                && (!it.in_promotable || it.role == Role::Promoted)
        };
        let instances = self.0.resources.iter().filter(serves);
        let nodes = instances.flat_map(|it| &it.running_on);
        nodes
            .filter_map(|at| Some(self.0.nodes.get(*at)?.name.clone()))
            .collect()
    }

    /// Whether something that runs in this state would no longer run, apart from the instances of clones.
    pub(crate) fn loses_any_of(&self, present: &View) -> bool {
        let is_cloned = |at| present.resources[present.top_of(at)].kind == Kind::Clone;
        let mut all = present.resources.indexed();
        all.any(|(at, it)| {
            let serves = it.kind == Kind::Primitive && !it.running_on.is_empty();
            serves && !is_cloned(at) && self.node_of(&it.id).is_none()
        })
    }
}

/// Whether the resource that is being stopped starts again on this node, as after a change of its parameters.
pub(crate) fn starts_again(cluster: &mut Cluster, call: &Call) -> Result<bool, String> {
    Ok(!cluster.is_leaving() && would_start(cluster.document()?, &call.id, &cluster.me))
}

/// Whether the cluster would start a primitive on this node if it ran nowhere.
pub(crate) fn would_start(mut document: Element, id: &str, node: &str) -> bool {
    forget(document.child_or_insert("status"), id);
    let synapses = scheduler::schedule(&document, time::now_s()).graph.synapses;
    let mut actions = synapses.into_iter().flat_map(|synapse| synapse.actions);
    actions.any(|it| {
        it.operation == "start"
            && it.node.as_deref() == Some(node)
            && it.resource.is_some_and(|it| base_name(&it.id) == id)
    })
}

/// Removes the histories of a primitive, in which the stop that is under way would hide the start.
pub(crate) fn forget(parent: &mut Element, id: &str) {
    parent.retain_children(|it| it.name() != "lrm_resource" || it.id().map(base_name) != Some(id));
    parent.children_mut().for_each(|child| forget(child, id));
}
