//! Generations: how members go on without a voter that Raft would need (safety.md, 33 to 36).
//!
//! Within one generation, all logs agree as Raft promises. Logs of different generations may contradict each other, so
//! their members exchange nothing but [`Position`]s until one side has copied the log of the other.

use crate::{command::Takeover, entry::Entry, message::Proof};
use protocol::{
    ids::{Incarnation, Index, NodeName, RaftId, Term},
    member::Member,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use cib::term::{first_of as first_term, generation as of};

/// Whether a message with the term `sent` comes from another generation. A node without a term belongs to none yet.
#[must_use]
pub fn is_foreign(own: Term, sent: Term) -> bool {
    own > 0 && sent > 0 && !cib::term::same_generation(own, sent)
}

/// One run of a daemon: the number of its host's life, and its incarnation.
pub(crate) type Run = (u64, Incarnation);

/// What a member tells the others while it or they have no quorum, or are in different generations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    pub(crate) run: Run,
    /// The sender's monotonic clock.
    pub(crate) sent_ms: u64,
    /// The term of its Raft.
    pub(crate) term: Term,
    /// The term and index of the last entry in its log.
    pub(crate) log_end: (Term, Index),
    /// The daemons whose positions it receives.
    pub(crate) hears: BTreeMap<NodeName, Run>,
    /// `None`: it has no quorum, or one that can commit nothing.
    pub(crate) service: Option<Service>,
    pub(crate) coordinates: bool,
    /// Its host has not booted since its log admitted it.
    pub(crate) is_unbooted: bool,
    /// It has also neither left nor been declared down.
    pub(crate) is_admitted: bool,
    /// It and those that it hears are a majority of the voters in its log.
    pub(crate) can_elect: bool,
    /// Since when it has been ready to go on with exactly those that it hears.
    pub(crate) ready_since_ms: Option<u64>,
    /// The nodes that a person has declared down there, and who that was.
    pub(crate) confirmed: BTreeMap<NodeName, String>,
    pub(crate) proposal: Option<Proposal>,
    /// The members that its log spares.
    #[serde(default)]
    pub(crate) spares: BTreeMap<NodeName, Spared>,
    /// The members against which it knows of an open fencing order.
    #[serde(default)]
    pub(crate) under_order: BTreeSet<NodeName>,
    /// Its Raft id, which is not the one in an old log if the machine was reinstalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) raft_id: Option<RaftId>,
    /// The digest of its configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) digest: Option<String>,
    /// Its log has diverged from the cluster's, so its length means nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_diverged: bool,
    /// The members that this daemon has heard, and has lost although they had not left.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) has_lost: BTreeSet<NodeName>,
}

/// Why the cluster does not fence an absent member on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Spared {
    Witness,
    /// It is switched off or paused.
    FencingIsDisabled,
    Maintenance,
    /// Unmanaged resources may be running there.
    Unmanaged,
    /// A change of the fence devices may or may not be committed.
    DevicesChange,
}

/// How a side that serves compares with another. The greater one prevails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Service {
    /// It has more than half of the members.
    pub(crate) is_majority: bool,
    /// The version of its configuration.
    pub(crate) version: (u32, u32, u32),
}

/// The members that are ready to go on together, each with its run and [`Position::ready_since_ms`]. When one of them hears
/// another node even for a moment, the group is a different one, and earlier proofs no longer count.
pub(crate) type Group = BTreeMap<NodeName, (Run, u64)>;

/// Says that every member outside a group is off, so that the group may vote.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) group: Group,
    /// The member with the longest log.
    pub(crate) founder: NodeName,
    /// Its [`Position::raft_id`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) founder_id: Option<RaftId>,
    pub(crate) generation: u64,
    /// What the devices were told to do.
    pub(crate) action: String,
    pub(crate) proofs: Vec<Proof>,
}

/// The first entry of a generation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Continuation {
    pub(crate) generation: u64,
    /// The members without which it began, or that an earlier generation has left out and nobody has admitted since.
    pub(crate) absent: BTreeSet<NodeName>,
    /// They were a majority of the voters, or may have been in a generation of their own.
    pub(crate) had_quorum: bool,
    /// One of those that go on has been a member all the time, so the absent ones have not served without it.
    pub(crate) is_unbroken: bool,
    /// The last configuration that its founder knew to be committed, in XML. Later entries may be in no other log.
    pub(crate) committed_cib: String,
}

/// A request that this node lead a new generation.
#[derive(Clone, Debug, PartialEq)]
pub struct Founding {
    /// Its number.
    pub generation: u64,
    /// The request is void unless the log still ends with this term and index.
    pub log_end: (Term, Index),
    /// Its voters, including this node. Each must vote for this node first.
    pub members: Vec<Member>,
    pub(crate) facts: Vec<Entry>,
}

impl Founding {
    /// Returns the takeover that makes the members voters, once the node `own` is in a term of the new generation.
    #[must_use]
    pub fn takeover_by(self, own: RaftId) -> Takeover {
        let ids = self.members.iter().map(|member| member.raft_id);
        Takeover {
            with: ids.filter(|id| *id != own).collect(),
            down: BTreeSet::new(),
            facts: self.facts,
            by_person: false,
        }
    }
}
