//! Works out what the log should say in advance of a race: which half is preferred, and how slow a device can be (safety.md, 19).

use crate::{
    entry::{Entry, Worth},
    member::{
        fencing::{delays::Delays, own_orders::AGAIN_MS},
        quorum::Quorum,
    },
    status::{HeldStatus, Statuses},
};
use protocol::ids::{NodeName, Stamp};
use std::{cmp::Reverse, collections::BTreeMap};

/// What this node knows for the next preference entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct Weighing {
    /// What each voter runs.
    worth: BTreeMap<NodeName, Worth>,
    /// The stamps of the statuses that this was calculated from.
    stamps: Vec<(NodeName, Option<Stamp>)>,
    /// The longest that a device has taken from the command to its confirmation.
    slowest_ms: u64,
}

impl Weighing {
    /// Notes how long a device has taken to fence a node.
    pub(crate) fn note_fence_time(&mut self, took_ms: u64) {
        self.slowest_ms = self.slowest_ms.max(took_ms);
    }

    /// The entry that states what the voters run and the slowest device, if the log does not say so yet. In a pair, the `delays` of
    /// the present devices choose the node, unless `priority-fencing-delay` is set.
    pub(crate) fn new_preference(
        &mut self,
        quorum: &Quorum<'_>,
        statuses: Statuses<'_>,
        delays: &Delays,
        has_priority_delay: bool,
    ) -> Option<Entry> {
        if quorum.raft.voters.len() != 1 || !quorum.raft.is_even() {
            return None;
        }
        self.weigh_voters(quorum, statuses);
        let all = &self.worth;
        let best = all
            .iter()
            .max_by_key(|(n, worth)| (**worth, Reverse(quorum.roster.raft_id_of(n))));
        let delayed = match Vec::from_iter(all.keys()).as_slice() {
            [one, other] if !has_priority_delay => delays.head_start(one, other),
            _ => None,
        };
        let node = delayed.map_or(best?.0, |(node, _)| node).clone();
        // Of two voters, it only matters which one runs more.
        let worth = Some(all)
            .filter(|all| all.len() > 2)
            .cloned()
            .unwrap_or_default();
        let known = quorum.log.preferred.as_ref();
        let known_ms = known.map_or(0, |p| p.slowest_ms);
        // Ignore small differences.
        let is_slower = self.slowest_ms > known_ms + known_ms / 4 + AGAIN_MS;
        let times = &quorum.log.fence_times;
        let changes = is_slower
            || !times.are_agreed()
            || *delays != quorum.log.delays
            || known.is_none_or(|p| p.node != node || p.worth != worth);
        changes.then_some(Entry::Preferred {
            node,
            slowest_ms: self.slowest_ms.max(known_ms).max(times.slowest_ms()),
            worth,
        })
    }

    /// Recalculates only when a voter's status has changed, because this is called for every input, and there may be thousands of
    /// resources.
    fn weigh_voters(&mut self, quorum: &Quorum<'_>, statuses: Statuses<'_>) {
        let voters = quorum.voter_names();
        let stamp = |n: &NodeName| (n.clone(), statuses.of(n).map(|k| k.stamp.clone()));
        let stamps: Vec<_> = voters.iter().map(stamp).collect();
        if stamps != self.stamps {
            let worth = voters
                .iter()
                .map(|n| (n.clone(), statuses.of(n).map(worth_of).unwrap_or_default()));
            self.worth = worth.collect();
            self.stamps = stamps;
        }
    }
}

fn worth_of(known: &HeldStatus) -> Worth {
    let histories = known.resources.values();
    let services = histories.filter(|h| h.attr("class") != Some("stonith"));

    Worth {
        priority: known.published().importance(),
        resources: services
            .filter(|h| scheduler::history::is_running(h))
            .count(),
    }
}
