//! Delays the start of a copy that may be empty until a running copy has been promoted (safety.md, 36). Otherwise it could be promoted
//! instead, and the others would copy its emptiness.
//!
//! That concerns a primary that has vanished together with its history, so that no failure is recorded. It also concerns a machine
//! that has booted. That one waits for its admission first, but not for as long as a promotion can take.

use super::{histories, role, upkeep::Role};
use crate::{
    broken::{self, Breakage},
    history,
    lead::{cycle::planner::Planner, peers::admission::SCORE},
    member::{Facts, holds::Promotable},
};
use cib::Element;
use protocol::{action::without_instance, ids::NodeName};
use std::collections::{BTreeMap, BTreeSet};

/// The id of a promotable resource, and a node.
type Place = (String, NodeName);

/// The copies that may be empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Vanished {
    /// Until when a copy waits for the promotion of another to begin.
    until_ms: BTreeMap<Place, u64>,
    /// Until when a promotion counts as in progress, by resource. It is not planned at every moment, such as while it is recovered.
    promoting_ms: BTreeMap<String, u64>,
    delayed: BTreeSet<Place>,
    /// These start beside the primary before they may take its role. The scheduler would demote that first.
    unready: BTreeSet<Place>,
}

impl Vanished {
    /// Returns whether other copies are delayed than before.
    pub(super) fn update(&mut self, facts: &Facts, planner: &Planner) -> bool {
        let before = std::mem::take(self);
        for resource in &facts.holds.promotables {
            let members = facts.state.members.keys();
            match members.filter_map(|node| role(facts, resource, node)).max() {
                Some(Role::Replica) => self.without_primary(&before, facts, planner, resource),
                Some(Role::Primary) => self.beside_primary(&before, facts, planner, resource),
                None => {}
            }
        }
        (&self.delayed, &self.unready) != (&before.delayed, &before.unready)
    }

    fn without_primary(
        &mut self,
        before: &Self,
        facts: &Facts,
        planner: &Planner,
        resource: &Promotable,
    ) {
        let patient_ms = facts.ms() + facts.settings.promotion_patience_ms;
        let known_ms = before.promoting_ms.get(&resource.id).copied();
        let known_ms = known_ms.filter(|ms| facts.ms() < *ms);
        let goes_on = is_being_promoted(facts, planner, resource)
            || known_ms.is_some() && in_progress(facts, resource).any(|it| it != "monitor");
        let promoting_ms = goes_on.then_some(patient_ms).or(known_ms);
        self.promoting_ms
            .extend(promoting_ms.map(|ms| (resource.id.clone(), ms)));
        for node in facts.state.members.keys() {
            let is_forgotten = is_forgotten(facts, resource, node);
            if !is_forgotten && !is_back(facts, resource, node) {
                continue;
            }
            let place = (resource.id.clone(), node.clone());
            let is_rival = || is_chosen(planner, resource, node) && has_candidate(facts, resource);
            let until_ms = before.until_ms.get(&place).copied();
            let until_ms = until_ms.or_else(|| (is_forgotten || is_rival()).then_some(patient_ms));
            self.until_ms.extend(until_ms.map(|ms| (place.clone(), ms)));
            if promoting_ms.is_some() || until_ms.is_some_and(|ms| facts.ms() < ms) {
                self.delayed.insert(place);
            }
        }
    }

    fn beside_primary(
        &mut self,
        before: &Self,
        facts: &Facts,
        planner: &Planner,
        resource: &Promotable,
    ) {
        let known = before.unready.iter().filter(|(id, _)| *id == resource.id);
        let chosen = promotions(planner, resource).map(NodeName::from);
        let nodes = known.map(|(_, node)| node.clone()).chain(chosen);
        let empty = nodes
            .filter(|node| is_back(facts, resource, node) || is_forgotten(facts, resource, node));
        self.unready
            .extend(empty.map(|node| (resource.id.clone(), node)));
    }

    /// Bans the delayed copies in the scheduler's input, and the promotion of those that are not ready.
    pub(crate) fn ban(&self, cib: &mut Element) {
        for (places, role) in [(&self.delayed, None), (&self.unready, Some("Promoted"))] {
            for (resource, node) in places {
                let mut ban = Element::new("rsc_location")
                    .with_attr("id", format!("systole-vanished-{resource}-on-{node}"))
                    .with_attr("rsc", resource)
                    .with_attr("node", node)
                    .with_attr("score", "-INFINITY");
                role.into_iter().for_each(|role| ban.set_attr("role", role));
                let configuration = cib.child_or_insert("configuration");
                configuration.child_or_insert("constraints").push(ban);
            }
        }
    }
}

/// The nodes on which a resource is being promoted, or is to be.
fn promotions<'a>(planner: &'a Planner, resource: &'a Promotable) -> impl Iterator<Item = &'a str> {
    let is_own = |id: &str| {
        resource
            .primitives
            .iter()
            .any(|it| it == without_instance(id))
    };
    planner
        .promotions()
        .filter_map(move |(id, node)| is_own(id).then_some(node))
}

/// Whether the promotion of a running copy is planned or in progress.
fn is_being_promoted(facts: &Facts, planner: &Planner, resource: &Promotable) -> bool {
    promotions(planner, resource).any(|node| role(facts, resource, &node.into()).is_some())
        || in_progress(facts, resource).any(|operation| operation == "promote")
}

/// Whether the copy on a node is to be promoted. A constraint may ask for that before the copy runs.
fn is_chosen(planner: &Planner, resource: &Promotable, node: &NodeName) -> bool {
    promotions(planner, resource).any(|chosen| chosen == &**node)
}

/// Whether a running copy offers itself for promotion.
fn has_candidate(facts: &Facts, resource: &Promotable) -> bool {
    let is_own = |id: &str| resource.primitives.iter().any(|it| it == id);
    facts.state.members.keys().any(|node| {
        let attributes = facts
            .status_of(node)
            .into_iter()
            .flat_map(|it| it.attributes.iter());
        let mut scores =
            attributes.filter(|(name, _)| name.strip_prefix(SCORE).is_some_and(is_own));
        role(facts, resource, node).is_some() && scores.any(|(_, score)| !score.starts_with('-'))
    })
}

/// Whether a machine has booted, and has not run its copy since.
fn is_back(facts: &Facts, resource: &Promotable, node: &NodeName) -> bool {
    let member = facts.state.members.get(node);
    member.is_some_and(|it| it.ended > 0 && it.is_active())
        && !broken::is(Breakage::ReturnBreaksOff)
        && has_not_run(facts, resource, node)
}

/// The operations on its copies that the nodes report as in progress.
fn in_progress<'a>(facts: &'a Facts, resource: &'a Promotable) -> impl Iterator<Item = &'a str> {
    let members = facts.state.members.keys();
    let statuses = members.filter_map(|node| facts.status_of(node));
    let all = statuses.flat_map(|status| histories(resource, status));
    all.flat_map(history::pending)
        .filter_map(|entry| entry.attr("operation"))
}

/// Whether a node knows at most that a probe has not found its copy.
fn has_not_run(facts: &Facts, resource: &Promotable, node: &NodeName) -> bool {
    let status = facts.status_of(node).into_iter();
    let all = status.flat_map(|status| histories(resource, status));
    role(facts, resource, node).is_none()
        && all
            .flat_map(Element::children)
            .all(|entry| entry.attr("operation") == Some("monitor"))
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
    forgotten.any(|id| resource.primitives.iter().any(|primitive| primitive == id))
        && has_not_run(facts, resource, node)
}
