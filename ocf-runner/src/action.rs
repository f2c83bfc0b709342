//! An operation to run ([`Action`]) and its result ([`Outcome`]).

use crate::codes::OcfCode;
use std::{collections::BTreeMap, path::PathBuf};

/// One operation of one agent, self-contained.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Action {
    /// Resource (instance) name, as in `OCF_RESOURCE_INSTANCE`.
    pub resource: String,
    /// `ocf`, `systemd`, `lsb` or `service`.
    pub class: String,
    /// OCF provider.
    pub provider: Option<String>,
    /// Agent, unit or init script.
    pub kind: String,
    /// `start`, `stop`, `monitor`, `promote`, …
    pub operation: String,
    /// 0 for one-off actions.
    pub interval_ms: u64,
    /// Timeout; 0 means none.
    pub timeout_ms: u64,
    /// Instance parameters, and `CRM_meta_*` attributes as in the transition graph.
    pub parameters: BTreeMap<String, String>,
    /// Identifies this execution in the environment of all its processes ([`process::Program::mark`]).
    pub mark: String,
    /// The folder of the control group in which an OCF agent or an init script runs. The group is created if it does not exist.
    pub control_group: Option<PathBuf>,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Whether it ran to completion.
    pub status: Status,
    /// OCF exit code. If the status is not [`Status::Done`], the code that describes it best.
    pub rc: i32,
    /// For people: the agent's `ocf_exit_reason`, or why it could not be run.
    pub reason: String,
    /// The end of its standard output (all of it for `meta-data`).
    pub stdout: String,
    /// The end of its standard error.
    pub stderr: String,
    /// When it started, seconds since the epoch.
    pub started_wall_s: i64,
    /// How long it ran, in milliseconds.
    pub exec_ms: u64,
    /// Its processes that could not be killed; what they are still doing is unknown.
    pub survivors: Vec<i32>,
}

/// Pacemaker's execution states (`op-status` of an `lrm_rsc_op`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Ran to completion (0).
    Done,
    /// Cancelled on request (1).
    Cancelled,
    /// Killed at its timeout (2).
    TimedOut,
    /// The class has no such operation (3).
    NotSupported,
    /// Could not be run, or was killed by a signal (4).
    Error,
    /// The agent is not installed (7).
    NotInstalled,
}

impl Status {
    /// Its name in Pacemaker's tools.
    pub fn name(self) -> &'static str {
        match self {
            Self::Done => "complete",
            Self::Cancelled => "Cancelled",
            Self::TimedOut => "Timed Out",
            Self::NotSupported => "NOT SUPPORTED",
            Self::Error => "Error",
            Self::NotInstalled => "Not installed",
        }
    }
}

impl Outcome {
    /// The outcome of an operation that never ran.
    pub fn not_run(status: Status, code: OcfCode, reason: impl Into<String>) -> Self {
        Self {
            status,
            rc: code.number(),
            reason: reason.into(),
            stdout: String::new(),
            stderr: String::new(),
            started_wall_s: 0,
            exec_ms: 0,
            survivors: Vec::new(),
        }
    }
}
