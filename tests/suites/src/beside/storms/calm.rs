//! Finds the moments at which the status has no complaint although the client has long been unable to write.

use super::{
    cluster::Cluster,
    plan::{Node, Plan},
};
use crate::beside::{
    data::{writer::Writer, writes::Acknowledged},
    now_ms,
};
use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

/// After this time without an acknowledged write, the status must name a problem.
pub(super) const OUTAGE_MS: u64 = 20_000;
/// How long the client needs to connect again once the service is back.
pub(super) const RECONNECTION_MS: u64 = 2_500;
const POLL: Duration = Duration::from_secs(2);

/// A node has said "Nothing is wrong".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Calm {
    pub(super) node: Node,
    pub(super) asked_ms: u64,
    pub(super) answered_ms: u64,
}

/// Asks every node for its status during long outages, for as long as `act` lasts.
pub(super) fn watch<T>(
    cluster: &Cluster,
    plan: &Plan,
    writer: &Writer,
    act: impl FnOnce() -> T,
) -> (T, Vec<Calm>) {
    let ask = |node| {
        let asked_ms = now_ms();
        let status = cluster.side.run(node, "timeout 5 systole status").text;
        status.contains("Nothing is wrong").then(|| Calm {
            node,
            asked_ms,
            answered_ms: now_ms(),
        })
    };
    thread::scope(|scope| {
        let (acting, has_ended) = mpsc::channel::<()>();
        let watching = scope.spawn(move || {
            let mut all = Vec::new();
            while has_ended.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                if !writer.has_written_since(now_ms() - OUTAGE_MS) {
                    all.extend(cluster.awake_nodes(plan).into_iter().filter_map(ask));
                }
            }
            all
        });
        let result = act();
        drop(acting);
        (
            result,
            watching
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        )
    })
}

impl Calm {
    /// Whether the client could not write for [`OUTAGE_MS`] before it, and still could not when it tried again.
    pub(super) fn is_untrue(&self, writes: &[Acknowledged]) -> bool {
        let around_ms = self.asked_ms.saturating_sub(OUTAGE_MS)..self.answered_ms + RECONNECTION_MS;
        !writes.iter().any(|write| around_ms.contains(&write.at_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_calm_status_is_untrue_only_within_a_long_outage() {
        let calm = Calm {
            node: "alpha",
            asked_ms: 30_000,
            answered_ms: 30_500,
        };
        let is_untrue = |times_ms: [u64; 2]| {
            calm.is_untrue(&times_ms.map(|at_ms| Acknowledged { number: 1, at_ms }))
        };
        assert!(is_untrue([9_000, 34_000]));
        assert!(!is_untrue([11_000, 34_000]));
        assert!(!is_untrue([9_000, 31_000]));
    }
}
