//! The log position of each survivor of a lost majority. A node that is behind must neither fence for its half
//! (safety.md, 19) nor be made to lead alone (21).

use super::{Half, Takeover};
use crate::{
    attributes::Published,
    ids::{Index, NodeName, RaftId, Stamp},
    member::Facts,
    message::NodeStatus,
};
use std::collections::BTreeSet;

/// What a member has said in a life that the log does not name yet. The rest of its status is not kept.
#[derive(Clone, Debug)]
pub(super) struct Rebooted {
    stamp: Stamp,
    applied: Option<u64>,
}

impl Takeover {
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

    /// Whether the position of a rebooted member is needed, and may be in the status with this stamp.
    pub(crate) fn lacks_position(&self, facts: &Facts, node: &NodeName, stamp: &Stamp) -> bool {
        let noted = self.rebooted.get(node);
        facts.is_stranded() && noted.is_none_or(|noted| noted.stamp < *stamp)
    }

    fn applied_by(&self, facts: &Facts, node: &NodeName) -> Option<u64> {
        let life = &facts.identity_of(node)?.life;
        match facts
            .status_of(node)
            .filter(|known| known.stamp.life == *life)
        {
            Some(known) => known.published().applied(),
            None => {
                let noted = self.rebooted.get(node);
                noted.filter(|noted| noted.stamp.life == *life)?.applied
            }
        }
    }

    /// Whether the other voters of this half have told all they know, and none knows better: this node may have missed
    /// a change of the voters. The status of a node that is heard again arrives a moment after its heartbeat.
    pub(super) fn is_agreed_on(&self, facts: &Facts, half: &Half) -> bool {
        half.with.iter().all(|node| {
            let beat = facts.membership.peer(node).and_then(|p| p.beat.as_ref());
            beat.zip(facts.status_of(node))
                .is_some_and(|(beat, known)| {
                    let agrees = known.published().is_in_half() || self.is_no_further(facts, node);
                    known.stamp >= beat.stamp && agrees
                })
        })
    }

    /// Whether a node has applied no more than this one, and knows of no other voters. Those count before they are
    /// committed.
    fn is_no_further(&self, facts: &Facts, node: &NodeName) -> bool {
        let published = facts.statuses().published(node);
        let applied = self.applied_by(facts, node);
        applied.is_some_and(|a| a <= facts.state.applied)
            && !published.has_other_next_voters(facts.raft.in_log.last())
    }

    /// Names a member that would stay after an operator's takeover, and keep changes that this node's log overwrites.
    pub(super) fn who_may_know_more(&self, facts: &Facts) -> Option<String> {
        let others = facts.state.members.keys().filter(|n| *n != facts.me());
        let mut staying = others.filter(|n| facts.roster().may_return(n));
        let is_ahead = |n: &&NodeName| self.applied_by(facts, n) > Some(facts.state.applied);
        let ahead = staying.clone().filter(is_ahead);
        let Some(newest) = ahead.max_by_key(|n| (self.applied_by(facts, n), !facts.is_witness(n)))
        else {
            let silent =
                staying.find(|n| !facts.has_lease() && self.applied_by(facts, n).is_none())?;
            return Some(format!(
                "{silent} is up, but has not said whether it has newer data than this node: see 'systole status' \
                 there; try again when it has given up looking for the others, or switch it off"
            ));
        };
        Some(match facts.is_witness(newest) {
            false => format!("{newest} has newer data than this node: run the takeover there"),
            true => format!(
                "the witness {newest} has newer data than this node: to go on without that data, run \
                 'systole cluster leave' on {newest}, repeat the takeover, and let {newest} join again"
            ),
        })
    }
}

impl Facts {
    /// For the other survivors: how far this node has come, and a change of the voters that it has not applied yet.
    pub(super) fn position(&self) -> (Option<Index>, Option<BTreeSet<RaftId>>) {
        let is_stranded = self.is_stranded();
        let applied = is_stranded.then_some(self.state.applied);

        let next = self.raft.in_log.last();
        let next = next.filter(|next| is_stranded && self.raft.voters.last() != Some(next));
        (applied, next.cloned())
    }

    /// Whether this node has lost the quorum, but not every other member.
    fn is_stranded(&self) -> bool {
        let mut others = self.state.members.keys().filter(|n| *n != self.me());
        self.membership.has_lost_any() && !self.has_lease() && others.any(|n| self.is_present(n))
    }
}
