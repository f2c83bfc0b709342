//! This node as a remote node: it has no log, and takes its briefing from the coordinator (safety.md, 44).

use super::Node;
use crate::{
    attributes::Attribute, command::Severity, evaluate,
    member::view_change::split_brain::claims_lead, message::Message,
};
use protocol::{ids::NodeName, member::Member};
use std::collections::BTreeSet;

impl Node {
    /// Whether this is a remote node.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.local.facts.identity.is_remote()
    }

    /// The names and values of the parameters that this node's agents still need, whatever the configuration says by now.
    #[must_use]
    pub fn parameters_in_use(&self) -> BTreeSet<(String, String)> {
        let actions = self.local.facts.executor.actions_in_use();
        actions.flat_map(|it| it.parameters.clone()).collect()
    }

    /// Makes a remote node exchange heartbeats with a full member, unless its briefing names that already. The shell calls this
    /// for the members in its settings, because a node that nobody hears gets no briefing.
    pub fn meet(&mut self, member: &Member) {
        let (is_remote, state) = (self.is_remote(), &mut self.local.facts.state);
        let known = state
            .members
            .get(&member.node)
            .map(|known| known.member.raft_id);
        if is_remote && known < Some(member.raft_id) && !cib::remote::is_id(member.raft_id) {
            state.introduce(member);
            self.members_changed();
            self.local.peers_changed();
            self.due_ms = None;
        }
    }

    /// The member that coordinates by its own word, in the latest term.
    fn claimant(&self) -> Option<(&NodeName, u64)> {
        let peers = self.local.facts.membership.peers();
        let heard = peers.filter(|(node, _)| self.local.facts.is_present(node));
        let beats = heard.filter_map(|(node, peer)| Some((node, peer.beat.as_ref()?)));
        let claims = beats.filter(|(node, beat)| claims_lead(node, beat));
        claims
            .map(|(node, beat)| (node, beat.term))
            .max_by_key(|(_, term)| *term)
    }

    /// Follows a coordinator whose generation has prevailed, although the terms of the one that has given way were higher.
    pub(super) fn follow_generation(&mut self, from: &NodeName, term: u64) {
        if term < self.local.facts.executor.term() && self.claimant() == Some((from, term)) {
            let (facts, out) = (&mut self.local.facts, &mut self.local.out);
            facts.executor.enter_generation(term, out);
        }
    }

    /// Asks for the briefing while this node gets no lease. The reason may be in it: that this life counts as ended.
    pub(super) fn ask_for_briefing(&mut self) {
        let (facts, ms) = (&self.local.facts, self.local.facts.ms());
        if facts.has_lease() || ms < self.next_pull_ms {
            return;
        }
        if let Some(node) = self.claimant().map(|(node, _)| node.clone()) {
            self.next_pull_ms = ms + facts.settings.failure_timeout_ms;
            self.local.out.send(&node, Message::StatePull);
        }
    }

    /// Installs a briefing. One that arrives out of order is replaced when the coordinator sees its digest.
    pub(super) fn briefed(&mut self, from: &NodeName, briefing: &str) {
        let is_believed = self.local.facts.coordinator() == Some(from)
            || self.claimant().is_some_and(|(node, _)| node == from);
        let digest = evaluate::digest_of_text(briefing);
        let published = self.local.facts.own.status().published();
        if !is_believed || self.local.facts.is_briefed && published.briefing() == Some(&digest) {
            return;
        }
        match self.install_snapshot(briefing.as_bytes()) {
            Ok(()) => {
                self.local.facts.is_briefed = true;
                self.members_changed();
                self.local.publish(Attribute::Briefing(digest));
            }
            Err(error) => self.local.out.log(
                Severity::Error,
                format!("cannot read the briefing from {from}: {error}"),
            ),
        }
    }

    /// Makes the shell call the members anew.
    fn members_changed(&mut self) {
        self.local.greetings.note_change();
    }
}
