//! The log position of each survivor of a lost majority. A node that is behind must neither fence for its half
//! (safety.md, 19) nor be made to lead alone (21).

use crate::{
    attributes::Published,
    member::{peers::roster::Roster, quorum::Quorum},
    message::NodeStatus,
    status::Statuses,
};
use protocol::ids::{NodeName, Stamp};
use std::collections::BTreeMap;

/// The positions of the members that have rebooted. Those of the others are in their statuses.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogPositions {
    rebooted: BTreeMap<NodeName, Rebooted>,
}

/// What a member has said in a life that the log does not name yet. The rest of its status is not kept.
#[derive(Clone, Debug)]
struct Rebooted {
    stamp: Stamp,
    applied: Option<u64>,
}

impl LogPositions {
    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.rebooted.remove(node);
    }

    /// Notes the position of a member that has rebooted: without a quorum, its new life cannot be admitted.
    pub(crate) fn note_position(&mut self, node: &NodeName, status: &NodeStatus) {
        let noted = self.rebooted.get(node);
        if noted.is_none_or(|noted| noted.stamp < status.stamp) {
            let applied = Published::new(&status.attributes).applied();
            let stamp = status.stamp.clone();
            let rebooted = Rebooted { stamp, applied };
            self.rebooted.insert(node.clone(), rebooted);
        }
    }

    /// Whether a newer position of a rebooted member may be in the status with this stamp.
    pub(crate) fn lacks_position(&self, node: &NodeName, stamp: &Stamp) -> bool {
        let noted = self.rebooted.get(node);
        noted.is_none_or(|noted| noted.stamp < *stamp)
    }

    /// The last entry that a member has applied, if it has said so in its present life.
    pub(crate) fn applied_by(
        &self,
        roster: &Roster<'_>,
        statuses: Statuses<'_>,
        node: &NodeName,
    ) -> Option<u64> {
        let life = &roster.identity_of(node)?.life;
        match statuses.of(node).filter(|known| known.stamp.life == *life) {
            Some(known) => known.published().applied(),
            None => {
                let noted = self.rebooted.get(node);
                noted.filter(|noted| noted.stamp.life == *life)?.applied
            }
        }
    }

    /// Names a member that would stay after an operator's takeover, and keep changes that this node's log overwrites.
    pub(crate) fn who_may_know_more(
        &self,
        quorum: &Quorum<'_>,
        statuses: Statuses<'_>,
        has_lease: bool,
    ) -> Option<String> {
        let roster = &quorum.roster;
        let others = roster.members.keys().filter(|n| *n != roster.me());
        let mut staying = others.filter(|n| roster.may_return(n));
        let is_ahead =
            |n: &&NodeName| self.applied_by(roster, statuses, n) > Some(quorum.log.applied);
        let ahead = staying.clone().filter(is_ahead);
        let Some(newest) =
            ahead.max_by_key(|n| (self.applied_by(roster, statuses, n), !roster.is_witness(n)))
        else {
            let silent =
                staying.find(|n| !has_lease && self.applied_by(roster, statuses, n).is_none())?;
            return Some(format!(
                "{silent} is up, but has not said whether it has newer data than this node: see 'systole status' \
                 there; try again when it has given up looking for the others, or switch it off"
            ));
        };
        Some(match roster.is_witness(newest) {
            false => format!("{newest} has newer data than this node: run the takeover there"),
            true => format!(
                "the witness {newest} has newer data than this node: to go on without that data, run \
                 'systole cluster leave' on {newest}, repeat the takeover, and let {newest} join again"
            ),
        })
    }
}

/// Whether this node has lost the quorum, but not every other member. The survivors then tell each other their positions.
pub(crate) fn is_stranded(roster: &Roster<'_>, has_lease: bool) -> bool {
    let mut others = roster.members.keys().filter(|n| *n != roster.me());
    roster.membership.has_lost_any() && !has_lease && others.any(|n| roster.is_present(n))
}
