//! The parts of a core's [inputs](crate::v2::Input).

pub use super::compat::released::Input;

use crate::{entry::Grade, ids::NodeName};
use serde::{Deserialize, Serialize};

/// Identifies a local caller that waits for a reply.
pub type ClientId = u64;

/// Whether a node has power, as reported by one fence device, or by several together if the node has several power
/// supplies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceSays {
    /// Id of the device.
    pub device: String,
    /// Changes whenever the device's configuration changes.
    pub config_hash: u64,
    /// Whether the node has power.
    pub is_on: bool,
}

/// What the other processes on a host answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostFinding {
    /// crmd accepts connections again.
    DaemonBack,
    /// stonithd or the supervisor answers: the host is up, only crmd is gone.
    HostLives,
    /// The kernel refuses connections on every port: nothing of Systole runs there any more.
    AllRefused,
    /// Every port refuses, but the earlier connections were reset rather than closed. A firewall does the same, and the
    /// host behind it may be up.
    Reset,
    /// No answer within the probe's time limit.
    Silent,
}

/// Why a proposal was not committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProposeError {
    /// This node is not the leader; contains the leader if known.
    NotLeader(Option<NodeName>),
    /// Storage or consensus error, as text.
    Failed(String),
}

/// How an agent's action ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentOutcome {
    /// The agent's OCF exit code; meaningless unless `status` is `Done`.
    pub rc: i32,
    /// How the execution ended.
    pub status: ExecStatus,
    /// Text for people: the agent's `ocf_exit_reason`, or the error that kept it from running.
    pub reason: String,
    /// Start time, in seconds since the epoch.
    pub started_wall_s: i64,
    /// Run time in milliseconds.
    pub exec_ms: u64,
    /// Time spent waiting to start, in milliseconds.
    pub queue_ms: u64,
}

/// Pacemaker's execution states (`op-status` of an `lrm_rsc_op`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecStatus {
    /// In progress (-1).
    Pending,
    /// Ran to completion (0).
    Done,
    /// Cancelled on request (1).
    Cancelled,
    /// Timed out (2).
    TimedOut,
    /// The action is not supported (3).
    NotSupported,
    /// Could not be run (4).
    Error,
    /// The agent is not installed (7).
    NotInstalled,
}

/// How a fencing operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceOutcome {
    /// The target is confirmed down, as certainly as the grade says.
    Confirmed {
        /// How certain it is.
        grade: Grade,
        /// The device that did it.
        device: String,
        /// The node whose fencing daemon ran the device.
        by: NodeName,
        /// The earlier attempts that failed, as text; may be empty.
        #[serde(default)]
        tried: String,
    },
    /// This node's fencing daemon does not answer; no attempt was made.
    Unreachable {
        /// Reason, as text.
        reason: String,
    },
    /// Fencing failed; the target may still be up.
    Failed {
        /// Reason and what to do next, as text.
        reason: String,
    },
}
