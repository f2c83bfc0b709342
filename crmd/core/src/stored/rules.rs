//! What a log entry does depends on the feature level at its place in the log. This is the table of those differences.

use protocol::level::Level;

/// The rules by which entries are applied. All of them hold at the levels at which this program manages a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// `lost-voter-policy` counts, and is `continue` in a new cluster.
    pub(crate) has_generations: bool,
    /// A member keeps its position in the node list. Without this rule, the members are numbered by name.
    pub(crate) fixes_positions: bool,
    /// The state remembers which nodes a device has cut off.
    pub(crate) tracks_access: bool,
    /// `last-man-standing` counts, and is false in a new cluster.
    pub(crate) has_plain_majority: bool,
    /// The state remembers that a cluster was created under this rule.
    pub(crate) marks_new_clusters: bool,
    /// A preference entry also records the delays of the fence devices.
    pub(crate) records_delays: bool,
    /// A new password of a fence device keeps the times that were measured with it.
    pub(crate) keeps_fence_times: bool,
    /// A node that returns after a takeover counts as a replacement, so its copies are held.
    pub(crate) holds_returning_nodes: bool,
    /// `takeover-without-fencing` counts.
    pub(crate) has_takeover_choice: bool,
}

impl Rules {
    pub(crate) fn at(level: Level) -> Self {
        let from = |first: u32| level.number() >= first;
        Self {
            has_generations: from(3),
            fixes_positions: from(3),
            tracks_access: from(3),
            has_plain_majority: from(4),
            marks_new_clusters: from(5),
            records_delays: from(5),
            keeps_fence_times: from(5),
            holds_returning_nodes: from(5),
            has_takeover_choice: from(6),
        }
    }
}
