//! The coordinator's care for remote nodes: it briefs them, and keeps each admitted while its connection runs (safety.md, 44 and 46).

mod disclosed;

use crate::{
    evaluate, history,
    lead::Lead,
    member::{
        Facts,
        cycle::remotes::{is_connected, is_unseen},
        findings::{Finding, SLOW_MS, finding},
    },
    message::{Beat, Message},
    state::RESOURCE_NAMES,
};
use disclosed::Disclosed;
use protocol::{
    ids::{Index, NodeName},
    standing::Standing,
};
use std::collections::{BTreeMap, BTreeSet};

/// The briefing of each remote node, as it was last worked out.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Briefings {
    by_node: BTreeMap<NodeName, Briefing>,
    disclosed: Disclosed,
    /// When they are next compared with what the nodes have. This node's heartbeats wake it often enough for that.
    next_ms: u64,
}

#[derive(Clone, Debug, Default)]
struct Briefing {
    /// The last applied entry, the resources and the version of the disclosure from which it was made.
    basis: (Index, BTreeSet<String>, u64),
    text: String,
    digest: String,
    /// It is not sent again before this time.
    again_ms: u64,
}

impl Lead<'_> {
    /// Briefs the remote nodes, connects new ones, and lets those go that are no longer connected.
    pub(in crate::lead) fn tend_remotes(&mut self) {
        let (facts, ms) = (&self.local.facts, self.local.facts.ms());
        let remotes: Vec<NodeName> = facts
            .state
            .remotes()
            .map(|(node, _)| node.clone())
            .collect();
        let is_due = self.c.briefings.next_ms <= ms;
        if is_due {
            self.c.briefings.next_ms = ms + facts.settings.heartbeat_interval_ms / 2;
            self.c
                .briefings
                .by_node
                .retain(|node, _| facts.state.is_remote(node));
            self.c.briefings.disclosed.review(facts);
        }
        for node in &remotes {
            if is_due && self.is_ready(node) {
                self.brief(node, false);
                self.connect_if_new(node);
                self.win_back(node);
            }
            if self.is_to_be_let_go(node) {
                self.record_leave(node, "is no longer connected");
            }
        }
    }

    /// Asks a remote node again that has obeyed another generation since its answer. It has no log that could tell it which one
    /// has prevailed, and would reject every order.
    fn win_back(&mut self, node: &NodeName) {
        let peer = self.local.facts.membership.peer(node);
        let has_strayed = |beat: &Beat| {
            // An order brings back the term, but only a query makes this node its coordinator.
            !cib::term::same_generation(beat.term, self.term)
                || beat.term == self.term && beat.coordinator.is_none()
        };
        if peer
            .and_then(|peer| peer.beat.as_ref())
            .is_some_and(has_strayed)
        {
            self.ask(node);
        }
    }

    /// Sends a remote node its briefing, if it has asked for it or has another one.
    pub(crate) fn brief(&mut self, node: &NodeName, has_asked: bool) {
        let (facts, ms) = (&self.local.facts, self.local.facts.ms());
        let briefings = &mut self.c.briefings;
        let (version, disclosure) = briefings.disclosed.current(facts);
        let briefing = briefings.by_node.entry(node.clone()).or_default();
        let basis = (facts.state.applied, resources_on(facts, node), version);
        if briefing.basis != basis {
            let text =
                String::from_utf8(facts.state.briefing(node, &basis.1, disclosure).snapshot())
                    .unwrap_or_default();
            if text != briefing.text {
                (briefing.digest, briefing.again_ms) = (evaluate::digest_of_text(&text), 0);
            }
            (briefing.basis, briefing.text) = (basis, text);
        }
        let has_it = facts.statuses().published(node).briefing() == Some(&briefing.digest);
        if (has_asked || !has_it) && briefing.again_ms <= ms {
            briefing.again_ms = ms + facts.settings.order_resend_ms;
            let snapshot = briefing.text.clone();
            self.local.out.send(node, Message::State { snapshot });
        }
    }

    /// Gives a node that has joined by itself a connection. It waits until the node runs, because it would fail otherwise.
    fn connect_if_new(&mut self, node: &NodeName) {
        let facts = &self.local.facts;
        if is_unseen(&facts.state, node)
            && !facts.connected.contains_key(node)
            && self.once(node, "connection")
        {
            self.change_own(node, "resources", "create", &cib::remote::connection(node));
        }
    }

    /// Deletes the connection of a remote node that is about to be removed. A connection without a member would get that machine
    /// fenced. Returns whether it is gone, or why it cannot go.
    pub(in crate::lead) fn disconnect(&mut self, node: &NodeName) -> Result<bool, String> {
        if self.local.facts.connected.get(node) != Some(&None) {
            return Ok(true);
        }
        let names_it = |part: &cib::Element| match part.name() {
            "resource_ref" | "obj_ref" => part.id() == Some(node),
            _ => RESOURCE_NAMES
                .iter()
                .any(|name| part.attr(name) == Some(node)),
        };
        if self.local.facts.state.cib.descendants().any(names_it) {
            return Err(format!(
                "a constraint or a tag names the connection {node}: delete that first"
            ));
        }
        let connection = cib::Element::new("primitive").with_attr("id", node);
        self.change_own(node, "resources", "delete", &connection);
        Ok(false)
    }

    /// Whether a remote node is to be recorded as having left. It can then be switched off without being fenced.
    ///
    /// That waits for the end of the transition, in which the connection may only be moving, and for a member that may
    /// run the connection once it is admitted. A guest cannot wait, because the same transition may go on to stop its machine.
    fn is_to_be_let_go(&self, node: &NodeName) -> bool {
        let facts = &self.local.facts;
        let is_guest = facts.remotes().machine_of(node).is_some();
        let runs_any = || {
            facts
                .status_of(node)
                .is_some_and(|status| status.resources.running().next().is_some())
        };
        (is_guest || self.rests() && !self.c.somebody_comes(self.local))
            && self.c.queries.is_settled()
            && facts.state.members.get(node).is_some_and(|m| m.is_active())
            && !is_connected(facts.remotes(), node)
            && self.c.orders.numbers(|sent| sent.node == *node).is_empty()
            && match is_guest {
                true => self.runs_nothing_managed(node) && !runs_any(),
                false => self.has_finished(node),
            }
    }

    /// The guest nodes that run in a machine.
    pub(in crate::lead) fn guests_in<'s>(
        &'s self,
        machine: &'s str,
    ) -> impl Iterator<Item = &'s NodeName> {
        let all = self.local.facts.state.remotes().map(|(node, _)| node);
        all.filter(move |node| self.local.facts.remotes().machine_of(node) == Some(machine))
    }

    /// The guest that has to leave before its machine stops. Otherwise it would count as lost, and the machine's next boot would be
    /// ended to fence it. One with an erased history has to look first what it runs, because the scheduler does not probe there.
    /// So has a member that may run the guest's connection without a history: a plan made meanwhile would stop only the machine.
    pub(in crate::lead) fn leaving_guest_in<'s>(
        &'s self,
        machine: &'s str,
    ) -> Option<&'s NodeName> {
        let facts = &self.local.facts;
        let may_connect_unseen = |guest: &NodeName| {
            let mut hosts = facts.state.full_members().keys();
            hosts.any(|host| {
                facts.standing(host) == Standing::Online && facts.unseen().may_run(host, guest)
            })
        };
        let has_to_look = |guest: &NodeName| {
            facts.standing(guest) == Standing::Online
                && (facts.unseen().on(guest).next().is_some() || may_connect_unseen(guest))
        };
        self.guests_in(machine)
            .find(|guest| has_to_look(guest) || self.is_to_be_let_go(guest))
    }

    /// Whether a name is that of a member, or of a remote node that has yet to join.
    pub(in crate::lead) fn is_node(&self, name: &NodeName) -> bool {
        self.local.facts.state.members.contains_key(name)
            || self.local.facts.connected.contains_key(name)
    }

    /// Why a change is refused that connects a full member, makes a connected node a guest as well, or was read on a remote node.
    pub(in crate::lead) fn objection_to_connections(
        &self,
        before: &cib::Element,
        after: &cib::Element,
    ) -> Option<String> {
        let hidden =
            cib::remote::hidden_passwords(after).filter(|_| self.local.facts.state.remote_ids > 0);
        if let Some(id) =
            { hidden }.find(|id| cib::remote::hidden_passwords(before).all(|old| old != *id))
        {
            return Some(format!(
                "{id} would become the stars that a remote node reads in place of a password: take the configuration from a full member"
            ));
        }
        let known = cib::remote::connected(before);
        let all = cib::remote::connected(after).into_iter();
        all.filter(|(node, machine)| known.get(node) != Some(machine)).find_map(|(node, machine)| {
            if self.local.facts.state.full_members().contains_key(node) {
                return Some(format!("{node} is a full member, so it cannot be a remote or guest node: remove it from the cluster first"));
            }
            let resources = after.child("configuration")?.child("resources")?;
            let machine = machine.filter(|_| resources.find_id(node).is_some())?;
            Some(format!("{machine} cannot have the guest node {node}, because a resource has that name: delete that resource first"))
        })
    }

    /// Why a machine cannot join under this name as this kind of node.
    pub(in crate::lead) fn objection_to_kind(
        &self,
        node: &NodeName,
        is_remote: bool,
        is_witness: bool,
    ) -> Option<String> {
        let state = &self.local.facts.state;
        if let Some(text) = state.obstacle_to_remotes().filter(|_| is_remote) {
            return Some(text.to_owned());
        }
        if is_remote && is_witness {
            return Some(
                "a remote node cannot be a witness: create a token without --remote".to_owned(),
            );
        }
        let kind = if is_remote {
            "a full member"
        } else {
            "a remote node"
        };
        (state.members.contains_key(node) && state.is_remote(node) != is_remote).then(|| {
            format!("{node} is {kind}: first remove it with: systole cluster leave --node {node}")
        })
    }
}

/// The resources that may be running on a node.
fn resources_on(facts: &Facts, node: &NodeName) -> BTreeSet<String> {
    let histories = facts.status_of(node).map(|status| &status.resources);
    let pending = histories.into_iter().flat_map(|all| all.pending());
    let is_start = |entry: &cib::Element| entry.attr("operation") != Some("monitor");
    let coming = pending
        .filter(|(_, h)| history::pending(h).any(is_start))
        .map(|(id, _)| id.as_str());
    let running = histories.into_iter().flat_map(|all| all.running());
    let all = running.chain(coming).chain(facts.unseen().on(node));
    all.map(|id| scheduler::base_name(id).to_owned()).collect()
}

/// The concern about a remote node that runs, but that no resource connects.
pub(in crate::lead) fn unconnected(facts: &Facts, node: &NodeName) -> Option<Finding> {
    (facts.state.is_remote(node) && facts.is_present(node) && !facts.connected.contains_key(node)).then(|| {
        let what = format!("The remote node {node} has no connection, so nothing runs there");
        let next = format!("create a resource {node} with the agent ocf:pacemaker:remote, or remove the node: systole cluster leave --node {node}");
        finding("remote", node, SLOW_MS, what, next)
    })
}
