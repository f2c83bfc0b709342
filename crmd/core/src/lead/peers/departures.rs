//! Judges whether a running member may leave for good (safety.md, 14). A *departure* has these steps:
//!
//! 1. The node asks with [`protocol::request::Request::Depart`]. The coordinator agrees by setting an attribute there, which every
//!    later coordinator sees.
//! 2. The node leaves like any other, but its daemon stays until it has voted for the voters without it.
//! 3. It is removed like any member that has stopped.
//!
//! Meanwhile, a stop that would end the quorum waits. If the others can no longer record the removal, the node stays.

use super::{full_stop, voters};
use crate::{
    attributes::Attribute,
    command::Severity,
    lead::{Lead, Origin},
    member::Facts,
    message::OrderKind,
};
use protocol::{
    electorate::Electorate,
    ids::NodeName,
    request::{RefusalKind, refused},
};

impl Lead<'_> {
    /// Refuses a departure, or returns `true`. Without either, the request is sent again.
    pub(in crate::lead) fn may_depart(&mut self, origin: &Origin, node: &NodeName) -> bool {
        let facts = &self.local.facts;
        let goes_too = |other: &NodeName| {
            other != node
                && (facts.is_leaving(other)
                    || facts.leaving().departs(other)
                    || self.c.work.is_granting_departure(other))
        };
        let stays = |other: &NodeName| !goes_too(other) && full_stop::is_around(facts, other);
        if let Some(mut text) = obstacle(facts, node, stays, goes_too) {
            let members = facts.state.full_members().iter();
            // One that has just stopped still counts as up for a while.
            let mut others = members.filter(|(other, m)| {
                goes_too(other)
                    && facts.is_present(other)
                    && (!m.left || facts.leaving().departs(other))
            });
            if let Some((other, _)) = others.next() {
                text = format!(
                    "'{node}' stays a member, because too few would be left while {other} leaves too: try again afterwards"
                );
            }
            self.reply(origin, refused(RefusalKind::Other, text));
            return false;
        }
        // A silent member may have failed, and one that has not answered may be departing.
        let is_heard = |other: &NodeName| {
            let id = facts.roster().raft_id_of(other);
            stays(other) && id.is_some_and(|id| voters::is_heard(facts, id))
        };
        let is_certain =
            self.has_heard_the_living() && obstacle(facts, node, is_heard, goes_too).is_none();
        if !is_certain {
            self.forget_accepted(&origin.request_id);
        }
        is_certain
    }

    /// Cancels the departures that have become impossible, because a member was lost or all others stop.
    pub(in crate::lead) fn review_departures(&mut self) {
        let facts = &self.local.facts;
        let members = facts.state.full_members().iter();
        let impossible = members.filter(|(node, m)| {
            let is_around = |other: &NodeName| full_stop::is_around(facts, other);
            facts.leaving().departs(node)
                && facts.is_leaving(node)
                && facts.raft.may_vote(m.member.raft_id)
                && self.is_ready(node)
                && obstacle(facts, node, is_around, |other| facts.is_leaving(other)).is_some()
        });
        for node in Vec::from_iter(impossible.map(|(node, _)| node.clone())) {
            if !self.once(&node, "end of a departure") {
                continue;
            }
            let text = format!("{node} stays: the others can no longer record its removal");
            self.log(Severity::Warning, text);
            for name in ["shutdown", Attribute::Departs(false).encode().0] {
                let (name, value) = (name.to_owned(), None);
                let kind = OrderKind::SetAttribute { name, value };
                self.order(&node, kind, String::new(), None, None);
            }
        }
    }
}

/// Whether a member is departing, or has just exited and is about to be removed.
pub(super) fn is_any_under_way(facts: &Facts) -> bool {
    facts.state.full_members().iter().any(|(node, m)| {
        let has_just_exited = || {
            let wait_ms = facts.membership.failure_timeout_ms() + facts.settings.daemon_grace_ms;
            let until_ms = facts.membership.heartbeat_ms(node) + wait_ms;
            !facts.raft.may_vote(m.member.raft_id) && facts.ms() < until_ms
        };
        facts.leaving().departs(node) && (facts.is_present(node) || has_just_exited())
    })
}

/// Why the members that are here could not record the removal of a node. Those that go too cannot lead afterwards.
fn obstacle(
    facts: &Facts,
    node: &NodeName,
    is_here: impl Fn(&NodeName) -> bool,
    goes_too: impl Fn(&NodeName) -> bool,
) -> Option<String> {
    let members = facts.state.full_members();
    if facts.state.members.len() == 1 || !members.contains_key(node) {
        return None;
    }
    let cannot_lead = members
        .keys()
        .filter(|n| facts.is_witness(n) || goes_too(n));
    let keeps_votes = facts.quorum().keeps_votes();
    // A member that has given up its vote counts until it is removed, so that the voters remain most of the members.
    let departing = members
        .keys()
        .filter(|n| keeps_votes && facts.leaving().departs(n));
    facts
        .quorum()
        .voter_sets()
        .into_iter()
        .find_map(|mut voters| {
            voters.extend(departing.clone().cloned());
            let spare = members
                .keys()
                .filter(|n| !voters.contains(*n) && is_here(n));
            let (here, away): (Vec<_>, Vec<_>) = voters.iter().partition(|n| is_here(n));
            let electorate = Electorate {
                here: here.into_iter().map(ToString::to_string).collect(),
                spare: spare.map(ToString::to_string).collect(),
                away: away.into_iter().map(ToString::to_string).collect(),
                cannot_lead: cannot_lead.clone().map(ToString::to_string).collect(),
                keeps_votes,
                ..Electorate::default()
            };
            electorate.obstacle_to_removal(node)
        })
}
