//! The lifecycle of a fencing order, whoever has given it.
//!
//! ```text
//! Fired ─┬─> Reported
//!        └─> Failed
//! ```
//!
//! A report is not yet a proof: `evidence/proofs.rs` judges it. The coordinator puts an intent in the log before this lifecycle,
//! and a result after it (`lead/fencing/operations.rs`).

use crate::input::FenceOutcome;
use protocol::{fencing::Grade, ids::NodeName};

/// How far an order has come.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// The fencing daemon is executing it, and is waited for until this time.
    Fired { deadline_ms: u64 },
    /// A device or an operator reports the node down.
    Reported(Report),
    /// The next attempt waits until `again_ms`.
    Failed { reason: String, again_ms: u64 },
}

/// The statement that an order has succeeded.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) grade: Grade,
    /// The device, or the person.
    pub(crate) device: String,
    /// The node on which it was made.
    pub(crate) by: NodeName,
    /// The attempts that failed before a device succeeded.
    pub(crate) tried: String,
    pub(crate) at_ms: u64,
}

impl Phase {
    /// The phase that follows an outcome. After a failure, the next attempt waits for `pause_ms`.
    pub(crate) fn after(outcome: FenceOutcome, at_ms: u64, pause_ms: u64) -> Self {
        match outcome {
            FenceOutcome::Confirmed {
                grade,
                device,
                by,
                tried,
            } => Self::Reported(Report {
                grade,
                device,
                by,
                tried,
                at_ms,
            }),
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                Self::Failed {
                    reason,
                    again_ms: at_ms + pause_ms,
                }
            }
        }
    }

    /// Waits longer for the outcome, because the fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, until_ms: u64) {
        if let Self::Fired { deadline_ms } = self {
            *deadline_ms = until_ms.max(*deadline_ms);
        }
    }

    /// Until when the outcome is waited for, if there is none yet.
    pub(crate) fn deadline_ms(&self) -> Option<u64> {
        match self {
            Self::Fired { deadline_ms } => Some(*deadline_ms),
            Self::Reported(_) | Self::Failed { .. } => None,
        }
    }

    pub(crate) fn report(&self) -> Option<&Report> {
        match self {
            Self::Reported(report) => Some(report),
            Self::Fired { .. } | Self::Failed { .. } => None,
        }
    }
}

impl Report {
    /// Until when the device may still carry out the command, which it may only have queued.
    pub(crate) fn may_act_until_ms(&self, acknowledged_silence_ms: u64) -> Option<u64> {
        let is_queued = matches!(self.grade, Grade::Acknowledged | Grade::AcknowledgedTrusted);
        is_queued.then_some(self.at_ms + acknowledged_silence_ms)
    }

    pub(crate) fn to_outcome(&self) -> FenceOutcome {
        FenceOutcome::Confirmed {
            grade: self.grade,
            device: self.device.clone(),
            by: self.by.clone(),
            tried: self.tried.clone(),
        }
    }
}
