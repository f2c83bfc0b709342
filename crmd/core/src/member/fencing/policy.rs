//! What the cluster options allow and ask of fencing.

use cib::fencing::Action;

/// The options that bear on fencing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    /// `stonith-enabled`.
    pub(crate) is_enabled: bool,
    /// This node may fence without a quorum. Maintenance forbids that, and so may entries that are not applied yet.
    pub(crate) may_fence_alone: bool,
    /// A node with a watchdog counts as reset after a while.
    pub(crate) relies_on_watchdogs: bool,
    /// The least time that is allowed for that.
    pub(crate) watchdog_timeout_ms: u64,
    /// `stonith-action`.
    pub(crate) action: Action,
    /// `stonith-timeout`.
    pub(crate) timeout_ms: u64,
}
