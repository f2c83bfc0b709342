//! What a node has found out about itself, as far as it bears on a change of view.

/// The answers at one moment. By default, all are "no".
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnState {
    pub(crate) has_lease: bool,
    /// It has no quorum, or one that can commit nothing.
    pub(crate) is_stuck: bool,
    /// It is the coordinator, with or without a quorum.
    pub(crate) leads: bool,
    /// Its log works, and it stays in the cluster.
    pub(crate) is_fit: bool,
    pub(crate) is_leaving: bool,
    pub(crate) has_storage_trouble: bool,
    /// It must not serve, because the others may have begun a generation without it.
    pub(crate) is_held_back: bool,
    /// It has booted as the only voter, and nothing but its own disk says that its log is the newest.
    pub(crate) doubts_own_log: bool,
    /// It has given way to another cluster, and does not have that cluster's state yet.
    pub(crate) distrusts_log: bool,
}
