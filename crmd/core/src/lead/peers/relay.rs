//! Passes statuses on between members that do not hear each other (safety.md, 4). Their tools and agents would otherwise read an
//! old state, and the source and the target of a live migration agree on it through their statuses.

use crate::{lead::Lead, message::Message};
use protocol::ids::NodeName;
use std::collections::BTreeSet;

impl Lead<'_> {
    /// Exchanges the statuses of such pairs, and again every `order_resend_ms`, because a message may be lost.
    pub(in crate::lead) fn relay(&mut self) {
        let facts = &self.local.facts;
        let members = facts.state.full_members();
        let up = members.keys().filter(|n| facts.membership.is_up(n));
        let cut = up.flat_map(|node| {
            let unheard = facts.statuses().published(node).unheard();
            unheard.filter_map(move |other| Some((node, members.get_key_value(other)?.0)))
        });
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
}
