//! Who the members are, in which life each is, and when each was last heard. It knows nothing of votes, resources or fencing.

use super::{
    hearsay::Hearsay,
    membership::{Membership, Reach},
};
use crate::{
    generation,
    member::Identity,
    message::{MachineId, PeerIdentity},
    state::MemberState,
};
use protocol::{
    electorate::Majority,
    ids::{NodeName, RaftId, Stamp},
    settings::Settings,
};
use std::collections::{BTreeMap, BTreeSet};

/// The members at one moment, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Roster<'a> {
    pub(crate) identity: &'a Identity,
    pub(crate) settings: &'a Settings,
    pub(crate) now_ms: u64,
    /// When this node last woke from a pause longer than its lease, or started.
    pub(crate) woke_ms: u64,
    /// The full members as the log has them. They count in majorities and halves.
    pub(crate) members: &'a BTreeMap<NodeName, MemberState>,
    /// The same with the remote nodes: all that may run resources, and be fenced.
    pub(crate) nodes: &'a BTreeMap<NodeName, MemberState>,
    pub(crate) witnesses: &'a BTreeSet<RaftId>,
    /// What this node hears of them.
    pub(crate) membership: &'a Membership,
    /// What they hear of each other.
    pub(crate) hearsay: &'a Hearsay,
}

impl<'a> Roster<'a> {
    #[inline]
    pub(crate) fn ms(&self) -> u64 {
        self.now_ms
    }

    #[inline]
    pub(crate) fn me(&self) -> &'a NodeName {
        &self.identity.node
    }

    pub(crate) fn name_of(&self, id: RaftId) -> Option<&'a NodeName> {
        let mut members = self.members.iter();
        members
            .find(|(_, m)| m.member.raft_id == id)
            .map(|(name, _)| name)
    }

    /// The current life and incarnation of a node, as far as known.
    pub(crate) fn identity_of(&self, node: &NodeName) -> Option<PeerIdentity> {
        if node == self.me() {
            return Some(PeerIdentity {
                life: self.identity.life.clone(),
                incarnation: self.identity.incarnation,
            });
        }
        self.membership.peer(node).and_then(|p| p.identity.clone())
    }

    /// The machine of a node's current life, as far as known.
    pub(crate) fn machine_of(&self, node: &NodeName) -> Option<MachineId> {
        match node == self.me() {
            true => self.identity.machine,
            false => self.membership.peer(node)?.beat.as_ref()?.machine,
        }
    }

    /// The last life of a node that fencing should end; a newer one must not be fenced.
    pub(crate) fn life_to_end(&self, node: &NodeName) -> u64 {
        let member = self.nodes.get(node).filter(|m| m.is_active());
        match member.and_then(|m| m.admitted.as_ref()) {
            Some(life) => life.number,
            None => self.identity_of(node).map_or(0, |i| i.life.number),
        }
    }

    /// The last life of a node that this one has heard of.
    pub(crate) fn last_life(&self, node: &NodeName) -> u64 {
        let admitted = self.nodes.get(node).and_then(|m| m.admitted.as_ref());
        let heard = self.identity_of(node).map(|i| i.life.number);
        admitted.map(|life| life.number).max(heard).unwrap_or(0)
    }

    /// Whether a status is of a later life than the one in which its node may still be running resources.
    pub(crate) fn is_too_new(&self, node: &NodeName, stamp: &Stamp) -> bool {
        let member = self.nodes.get(node).filter(|m| m.is_active());
        let admitted = member.and_then(|m| m.admitted.as_ref());
        admitted.is_some_and(|life| life.number < stamp.life.number)
    }

    /// Whether a node is up.
    pub(crate) fn is_present(&self, node: &NodeName) -> bool {
        node == self.me() || self.membership.is_up(node)
    }

    /// Whether a node is up, or only its daemon is briefly away.
    pub(crate) fn may_return(&self, node: &NodeName) -> bool {
        let reach = self.membership.peer(node).map(|p| p.reach);
        self.is_present(node) || matches!(reach, Some(Reach::DaemonDown { .. }))
    }

    /// Whether this node has looked for a member, in whatever state, and found it missing.
    pub(crate) fn is_gone(&self, node: &NodeName) -> bool {
        let peer = self.membership.peer(node);
        peer.is_some_and(|p| matches!(p.reach, Reach::Lost { .. }))
    }

    /// Whether a node that may be running resources is lost.
    pub(crate) fn is_lost(&self, node: &NodeName) -> bool {
        let reach = self.membership.peer(node).map(|p| p.reach);
        matches!(reach, Some(Reach::Lost { .. }))
            && self.nodes.get(node).is_some_and(|m| m.is_active())
    }

    /// Whether a node was heard again after it was reported down: then it is still up, whatever a device says.
    pub(crate) fn spoke_since(&self, node: &NodeName, at_ms: u64) -> bool {
        self.word_ms(node) > at_ms + 2 * self.settings.heartbeat_interval_ms
    }

    /// Whether the log has admitted the present life of this node, and has not ended it.
    pub(crate) fn is_admitted(&self) -> bool {
        let me = self.nodes.get(self.me());
        me.is_some_and(|m| m.is_active_in(&self.identity.life))
    }

    /// Whether this node has not booted since it was last admitted.
    pub(crate) fn is_unbooted(&self) -> bool {
        let me = self.nodes.get(self.me());
        me.is_some_and(|m| m.admitted.as_ref() == Some(&self.identity.life))
    }

    pub(crate) fn was_ever_admitted(&self, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|m| m.admitted.is_some())
    }

    /// The life and the incarnation of this daemon.
    pub(crate) fn run(&self) -> generation::Run {
        (self.identity.life.number, self.identity.incarnation)
    }

    /// Whether another member is up that could run something.
    pub(crate) fn is_anybody_else_there(&self) -> bool {
        let members = self.members.iter();
        let mut others = members.filter(|(name, m)| *name != self.me() && m.is_active());
        others.any(|(name, _)| self.membership.is_up(name) && !self.is_witness(name))
    }

    /// Whether every other member that could run something has ended for certain.
    pub(crate) fn is_last(&self) -> bool {
        self.is_last_of(self.nodes)
    }

    /// The same among the full members.
    pub(crate) fn is_last_member(&self) -> bool {
        self.is_last_of(self.members)
    }

    fn is_last_of(&self, nodes: &BTreeMap<NodeName, MemberState>) -> bool {
        let mut nodes = nodes.iter();
        nodes.all(|(name, m)| name == self.me() || !m.is_active() || self.is_witness(name))
    }

    pub(crate) fn raft_id_of(&self, node: &NodeName) -> Option<RaftId> {
        self.nodes.get(node).map(|m| m.member.raft_id)
    }

    pub(crate) fn raft_ids_of(&self, nodes: &BTreeSet<NodeName>) -> BTreeSet<RaftId> {
        nodes.iter().filter_map(|n| self.raft_id_of(n)).collect()
    }

    /// Whether these are more than half of the members. One that was never admitted counts only for the total.
    pub(crate) fn is_most_members<'n>(
        &self,
        nodes: impl IntoIterator<Item = &'n NodeName>,
    ) -> bool {
        let counted = nodes
            .into_iter()
            .filter(|node| self.was_ever_admitted(node));
        Majority::of(self.members.len()).is_met_by(counted.count())
    }

    pub(crate) fn is_majority_of(
        &self,
        voters: &BTreeSet<RaftId>,
        nodes: &BTreeSet<NodeName>,
    ) -> bool {
        Majority::holds(voters, |id| {
            self.name_of(*id).is_some_and(|node| nodes.contains(node))
        })
    }

    /// Whether more than half of these voters are up, or only their daemons are briefly away.
    pub(crate) fn is_majority_here(&self, voters: &BTreeSet<RaftId>) -> bool {
        Majority::holds(voters, |id| {
            self.name_of(*id).is_some_and(|node| self.may_return(node))
        })
    }
}
