//! Asks the scheduler what would become of a resource if an agent reported a failure now, or after its stop. Nothing is changed.

use crate::{call::Call, cluster::Cluster};
use cib::Element;
use client::{nodes, time};
use scheduler::{
    Failing, base_name,
    view::{Resource, Role, View},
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
        let serves = |it: &&Resource| {
            scheduler::base_name(&it.id) == primitive
                && (!it.in_promotable || it.role == Role::Promoted)
        };
        let mut nodes = self
            .0
            .resources
            .iter()
            .filter(serves)
            .flat_map(|it| &it.running_on);
        Some(self.0.nodes.get(*nodes.next()?)?.name.clone())
    }
}

/// Whether the resource that is being stopped starts again on this node, as after a change of its parameters.
pub(crate) fn starts_again(cluster: &mut Cluster, call: &Call) -> Result<bool, String> {
    Ok(!cluster.is_leaving() && would_start(cluster.document()?, &call.id, &cluster.me))
}

/// Whether the cluster would start a primitive on this node if it ran nowhere.
fn would_start(mut document: Element, id: &str, node: &str) -> bool {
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
fn forget(parent: &mut Element, id: &str) {
    parent.retain_children(|it| it.name() != "lrm_resource" || it.id().map(base_name) != Some(id));
    parent.children_mut().for_each(|child| forget(child, id));
}
