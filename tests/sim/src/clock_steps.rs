//! Wall clocks that are set, forwards and backwards, on one machine or on all. The checkers allow only for a shorter
//! fencing pause.

use crate::{
    rng::Rng,
    world::{Event, World},
};

/// The share of universes in which clocks are set, in a thousand.
const UNIVERSES: u64 = 300;

/// The largest steps: a late time server, a hardware clock in local time, an empty battery.
const SIZES_S: [u64; 3] = [30, 2 * 3_600, 10 * 365 * 86_400];

impl World<'_> {
    /// Plans the steps within the time of the faults. They have a generator of their own, so that everything else is
    /// planned as it would be without them.
    pub(crate) fn plan_clock_steps(&mut self) {
        let mut rng = Rng::new(self.rng.clone().next());
        if !rng.chance(UNIVERSES) {
            return;
        }
        for _ in 0..rng.range(1, 3) {
            let most_s = SIZES_S[rng.index(SIZES_S.len())];
            let size_s = rng.range(most_s / 10, most_s).cast_signed();
            let by_s = if rng.chance(600) { -size_s } else { size_s };
            let at_ms = rng.below(self.universe.faults_ms);
            let only = rng.chance(500).then(|| rng.index(self.hosts.len()));
            for node in (0..self.hosts.len()).filter(|n| only.is_none_or(|only| only == *n)) {
                self.after(at_ms + rng.below(3_000), Event::ClockStep { node, by_s });
            }
        }
    }

    /// Sets the wall clock of a machine.
    pub(crate) fn step_clock(&mut self, node: usize, by_s: i64) {
        self.note(Some(node), format_args!("wall clock is set by {by_s:+} s"));
        self.hosts[node].wall_ahead_s += by_s;
        self.clock_was_set = true;
        if self.fencing_pause.is_some() {
            *self.set_in_pause_s.entry(node).or_default() += by_s;
        }
    }

    /// A daemon that starts has only its wall clock to tell how much of a fencing pause is left (safety.md, 26 and 28).
    pub(crate) fn shorten_pause(&mut self, node: usize) {
        let ahead_s = self.set_in_pause_s.remove(&node).unwrap_or(0).max(0);
        if let Some((_, until_ms)) = &mut self.fencing_pause {
            *until_ms = until_ms.saturating_sub(1_000 * ahead_s.unsigned_abs());
        }
    }
}
