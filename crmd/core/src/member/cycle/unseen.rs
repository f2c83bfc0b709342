//! Resources that may run here although this node's histories do not show them: an operator has erased the history
//! (refresh), or the resource was deleted while the node was away.
//!
//! As long as they are unsettled, every other node is told: nobody may take the missing history for a stopped resource
//! (safety.md, 8).

use super::{migrations::LiveMigrationContext, renamed::Names};
use crate::{
    broken::{self, Breakage},
    evaluate,
    status::Own,
};
use cib::{
    Element,
    options::{Setting, node, resource},
    value,
};
use protocol::{
    action::{AgentAction, without_instance},
    ids::NodeName,
};
use scheduler::Options;
use std::collections::{BTreeMap, BTreeSet};

/// How long the coordinator has to probe for a resource before the node does it by itself. The coordinator does not
/// while a node is being fenced, or where `resource-discovery` forbids it.
const COORDINATOR_PROBES_MS: u64 = 10_000;

/// Stands in place of a transition key in the orders of an operator's clean-up.
pub(crate) const BY_OPERATOR: &str = "operator";

/// The wait for the coordinator's probes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeTimer {
    /// Since when something may run here that no history shows.
    since_ms: Option<u64>,
}

impl ProbeTimer {
    /// Returns what may run here without a history, for the others. What is being migrated here is known to them.
    ///
    /// A node that has left tells it too, because the coordinator admits it again before it can learn of that.
    pub(crate) fn update(&mut self, here: Unseen<'_>, has_seen_all: bool) -> BTreeSet<String> {
        let names: BTreeSet<String> = match has_seen_all {
            true => BTreeSet::new(),
            false => {
                let unseen = here
                    .migrations
                    .executor
                    .unseen(here.own)
                    .into_iter()
                    .filter(|by| by.operation != "stop");
                unseen
                    .map(|by| without_instance(&by.resource).to_owned())
                    .collect()
            }
        };
        let waits = !names.is_empty() && !here.has_left_itself();
        self.since_ms = self
            .since_ms
            .or(Some(here.migrations.roster.ms()))
            .filter(|_| waits);
        names
    }

    /// The probes that no coordinator orders.
    pub(crate) fn due(&self, here: Unseen<'_>) -> Vec<AgentAction> {
        let forgets = broken::is(Breakage::DeletedIsForgotten);
        let Some(since_ms) = self.since_ms.filter(|_| !here.is_exiting && !forgets) else {
            return Vec::new();
        };
        let nobody_else = !here.options.probes
            || here.is_leaving
            || here.migrations.roster.ms() >= since_ms + COORDINATOR_PROBES_MS;
        here.probes(|resource| nobody_else || !here.names.is_configured(resource))
    }

    /// When the coordinator has had enough time to probe.
    pub(crate) fn deadline(&self, here: Unseen<'_>) -> Option<u64> {
        let due_ms = self.since_ms? + COORDINATOR_PROBES_MS;
        (due_ms > here.migrations.roster.ms()).then_some(due_ms)
    }
}

/// Borrowed state for finding the resources that may be running on a node although that node has no operation history for them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unseen<'a> {
    pub(crate) migrations: LiveMigrationContext<'a>,
    pub(crate) names: Names<'a>,
    pub(crate) own: &'a Own,
    pub(crate) options: &'a Options,
    /// True if this node has asked to leave the cluster, for example because it is shutting down.
    pub(crate) is_leaving: bool,
    pub(crate) is_exiting: bool,
}

impl<'a> Unseen<'a> {
    /// The actions that settle whether anything runs here that the histories do not show. A node that has left erased
    /// its histories: what still runs there does so with everybody's knowledge.
    pub(crate) fn actions(&self) -> Vec<AgentAction> {
        match self.has_left_itself() {
            true => Vec::new(),
            false => self.migrations.executor.unseen(self.own),
        }
    }

    fn has_left_itself(&self) -> bool {
        self.names
            .log
            .members
            .get(self.migrations.roster.me())
            .is_some_and(|m| m.left)
    }

    /// Whether the cluster is told not to stop deleted resources on this node.
    pub(crate) fn leaves_deleted_alone(&self) -> bool {
        let cib = &self.names.log.cib;
        let values = |parent: Option<&Element>, kind: &str| {
            let read = |parent| scheduler::named_values(cib, parent, kind, self.names.wall_s);
            parent.map(read).unwrap_or_default()
        };
        let says = |values: &BTreeMap<String, String>, option: &Setting| {
            values
                .get(option.name)
                .and_then(|text| value::boolean(text))
        };
        let of_node = values(
            evaluate::listed(cib, self.migrations.roster.me()),
            "instance_attributes",
        );
        let defaults = cib
            .child("configuration")
            .and_then(|c| c.child("rsc_defaults"));
        let defaults = values(defaults, "meta_attributes");
        let transient = says(&self.own.status().attributes, &node::MAINTENANCE);
        !self.options.stop_removed
            || self.options.maintenance
            || transient.or(says(&of_node, &node::MAINTENANCE)) == Some(true)
            || says(&defaults, &resource::MAINTENANCE) == Some(true)
            || says(&defaults, &resource::IS_MANAGED) == Some(false)
    }

    /// Whether a node has reported that this resource may run there, although no history shows that.
    pub(crate) fn may_run(&self, node: &NodeName, resource: &str) -> bool {
        self.on(node).any(|name| name == resource)
            || self.migrations.may_have_arrived(node, resource)
    }

    /// What may run on a node without a history.
    pub(crate) fn on(self, node: &NodeName) -> impl Iterator<Item = &'a str> + use<'a> {
        self.migrations.statuses.published(node).unseen()
    }

    /// The probes for resources that may be running here unseen and that `concerns` names. Those being migrated here
    /// are already in the scheduler's input.
    pub(crate) fn probes(&self, concerns: impl Fn(&str) -> bool) -> Vec<AgentAction> {
        let mut unseen = self.actions();
        unseen.retain(|by| {
            by.operation != "stop"
                && !self.migrations.executor.is_busy_with(&by.resource)
                && concerns(&by.resource)
        });
        unseen
    }
}
