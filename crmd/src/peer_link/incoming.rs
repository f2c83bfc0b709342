//! Recognises the exit of a peer's daemon by the connections that it had opened to this node.
//!
//! A large daemon takes a while to die. What this node sends meanwhile stays unread, so the peer's kernel resets this node's
//! connections as a firewall would. The peer's own connections carry only answers, and are closed properly.
//!
//! A living peer also closes a connection, when it has replaced it. That must never count (safety.md, 3).

use std::time::Duration;
use tokio::time::Instant;

/// A connection that is closed so soon after another was opened may have been replaced by it.
const REPLACING: Duration = Duration::from_secs(2);
/// All connections of a process that exits end within this time.
const TOGETHER: Duration = Duration::from_millis(100);
/// The probe of the host follows within this time.
const PROBING: Duration = Duration::from_secs(1);

/// The connections from one peer.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    open: usize,
    opened_at: Option<Instant>,
    /// When the peer closed one without a replacement, if no other has outlasted that.
    closed_at: Option<Instant>,
}

impl Incoming {
    pub(super) fn opened(&mut self, now: Instant) {
        self.open += 1;
        (self.opened_at, self.closed_at) = (Some(now), None);
    }

    /// `is_closed`: it has ended with the peer's FIN.
    pub(super) fn ended(&mut self, now: Instant, is_closed: bool) {
        self.open = self.open.saturating_sub(1);
        self.closed_at.take_if(|at| now - *at > TOGETHER);
        if is_closed && self.opened_at.is_some_and(|at| now - at > REPLACING) {
            self.closed_at = Some(now);
        }
    }

    pub(super) fn has_just_exited(&self, now: Instant) -> bool {
        self.open == 0 && self.closed_at.is_some_and(|at| now - at < PROBING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two connections are opened at 0 ms. Each end has its time, and says whether it is a FIN.
    fn has_exited(ends: &[(u64, bool)], asked_ms: u64) -> bool {
        let (mut all, began) = (Incoming::default(), Instant::now());
        let at = |ms| began + Duration::from_millis(ms);
        all.opened(began);
        all.opened(began);
        ends.iter()
            .for_each(|(ms, is_closed)| all.ended(at(*ms), *is_closed));
        all.has_just_exited(at(asked_ms))
    }

    #[test]
    fn an_exit_ends_all_connections_together_and_closes_one() {
        assert!(has_exited(&[(9_000, true), (9_001, false)], 9_200));
        assert!(has_exited(&[(9_000, false), (9_001, true)], 9_200));
        assert!(!has_exited(&[(9_000, true), (9_001, true)], 10_200));
    }

    #[test]
    fn a_replaced_connection_does_not_turn_a_firewall_into_an_exit() {
        assert!(!has_exited(&[(9_000, false), (9_001, false)], 9_200));
        assert!(!has_exited(&[(10, true), (20, false)], 200));
        assert!(!has_exited(&[(9_000, true), (9_300, false)], 9_400));
        assert!(!has_exited(&[(9_000, true)], 9_050));
    }
}
