//! Which members have answered the coordinator, and which are still being asked (safety.md, 8).

use crate::{
    invariant::{Checked, ensure},
    member::Facts,
    message::PeerIdentity,
};
use protocol::{ids::NodeName, standing::Standing};
use std::collections::BTreeMap;

/// The queries of one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queries {
    /// Members that have answered in this term, with the identity they had then.
    answered: BTreeMap<NodeName, PeerIdentity>,
    /// When to query each member next.
    ask_ms: BTreeMap<NodeName, u64>,
    /// Since when each member owes an answer.
    asked_since_ms: BTreeMap<NodeName, u64>,
    /// Number of the next order when the member was queried: an answer to an earlier query is out of date.
    asked_from: BTreeMap<NodeName, u64>,
    /// Every member has answered, is proven down or has left.
    settled: bool,
}

impl Queries {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let is_asked = |node| self.ask_ms.contains_key(node);
        let holds = !self.answered.keys().any(is_asked);
        ensure(holds, "a member that is being asked has not answered")?;
        let holds = self.asked_since_ms.keys().all(is_asked);
        ensure(holds, "a member that owes an answer is asked again")
    }

    /// Every peer is queried first.
    pub(in crate::lead) fn new(facts: &Facts) -> Self {
        let peers = facts.membership.peers();
        let ask_ms: BTreeMap<_, _> = peers.map(|(n, _)| (n.clone(), facts.ms())).collect();
        Self {
            asked_since_ms: ask_ms.clone(),
            ask_ms,
            ..Self::default()
        }
    }

    /// Schedules a query, which makes the orders before `next_order` void.
    pub(in crate::lead) fn ask(&mut self, now_ms: u64, node: &NodeName, next_order: u64) {
        self.answered.remove(node);
        self.asked_from.insert(node.clone(), next_order);
        self.ask_at(node, now_ms);
        self.asked_since_ms.entry(node.clone()).or_insert(now_ms);
    }

    pub(in crate::lead) fn ask_at(&mut self, node: &NodeName, at_ms: u64) {
        self.ask_ms.insert(node.clone(), at_ms);
    }

    /// Returns the members to query now, and schedules the repetitions.
    pub(in crate::lead) fn take_due(&mut self, facts: &Facts) -> Vec<NodeName> {
        let mut due = Vec::new();
        for (name, at_ms) in &mut self.ask_ms {
            if *at_ms <= facts.ms() && facts.membership.may_answer(name) {
                *at_ms = facts.ms() + facts.settings.order_resend_ms;
                due.push(name.clone());
            }
        }
        due
    }

    /// When the next query is due.
    pub(in crate::lead) fn deadline(&self, facts: &Facts) -> Option<u64> {
        let asks = self.ask_ms.iter();
        let asks = asks.filter(|(n, _)| facts.membership.may_answer(n));
        asks.map(|(_, ms)| *ms).min()
    }

    /// The members that are up and owe an answer, with the time by which they must give it.
    pub(in crate::lead) fn owing(&self, facts: &Facts) -> impl Iterator<Item = (&NodeName, u64)> {
        let owing = self.asked_since_ms.iter();
        let owing = owing.filter(|(n, _)| facts.membership.is_up(n));
        owing.map(|(n, ms)| (n, ms + facts.timeouts().answer_timeout_ms()))
    }

    /// Whether an answer belongs to an earlier query than the last one.
    pub(in crate::lead) fn is_outdated(&self, node: &NodeName, void_below: Option<u64>) -> bool {
        void_below.is_some_and(|n| Some(&n) < self.asked_from.get(node))
    }

    /// Takes an answer. Returns whether it is the first of this daemon since it was queried.
    pub(in crate::lead) fn note_answer(&mut self, node: &NodeName, daemon: PeerIdentity) -> bool {
        let is_news = self.answered.get(node) != Some(&daemon);
        self.forget(node);
        self.answered.insert(node.clone(), daemon);
        is_news
    }

    /// Forgets the answer of a member, and that it owes one.
    pub(in crate::lead) fn forget(&mut self, node: &NodeName) {
        self.answered.remove(node);
        self.ask_ms.remove(node);
        self.asked_since_ms.remove(node);
    }

    pub(in crate::lead) fn settle(&mut self) {
        self.settled = true;
    }

    /// Whether there was a moment in this term when every member had answered, was proven down or had left.
    pub(in crate::lead) fn is_settled(&self) -> bool {
        self.settled
    }

    /// Whether a node may be given orders: it has answered in this term, in its current life and incarnation.
    pub(in crate::lead) fn is_ready(&self, facts: &Facts, node: &NodeName) -> bool {
        if node == facts.me() {
            return true;
        }
        let known = facts.membership.peer(node);
        let known = known.and_then(|p| p.identity.as_ref());
        facts.membership.is_up(node) && known.is_some() && self.answered.get(node) == known
    }

    /// Active members that have not answered and are not known to be harmless.
    pub(in crate::lead) fn unanswered(&self, facts: &Facts) -> Vec<NodeName> {
        let active = facts.state.members.iter().filter(|(_, m)| m.is_active());
        let open = active.filter(|(name, _)| {
            !self.is_ready(facts, name) && facts.standing(name) != Standing::Offline
        });
        let open = open.filter(|(name, _)| !facts.is_written_off(name));
        open.map(|(name, _)| name.clone()).collect()
    }
}
