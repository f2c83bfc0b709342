//! Every time-out with its meaning and default.

use super::ConfigError;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// All time-outs, in milliseconds unless the name says otherwise. `examples/systole.toml` shows them all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Timing {
    // For the core; same names as in crmd_core::settings::Settings.
    /// Interval between two heartbeats.
    pub heartbeat_interval_ms: u64,
    /// Silence after which a member counts as lost, if its heartbeats have been on time; 0: it follows the cluster option
    /// `stall-tolerance`.
    pub failure_timeout_ms: u64,
    /// A member gets more time, up to this, if its heartbeats or this node's own timers have been late.
    pub failure_timeout_max_ms: u64,
    /// How long a crashed daemon may take to return while its host is up.
    pub daemon_grace_ms: u64,
    /// How long a member that is still heard may leave a coordinator's question unanswered before it counts as lost.
    pub answer_timeout_ms: u64,
    /// Longest time that a returning machine waits for another node to take over its promoted role; three times as long while
    /// that promotion is in progress.
    pub promotion_patience_ms: u64,
    /// How long a node must have been silent if a trusted device has only acknowledged its fencing, not verified it.
    pub acknowledged_silence_ms: u64,
    /// How long a node can rely on having quorum without confirming it again. This time is called its lease.
    pub lease_ms: u64,
    /// How long after its lease ended a node waits for a new coordinator before it applies
    /// `no-quorum-policy`. The stall tolerance is added, unless this setting is changed.
    pub quorum_grace_ms: u64,
    /// Longest time a node without quorum needs to stop everything.
    pub stop_budget_ms: u64,
    /// When two nodes lose each other, the one that is not preferred waits this long before it fences the other, unless nothing
    /// answers there any more. It must be longer than a fence device takes to switch a node off.
    /// `priority-fencing-delay` replaces it.
    pub takeover_delay_ms: u64,
    /// How long a fenced voter out of three keeps its vote, because it may boot again, unless the fence devices report power.
    /// After that, the other two form a cluster of two.
    pub return_timeout_ms: u64,
    /// Interval at which fence devices are asked whether a node that is still heard has power; 0: never, so that a power loss is
    /// recognised by silence alone.
    pub power_check_ms: u64,
    /// How long a fence device may take to report whether a node has power.
    pub power_timeout_ms: u64,
    /// Time between a device's first "off" for a silent node and the question that confirms it.
    pub power_confirm_ms: u64,
    /// How long the other devices of a silent node get to report "on" once one has reported "off".
    pub power_contradiction_ms: u64,
    /// How long a node that keeps being fenced for failed resources waits before it gets any again; doubled each time.
    pub fence_loop_delay_ms: u64,
    /// How long after its lease has ended a node that runs resources still feeds its watchdog. The stall tolerance is added,
    /// unless this setting is changed.
    pub watchdog_grace_ms: u64,
    /// Wait after a cold start before nodes that were never seen are fenced.
    pub startup_grace_ms: u64,
    /// Time limit for probing a host's ports.
    pub probe_deadline_ms: u64,
    /// Time after which an unacknowledged order is sent again.
    pub order_resend_ms: u64,
    /// How long a request may wait for a coordinator.
    pub request_timeout_ms: u64,
    /// If more nodes than this are lost at once, an alarm is raised and fencing waits for `mass_loss_delay_ms`.
    pub mass_loss_threshold: u32,
    /// Delay before fencing when more than `mass_loss_threshold` nodes are lost at once.
    pub mass_loss_delay_ms: u64,

    // For Raft.
    /// Interval between two heartbeats of the Raft leader.
    pub raft_heartbeat_ms: u64,
    /// Shortest silence of the leader after which a node stands for election.
    pub raft_election_min_ms: u64,
    /// Longest silence of the leader before an election. Each node picks a random time between the shortest and the longest.
    pub raft_election_max_ms: u64,

    /// A write to the Raft log that takes longer means trouble with the disk: the node stops leading.
    pub storage_stall_ms: u64,

    // For connections.
    /// Time limit for connecting to another node: TCP, TLS and the first byte.
    pub connect_timeout_ms: u64,
    /// Pause between two attempts to reach a node.
    pub reconnect_interval_ms: u64,
    /// After this long without an acknowledged heartbeat, a link is avoided and its connections are
    /// replaced. Must be more than `heartbeat_interval_ms`.
    pub link_stale_ms: u64,
    /// Time limit for the TLS handshake of an incoming connection.
    pub handshake_timeout_ms: u64,
    /// How long an address that is not a member's is ignored after it has opened too many connections.
    pub stranger_pause_ms: u64,
    /// After having had a quorum for this long, a node knows all members and their keys, and accepts no others.
    pub catch_up_ms: u64,
    /// How long data on a connection between nodes may stay unacknowledged before the kernel closes it.
    pub tcp_user_timeout_ms: u64,
    /// Idle seconds before TCP probes a connection (the kernel counts in seconds).
    pub tcp_keepalive_idle_s: u32,
    /// Seconds between two such probes.
    pub tcp_keepalive_interval_s: u32,
    /// Unanswered probes after which the connection is closed.
    pub tcp_keepalive_probes: u32,
    /// Time limit for connecting to a daemon on the same node.
    pub local_connect_timeout_ms: u64,
    /// Time limit for a whole join: connecting, the cluster's decision, the answer.
    pub join_timeout_ms: u64,

    // For the supervisor.
    /// Pauses before a crashed daemon is restarted: after the first crash, the second, …; the last one repeats.
    pub restart_pauses_ms: Vec<u64>,
    /// After running this long, a daemon's next crash counts as its first again.
    pub restart_reset_ms: u64,
    /// How long a daemon may take to stop after SIGTERM before it is killed.
    pub daemon_stop_timeout_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_interval_ms: 200,
            failure_timeout_ms: 0,
            failure_timeout_max_ms: 6_000,
            daemon_grace_ms: 10_000,
            answer_timeout_ms: 10_000,
            promotion_patience_ms: 20_000,
            acknowledged_silence_ms: 5_000,
            lease_ms: 1_200,
            quorum_grace_ms: 3_000,
            stop_budget_ms: 20_000,
            takeover_delay_ms: 10_000,
            return_timeout_ms: 300_000,
            power_check_ms: 60_000,
            power_timeout_ms: 5_000,
            power_confirm_ms: 150,
            power_contradiction_ms: 200,
            fence_loop_delay_ms: 30_000,
            watchdog_grace_ms: 3_000,
            startup_grace_ms: 10_000,
            probe_deadline_ms: 250,
            order_resend_ms: 500,
            request_timeout_ms: 60_000,
            mass_loss_threshold: 2,
            mass_loss_delay_ms: 2_000,
            raft_heartbeat_ms: 200,
            raft_election_min_ms: 400,
            raft_election_max_ms: 600,
            storage_stall_ms: 1_000,
            connect_timeout_ms: 1_000,
            reconnect_interval_ms: 200,
            link_stale_ms: 350,
            handshake_timeout_ms: 2_000,
            stranger_pause_ms: 5_000,
            catch_up_ms: 3_000,
            tcp_user_timeout_ms: 1_500,
            tcp_keepalive_idle_s: 1,
            tcp_keepalive_interval_s: 1,
            tcp_keepalive_probes: 3,
            local_connect_timeout_ms: 2_000,
            join_timeout_ms: 30_000,
            restart_pauses_ms: vec![0, 100, 1_000, 5_000],
            restart_reset_ms: 60_000,
            daemon_stop_timeout_ms: 30_000,
        }
    }
}

/// The failure time-out where the stall tolerance does not apply: more than silence speaks for a failure, or an older member
/// holds the feature level back.
const BRIEF_TIMEOUT_MS: u64 = 1_500;

/// Names of the settings that belong to the core.
const CORE: &[&str] = &[
    "heartbeat_interval_ms",
    "failure_timeout_ms",
    "failure_timeout_max_ms",
    "daemon_grace_ms",
    "answer_timeout_ms",
    "promotion_patience_ms",
    "acknowledged_silence_ms",
    "lease_ms",
    "quorum_grace_ms",
    "stop_budget_ms",
    "takeover_delay_ms",
    "return_timeout_ms",
    "power_check_ms",
    "power_timeout_ms",
    "power_confirm_ms",
    "fence_loop_delay_ms",
    "watchdog_grace_ms",
    "startup_grace_ms",
    "probe_deadline_ms",
    "order_resend_ms",
    "request_timeout_ms",
    "mass_loss_threshold",
    "mass_loss_delay_ms",
];

impl Timing {
    /// Returns the core's settings as the core's own type (`crmd_core::settings::Settings`), matched by field name.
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
    /// The type does not have these fields, because the two lists no longer match.
    pub fn core<T: DeserializeOwned>(&self) -> Result<T, ConfigError> {
        let fixed = Self {
            failure_timeout_ms: self.fixed_timeout_ms(),
            ..self.clone()
        };
        let whole =
            toml::Table::try_from(fixed).map_err(|e| ConfigError::Convert(e.to_string()))?;
        let part: toml::Table = whole
            .into_iter()
            .filter(|(key, _)| CORE.contains(&key.as_str()))
            .collect();
        part.try_into()
            .map_err(|e: toml::de::Error| ConfigError::Convert(e.to_string()))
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
