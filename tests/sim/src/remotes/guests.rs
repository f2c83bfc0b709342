//! A guest has power while its machine is active on some node, and keeps its life through a live migration.

use crate::{actual_events::ActualEvent, host::Host, world::World};

/// The shortest and the longest time for which a migration pauses a guest.
const MIGRATION_PAUSE_MS: (u64, u64) = (30, 400);

impl Host {
    /// Returns the resource that a guest runs in.
    pub(super) fn machine(&self) -> Option<&str> {
        self.remote.as_ref()?.machine.as_deref()
    }

    /// Returns whether it is a guest node.
    pub(crate) fn is_guest(&self) -> bool {
        self.machine().is_some()
    }

    /// Returns whether it is a guest that cannot boot, because its machine is not active.
    pub(crate) fn lacks_machine(&self) -> bool {
        self.is_guest() && self.remote.as_ref().is_some_and(|r| !r.is_carried)
    }
}

impl World<'_> {
    /// Returns the node on which the machine of a guest is active.
    pub(super) fn host_of(&self, guest: usize) -> Option<usize> {
        let machine = self.hosts[guest].machine()?;
        let mut hosts = self.hosts.iter();
        hosts.position(|h| h.active.keys().any(|(resource, _)| resource == machine))
    }

    /// Returns whether a guest runs in this resource.
    pub(crate) fn is_machine(&self, resource: &str) -> bool {
        self.remotes()
            .any(|n| self.hosts[n].machine() == Some(resource))
    }

    /// Returns the guests that run on a node.
    pub(crate) fn guests_on(&self, node: usize) -> Vec<usize> {
        let guests = self.remotes();
        guests
            .filter(|guest| self.host_of(*guest) == Some(node))
            .collect()
    }

    /// Boots the guests whose machines have become active, and switches those off whose machines are gone.
    pub(crate) fn follow_machines(&mut self) {
        for guest in self.remotes() {
            let is_carried = self.host_of(guest).is_some();
            let remote = self.hosts[guest].remote.as_mut();
            if let Some(remote) = remote.filter(|r| r.is_carried != is_carried) {
                remote.is_carried = is_carried;
                match is_carried {
                    true => self.boot_soon(guest),
                    false => self.power_off(guest, "its machine is gone"),
                }
            }
        }
    }

    /// Notes that the guests on a node lose their power with it. That is a failure for them, even if the node has left in order.
    pub(crate) fn lose_guests(&mut self, node: usize) {
        for guest in self.guests_on(node) {
            let host = &mut self.hosts[guest];
            if let Some(remote) = &mut host.remote {
                remote.lost_with_host = Some(host.life.number);
            }
        }
    }

    /// Tells the checkers in which machine a guest has booted.
    pub(crate) fn tell_machine(&mut self, node: usize) {
        if let Some(machine) = self.hosts[node].machine().map(str::to_owned) {
            let place = self.hosts[node].place();
            self.tell(ActualEvent::Inside { place, machine });
        }
    }

    /// Lets the guest in a resource that has just migrated stand still for a moment.
    pub(crate) fn pause_migrated(&mut self, resource: &str) {
        let guest = self
            .remotes()
            .find(|n| self.hosts[*n].machine() == Some(resource));
        if let Some(guest) = guest.filter(|n| !self.hosts[*n].paused) {
            *self
                .statistics
                .remotes
                .entry("guests migrated")
                .or_default() += 1;
            let lasts_ms = self.rng.range(MIGRATION_PAUSE_MS.0, MIGRATION_PAUSE_MS.1);
            self.pause(guest, lasts_ms);
        }
    }
}
