//! The change of view: how members go on without others that Raft would need (safety.md, 33).
//!
//! It has the same steps on every [`Ground`]: gather who is here, get a proof for everybody else, and let Raft go on with the
//! newest log among those here. The grounds differ in who may ask for it, and in what a proof must show. Fencing, evidence, the
//! members that are spared and the holds that follow are the same for all.
//!
//! One step is [`decide::ViewChange::decide`], which is given what was observed, and returns decisions. Nothing in this folder fences,
//! or changes what the node knows: `member/steps/view_change.rs` carries the decisions out.

pub(super) mod by_order;
pub(super) mod decide;
pub(super) mod founding;
pub(super) mod hung_disk;
mod last_man_standing;
pub(super) mod lineage;
pub(super) mod own_state;
pub(crate) mod pending;
pub(super) mod regroup;
pub(super) mod reinstalled;
pub(crate) mod sides;
pub(super) mod spared;
pub(crate) mod split_brain;
pub(crate) mod takeover;

use crate::{
    generation::Group,
    member::{
        fencing::{evidence::Proofs, own_orders::Why},
        quorum::Quorum,
    },
    message::Proof,
};
use cib::fencing::Action;
use protocol::{cause::THE_CLUSTER, ids::NodeName};
use takeover::Half;

/// Why these members may go on by themselves. A person can also order it, see [`by_order`].
#[derive(Debug)]
pub(crate) enum Ground {
    /// They are half of the voters and have been members all the time. The lives of the other half must have ended.
    Half(Half),
    /// They are most of the members, or a person has confirmed all others. The log may be old, so those must be off now.
    Group(Group),
    /// Nothing can be committed without this voter, whose disk hangs. Once it is fenced, the others are a half or have a quorum.
    HungDisk(NodeName, Action),
    /// The other node of a pair has been reinstalled, so it will never vote again. This shows that its last life has ended.
    Reinstalled(Proof),
}

/// What a ground needs next.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The members to fence, and how.
    pub(crate) shots: Vec<(NodeName, Action)>,
    /// Everybody else is proven down. These are the proofs that the log does not get from the next coordinator.
    pub(crate) proofs: Option<Vec<Proof>>,
}

impl Ground {
    /// The ground to act on, of those that hold.
    pub(crate) fn choose(
        group: Option<Group>,
        reinstalled: Option<Proof>,
        half: Option<Half>,
        hung_disk: Option<(NodeName, Action)>,
    ) -> Option<Self> {
        (group.map(Self::Group))
            .or(reinstalled.map(Self::Reinstalled))
            .or(half.map(Self::Half))
            .or(hung_disk.map(|(node, action)| Self::HungDisk(node, action)))
    }

    /// Why a node is fenced on this ground.
    pub(crate) fn why_fenced(&self, node: &NodeName) -> Why {
        match self {
            Self::Group(_) => Why::Absent,
            Self::HungDisk(..) => Why::Other(format!(
                "{THE_CLUSTER}: recovery waits for the disk of {node}, which accepts no writes"
            )),
            Self::Half(_) | Self::Reinstalled(_) => Why::Other(format!(
                "{THE_CLUSTER}: {node} is lost and there is no quorum"
            )),
        }
    }
}

/// Whether the proof of another voter counts. It does not if this node has heard a later life of the node in question.
pub(crate) fn accepts_proof(
    quorum: &Quorum<'_>,
    proofs: &Proofs<'_>,
    half: Option<&Half>,
    from: &NodeName,
    proof: &Proof,
) -> bool {
    let (roster, node) = (&quorum.roster, &proof.node);
    let is_meant = |half: &Half| half.with.contains(from) && half.rivals.contains(node);
    let heard = roster.identity_of(node).map_or(0, |i| i.life.number);
    let is_current = proof.life_number >= heard.max(roster.life_to_end(node));
    let is_wanted = half.is_some_and(is_meant) && !proofs.is_proven_down(node)
        || split_brain::down_by_word_only(quorum, proofs).contains(&node)
            && quorum.voter_names().contains(from);
    is_current && is_wanted
}

#[cfg(test)]
mod tests;
