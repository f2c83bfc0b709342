//! Stalls, and the option that says how long they may last (safety.md, 31).

use crate::{
    actual_events::ActualEvent,
    admin::Step,
    character::{Course, Twist},
    clients::Purpose,
    days::option,
    rng::Rng,
    world::{Event, World},
};
use cib::options::cluster::STALL_TOLERANCE;
use protocol::request::Request;

/// The shortest and the longest tolerance that is set.
const TOLERANCES_MS: (u64, u64) = (1_500, 9_000);

fn tolerance(ms: u64) -> Request {
    option(STALL_TOLERANCE.name, &format!("{ms}ms"))
}

impl World<'_> {
    /// Plans changes of the tolerance amid the faults, so that some nodes do not hear of them.
    pub(crate) fn plan_tolerances(&mut self) {
        if !self.universe.follows_tolerance || self.universe.course == Course::Days {
            return;
        }
        let mut rng = Rng::new(!self.rng.clone().next());
        for change in 0..rng.range(1, 6) {
            let ms = rng.range(TOLERANCES_MS.0, TOLERANCES_MS.1);
            let at_ms = change.min(1) * rng.below(self.universe.faults_ms / 2);
            self.after(at_ms, Event::Tolerance { ms });
        }
    }

    /// Asks any node to change the tolerance.
    pub(crate) fn change_tolerance(&mut self, ms: u64) {
        self.ask(tolerance(ms), Purpose::Noise);
    }

    /// Lets the administrator choose a tolerance, if this universe is one of stalls. Returns it.
    pub(crate) fn choose_tolerance(&mut self) -> Option<u64> {
        (self.universe.twist == Twist::Stalls).then(|| {
            let ms = self.rng.range(TOLERANCES_MS.0, TOLERANCES_MS.1);
            self.steps
                .extend([Step::Ask(tolerance(ms)), Step::Wait(1_000)]);
            ms
        })
    }

    /// Lets some or all machines, or the network, stand still for at most this long.
    pub(crate) fn stall(&mut self, tolerance_ms: u64) {
        self.statistics.faults += 1;
        self.tell(ActualEvent::Stalls(true));
        let lasts_ms = match self.rng.chance(500) {
            true => tolerance_ms,
            false => self.rng.range(500, tolerance_ms),
        };
        let (count, first) = (self.universe.machines(), self.victim());
        let size = match self.rng.below(4) {
            0 => count,
            1 => 1 + self.rng.index(count),
            _ => 1,
        };
        for node in (first..first + size).map(|n| n % count) {
            match self.rng.chance(400) {
                true => self.pause(node, lasts_ms),
                false => self.isolate(node, lasts_ms),
            }
        }
    }
}
