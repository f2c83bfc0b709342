//! The administrator of a seed, who switches machines off and on and does chores in the middle of a storm.

use super::Chore;
use crate::world::World;

/// The longest pause between two pieces of work.
const PAUSE_MS: u64 = 8_000;

impl World<'_> {
    /// Works for at least this long.
    pub(crate) fn administer(&mut self, for_ms: u64) {
        let end_ms = self.now + for_ms;
        while self.now < end_ms && self.violation.is_none() {
            let node = self.rng.index(self.hosts.len());
            match self.rng.below(12) {
                0 | 1 if self.is_quorate(node) => {
                    self.stop_cluster(node);
                    self.unplug(node);
                }
                2 => self.unplug(node),
                0..6 => self.bring_up_some(),
                _ => self.do_random_admin_chore(&Chore::ALL),
            }
            let pause_ms = self.rng.below(PAUSE_MS);
            self.pass(pause_ms);
        }
    }

    pub(super) fn bring_up_some(&mut self) {
        for node in Vec::from_iter(self.members()) {
            if self.rng.chance(700) {
                self.bring_up(node);
            }
        }
    }

    /// Chooses the kind first, so that the kinds which fit only one machine get their turn.
    pub(super) fn do_random_admin_chore(&mut self, chores: &[Chore]) {
        let mut possible = self.possible_chores();
        possible.retain(|(chore, _)| chores.contains(chore));
        let mut kinds: Vec<Chore> = possible.iter().map(|(chore, _)| *chore).collect();
        kinds.dedup();
        let kind = self.rng.pick(&kinds).copied();
        possible.retain(|(chore, _)| Some(*chore) == kind);
        if let Some((chore, node)) = self.rng.pick(&possible).copied() {
            self.do_chore(chore, node);
            if self.rng.chance(500) {
                self.bring_up(node);
            }
        }
    }
}
