//! Queries the members: each is asked what it is doing before it gets an order (safety.md, 4 and 8).

use crate::{
    broken::{self, Breakage},
    command::Severity,
    lead::Lead,
    message::{Message, NodeStatus, PeerIdentity},
    status::StatusUpdate,
};
use protocol::ids::{NodeName, Term};

impl Lead<'_> {
    pub(in crate::lead) fn ask_due(&mut self) {
        let ms = self.local.facts.ms();
        let (term, next_order) = (self.term, self.c.orders.next_number());
        for name in self.c.queries.take_due(&self.local.facts) {
            let content = self.local.facts.beat_content();
            let (facts, out) = (&mut self.local.facts, &mut self.local.out);
            facts.membership.beat_to(ms, &name, &content, out);
            self.local
                .out
                .send(&name, Message::Ask { term, next_order });
        }
    }

    /// Schedules a query of a member before it gets another order. Earlier orders that it has not started become void:
    /// this node has forgotten them and may decide otherwise.
    pub(crate) fn ask(&mut self, node: &NodeName) {
        let ms = self.local.facts.ms();
        self.c.queries.ask(ms, node, self.c.orders.next_number());
    }

    /// Queries a node that has just appeared; earlier unanswered queries do not count against it.
    pub(in crate::lead) fn ask_newcomer(&mut self, node: &NodeName) {
        self.c.queries.forget(node);
        self.ask(node);
    }

    /// A member that is heard but does not answer is asked repeatedly, and counts as lost after a while: it must not
    /// block all decisions for ever (safety.md, 4).
    pub(in crate::lead) fn unanswering(&mut self) {
        let ms = self.local.facts.ms();
        let limit_ms = self.local.facts.timeouts().answer_timeout_ms();
        if broken::is(Breakage::WaitForAnswersForEver) {
            return;
        }
        let late = self
            .c
            .queries
            .owing(&self.local.facts)
            .filter(|(_, by_ms)| *by_ms <= ms);
        let late: Vec<NodeName> = late.map(|(n, _)| n.clone()).collect();
        for name in late {
            self.log(
                Severity::Error,
                format!(
                    "{name} sends heartbeats but has not answered for {limit_ms} ms: treating it as lost; look for a \
                     firewall or a broken network path from here to {name}"
                ),
            );
            let event = self.local.facts.membership.unanswering(ms, &name);
            if let Some(event) = event {
                self.member_event(&event);
            }
            // Only an answer brings it back.
            self.c
                .queries
                .ask_at(&name, ms + self.local.facts.settings.failure_timeout_ms);
        }
    }

    pub(in crate::lead) fn answered(&mut self, from: &NodeName, term: Term, status: &NodeStatus) {
        if self.term != term {
            return;
        }
        let member = self.local.facts.state.members.get(from);
        if member.is_some_and(|m| status.stamp.life.number <= m.ended) {
            return;
        }
        // A boot that is not counted higher does not prove that the admitted life is over, so the node is fenced (safety.md, 17).
        let admitted = member.and_then(|m| m.admitted.as_ref().filter(|_| m.is_active()));
        let life = &status.stamp.life;
        if admitted.is_some_and(|old| old != life && old.number >= life.number) {
            let text = format!(
                "the boot counter of {from} has gone back: its answers do not count until it has been fenced"
            );
            return self.c.admissions.warn_once(from, text, &mut self.local.out);
        }
        let identity = PeerIdentity {
            life: status.stamp.life.clone(),
            incarnation: status.stamp.incarnation,
        };
        if self
            .local
            .facts
            .identity_of(from)
            .is_some_and(|now| now != identity)
        {
            // The answer is from an earlier run of its daemon; the current one was asked too.
            return;
        }
        let is_early = self.c.queries.is_outdated(from, status.void_below);
        if is_early && !broken::is(Breakage::DecideWithoutAnswer) {
            // It answers an earlier query, and may have accepted an order since.
            return;
        }
        if let StatusUpdate::Changed(changes) = self.local.take_status(from, status) {
            self.local.status_changed(from, &changes, true);
            self.status_changed(from, &changes, true);
        }
        self.local.facts.membership.has_answered(from);
        self.c.doubts.forget(from);
        if self.c.queries.note_answer(from, identity) {
            self.node_changed(from, "has answered");
        }
        let content = self.local.facts.beat_content();
        let (facts, out) = (&mut self.local.facts, &mut self.local.out);
        facts
            .membership
            .beat_to(facts.now.mono_ms, from, &content, out);
    }

    /// Whether a node may be given orders: it has answered in this term, in its current life and incarnation.
    pub(in crate::lead) fn is_ready(&self, node: &NodeName) -> bool {
        self.c.queries.is_ready(&self.local.facts, node)
    }
}
