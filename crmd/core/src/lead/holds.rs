//! Begins and ends [holds] (safety.md, 36). This file gathers what `upkeep` and `advice` need to know.

mod advice;
pub(in crate::lead) mod failed_starts;
mod first_sync;
mod upkeep;
pub(in crate::lead) mod vanished;

use crate::{
    command::Severity,
    entry::Entry,
    history,
    lead::{Coordinator, Lead},
    member::{
        Facts, Local,
        findings::Finding,
        holds::{self, Kind, Promotable, tickets},
    },
    status::HeldStatus,
};
use cib::Element;
use first_sync::FirstSync;
use protocol::ids::NodeName;
use std::collections::BTreeSet;
use upkeep::{Cluster, Member, Role};

impl Lead<'_> {
    /// Brings the holds up to date. The change is evaluated before any other, so it undoes nothing that a person has just done.
    pub(in crate::lead) fn holds_step(&mut self) {
        if self.c.vanished.update(&self.local.facts, &self.c.planner) {
            self.c
                .dirty("a copy begins or ends its wait for a promotion elsewhere");
        }
        let changed = failed_starts::changed_holds(self.c, &self.local.facts);
        if !changed.is_empty() && !self.c.work.changes.is_in_flight() && self.once("", "holds") {
            let mut cib = self.local.facts.state.cib.clone();
            changed.iter().for_each(|hold| holds::write(&mut cib, hold));
            self.change_first(&cib);
        }
        let facts = &self.local.facts;
        let ahead = ahead(self.local);
        let cluster = self.c.cluster_to_hold(facts, !ahead.is_empty());
        let Some(cluster) = cluster.filter(|_| !self.c.work.changes.is_in_flight()) else {
            return;
        };
        let draft = match ahead.is_empty() {
            true => cluster.followed(),
            false => cluster.awaiting(&ahead, |ticket| {
                crate::lead::log::expired_tickets::is_in_use(facts, ticket)
            }),
        };
        let Some(cib) = draft.changed else {
            if ahead
                .iter()
                .any(|node| self.local.given_up.contains_key(node))
            {
                self.local.given_up.clear();
                self.c.dirty("nothing more is to be held");
            }
            if are_lacking(self.local) && self.once("", "holds") {
                self.propose(Entry::PromotionsHeld);
            }
            return;
        };
        if self.once("", "holds") {
            draft
                .news
                .into_iter()
                .for_each(|text| self.log(Severity::Warning, text));
            self.change_first(&cib);
        }
    }
}

/// Whether holds are missing without which nothing may be decided.
pub(super) fn are_lacking(local: &Local) -> bool {
    !ahead(local).is_empty()
}

/// The nodes that may have newer data, and that no hold awaits yet.
fn ahead(local: &Local) -> BTreeSet<NodeName> {
    let state = &local.facts.state;
    let given_up = local.given_up.iter();
    let removed =
        given_up.filter(|(node, is_ahead)| **is_ahead && !state.members.contains_key(*node));
    removed
        .map(|(node, _)| node)
        .chain(state.lineage.ahead())
        .cloned()
        .collect()
}

impl Coordinator {
    /// The promotions and tickets that are held.
    pub(in crate::lead) fn held(&self, facts: &Facts) -> Vec<Finding> {
        let cluster = self.cluster_to_hold(facts, false);
        cluster.map_or_else(Vec::new, |cluster| cluster.concerns(facts.me()))
    }

    /// The resources for which nothing is to be decided or done.
    fn at_rest<'a>(&self, resources: &'a [Promotable]) -> BTreeSet<&'a str> {
        let is_decided = self.queries.is_settled() && !self.planner.is_to_decide();
        if !is_decided {
            return BTreeSet::new();
        }
        let (busy, rests) = (self.planner.unfinished_resources(), self.planner.rests());
        let idle = resources
            .iter()
            .filter(|r| rests || r.primitives.iter().all(|id| !busy.contains(&**id)));
        idle.map(|resource| &*resource.id).collect()
    }

    /// Describes the cluster, unless nothing is held or has to be.
    fn cluster_to_hold<'a>(&self, facts: &'a Facts, is_needed: bool) -> Option<Cluster<'a>> {
        let (cib, holds) = (&facts.state.cib, &facts.holds);
        let is_exposed = !holds.promotables.is_empty()
            && (facts.quorum().is_one_of_two_away() || may_be_left_out(facts));
        let has_replacements = facts.state.lineage.has_replacements();
        let led_remotely = led_remotely(facts);
        if !is_needed
            && led_remotely.is_empty()
            && !has_replacements
            && !is_exposed
            && holds.all.is_empty()
            && !tickets::all(cib).any(tickets::is_held)
        {
            return None;
        }
        let members = facts
            .state
            .members
            .iter()
            .filter(|(node, _)| !facts.is_witness(node));
        let members = members.map(|(node, state)| {
            let is_admitted = facts
                .identity_of(node)
                .is_some_and(|heard| state.is_active_in(&heard.life));
            let roles = holds.promotables.iter().filter(|_| is_admitted);
            let member = Member {
                is_present: facts.is_present(node),
                is_new: state.admitted.is_none(),
                is_back: is_admitted && self.queries.is_ready(facts, node),
                carried: facts.statuses().published(node).carried(),
                first_syncs: roles
                    .clone()
                    .filter(|resource| holds.named(&resource.id, Kind::Outdates).contains(node))
                    .filter_map(|r| Some((&*r.id, FirstSync::of(r, facts.status_of(node)?)?)))
                    .collect(),
                roles: roles
                    .filter_map(|resource| Some((&*resource.id, role(facts, resource, node)?)))
                    .collect(),
            };
            (node.clone(), member)
        });
        Some(Cluster {
            cib,
            holds,
            generation: facts.state.lineage.generation(),
            members: members.collect(),
            is_exposed,
            led_remotely,
            has_replacements,
            at_rest: self.at_rest(&holds.promotables),
        })
    }
}

/// The resources whose primary is on a remote node, and whose agent would promote any copy. It cannot note that primary in the
/// configuration.
fn led_remotely(facts: &Facts) -> BTreeSet<&str> {
    let credulous = facts
        .holds
        .promotables
        .iter()
        .filter(|it| it.credulous.is_some());
    let led = credulous.filter(|resource| {
        let mut remotes = facts.connected.keys();
        remotes.any(|node| role(facts, resource, node) == Some(Role::Primary))
    });
    led.map(|resource| &*resource.id).collect()
}

/// Whether the members that serve could be left out of a later generation, or have left others out of theirs.
fn may_be_left_out(facts: &Facts) -> bool {
    let members = facts.state.members.iter();
    let idle = members.filter(|(node, m)| !m.is_active() || facts.is_witness(node));
    facts.quorum().may_be_left_out()
        && (facts.quorum().could_go_on(idle.map(|(node, _)| node))
            || facts.quorum().suspects().next().is_some())
}

/// The role of a resource on a member, if it runs there. A promotion counts only when it has succeeded.
fn role(facts: &Facts, resource: &Promotable, node: &NodeName) -> Option<Role> {
    let histories = histories(resource, facts.status_of(node)?);
    let running = histories.filter(|history| scheduler::history::is_running(history));
    let role_of = |history: &Element| {
        let is_primary = scheduler::history::is_promoted(history)
            && !history::pending(history).any(|e| e.attr("operation") != Some("monitor"))
            && history::open_failure(history)
                .is_none_or(|e| e.attr("operation") != Some("promote"));
        if is_primary {
            Role::Primary
        } else {
            Role::Replica
        }
    };
    running.map(role_of).max()
}

/// The histories of a resource's instances on one member.
fn histories<'a>(
    resource: &'a Promotable,
    status: &'a HeldStatus,
) -> impl Iterator<Item = &'a Element> {
    resource.primitives.iter().flat_map(move |id| {
        let numbered =
            (0..).map_while(move |number| status.resources.get(&format!("{id}:{number}")));
        status.resources.get(id).into_iter().chain(numbered)
    })
}
