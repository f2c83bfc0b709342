//! Copies, restores and wipes the cluster's files on a machine, and knows what may be lost by that.
//!
//! A change may be gone only if no other member's disk has it. A wipe empties the databases too; a rollback leaves them as they are.

use crate::{
    actual_events::ActualEvent,
    certificates::Credentials,
    clients::values,
    host::{Host, Standing},
    raft::Store,
    world::World,
};
use crmd_core::{
    generation::{self, is_foreign},
    state::Replicated,
};
use protocol::{ids::Life, sides::Memory};
use std::{collections::BTreeSet, sync::Arc};

/// The cluster's files on a machine at one moment.
#[derive(Debug)]
pub(crate) struct Image {
    pub store: Store,
    pub life: Life,
    carried: Option<String>,
    sides: Memory,
    credentials: Credentials,
}

impl World<'_> {
    pub(super) fn take_image(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.image = Some(Arc::new(Image {
            store: host.log().clone(),
            life: host.life.clone(),
            carried: host.carried.clone(),
            sides: host.sides.clone(),
            credentials: host.credentials.clone(),
        }));
    }

    /// Switches a machine off, and puts its image back.
    pub(super) fn roll_back(&mut self, node: usize) -> Option<()> {
        let image = self.hosts[node].image.take()?;
        self.unplug(node);
        self.give_up_disk(node);
        let host = &mut self.hosts[node];
        (host.store, host.life) = (image.store.clone(), image.life.clone());
        (host.carried, host.credentials) = (image.carried.clone(), image.credentials.clone());
        (host.sides, host.is_restored) = (image.sides.clone(), true);
        Some(())
    }

    /// Empties the disk of a machine that is off. The new installation has another id of its machine.
    pub(super) fn wipe(&mut self, node: usize) {
        if self.hosts[node].is_member() {
            self.give_up_disk(node);
        }
        self.give_up_writes(node);
        let host = &mut self.hosts[node];
        host.replicas.clear();
        host.change_machine();
        (host.store, host.life) = (Store::default(), Life::default());
        (host.carried, host.image, host.is_restored) = (None, None, false);
        (host.sides, host.is_taken_over) = (Memory::default(), false);
        host.standing = Standing::Wiped;
    }

    /// Returns whether the safety rules cover a rollback of this machine, whatever fails afterwards. They do not if it could then
    /// make a majority with members that lack what it forgets (safety.md, 17), or as the only voter hear only such members (34).
    pub(super) fn is_rollback_covered(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let Some(image) = &host.image else {
            return false;
        };
        let best = self.others(node).map(|h| h.log().last()).max();
        let surviving = host.log().last().min(best.unwrap_or_default());
        let is_behind =
            |h: &&Host| h.name != host.name && h.has_identity() && h.log().last() < surviving;
        let behind = self.hosts.iter().filter(is_behind).count();
        // Each of these logs counts a majority by its own voters, which may be fewer than the members.
        let old_logs = self
            .hosts
            .iter()
            .filter(is_behind)
            .map(Host::log)
            .chain([&image.store]);
        let voters = old_logs
            .flat_map(|log| Vec::from_iter(log.config().1.voters.iter().map(BTreeSet::len)));
        let fewest = voters.fold(self.members().count(), usize::min);
        let votes_alone = image
            .store
            .config()
            .1
            .is_quorum(|id| id == host.member.raft_id);
        let is_outvoted = !votes_alone && 2 * (behind + 1) <= fewest;
        image.store.last() != host.log().last()
            && self.others(node).all(|h| !h.is_restored)
            && (behind == 0 || is_outvoted)
            && self.may_lose_disk(node)
    }

    /// Returns whether another member knows the members, their keys and the tickets as well as this one does. The administrator
    /// does not destroy the only record of those.
    pub(super) fn may_lose_disk(&self, node: usize) -> bool {
        let vital = |state: Replicated| {
            let ticket = state.cib.descendants().find(|e| e.name() == "ticket_state");
            let granted = ticket.and_then(|t| t.attr("granted")).map(str::to_owned);
            (granted, state.keys)
        };
        self.is_log_elsewhere(node) || {
            let own = vital(self.hosts[node].log().state());
            self.others(node).any(|h| vital(h.log().state()) == own)
        }
    }

    /// Tells the checkers what only this machine's log has: values of the clients, and the note that its copies are ahead.
    pub(super) fn give_up_disk(&mut self, node: usize) {
        self.hosts[node].has_lost_records = true;
        if self.is_log_elsewhere(node) {
            return;
        }
        let own = self.hosts[node].log();
        let newest = self.others(node).map(Host::log);
        let newest = newest.max_by_key(|log| (!is_foreign(log.last().0, own.last().0), log.last()));
        let values_in = |log: &Store| BTreeSet::from_iter(values(&log.state().cib));
        let differing = &values_in(own) ^ &newest.map(values_in).unwrap_or_default();
        let keys = differing.into_iter().map(|(key, _)| key).collect();
        for generation in 0..=generation::of(own.last().0) {
            let ends = self.others(node).map(|h| h.log().last());
            let ends = ends.filter(|(term, _)| generation::of(*term) == generation);
            let after = ends.max().unwrap_or_default();
            self.tell(ActualEvent::Destroyed { generation, after });
        }
        self.tell(ActualEvent::SetAside(keys));
        self.give_up_writes(node);
    }

    /// Tells the checkers that the writes which only this machine has may be gone.
    fn give_up_writes(&mut self, node: usize) {
        for (resource, _) in self.databases() {
            let kept = self.writes_beside(node, &resource);
            self.tell(ActualEvent::Forfeited { resource, kept });
        }
    }

    /// Returns whether other members have every write in the databases of this machine.
    pub(super) fn is_data_elsewhere(&self, node: usize) -> bool {
        let mut copies = self.hosts[node].replicas.iter();
        copies.all(|(id, copy)| copy.writes.is_subset(&self.writes_beside(node, id)))
    }

    /// Returns the writes to a database that other members have.
    fn writes_beside(&self, node: usize, resource: &str) -> BTreeSet<u64> {
        let copies = self.others(node).filter_map(|h| h.replicas.get(resource));
        copies.flat_map(|c| c.writes.iter().copied()).collect()
    }

    /// Returns whether another member has everything that may be committed in this machine's log.
    pub(super) fn is_log_elsewhere(&self, node: usize) -> bool {
        let own = self.hosts[node].log().last();
        let mut ends = self.others(node).map(|h| h.log().last());
        self.hosts[node].carried.is_none()
            && ends.any(|end| end >= own && !is_foreign(own.0, end.0))
    }

    /// Returns the other members.
    pub(super) fn others(&self, node: usize) -> impl Iterator<Item = &Host> {
        let others = self.members().filter(move |n| *n != node);
        others.map(|n| &self.hosts[n])
    }
}
