//! Commits what this node has learnt about the fence devices, so that every later coordinator knows it, too.

use crate::{entry::Entry, lead::Lead};
use cib::fencing::Kind;

impl Lead<'_> {
    /// Commits which members run sbd, for a coordinator that has never heard them.
    pub(in crate::lead) fn commit_sbd_daemons(&mut self) {
        if !self.local.facts.devices.any_is(Kind::Message) {
            return;
        }
        let ready = self
            .local
            .facts
            .state
            .members
            .keys()
            .filter(|node| self.is_ready(node));
        let news = ready
            .filter_map(|node| Some((node.clone(), self.local.facts.sbd().unlogged_sbd(node)?)));
        for (node, entry) in news.collect::<Vec<_>>() {
            if self.once(&node, "sbd") {
                self.propose(entry);
            }
        }
    }

    pub(in crate::lead) fn commit_lessons(&mut self) {
        let miswiring = self
            .local
            .wiring
            .unlogged_miswirings(&self.local.facts.for_wiring())
            .next()
            .cloned();
        if let Some(miswiring) = miswiring
            && self.once(&miswiring.target, "miswiring")
        {
            self.propose(Entry::Miswired(miswiring));
        }
        // A failover does not wait for this entry.
        let time = self
            .local
            .stopwatch
            .unlogged_fence_time(
                &self.local.facts.state.fence_times,
                &self.local.facts.devices,
            )
            .cloned();
        if let Some(time) = time.filter(|_| self.rests())
            && self.once(&time.target, "fence time")
        {
            self.propose(Entry::FenceTook(time));
        }
    }
}
