//! The errors of Hetzner's two services that a request about a server or a failover address can get.

use crate::web::{
    Errors,
    Meaning::{Busy, Lasting, NotNow, Uncertain},
};
use std::time::Duration;

/// From "Error Codes" at docs.hetzner.cloud, and from `hcloud/error.go` of Hetzner's library hcloud-go.
pub(super) static CLOUD: Errors = Errors {
    codes: &[
        ("conflict", Busy),
        ("locked", Busy),
        ("maintenance", Busy),
        ("rate_limit_exceeded", Busy),
        ("robot_unavailable", Busy),
        ("unavailable", Busy),
        ("resource_unavailable", NotNow),
        ("bad_gateway", Uncertain),
        ("server_error", Uncertain),
        ("service_error", Uncertain),
        ("timeout", Uncertain),
        ("unknown_error", Uncertain),
        ("deprecated_api_endpoint", Lasting),
        ("forbidden", Lasting),
        ("invalid_input", Lasting),
        ("json_error", Lasting),
        ("method_not_allowed", Lasting),
        ("not_found", Lasting),
        ("protected", Lasting),
        ("resource_limit_exceeded", Lasting),
        ("resource_locked", Lasting),
        ("token_readonly", Lasting),
        ("unsupported_error", Lasting),
    ],
    patience: Duration::from_secs(10),
    lockout: None,
};

/// From robot.hetzner.com/doc/webservice. Only during maintenance, which has the status 503 and no code, is a request repeated
/// at once: any other counts against Robot's narrow limits.
pub(super) static ROBOT: Errors = Errors {
    codes: &[
        ("FAILOVER_LOCKED", NotNow),
        ("RATE_LIMIT_EXCEEDED", NotNow),
        ("RESET_FAILED", NotNow),
        ("RESET_MANUAL_ACTIVE", NotNow),
        ("FAILOVER_FAILED", Uncertain),
        ("FAILOVER_NOT_COMPLETE", Uncertain),
        ("INTERNAL_ERROR", Uncertain),
        ("FAILOVER_ALREADY_ROUTED", Lasting),
        ("FAILOVER_NEW_SERVER_NOT_FOUND", Lasting),
        ("INVALID_INPUT", Lasting),
        ("NOT_FOUND", Lasting),
        ("RESET_NOT_AVAILABLE", Lasting),
        ("SERVER_NOT_FOUND", Lasting),
    ],
    patience: Duration::ZERO,
    lockout: Some(Duration::from_secs(10 * 60)),
};
