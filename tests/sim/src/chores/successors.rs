//! A reinstalled machine with `corosync.conf` and the shared key, which asks for its former place by itself (safety.md, 43).

use crate::{
    actual_events::ActualEvent,
    host::{Power, Standing},
    world::World,
};
use crmd_core::Successor;

/// The pause between two of its requests.
const ASKS_EVERY_MS: u64 = 1_000;
/// After this time, the administrator switches it off until the repairs.
const ASKS_FOR_MS: u64 = 30_000;

impl World<'_> {
    /// Empties the disk of a machine, boots it, and lets it ask. It starts its daemon once it has joined.
    pub(super) fn reimage(&mut self, node: usize) -> Option<()> {
        self.unplug(node);
        self.wipe(node);
        self.hosts[node].standing = Standing::Asking;
        let end_ms = self.now + ASKS_FOR_MS;
        while self.now < end_ms && self.violation.is_none() {
            self.bring_up(node);
            self.until(ASKS_EVERY_MS, |_| false);
            if self.ask_for_place(node).is_some() {
                self.bring_up(node);
                return Some(());
            }
        }
        self.hosts[node].standing = Standing::Wiped;
        self.unplug(node);
        None
    }

    /// Returns whether the rules promise that the others let a successor in without a takeover. They must have its log, and be a
    /// majority, or the other node of a pair that has not been outlived.
    pub(super) fn is_replaceable(&self, node: usize) -> bool {
        let is_pair = self.members().count() == 2;
        let are_fit = self.others(node).all(|host| {
            let state = host.log().state();
            let id = host.member.raft_id;
            let own = state
                .members
                .get(&host.name)
                .filter(|m| m.member.raft_id == id);
            let votes = host
                .log()
                .config()
                .1
                .voters
                .iter()
                .all(|set| set.contains(&id));
            // It judges by the entries that it knows to be committed.
            let is_applied = host.log().committed == host.log().last().1;
            own.is_some_and(|m| {
                m.admitted.is_some() && (!is_pair || m.is_active() && votes && is_applied)
            }) && host.standing == Standing::Member
                && !host.is_restored
        });
        are_fit && !self.universe.is_witness(node) && self.is_log_elsewhere(node)
    }

    fn ask_for_place(&mut self, node: usize) -> Option<()> {
        if self.hosts[node].power == Power::Off {
            return None;
        }
        let mut listed = Vec::from_iter(self.members().filter(|n| !self.universe.is_witness(*n)));
        let successor = Successor::new(self.hosts[node].name.clone(), true, listed.len() + 1);
        listed.retain(|n| self.hears(node, *n));
        let mut via = None;
        for member in listed {
            self.tell(ActualEvent::Lives(self.hosts[node].place()));
            self.guarded(member, "successor", |core, now| {
                if core.successor_asks(now, successor.clone()).is_ok() {
                    via.get_or_insert(member);
                }
            });
        }
        let (via, (key, [token, join])) = (via?, self.join_requests(node));
        self.call(via, token)?;
        let answer = self.call(via, join)?;
        self.finish_join(node, via, answer, key)
    }
}
