//! Every time-out with its meaning and default.

use super::ConfigError;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

cib::with_core_timeouts! {
    /// All time-outs, in milliseconds unless the name says otherwise. `examples/systole.toml` shows them all.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Timing {
        /// Silence after which a member counts as lost, if its heartbeats have been on time; 0: it follows the cluster option
        /// `stall-tolerance`.
        pub failure_timeout_ms: u64 = 0,
        /// How long the other devices of a silent node get to report "on" once one has reported "off".
        pub power_contradiction_ms: u64 = 200,

        // For Raft.
        /// Interval between two heartbeats of the Raft leader.
        pub raft_heartbeat_ms: u64 = 200,
        /// Shortest silence of the leader after which a node stands for election.
        pub raft_election_min_ms: u64 = 400,
        /// Longest silence of the leader before an election. Each node picks a random time between the shortest and the longest.
        pub raft_election_max_ms: u64 = 600,

        /// A write to the Raft log that takes longer means trouble with the disk: the node stops leading.
        pub storage_stall_ms: u64 = 1_000,

        // For connections.
        /// Time limit for connecting to another node: TCP, TLS and the first byte.
        pub connect_timeout_ms: u64 = 1_000,
        /// Pause between two attempts to reach a node.
        pub reconnect_interval_ms: u64 = 200,
        /// After this long without an acknowledged heartbeat, a link is avoided and its connections are
        /// replaced. Must be more than `heartbeat_interval_ms`.
        pub link_stale_ms: u64 = 350,
        /// Time limit for the TLS handshake of an incoming connection.
        pub handshake_timeout_ms: u64 = 2_000,
        /// How long an address that is not a member's is ignored after it has opened too many connections.
        pub stranger_pause_ms: u64 = 5_000,
        /// After having had a quorum for this long, a node knows all members and their keys, and accepts no others.
        pub catch_up_ms: u64 = 3_000,
        /// How long data on a connection between nodes may stay unacknowledged before the kernel closes it.
        pub tcp_user_timeout_ms: u64 = 1_500,
        /// Idle seconds before TCP probes a connection (the kernel counts in seconds).
        pub tcp_keepalive_idle_s: u32 = 1,
        /// Seconds between two such probes.
        pub tcp_keepalive_interval_s: u32 = 1,
        /// Unanswered probes after which the connection is closed.
        pub tcp_keepalive_probes: u32 = 3,
        /// Time limit for connecting to a daemon on the same node.
        pub local_connect_timeout_ms: u64 = 2_000,
        /// Time limit for a whole join: connecting, the cluster's decision, the answer.
        pub join_timeout_ms: u64 = 30_000,

        // For the supervisor.
        /// Pauses before a crashed daemon is restarted: after the first crash, the second, …; the last one repeats.
        pub restart_pauses_ms: Vec<u64> = vec![0, 100, 1_000, 5_000],
        /// After running this long, a daemon's next crash counts as its first again.
        pub restart_reset_ms: u64 = 60_000,
        /// How long a daemon may take to stop after SIGTERM before it is killed.
        pub daemon_stop_timeout_ms: u64 = 30_000,
    }
}

/// The failure time-out where the stall tolerance does not apply: more than silence speaks for a failure.
const BRIEF_TIMEOUT_MS: u64 = 1_500;

cib::with_core_timeouts! {
    /// The settings that belong to the core. Reading it from a [`Timing`] leaves the others out.
    #[derive(Serialize, Deserialize)]
    struct OfCore {
        pub failure_timeout_ms: u64 = BRIEF_TIMEOUT_MS,
    }
}

impl Timing {
    /// Returns the core's settings as the core's own type (`protocol::settings::Settings`), matched by field name.
    ///
    /// ```
    /// #[derive(serde::Deserialize)]
    /// struct Settings { lease_ms: u64 }
    /// let settings: Settings = transport::config::Timing::default().core()?;
    /// assert_eq!(settings.lease_ms, 1_200);
    /// # Ok::<(), transport::config::ConfigError>(())
    /// ```
    ///
    /// # Errors
    /// The type does not have these fields.
    pub fn core<T: DeserializeOwned>(&self) -> Result<T, ConfigError> {
        let fixed = Self {
            failure_timeout_ms: self.fixed_timeout_ms(),
            ..self.clone()
        };
        convert(convert::<OfCore>(fixed)?)
    }

    /// Returns whether the failure time-out follows the cluster option `stall-tolerance`.
    #[must_use]
    pub fn follows_cluster(&self) -> bool {
        self.failure_timeout_ms == 0
    }

    /// Returns the failure time-out that applies without the stall tolerance.
    #[must_use]
    pub fn fixed_timeout_ms(&self) -> u64 {
        match self.follows_cluster() {
            true => BRIEF_TIMEOUT_MS,
            false => self.failure_timeout_ms,
        }
    }

    pub(super) fn must_not_be_zero(&self) -> [(&'static str, u64); 12] {
        [
            ("heartbeat_interval_ms", self.heartbeat_interval_ms),
            ("lease_ms", self.lease_ms),
            ("probe_deadline_ms", self.probe_deadline_ms),
            ("request_timeout_ms", self.request_timeout_ms),
            ("raft_heartbeat_ms", self.raft_heartbeat_ms),
            ("storage_stall_ms", self.storage_stall_ms),
            ("connect_timeout_ms", self.connect_timeout_ms),
            ("handshake_timeout_ms", self.handshake_timeout_ms),
            ("tcp_user_timeout_ms", self.tcp_user_timeout_ms),
            ("local_connect_timeout_ms", self.local_connect_timeout_ms),
            ("join_timeout_ms", self.join_timeout_ms),
            ("daemon_stop_timeout_ms", self.daemon_stop_timeout_ms),
        ]
    }
}

/// Fills one type from the fields of the same names in another.
fn convert<T: DeserializeOwned>(from: impl Serialize) -> Result<T, ConfigError> {
    let converted = serde_json::to_value(from).and_then(serde_json::from_value);
    converted.map_err(|e| ConfigError::Convert(e.to_string()))
}
