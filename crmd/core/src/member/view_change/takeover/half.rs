//! Whether this node belongs to half of the voters, and which voters are on the other side (safety.md, 15).

use crate::message::Proof;
use crate::{
    broken::{self, Breakage},
    command::is_half,
    ids::{NodeName, RaftId},
    member::Facts,
    membership::Reach,
};
use std::collections::BTreeSet;

/// The voters as a node sees them that may take over without a majority.
#[derive(Debug)]
pub(crate) struct Half {
    /// The other voters on its side; none if there are two voters.
    pub(crate) with: BTreeSet<NodeName>,
    /// The voters that must be proven down first.
    pub(crate) rivals: BTreeSet<NodeName>,
}

impl Facts {
    /// This node's half. One of two voters always has one. Of four or six, the losses decide who is in it.
    pub(crate) fn half(&self) -> Option<Half> {
        if self.quorum().keeps_votes() {
            return None;
        }
        let mut sets = self.raft.voters.iter().chain(&self.raft.in_log);
        let are_pairs = sets.clone().all(|set| set.len() <= 2);
        let peers = self.membership.peers();
        let lost = peers
            .filter(|(_, p)| matches!(p.reach, Reach::Lost { .. }))
            .count();
        let may_be_parted = self.options.fencing
            && sets.clone().any(|set| 2 * lost >= set.len())
            && sets.clone().any(|set| set.len().is_multiple_of(2));
        if self.raft.voters.is_empty() || !are_pairs && !may_be_parted || !self.may_take_over() {
            return None;
        }
        let mut others = self.quorum().voter_names();
        others.extend(
            self.quorum()
                .names_of(&self.raft.in_log)
                .into_iter()
                .flatten(),
        );
        others.remove(self.me());
        if others.is_empty() || !self.speak_for_all(&others) {
            return None;
        }
        // While one voter of a pair is exchanged, there may be two others. They are a majority.
        let is_active = |n: &&NodeName| self.state.members.get(*n).is_some_and(|m| m.is_active());
        let is_pair = are_pairs && others.iter().filter(is_active).count() <= 1;
        let (rivals, with) = others
            .into_iter()
            .partition(|n| is_pair || self.roster().is_gone(n));
        let half = Half { with, rivals };
        let (own, with) = (
            self.identity.member.raft_id,
            self.roster().raft_ids_of(&half.with),
        );
        let holds = sets.clone().all(|set| is_half(own, &with, set))
            && (is_pair
                || !half.with.is_empty()
                    && self.holds_together(&half)
                    && sets.any(|set| !self.is_majority(&half, set)));
        holds.then_some(half)
    }

    /// The same once all the others are lost, if Raft cannot elect a leader without them.
    pub(crate) fn parted_half(&self) -> Option<Half> {
        if !self.membership.has_lost_any() || !self.quorum().has_listened() {
            return None;
        }
        let half = self.half()?;
        let in_log = &self.raft.in_log;
        let elects = !half.with.is_empty()
            && !in_log.is_empty()
            && in_log.iter().all(|set| self.is_majority(&half, set));
        let is_parted = half.rivals.iter().all(|n| self.roster().is_gone(n))
            && half.with.iter().all(|n| self.is_present(n));
        (is_parted && !elects).then_some(half)
    }

    /// Whether this node is fit to take over. The log must list it as a member in its current life: after a reboot, the
    /// others may have taken over in the meantime.
    fn may_take_over(&self) -> bool {
        let me = self.me();
        let is_member = self.state.members.get(me).is_some_and(|m| {
            m.member.raft_id == self.identity.member.raft_id
                && (m.is_active_in(&self.identity.life) || broken::is(Breakage::AloneAfterABoot))
        });
        is_member && self.is_fit() && !self.is_witness(me)
    }

    /// Whether this node's log works, and the node stays in the cluster.
    pub(crate) fn is_fit(&self) -> bool {
        let me = self.me();
        let works = !self.is_untrusted() && self.storage_trouble.is_none();
        let stays =
            !self.exiting && !self.is_leaving(me) && !self.own_life_ended() && !self.is_refused();
        works && stays
    }

    /// Whether every node that may run something votes. While voters are being exchanged, two of them may stand for
    /// more nodes: one that is cut off would fence all the others.
    fn speak_for_all(&self, voters: &BTreeSet<NodeName>) -> bool {
        let counts = |n: &NodeName| n == self.me() || voters.contains(n) || self.is_witness(n);
        let mut members = self.state.members.iter();
        members.all(|(name, m)| counts(name) || !m.is_active())
    }

    /// Whether the other voters of a half are members in their current lives, and hear no node of the other half that
    /// may be up. If one did, there would be a majority.
    fn holds_together(&self, half: &Half) -> bool {
        let may_be_up = |n: &&NodeName| {
            let reach = self.membership.peer(n).map(|p| p.reach);
            reach != Some(Reach::Lost { proven: true })
        };
        let belongs = |name: &NodeName| {
            let beat = self.membership.peer(name).and_then(|p| p.beat.as_ref());
            let member = self.state.members.get(name);
            beat.zip(member).is_some_and(|(beat, member)| {
                let mut rivals = half.rivals.iter().filter(may_be_up);
                member.is_active_in(&beat.stamp.life) && !rivals.any(|n| beat.heard.contains(n))
            })
        };
        let mut voters = half.with.iter().chain(&half.rivals);
        !voters.any(|n| self.is_witness(n))
            && half
                .with
                .iter()
                .all(|n| self.roster().may_return(n) && belongs(n))
    }

    fn is_majority(&self, half: &Half, voters: &BTreeSet<RaftId>) -> bool {
        let mut side = self.roster().raft_ids_of(&half.with);
        side.insert(self.identity.member.raft_id);
        2 * side.intersection(voters).count() > voters.len()
    }

    /// This node's place in its half, from 0 and by Raft id. The first one fences.
    pub(super) fn rank_in(&self, half: &Half) -> u64 {
        let before = self.roster().raft_ids_of(&half.with);
        before.range(..self.identity.member.raft_id).count() as u64
    }
}

impl Facts {
    /// Whether the proof of another voter of this half counts: not if this node has heard a later life of that node.
    pub(crate) fn accepts_proof(&self, from: &NodeName, proof: &Proof) -> bool {
        let node = &proof.node;
        let is_meant = |half: Half| half.with.contains(from) && half.rivals.contains(node);
        let heard = self.identity_of(node).map_or(0, |i| i.life.number);
        let is_current = proof.life_number >= heard.max(self.roster().life_to_end(node));
        let is_wanted = self.half().is_some_and(is_meant) && !self.proofs().is_proven_down(node)
            || self.down_by_word_only().contains(&node)
                && self.quorum().voter_names().contains(from);
        is_current && is_wanted
    }
}
