//! Resources that may run here although this node's histories do not show them: an operator has erased the history
//! (refresh), or the resource was deleted while the node was away.
//!
//! As long as they are unsettled, every other node is told: nobody may take the missing history for a stopped resource
//! (safety.md, 8).

use crate::{
    attributes::UNSEEN,
    broken::{self, Breakage},
    command::{AgentAction, Severity},
    evaluate,
    ids::NodeName,
    member::Local,
    recovery_without_fencing::without_instance,
};
use cib::{
    Element,
    options::{Setting, node, resource},
    value,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long the coordinator has to probe for a resource before the node does it by itself. The coordinator does not
/// while a node is being fenced, or where `resource-discovery` forbids it.
const COORDINATOR_PROBES_MS: u64 = 10_000;

/// Stands in place of a transition key in the orders of an operator's clean-up.
pub(crate) const BY_OPERATOR: &str = "operator";

impl Local {
    /// The actions that settle whether anything runs here that the histories do not show. A node that has left erased
    /// its histories: what still runs there does so with everybody's knowledge.
    pub(super) fn unseen(&self) -> Vec<AgentAction> {
        let me = self.state.members.get(self.me());
        match me.is_some_and(|m| m.left) {
            true => Vec::new(),
            false => self.executor.unseen(&self.own),
        }
    }

    /// Gives up a resource whose history an operator has just erased, if it is deleted and the cluster is told not to
    /// stop it. It may run on under another name, and would be stopped under the old one once that is allowed again.
    pub(crate) fn refreshed(&mut self, resource: &str) {
        if !self.is_configured(resource) && self.leaves_deleted_alone() {
            self.executor.give_up(resource, &self.own, &mut self.out);
        }
    }

    /// Whether the cluster is told not to stop deleted resources on this node.
    fn leaves_deleted_alone(&self) -> bool {
        let cib = &self.state.cib;
        let values = |parent: Option<&Element>, kind: &str| {
            let read = |parent| scheduler::named_values(cib, parent, kind, self.now.wall_s);
            parent.map(read).unwrap_or_default()
        };
        let says = |values: &BTreeMap<String, String>, option: &Setting| {
            values
                .get(option.name)
                .and_then(|text| value::boolean(text))
        };
        let of_node = values(evaluate::listed(cib, self.me()), "instance_attributes");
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

    /// Tells the other nodes what may run here without a history. What is being migrated here is known to them.
    pub(crate) fn tell_unseen(&mut self) {
        self.tell_arrivals();
        let names: BTreeSet<String> = match self.executor.has_seen_all(&self.own) {
            true => BTreeSet::new(),
            false => {
                let unseen = self
                    .unseen()
                    .into_iter()
                    .filter(|by| by.operation != "stop");
                unseen
                    .map(|by| without_instance(&by.resource).to_owned())
                    .collect()
            }
        };
        let since_ms = (!names.is_empty()).then_some(self.ms());
        self.unseen_since_ms = self
            .unseen_since_ms
            .or(since_ms)
            .filter(|_| !names.is_empty());
        let names = names.into_iter().collect::<Vec<_>>().join(" ");
        let value = Some(names).filter(|names| !names.is_empty());
        self.own.set_attribute(UNSEEN, value, &mut self.out);
    }

    /// Whether a node has reported that this resource may run there, although no history shows that.
    pub(crate) fn may_run_unseen(&self, node: &NodeName, resource: &str) -> bool {
        self.unseen_on(node).any(|name| name == resource) || self.may_have_arrived(node, resource)
    }

    /// What may run on a node without a history.
    pub(crate) fn unseen_on(&self, node: &NodeName) -> impl Iterator<Item = &str> {
        self.named_by(node, UNSEEN)
    }

    /// The words in an attribute of a node.
    pub(crate) fn named_by(
        &self,
        node: &NodeName,
        attribute: &'static str,
    ) -> impl Iterator<Item = &str> {
        let names = self
            .status_of(node)
            .and_then(|k| k.attributes.get(attribute));
        names.into_iter().flat_map(|names| names.split(' '))
    }

    /// Probes for what no coordinator probes for.
    pub(super) fn settle_unseen_in_turn(&mut self) {
        let forgets = broken::is(Breakage::DeletedIsForgotten);
        let Some(since_ms) = self.unseen_since_ms.filter(|_| !self.exiting && !forgets) else {
            return;
        };
        let nobody_else = !self.options.probes
            || self.is_leaving(self.me())
            || self.ms() >= since_ms + COORDINATOR_PROBES_MS;
        self.settle_unseen(|local, resource| nobody_else || !local.is_configured(resource));
    }

    /// When the coordinator has had enough time to probe.
    pub(crate) fn unseen_deadline(&self) -> Option<u64> {
        let due_ms = self.unseen_since_ms? + COORDINATOR_PROBES_MS;
        (due_ms > self.ms()).then_some(due_ms)
    }

    /// Probes for those resources that may be running here unseen and that `concerns` names. Those being migrated here
    /// are already in the scheduler's input.
    pub(super) fn settle_unseen(&mut self, concerns: impl Fn(&Self, &str) -> bool) {
        let mut unseen = self.unseen();
        unseen.retain(|by| {
            by.operation != "stop"
                && !self.executor.is_busy_with(&by.resource)
                && concerns(self, &by.resource)
        });
        for action in unseen {
            let text = format!(
                "{} may be running here but has no history: probing for it",
                action.resource
            );
            self.log(Severity::Warning, text);
            let key = format!("0:0:7:isolated-{}-unseen", self.identity.incarnation);
            self.executor
                .run_own(self.now, action, key, &mut self.own, &mut self.out);
        }
    }
}
