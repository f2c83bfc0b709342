//! Delays the start of a copy on a node whose primary has vanished together with its history (safety.md, 36).
//!
//! No failure is recorded then, so the copy would be started and promoted again, although a database in memory is empty. A machine
//! that has booted waits for its admission instead.

use super::{histories, role, upkeep::Role};
use crate::{
    ids::NodeName,
    member::{Facts, view_change::holds::Promotable},
};
use cib::Element;
use std::collections::{BTreeMap, BTreeSet};

/// The id of a promotable resource, and a node.
type Place = (String, NodeName);

/// The copies that were primaries.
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
        for resource in &facts.holds.promotables {
            let members = facts.state.members.keys();
            for node in members.filter(|node| {
                is_forgotten(facts, resource, node) && has_only_replicas(facts, resource)
            }) {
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

fn has_only_replicas(facts: &Facts, resource: &Promotable) -> bool {
    let members = facts.state.members.keys();
    members.filter_map(|node| role(facts, resource, node)).max() == Some(Role::Replica)
}

/// Whether a node's daemon has forgotten that its copy was the primary, and knows at most that a probe has not found it.
fn is_forgotten(facts: &Facts, resource: &Promotable, node: &NodeName) -> bool {
    let Some(status) = facts.status_of(node).filter(|it| it.stamp.incarnation > 1) else {
        return false;
    };
    let others = facts
        .state
        .members
        .keys()
        .filter_map(|other| facts.status_of(other));
    let mut forgotten =
        others.flat_map(|other| other.published().forgotten_promotions(node, &status.stamp));
    let mut entries = histories(resource, status).flat_map(Element::children);
    forgotten.any(|id| resource.primitives.iter().any(|primitive| primitive == id))
        && role(facts, resource, node).is_none()
        && entries.all(|entry| entry.attr("operation") == Some("monitor"))
}
