//! Measures how late heartbeats have been. The later, the longer a peer may be silent before it counts as lost: a bad
//! network or a busy machine must not get a node fenced (safety.md, 3).
//!
//! This node's own timers count for all peers, as in Lifeguard (Dadgar and others, 2018): if it runs late itself, their
//! heartbeats may be waiting unread. Nothing here shortens the failure time-out.

use super::{Membership, Peer, Reach};
use protocol::settings::Settings;

/// A lateness counts half as much after this time.
const HALF_LIFE_MS: u64 = 60_000;
/// A peer may be silent longer by this many times the lateness. TCP doubles its pause after each lost packet, so this
/// allows for three losses in a row more than were seen.
const FACTOR: u64 = 8;
/// The extra time changes in steps, this many to a failure time-out, because the other members are told of it.
const STEPS: u64 = 3;

/// The worst recent lateness.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lateness {
    worst_ms: u64,
    at_ms: u64,
}

impl Lateness {
    /// Notes that something that happens once in a heartbeat interval has happened, after this time.
    pub(super) fn note(&mut self, now_ms: u64, after_ms: u64, settings: &Settings) {
        let late_ms = after_ms.saturating_sub(settings.heartbeat_interval_ms * 5 / 4);
        // So that it is forgotten within minutes, however long it was.
        let most_ms = most_slack_ms(settings, settings.failure_timeout_ms);
        let worst_ms = late_ms.min(2 * most_ms / FACTOR);
        if worst_ms >= self.at(now_ms) {
            let at_ms = now_ms;
            *self = Self { worst_ms, at_ms };
        }
    }

    fn at(self, ms: u64) -> u64 {
        let half_lives = ms.saturating_sub(self.at_ms) / HALF_LIFE_MS;
        self.worst_ms >> half_lives.min(63)
    }
}

fn most_slack_ms(settings: &Settings, timeout_ms: u64) -> u64 {
    settings.failure_timeout_max_ms.saturating_sub(timeout_ms)
}

impl Membership {
    /// How much longer than the failure time-out a peer may be silent. It does not shrink during a silence.
    pub(crate) fn slack_ms(&self, peer: &Peer) -> u64 {
        if self.is_tuned_for_speed() {
            return 0;
        }
        let late_ms = peer.lateness.at(peer.heard_ms);
        let slack_ms = FACTOR * late_ms.max(self.lateness.at(peer.heard_ms));
        let step_ms = (self.settings.failure_timeout_ms / STEPS).max(1);
        let most_ms = most_slack_ms(&self.settings, self.failure_timeout_ms());
        (slack_ms - slack_ms % step_ms).min(most_ms)
    }

    /// Whether the tolerance is shorter than the time-out without one, and nobody has asked for extra time. One late heartbeat
    /// would otherwise triple such a tolerance for minutes.
    fn is_tuned_for_speed(&self) -> bool {
        let s = &self.settings;
        self.tolerance_ms()
            .is_some_and(|ms| ms < s.failure_timeout_ms)
            && s.failure_timeout_max_ms == Settings::default().failure_timeout_max_ms
    }

    /// The most of any peer that is up.
    pub(crate) fn most_slack_ms(&self) -> u64 {
        let up = self.peers.values().filter(|p| p.reach == Reach::Up);
        up.map(|p| self.slack_ms(p)).max().unwrap_or(0)
    }

    /// Notes how late this node is with its own heartbeats. While it hears nobody, it is still starting.
    pub(super) fn note_own_lateness(&mut self, now_ms: u64) {
        let overdue_ms = now_ms.saturating_sub(self.next_beat_ms);
        if overdue_ms > 0 && self.peers.values().any(|p| p.reach == Reach::Up) {
            let after_ms = self.settings.heartbeat_interval_ms + overdue_ms;
            self.lateness.note(now_ms, after_ms, &self.settings);
        }
    }
}
