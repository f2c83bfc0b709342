//! Descriptions of result codes, in the words of Pacemaker's tools.

use crate::input::ExecStatus;

/// `CRM_alert_rc` for failed fencing. Pacemaker uses negative system error codes; this one is "input/output error".
pub(super) const FAILED: i32 = -5;

/// An agent's exit code (OCF resource agent API 1.1).
pub(super) fn exit_code(rc: i32) -> &'static str {
    match rc {
        0 => "ok",
        1 => "error",
        2 => "invalid parameter",
        3 => "unimplemented feature",
        4 => "insufficient privileges",
        5 => "not installed",
        6 => "not configured",
        7 => "not running",
        8 => "promoted",
        9 => "failed in promoted role",
        190 => "degraded",
        191 => "promoted and degraded",
        _ => "unknown",
    }
}

/// How an execution ended.
pub(super) fn status(status: ExecStatus) -> &'static str {
    match status {
        ExecStatus::Pending => "pending",
        ExecStatus::Done => "complete",
        ExecStatus::Cancelled => "cancelled",
        ExecStatus::TimedOut => "timed out",
        ExecStatus::NotSupported => "not supported",
        ExecStatus::Error => "error",
        ExecStatus::NotInstalled => "not installed",
    }
}
