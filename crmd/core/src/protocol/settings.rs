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
