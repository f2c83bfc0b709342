//! Fences a voter whose disk keeps the log from committing that very fencing (safety.md, 37).
//!
//! The first healthy voter fires without a committed intent. The others then go on as after any loss of that node.

use super::own_state::OwnState;
use crate::member::{
    fencing::{
        boots::BOOT_MS, evidence::Proofs, own_orders::AGAIN_MS, pauses::ActivePauses,
        policy::Policy,
    },
    quorum::Quorum,
};
use cib::fencing::Action;
use protocol::{
    electorate::Majority,
    ids::{NodeName, RaftId},
};
use std::collections::BTreeSet;

/// What decides whether and when such a voter is fenced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    /// The result of [`blocking_voter`].
    pub(crate) voter: Option<&'a NodeName>,
    /// The fencing that the coordinator wants and cannot commit.
    pub(crate) blocked: Option<(&'a str, Action)>,
    pub(crate) has_lease: bool,
    /// How long the members may take to elect a coordinator and to answer it.
    pub(crate) election_ms: u64,
    pub(crate) policy: Policy,
    pub(crate) pauses: ActivePauses<'a>,
    pub(crate) proofs: Proofs<'a>,
}

/// Which voter is to be fenced for its disk, and since when.
#[derive(Clone, Debug, Default)]
pub(crate) struct HungDisk(Option<(NodeName, u64)>);

impl HungDisk {
    /// Whether a voter is waiting to be fenced. That node is heard, so no takeover keeps the failed attempts against it.
    pub(crate) fn has_target(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the voter that is to be fenced now, and the action.
    pub(crate) fn due(&mut self, seen: &Observed<'_>) -> Option<(NodeName, Action)> {
        let (before, now_ms) = (self.0.take(), seen.proofs.roster.ms());
        let node = seen
            .voter
            .filter(|node| !seen.pauses.is_paused(node, Action::Off))?;
        let blocked = seen
            .blocked
            .filter(|(target, _)| seen.has_lease && **target == **node);
        let (action, wait_ms) = match blocked {
            Some((_, action)) => (action, AGAIN_MS),
            // Without that disk nobody can be elected, so no failure of a resource would be noticed.
            None if !seen.has_lease && seen.policy.may_fence_alone => {
                (seen.policy.action, seen.election_ms)
            }
            None => return None,
        };
        let since_ms = before
            .filter(|(same, _)| same == node)
            .map_or(now_ms, |(_, ms)| ms);
        self.0 = Some((node.clone(), since_ms));
        let is_due = (since_ms + wait_ms).max(seen.proofs.next_shot_ms(node, BOOT_MS)) <= now_ms;
        is_due.then(|| (node.clone(), action))
    }
}

/// A voter without whose failing disk nothing can be committed, if this node is the one to fence it.
pub(crate) fn blocking_voter<'a>(
    quorum: &Quorum<'a>,
    state: OwnState,
    storage_fails: impl Fn(&NodeName) -> bool,
) -> Option<&'a NodeName> {
    let voters = quorum.roster.members.iter().filter(|(node, m)| {
        quorum.raft.may_vote(m.member.raft_id) && quorum.roster.is_present(node)
    });
    let (sick, _) = voters
        .clone()
        .find(|(node, _)| storage_fails(node) && !quorum.roster.is_witness(node))?;
    let mut healthy = voters.filter(|(node, _)| !storage_fails(node));
    let ids: BTreeSet<RaftId> = healthy.clone().map(|(_, m)| m.member.raft_id).collect();
    let is_blocked = quorum
        .raft
        .in_log
        .iter()
        .any(|set| !Majority::holds(set, |id| ids.contains(id)));
    // Fewer than half could not go on afterwards.
    let is_half = quorum
        .raft
        .in_log
        .iter()
        .all(|set| Majority::of(set.len()).is_blocked_by(set.intersection(&ids).count()));
    let (first, _) = healthy.find(|(node, _)| !quorum.roster.is_witness(node))?;
    let is_own = first == quorum.roster.me() && quorum.roster.is_admitted() && state.is_fit;
    (is_blocked && (is_half || state.has_lease) && is_own && quorum.goes_on_without_voters())
        .then_some(sick)
}
