//! An administrator's work on the members, for scripts and seeds alike: joins, removals, reinstallations, new keys and restored
//! disks.
//!
//! The cluster may refuse a chore, and a fault may interrupt it. What the cluster has acknowledged must hold in the end.

mod at_random;
mod disks;
mod keys;
mod members;
mod successors;
mod takeover;
mod without_fencing;

pub(crate) use disks::Image;

use crate::{
    clients::Purpose,
    host::{Lost, Power, Standing},
    world::World,
};
use protocol::request::{Request, Response};

/// The time after which a shutdown no longer waits for the daemon.
const STOPS_MS: u64 = 60_000;

/// A piece of work on one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Chore {
    /// A machine that is no member joins with an empty disk.
    Join,
    /// A member is removed, and is not told.
    Remove,
    /// A running member gets the consent to leave for good, and begins to leave.
    Depart,
    /// A member gets an empty disk, and joins under its old name.
    Reinstall,
    /// A member boots with an empty disk, and asks for its former place by itself.
    Reimage,
    /// A member gets a new key.
    Renew,
    /// The cluster's files on a machine are copied.
    Snapshot,
    /// That copy is put back.
    Rollback,
    /// A member takes over from those that are off.
    Takeover,
    /// A person tries to use a node that a takeover has removed.
    Meddle,
}

impl Chore {
    pub(crate) const ALL: [Self; 10] = [
        Self::Join,
        Self::Remove,
        Self::Depart,
        Self::Reinstall,
        Self::Reimage,
        Self::Renew,
        Self::Snapshot,
        Self::Rollback,
        Self::Takeover,
        Self::Meddle,
    ];

    /// Returns its word in a script.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Remove => "remove",
            Self::Depart => "depart",
            Self::Reinstall => "reinstall",
            Self::Reimage => "reimage",
            Self::Renew => "renew",
            Self::Snapshot => "snapshot",
            Self::Rollback => "rollback",
            Self::Takeover => "takeover",
            Self::Meddle => "meddle",
        }
    }
}

impl World<'_> {
    /// Does a chore while time passes. Returns whether it was completed.
    pub(crate) fn do_chore(&mut self, chore: Chore, node: usize) -> bool {
        self.note(Some(node), format_args!("CHORE {chore:?} begins"));
        let done = match chore {
            Chore::Join | Chore::Reinstall => self.install(node),
            Chore::Reimage => self.reimage(node),
            Chore::Remove => self.remove(node),
            Chore::Depart => self.depart(node),
            Chore::Renew => self.renew_key(node),
            Chore::Snapshot => {
                self.take_image(node);
                Some(())
            }
            Chore::Rollback => self.roll_back(node),
            Chore::Takeover => self.take_over(node),
            Chore::Meddle => self.meddle_on(node),
        };
        let end = done.map_or("has failed", |()| "is done");
        self.note(Some(node), format_args!("CHORE {chore:?} {end}"));
        *self.statistics.chores.entry(chore.verb()).or_default() += u64::from(done.is_some());
        done.is_some()
    }

    /// Returns the chores that make sense now, each with its machine.
    pub(crate) fn possible_chores(&self) -> Vec<(Chore, usize)> {
        let takes_changes = self.quorate().is_some();
        // With two disks gone, the rules may leave only a takeover.
        let is_one_wiped = self.hosts.iter().any(|h| h.standing == Standing::Wiped);
        let is_possible = |&(chore, node): &(Chore, usize)| {
            let host = &self.hosts[node];
            match chore {
                Chore::Join => takes_changes && !host.is_member(),
                _ if host.standing != Standing::Member => false,
                Chore::Reinstall | Chore::Reimage | Chore::Remove if is_one_wiped => false,
                Chore::Reinstall | Chore::Reimage if !self.is_data_elsewhere(node) => false,
                Chore::Rollback if is_one_wiped => false,
                Chore::Reimage => self.is_replaceable(node),
                Chore::Remove => takes_changes && self.is_dispensable(node),
                Chore::Reinstall => takes_changes && self.may_lose_disk(node),
                // It is only the first step of a removal, so a script has to complete it.
                Chore::Depart => false,
                // Removed nodes must reach the survivor when they boot, which a storm does not ensure.
                Chore::Takeover | Chore::Meddle => false,
                Chore::Renew => self.is_quorate(node),
                Chore::Snapshot => self.hosts.iter().all(|h| h.image.is_none()),
                Chore::Rollback => self.is_rollback_covered(node),
            }
        };
        let on_each = |chore| (0..self.hosts.len()).map(move |node| (chore, node));
        let all = Chore::ALL.into_iter().flat_map(on_each);
        all.filter(is_possible).collect()
    }

    /// Returns the machines that the administrator takes for members.
    pub(crate) fn members(&self) -> impl Iterator<Item = usize> + Clone {
        (0..self.hosts.len()).filter(|n| self.hosts[*n].is_member())
    }

    /// Returns a member that takes changes.
    pub(crate) fn quorate(&self) -> Option<usize> {
        self.members().find(|node| self.is_quorate(*node))
    }

    fn is_quorate(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let daemon = host.daemon.as_ref();
        daemon.is_some_and(|d| d.core.view(host.now(self.now)).quorate)
    }

    /// Sends a request, and waits for the answer. Returns it unless it is a refusal.
    pub(crate) fn call(&mut self, node: usize, request: Request) -> Option<Response> {
        self.answer = None;
        self.ask_at(node, request, Purpose::Call);
        while self.is_asking(node, Purpose::Call) && self.tick() {}
        let answer = self.answer.clone();
        answer.filter(|answer| !matches!(answer, Response::Refused(_)))
    }

    /// Waits at most this long for a condition. Returns `None` if it does not come true.
    fn until(&mut self, limit_ms: u64, holds: impl Fn(&Self) -> bool) -> Option<()> {
        let end_ms = self.now + limit_ms;
        while !holds(self) && self.now < end_ms && self.tick() {}
        holds(self).then_some(())
    }

    /// Stops the cluster on a machine.
    pub(crate) fn stop_cluster(&mut self, node: usize) {
        self.hosts[node].away = true;
        self.ask_to_leave(node);
        self.until(STOPS_MS, |world| world.hosts[node].daemon.is_none());
    }

    /// Switches a machine off, so that no fence device can switch it on.
    pub(crate) fn unplug(&mut self, node: usize) {
        self.hosts[node].lost = Some(Lost::Dead);
        self.power_off(node, "unplugged");
    }

    /// Boots a machine, or starts the cluster on it again.
    pub(crate) fn bring_up(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        (host.lost, host.away) = (None, false);
        match host.power {
            Power::On => self.start_soon(node, 500),
            Power::Off => self.switch_on(node),
        }
    }
}
