//! Watchdogs: hardware that resets its machine whatever the processes there do, unless it is fed.

use crate::{
    actual_events::ActualEvent,
    host::Power,
    world::{Event, World},
};
use crmd_core::input::Input;

/// Time from the last feeding to the reset.
pub(crate) const TIMEOUT_MS: u64 = 5_000;

impl World<'_> {
    /// Starts a machine's watchdog, or restarts its timer. Its clock may be slow.
    pub(crate) fn feed_watchdog(&mut self, node: usize, epoch: u64) {
        let timeout_ms = TIMEOUT_MS + self.rng.below(TIMEOUT_MS / 10);
        let host = &mut self.hosts[node];
        let boots = host.boots;
        if host.fed_by.replace(epoch) != Some(epoch) {
            let input = Input::WatchdogRuns;
            self.after(0, Event::ForDaemon { node, epoch, input });
        }
        let reset_ms = self.now + timeout_ms;
        if self.hosts[node].reset_ms.replace(reset_ms).is_none() {
            self.after(timeout_ms, Event::Watchdog { node, boots });
        }
    }

    /// Resets a machine whose watchdog has not been fed in time. From then on it is down, even if it was before.
    pub(crate) fn watchdog_due(&mut self, node: usize, boots: u64) {
        let host = &mut self.hosts[node];
        let Some(reset_ms) = host.reset_ms.filter(|_| host.boots == boots) else {
            return;
        };
        if reset_ms > self.now {
            return self.after(reset_ms - self.now, Event::Watchdog { node, boots });
        }
        host.reset_ms = None;
        let place = host.place();
        if host.power == Power::On {
            self.power_off(node, "reset by its watchdog");
            self.boot_soon(node);
        }
        self.tell(ActualEvent::ProvenDown(place));
    }
}
