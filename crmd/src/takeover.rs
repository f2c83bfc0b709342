//! Lets this node lead Raft when the other half of the voters is proven down and no majority is left to agree to it.
//!
//! First the other voters of its half, if any, vote for it in a term higher than any seen so far. So its log has everything
//! that was ever committed, and no earlier leader can commit more. Then it appends an entry to its own log that makes this half
//! the only voters. The entry appears to come from a leader of that term that does not exist. Then it stands for election.
//!
//! A new generation is founded in the same way, by members that need not be voters (safety.md, 33).
//!
//! Within a generation, this must never happen while a voter of the other half is not proven down.

use crate::{
    raft_net::RaftNets,
    raft_types::{Fact, LogEntry, LogId, Membership, NOBODY, PeerNode, TypeConfig, Vote},
    state_machine::Raft,
};
use crmd_core::{
    command::Takeover,
    generation::{self, Founding},
};
use openraft::{
    RaftNetworkFactory, RaftNetworkV2,
    entry::RaftEntry,
    errors::RaftError,
    network::RPCOption,
    raft::{AppendEntriesRequest, VoteRequest, VoteResponse},
};
use protocol::ids::{RaftId, Term};
use std::{collections::BTreeMap, time::Duration};

/// Upper bound of the random jump in terms. Two leaders must never share a term. If both halves of a cluster come to lead
/// (because each was confirmed to be down), their terms still differ, as each jumps by a different amount.
const LEAP: Term = 1_000_000;

/// How long a vote may take. The core tries again after that.
const VOTE_LIMIT: Duration = Duration::from_millis(900);

/// Raft's current state.
struct Held {
    term: Term,
    last: Option<LogId>,
    /// The memberships that may be in force: the last one in the log and the last committed one.
    memberships: [Membership; 2],
    /// The voters and learners afterwards, if they are not down.
    nodes: BTreeMap<RaftId, PeerNode>,
}

/// Why a takeover did not happen.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refused {
    /// A voter of this half has promised this term already.
    #[error("a voter is in term {0} already")]
    Term(Term),
    /// Anything else.
    #[error("{0}")]
    Other(String),
}

fn refused(reason: impl ToString) -> Refused {
    Refused::Other(reason.to_string())
}

/// Makes this node's half the only voters and has it elected.
///
/// # Errors
/// The reason why not; the log has not changed in that case.
pub(crate) async fn take_over(
    raft: &Raft,
    takeover: Takeover,
    nets: RaftNets,
) -> Result<(), Refused> {
    let held = held(raft).await?;
    let own = *raft.node_id();
    for membership in &held.memberships {
        let sets = membership.get_joint_config();
        if !takeover.is_allowed(own, sets) {
            let down = &takeover.down;
            return Err(refused(format!(
                "the voters are {sets:?}, but only {down:?} are proven down"
            )));
        }
    }
    force(raft, held, takeover, nets).await
}

/// Makes these members the voters of a new generation, and has this node elected.
///
/// # Errors
/// The reason why not. This node and others may have left their generation all the same.
pub(crate) async fn found(raft: &Raft, founding: Founding, nets: RaftNets) -> Result<(), Refused> {
    let mut held = held(raft).await?;
    if held
        .last
        .map(|id| (id.committed_leader_id().term, id.index))
        != Some(founding.log_end)
    {
        return Err(refused("its log has changed in the meantime"));
    }
    let first = generation::first_term(founding.generation);
    // It leaves its own generation first, so that nobody there counts on it while the others vote.
    if held.term < first {
        vote_for_nobody(raft, &held, first).await?;
        held.term = first;
    }
    held.nodes = founding
        .members
        .iter()
        .map(|m| (m.raft_id, m.into()))
        .collect();
    force(raft, held, founding.takeover_by(*raft.node_id()), nets).await
}

/// Answers a vote request. One that is sent as a transfer of the leadership overrules whichever leader this node follows: no
/// read depends on a leader's lease (safety.md, 7).
///
/// # Errors
/// Raft has stopped.
pub(crate) async fn vote(
    raft: &Raft,
    mut request: VoteRequest<TypeConfig>,
) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
    if let Some(overruled) = &mut request.leadership_transfer_from {
        *overruled = raft.with_raft_state(|state| *state.vote_ref()).await?;
    }
    raft.vote(request).await
}

async fn held(raft: &Raft) -> Result<Held, Refused> {
    let held = raft.with_raft_state(|state| {
        let last = state.membership_state.effective().membership();
        Held {
            term: state.vote_ref().leader_id.term,
            last: state.log_ids.last().copied(),
            memberships: [
                last.clone(),
                state.membership_state.committed().membership().clone(),
            ],
            nodes: last.nodes().map(|(id, node)| (*id, node.clone())).collect(),
        }
    });
    held.await.map_err(refused)
}

async fn force(
    raft: &Raft,
    held: Held,
    takeover: Takeover,
    mut nets: RaftNets,
) -> Result<(), Refused> {
    let term = match win_term(raft, &held, &takeover, &mut nets, held.term).await {
        Err(Refused::Term(higher)) if !generation::is_foreign(held.term, higher) => {
            win_term(raft, &held, &takeover, &mut nets, higher).await
        }
        first => first,
    };
    let rpc = entries_of_nobody(*raft.node_id(), term?, &held, takeover)?;
    let answer = raft.append_entries(rpc).await.map_err(refused)?;
    answer.map_err(|error| refused(format!("its log has changed in the meantime: {error}")))?;
    raft.trigger().elect(false).await.map_err(refused)
}

/// Returns a term above the given one that every voter of this half has promised, this node last.
async fn win_term(
    raft: &Raft,
    held: &Held,
    takeover: &Takeover,
    nets: &mut RaftNets,
    above: Term,
) -> Result<Term, Refused> {
    let term = above + 1 + rand::random_range(0..LEAP);
    if takeover.with.is_empty() {
        return Ok(term);
    }
    for (id, node) in held
        .nodes
        .iter()
        .filter(|(id, _)| takeover.with.contains(id))
    {
        let mut net = nets.new_client(*id, node).await;
        let asked = net.vote(
            vote_request(held, term, *raft.node_id()),
            RPCOption::new(VOTE_LIMIT),
        );
        let answer = asked.await.map_err(refused)?;
        if answer.last_log_id > held.last {
            return Err(refused(format!(
                "{} has the longer log and will do it",
                node.node
            )));
        }
        if !answer.vote_granted {
            return Err(Refused::Term(answer.vote.leader_id.term));
        }
    }
    vote_for_nobody(raft, held, term).await
}

fn vote_request(held: &Held, term: Term, candidate: RaftId) -> VoteRequest<TypeConfig> {
    let vote = Vote::new(term, candidate);
    VoteRequest {
        vote,
        last_log_id: held.last,
        // A leader in this half is still heard, but has no majority.
        leadership_transfer_from: Some(vote),
    }
}

async fn vote_for_nobody(raft: &Raft, held: &Held, term: Term) -> Result<Term, Refused> {
    let answer = vote(raft, vote_request(held, term, NOBODY))
        .await
        .map_err(refused)?;
    match answer.vote_granted {
        true => Ok(term),
        false => Err(refused("another node has been faster")),
    }
}

/// Builds the entries as a leader that does not exist would send them.
fn entries_of_nobody(
    own: RaftId,
    term: Term,
    held: &Held,
    takeover: Takeover,
) -> Result<AppendEntriesRequest<TypeConfig>, Refused> {
    let first = held.last.map_or(0, |id| id.index + 1);
    let stay = held
        .nodes
        .iter()
        .filter(|(id, _)| !takeover.down.contains(id));
    let nodes: BTreeMap<_, _> = stay.map(|(id, node)| (*id, node.clone())).collect();
    let forced = Membership::new(takeover.voters(own), nodes).map_err(refused)?;
    let at = |index| LogId::new_term_index(term, index);
    let facts = (first + 1..).zip(takeover.facts);
    let facts = facts.map(|(index, fact)| LogEntry::new_normal(at(index), Fact(fact)));
    let mut entries = vec![LogEntry::new_membership(at(first), forced)];
    entries.extend(facts);
    // On the only voter they are committed as they are. Otherwise the next leader commits them.
    let last = entries.last().map(|e| e.log_id);
    Ok(AppendEntriesRequest {
        vote: Vote::new_committed(term, NOBODY),
        prev_log_id: held.last,
        leader_commit: last.filter(|_| takeover.with.is_empty()),
        entries,
    })
}
