//! Passes statuses on between members that do not hear each other (safety.md, 4), while one of them is an end of a live
//! migration: source and target agree on it through their statuses.

use crate::{ids::NodeName, lead::Lead, message::Message};
use std::collections::BTreeSet;

impl Lead<'_> {
    /// Exchanges the statuses of such pairs, and again every `order_resend_ms`, because a message may be lost.
    pub(in crate::lead) fn relay(&mut self) {
        let members = self.local.facts.state.full_members();
        let ends = members.keys().filter(|n| self.local.facts.is_migrating(n));
        let pairs = ends.flat_map(|end| members.keys().map(move |other| (end, other)));
        let cut = pairs.filter(|(a, b)| self.misses(a, b) || self.misses(b, a));
        let both_ways = cut.flat_map(|(a, b)| [(a.clone(), b.clone()), (b.clone(), a.clone())]);
        let ways: BTreeSet<(NodeName, NodeName)> = both_ways.collect();
        if ways.is_empty() || !self.every("", "relay", self.local.facts.settings.order_resend_ms) {
            return;
        }
        for (node, to) in ways {
            if let Some(known) = self.local.facts.others.get(&node) {
                let status = known.to_status();
                self.local.out.send(&to, Message::StatusOf { node, status });
            }
        }
    }

    /// Whether a member that is up has reported that it does not hear another.
    fn misses(&self, node: &NodeName, other: &str) -> bool {
        self.local.facts.membership.is_up(node)
            && self
                .local
                .facts
                .statuses()
                .published(node)
                .unheard()
                .any(|n| n == other)
    }
}
