//! Defines [`Finding`]: a problem that the daemon has detected, together with advice for the administrator. If the problem persists,
//! `reports/concerns.rs` shows it in the cluster status and sends an alert.

use protocol::{ids::NodeName, view::Concern};

/// A state that nothing but a person ends counts after this time: it may have been seen between two steps.
pub(crate) const CERTAIN_MS: u64 = 1_000;
/// A state that the cluster passes through in its ordinary work counts after this time.
pub(crate) const LASTING_MS: u64 = 5_000;
/// What may merely be slow is alerted after this time.
pub(crate) const SLOW_MS: u64 = 30_000;

/// A concern as it is found.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(super) concern: Concern,
    /// After how long it is published, and alerted.
    pub(super) shown_ms: u64,
    pub(super) alerted_ms: u64,
}

/// A concern that counts once it has lasted for `after_ms`. Its words must stay the same for as long as it does.
pub(crate) fn finding(
    kind: &str,
    node: &NodeName,
    after_ms: u64,
    what: String,
    next: impl Into<String>,
) -> Finding {
    Finding {
        concern: Concern {
            kind: kind.to_owned(),
            node: node.clone(),
            what,
            next: next.into(),
            is_hidden: false,
            barred_device: None,
        },
        shown_ms: after_ms,
        alerted_ms: after_ms,
    }
}

impl Finding {
    /// Only the daemon knows of it.
    pub(crate) fn hidden(mut self) -> Self {
        self.concern.is_hidden = true;
        self
    }

    /// This fence device is no longer fired at the node.
    pub(crate) fn barring(mut self, device: &str) -> Self {
        self.concern.barred_device = Some(device.to_owned());
        self
    }

    /// It may end by itself, so it wakes nobody at once.
    pub(crate) fn perhaps_slow(mut self) -> Self {
        self.alerted_ms = SLOW_MS;
        self.hidden()
    }
}
