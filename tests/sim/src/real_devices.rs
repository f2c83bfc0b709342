//! Fence devices as they are in a machine room: wired to the wrong machine, slow, or dead for a while, and machines that take
//! minutes to boot.

use crate::{
    actual_events::ActualEvent,
    character::{Device, Twist},
    faults::Undo,
    host::Power,
    world::{Event, World},
};
use crmd_core::entry::Miswiring;
use std::collections::BTreeSet;

/// The time for a fencing in a universe with slow machines.
pub(crate) const SLOW_TIMEOUT_MS: u64 = 30_000;
/// A daemon that has run for this long has met the others.
const MET_MS: u64 = 2_000;

/// What the outlet of a node's device feeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outlet {
    /// This machine.
    Of(usize),
    /// A machine outside the cluster.
    Stranger,
    /// Nothing. The device reports it "off".
    Empty,
}

/// What is wrong with the devices.
#[derive(Clone, Debug, Default)]
pub(crate) struct Defects {
    /// A node, and what its device really controls. That is repaired with everything else.
    miswired: Option<(usize, Outlet)>,
    /// That node was running while nobody could hear it. No cluster can tell this from a fencing that has worked.
    pub(crate) is_beyond_help: bool,
    /// When a machine was last still booting after the repairs, or a device still hanging.
    pub(crate) repaired_ms: u64,
    /// Until when no device answers.
    dead_until_ms: u64,
    /// No device answers, even after the repairs.
    pub(crate) are_dead_for_good: bool,
    /// The machines that may write to the shared disk.
    pub(crate) keys: BTreeSet<usize>,
    /// The guests that have moved to a hypervisor which the status does not ask, each with its boot.
    moved: BTreeSet<(usize, u64)>,
}

impl World<'_> {
    /// Recables a node's device. Then a program keeps asking to fence that node, which may be deaf, or heard by one other only.
    pub(crate) fn miswire(&mut self) {
        let (node, count) = (self.victim(), self.universe.nodes);
        let mut other = || (node + 1 + self.rng.index(count - 1)) % count;
        let (fed, hearer) = (other(), other());
        let outlet = match self.rng.below(5) {
            0 => Outlet::Empty,
            1 | 2 => Outlet::Stranger,
            _ => Outlet::Of(fed),
        };
        self.note(Some(node), format_args!("its device controls {outlet:?}"));
        self.defects.miswired = Some((node, outlet));
        let lasts_ms = self.rng.range(20_000, 45_000);
        match self.rng.below(4) {
            0 => {}
            1 => self.deafen(node, lasts_ms),
            _ => {
                let others = (0..count).filter(|n| ![node, hearer].contains(n));
                let ways = others.flat_map(|n| [(n, node), (node, n)]).collect();
                self.note(
                    Some(node),
                    format_args!("only node {} hears it", hearer + 1),
                );
                self.cut_all(ways, lasts_ms);
            }
        }
        let first_ms = self.rng.range(300, 3_000);
        for times in 0..6 {
            self.after(first_ms + times * 7_500, Event::FenceWanted(node));
        }
    }

    /// A machine hangs or loses its power. Its device may be dead for a while, too.
    pub(crate) fn lose_slow_machine(&mut self) {
        let node = self.victim();
        if self.universe.device == Device::Sure && self.rng.chance(400) {
            self.defects.dead_until_ms = self.now + self.rng.range(5_000, 40_000);
        }
        if self.rng.chance(500) {
            return self.pause(node, 50_000);
        }
        self.power_off(node, "power loss");
        let off_ms = self.rng.range(1_000, 40_000);
        self.after(off_ms, Event::Undo(Undo::SwitchOn(node)));
    }

    /// Returns what the device of a node controls now.
    pub(crate) fn outlet_of(&self, node: usize) -> Outlet {
        match self.defects.miswired {
            Some((miswired, outlet)) if miswired == node && !self.healed => outlet,
            _ => Outlet::Of(node),
        }
    }

    /// Returns whether a device reports that this outlet is on.
    pub(crate) fn is_live(&self, outlet: Outlet) -> bool {
        match outlet {
            Outlet::Of(node) => self.hosts[node].power == Power::On || self.boots_slowly(node),
            Outlet::Stranger => true,
            Outlet::Empty => false,
        }
    }

    /// Returns the status that an agent gives a guest. One that stands still is being migrated, and is "off" until it boots again.
    pub(crate) fn is_listed_as_running(&mut self, node: usize) -> bool {
        let guest = (node, self.hosts[node].boots);
        if self.hosts[node].paused && self.defects.moved.insert(guest) {
            self.note(Some(node), format_args!("moves to another hypervisor"));
        }
        self.hosts[node].power == Power::On && !self.defects.moved.contains(&guest)
    }

    pub(crate) fn are_devices_dead(&self) -> bool {
        self.now < self.defects.dead_until_ms && !self.healed || self.defects.are_dead_for_good
    }

    pub(crate) fn fail_devices_for_good(&mut self) {
        self.defects.are_dead_for_good = true;
    }

    /// Returns how long a machine takes to boot, if that is minutes. The first boot is not waited for.
    pub(crate) fn slow_boot_ms(&mut self, node: usize) -> Option<u64> {
        let is_slow = self.universe.twist == Twist::SlowMachines && self.hosts[node].boots > 0;
        is_slow.then(|| self.rng.range(90_000, 210_000))
    }

    fn boots_slowly(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        self.universe.twist == Twist::SlowMachines && host.power == Power::Off && host.boot != 0
    }

    /// A device hits a machine. If that is booting, it has to begin anew.
    pub(crate) fn break_boot(&mut self, node: usize) {
        if self.boots_slowly(node) {
            self.tell(ActualEvent::ShotInVain(self.hosts[node].place()));
            self.hosts[node].boot = 0;
        }
    }

    /// The cluster says that a device does not control its node.
    pub(crate) fn blamed(&mut self, miswiring: &Miswiring) {
        let miswired = self.defects.miswired.map(|(node, _)| node);
        if matches!(self.universe.device, Device::Sure | Device::Agent)
            && self.index(&miswiring.target) != miswired
        {
            self.tell(ActualEvent::BlamedWrongly(miswiring.target.clone()));
        }
    }

    /// The regular look at devices and boots.
    pub(crate) fn look_at_devices(&mut self) {
        let dead_ms = self.defects.dead_until_ms;
        let may_hang = dead_ms > 0 && self.now < dead_ms + SLOW_TIMEOUT_MS;
        if self.healed && (may_hang || (0..self.universe.nodes).any(|n| self.boots_slowly(n))) {
            // The repairs are not over before.
            self.defects.repaired_ms = self.now;
            self.tell(ActualEvent::Healed);
        }
        if let Some((node, _)) = self.defects.miswired.filter(|_| !self.healed)
            && self.hosts[node].power == Power::On
            && !self.does_anybody_hear(node)
        {
            self.defects.is_beyond_help = true;
            self.watch_only(&["no-panic"]);
        }
    }

    fn does_anybody_hear(&self, node: usize) -> bool {
        let has_met = |n: usize| {
            let daemon = self.hosts[n].daemon.as_ref();
            daemon.is_some_and(|d| d.since_ms + MET_MS <= self.now)
        };
        let mut others = (0..self.universe.nodes).filter(|n| *n != node);
        has_met(node) && others.any(|n| has_met(n) && self.hears(n, node))
    }
}

#[cfg(test)]
mod tests {
    use crate::{Keep, Manner, Twist, Wish, run};

    #[test]
    fn a_guest_that_has_moved_is_not_replaced() {
        let manner = Manner {
            wish: Wish {
                twist: Some(Twist::Stalls),
                ..Wish::default()
            },
            keep: Keep::Tail(1_000_000),
            broken: None,
        };
        let has_moved = |seed: &u64| {
            let outcome = run(*seed, &scheduler::schedule_with_causes, &manner);
            assert_eq!(outcome.violation, None, "seed {seed}");
            let mut lines = outcome.tail.iter();
            lines.any(|line| line.contains("moves to another hypervisor"))
        };
        assert_eq!((1..60).filter(has_moved).take(2).count(), 2);
    }
}
