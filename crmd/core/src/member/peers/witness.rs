//! Witnesses: members that vote but run no resources, so that a two-node cluster has three voters. The scheduler and
//! the tools that list nodes do not see them. A silent witness is not fenced. With `last-man-standing=true`, it loses
//! its vote after a while.

use super::roster::Roster;
use crate::membership::Reach;
use protocol::ids::NodeName;

impl Roster<'_> {
    /// Whether this member is a witness.
    pub(crate) fn is_witness(&self, node: &NodeName) -> bool {
        let mut witnesses = self.witnesses.iter();
        witnesses.any(|id| self.name_of(*id) == Some(node))
    }

    /// Whether a witness has been away for so long that its vote does harm: if one of the two nodes were lost as well,
    /// the other could not continue.
    pub(crate) fn is_absent_witness(&self, node: &NodeName) -> bool {
        self.is_witness(node)
            && self.membership.peer(node).is_some_and(|p| {
                let is_gone = matches!(p.reach, Reach::Lost { .. } | Reach::DaemonDown { .. });
                is_gone && self.ms() >= p.heard_ms + 3 * self.settings.failure_timeout_ms
            })
    }
}
