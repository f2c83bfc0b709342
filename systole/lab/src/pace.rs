//! Slows down the heartbeats of a lab that is large for its machine.
//!
//! Every full member sends heartbeats to every other member. Real nodes each pay for their own, but a lab's machine pays for all: 32 nodes
//! send 5,000 a second, at real-time priority. If they are late, links are replaced, and the handshakes make them later still.

use crate::error::{LabError, said};
use std::{env, num::NonZero, thread};
use transport::config::Timing;

/// Sets the factor. With 1, every lab has the default times.
const VARIABLE: &str = "SYSTOLE_LAB_SLOWDOWN";
/// How many streams of heartbeats a processor carries with time to spare, even in an unoptimised build.
const STREAMS: usize = 100;
/// The shortest silence after which a member is lost: that of the default stall tolerance.
const SILENCE_MS: u64 = 7_000;

/// Returns how many times longer the times between the members of a lab are.
pub(crate) fn slowdown(members: usize, remotes: usize) -> Result<u64, LabError> {
    let Ok(text) = env::var(VARIABLE) else {
        let processors = thread::available_parallelism().map_or(1, NonZero::get);
        return Ok(needed(members, remotes, processors));
    };
    match text.parse() {
        Ok(factor @ 1..=100) => Ok(factor),
        _ => said(format!(
            "{VARIABLE} must be a number from 1 to 100, not '{text}'"
        )),
    }
}

fn needed(members: usize, remotes: usize, processors: usize) -> u64 {
    let streams = members * (members.saturating_sub(1) + 2 * remotes);
    streams.div_ceil(STREAMS * processors.max(2)).max(1) as u64
}

/// Returns the section for `systole.toml`. It is empty for the factor 1.
pub(crate) fn section(factor: u64) -> String {
    if factor == 1 {
        return String::new();
    }
    let usual = Timing::default();
    let stretched = [
        ("heartbeat_interval_ms", usual.heartbeat_interval_ms),
        ("failure_timeout_max_ms", usual.failure_timeout_max_ms),
        ("lease_ms", usual.lease_ms),
        ("raft_heartbeat_ms", usual.raft_heartbeat_ms),
        ("raft_election_min_ms", usual.raft_election_min_ms),
        ("raft_election_max_ms", usual.raft_election_max_ms),
        ("storage_stall_ms", usual.storage_stall_ms),
        ("connect_timeout_ms", usual.connect_timeout_ms),
        ("reconnect_interval_ms", usual.reconnect_interval_ms),
        ("link_stale_ms", usual.link_stale_ms),
        ("handshake_timeout_ms", usual.handshake_timeout_ms),
        ("tcp_user_timeout_ms", usual.tcp_user_timeout_ms),
        ("startup_grace_ms", usual.startup_grace_ms),
    ];
    let lines = stretched.map(|(name, ms)| format!("{name} = {}\n", ms * factor));
    let silence_ms = SILENCE_MS.max(usual.fixed_timeout_ms() * factor);
    format!(
        "\n[timing]\nfailure_timeout_ms = {silence_ms}\n{}",
        lines.concat()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_labs_that_are_large_for_their_machine_are_slowed_down() {
        assert_eq!(
            [
                needed(1, 0, 1),
                needed(14, 0, 1),
                needed(32, 0, 2),
                needed(32, 0, 16)
            ],
            [1, 1, 5, 1]
        );
        assert_eq!(section(1), "");
        assert!(section(5).contains("\nheartbeat_interval_ms = 1000\n"));
    }
}
