//! The ids of the constraints with which the cluster keeps old data from being promoted (safety.md, 36).

/// How the ids of the constraints begin that hold promotions back until nodes have returned.
pub const AWAITING: &str = "systole-stale-data-";

/// The same for those that keep old copies from being promoted.
pub const OUTDATING: &str = "systole-old-copies-";

/// Whether the cluster has written the constraint with this id to protect data.
#[must_use]
pub fn is_hold(id: &str) -> bool {
    id.starts_with(AWAITING) || id.starts_with(OUTDATING)
}
