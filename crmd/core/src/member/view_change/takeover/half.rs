//! Whether this node belongs to half of the voters, and which voters are on the other side (safety.md, 15).

use crate::{
    broken::{self, Breakage},
    command::is_half,
    member::{
        peers::roster::Roster, quorum::Quorum,
        view_change::last_man_standing::larger_half::holds_together,
    },
    membership::Reach,
};
use protocol::{
    electorate::Majority,
    ids::{NodeName, RaftId},
};
use std::collections::BTreeSet;

/// The voters as a node sees them that may take over without a majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Half {
    /// The other voters on its side; none if there are two voters.
    pub(crate) with: BTreeSet<NodeName>,
    /// The voters that must be proven down first.
    pub(crate) rivals: BTreeSet<NodeName>,
}

impl Half {
    /// This node's half. One of two voters always has one. Of four or six, the losses decide who is in it.
    pub(crate) fn find(quorum: &Quorum<'_>, has_fencing: bool, is_fit: bool) -> Option<Self> {
        let roster = &quorum.roster;
        if quorum.keeps_votes() {
            return None;
        }
        let mut sets = quorum.raft.voters.iter().chain(&quorum.raft.in_log);
        let are_pairs = sets.clone().all(|set| set.len() <= 2);
        let peers = roster.membership.full_peers();
        let lost = peers
            .filter(|(_, p)| matches!(p.reach, Reach::Lost { .. }))
            .count();
        let may_be_parted = has_fencing
            && sets
                .clone()
                .any(|set| Majority::of(set.len()).is_blocked_by(lost))
            && sets.clone().any(|set| set.len().is_multiple_of(2));
        if quorum.raft.voters.is_empty()
            || !are_pairs && !may_be_parted
            || !is_fit
            || !may_take_over(roster)
        {
            return None;
        }
        let mut others = quorum.voter_names();
        others.extend(quorum.names_of(&quorum.raft.in_log).into_iter().flatten());
        others.remove(roster.me());
        if others.is_empty() || !speak_for_all(roster, &others) {
            return None;
        }
        // While one voter of a pair is exchanged, there may be two others. They are a majority.
        let is_active = |n: &&NodeName| roster.members.get(*n).is_some_and(|m| m.is_active());
        let is_pair = are_pairs && others.iter().filter(is_active).count() <= 1;
        let (rivals, with) = others
            .into_iter()
            .partition(|n| is_pair || roster.is_gone(n));
        let half = Self { with, rivals };
        let (own, with) = (
            roster.identity.member.raft_id,
            roster.raft_ids_of(&half.with),
        );
        let holds = sets.clone().all(|set| is_half(own, &with, set))
            && (is_pair
                || !half.with.is_empty()
                    && holds_together(roster, &half)
                    && sets.any(|set| !half.is_majority(roster, set)));
        holds.then_some(half)
    }

    /// Whether all the others are lost, and Raft cannot elect a leader without them.
    pub(crate) fn is_parted(&self, quorum: &Quorum<'_>) -> bool {
        let (roster, in_log) = (&quorum.roster, &quorum.raft.in_log);
        let elects = !self.with.is_empty()
            && !in_log.is_empty()
            && in_log.iter().all(|set| self.is_majority(roster, set));
        quorum.has_listened()
            && self.rivals.iter().all(|n| roster.is_gone(n))
            && self.with.iter().all(|n| roster.is_present(n))
            && !elects
    }

    /// When this node last heard any node of the other half.
    pub(crate) fn last_heard_ms(&self, roster: &Roster<'_>) -> u64 {
        let heard_ms = self
            .rivals
            .iter()
            .map(|n| roster.membership.last_word_ms(n));
        heard_ms.max().unwrap_or(0)
    }

    fn is_majority(&self, roster: &Roster<'_>, voters: &BTreeSet<RaftId>) -> bool {
        let mut side = roster.raft_ids_of(&self.with);
        side.insert(roster.identity.member.raft_id);
        Majority::holds(voters, |id| side.contains(id))
    }
}

/// Whether the log lets this node take over. It must list the node as a member in its current life: after a reboot, the others may
/// have taken over in the meantime.
fn may_take_over(roster: &Roster<'_>) -> bool {
    let own = roster.identity;
    let is_member = roster.members.get(&own.node).is_some_and(|m| {
        m.member.raft_id == own.member.raft_id
            && (m.is_active_in(&own.life) || broken::is(Breakage::AloneAfterABoot))
    });
    is_member && !roster.is_witness(&own.node)
}

/// Whether every node that may run something votes. While voters are being exchanged, two of them may stand for
/// more nodes: one that is cut off would fence all the others.
fn speak_for_all(roster: &Roster<'_>, voters: &BTreeSet<NodeName>) -> bool {
    let counts = |n: &NodeName| n == roster.me() || voters.contains(n) || roster.is_witness(n);
    let mut members = roster.members.iter();
    members.all(|(name, m)| counts(name) || !m.is_active())
}
