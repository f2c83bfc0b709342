//! Delays the start of a copy on a node whose primary has vanished together with its history (safety.md, 36).
//!
//! No failure is recorded then, so the copy would be started and promoted again, although a database in memory is empty. A machine
//! that has booted waits for its admission instead.

use super::{histories, role, upkeep::Role};
use crate::{
    ids::NodeName,
    member::{Facts, view_change::holds::Promotable},
    promotions::lost_promotions,
};
use cib::Element;
use std::collections::{BTreeMap, BTreeSet};

/// The id of a promotable resource, and a node.
type Place = (String, NodeName);

/// The copies that may have been primaries.
#[derive(Clone, Debug, Default)]
pub(crate) struct Vanished {
    /// Until when each waits for another copy to be promoted.
    until_ms: BTreeMap<Place, u64>,
    delayed: BTreeSet<Place>,
}

impl Vanished {
    /// Returns whether other copies are delayed than before.
    pub(super) fn update(&mut self, facts: &Facts) -> bool {
        let before = std::mem::take(self);
        for resource in facts
            .holds
            .promotables
            .iter()
            .filter(|r| needs_successor(facts, r))
        {
            for node in facts
                .state
                .members
                .keys()
                .filter(|n| is_forgotten(facts, resource, n))
            {
                let place = (resource.id.clone(), node.clone());
                let until_ms = before.until_ms.get(&place).copied();
                let until_ms =
                    until_ms.unwrap_or(facts.ms() + facts.settings.promotion_patience_ms);
                self.delayed
                    .extend((facts.ms() < until_ms).then(|| place.clone()));
                self.until_ms.insert(place, until_ms);
            }
        }
        self.delayed != before.delayed
    }

    /// Bans the delayed copies in the scheduler's input.
    pub(crate) fn ban(&self, cib: &mut Element) {
        for (resource, node) in &self.delayed {
            let ban = Element::new("rsc_location")
                .with_attr("id", format!("systole-vanished-{resource}-on-{node}"))
                .with_attr("rsc", resource)
                .with_attr("node", node)
                .with_attr("score", "-INFINITY");
            let configuration = cib.child_or_insert("configuration");
            configuration.child_or_insert("constraints").push(ban);
        }
    }
}

/// Whether a member has seen a primary get lost, and only replicas run.
fn needs_successor(facts: &Facts, resource: &Promotable) -> bool {
    let members = facts.state.members.keys();
    let statuses = members.clone().filter_map(|node| facts.status_of(node));
    let mut lost = statuses.flat_map(|status| lost_promotions(&status.attributes));
    lost.any(|id| resource.primitives.iter().any(|primitive| primitive == id))
        && members.filter_map(|node| role(facts, resource, node)).max() == Some(Role::Replica)
}

/// Whether a node's daemon has restarted, and knows of its copy at most that a probe has not found it.
fn is_forgotten(facts: &Facts, resource: &Promotable, node: &NodeName) -> bool {
    facts.status_of(node).is_some_and(|status| {
        let mut entries = histories(resource, status).flat_map(Element::children);
        status.stamp.incarnation > 1
            && role(facts, resource, node).is_none()
            && entries.all(|entry| entry.attr("operation") == Some("monitor"))
    })
}
