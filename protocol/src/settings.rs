//! Time-outs and limits of a node's core. All can be set in the configuration file, except `node_action_limit`.

use serde::{Deserialize, Serialize};

cib::with_core_timeouts! {
    /// All in milliseconds unless the name says otherwise.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Settings {
        /// How long a member may be silent before it counts as lost, if its heartbeats have been on time.
        pub failure_timeout_ms: u64 = 1_500,
        /// How long after the last feeding the watchdog resets this host; 0: there is none. From the section `[watchdog]`.
        #[serde(skip)]
        pub watchdog_timeout_ms: u64 = 0,
        /// Maximum number of agent operations in progress on one node if `node-action-limit` is not set; 0: no limit.
        /// Derived from the machine, not read from the configuration file.
        #[serde(skip)]
        pub node_action_limit: usize = 0,
        /// Which times follow the cluster's stall tolerance. Derived from the configuration file.
        #[serde(skip)]
        pub follows: Follows = Follows::default(),
    }
}

/// The most time that a peer gets, after a stall as long as the tolerance, to connect again and be heard.
const RETURNING_MS: u64 = 1_000;
/// A stall is noted if it takes one in this many of the tolerance. The time for returning is the same share.
pub const SHARE: u64 = 6;

/// The times that follow the cluster option `stall-tolerance`, because the configuration file does not fix them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Follows {
    /// The tolerance takes the place of `failure_timeout_ms` wherever there is nothing but silence.
    pub failure_timeout: bool,
    /// It is added to `quorum_grace_ms`.
    pub quorum_grace: bool,
    /// It is added to `watchdog_grace_ms`.
    pub watchdog_grace: bool,
}

impl Settings {
    /// After how much silence a member is lost, if this much is tolerated.
    pub fn failure_timeout_for(&self, tolerance_ms: u64) -> u64 {
        let least_ms = 2 * self.heartbeat_interval_ms;
        tolerance_ms + (tolerance_ms / SHARE).min(RETURNING_MS).max(least_ms)
    }

    /// Lets the times follow the stall tolerance. A grace that differs from its default stays as it is.
    #[must_use]
    pub fn following(self) -> Self {
        let usual = Self::default();
        let follows = Follows {
            failure_timeout: true,
            quorum_grace: self.quorum_grace_ms == usual.quorum_grace_ms,
            watchdog_grace: self.watchdog_grace_ms == usual.watchdog_grace_ms,
        };
        Self { follows, ..self }
    }
}
