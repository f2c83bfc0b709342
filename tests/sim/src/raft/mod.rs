//! A model of the Raft log as described in the Raft paper (terms, elections with pre-vote, majority commit, truncation, joint
//! membership changes, snapshots), without its own disk or network.
//!
//! It replaces openraft and the daemon's shell around it, and gives the core the same inputs. It must never be more benign than
//! the real one: a leader that is cut off still believes that it leads, its proposals stay open, and the proposer may never learn
//! their result.

mod election;
mod leading;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use store::{Config, Payload, Record, Snapshot, Store};

use crate::rng::Rng;
use crmd_core::{
    command::{ProposalId, Takeover},
    entry::Entry,
};
use protocol::ids::{Index, RaftId, Term};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Interval between a leader's heartbeats.
pub(crate) const HEARTBEAT_MS: u64 = 300;
/// Minimum silence after which a follower stands for election. The maximum is twice that.
pub(crate) const ELECTION_MS: u64 = 1_000;
/// A commit position reaches the disk after this time, or with the next write, as in `crmd/src/log_store/writer.rs`.
const COMMIT_DELAY_MS: u64 = 500;

/// A message between the Rafts of two nodes.
#[derive(Clone, Debug)]
pub(crate) enum Wire {
    /// Asks for a vote, or whether it would be granted.
    Vote {
        /// The candidate's term.
        term: Term,
        /// Term and index of its last entry.
        last: (Term, Index),
        /// Whether this is a pre-vote.
        pre: bool,
        /// Whether to ignore the leader's lease, because the leader is known to be gone or has requested the election.
        overrule: bool,
    },
    /// Answer to `Vote`.
    VoteReply {
        /// The requested term if the vote is granted, otherwise the voter's own.
        term: Term,
        /// Same as in the request.
        pre: bool,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Entries, or none for a heartbeat.
    Append {
        /// The leader's term.
        term: Term,
        /// Term and index of the entry before the first one.
        prev: (Term, Index),
        /// The entries.
        records: Vec<Record>,
        /// Index up to which entries are committed.
        committed: Index,
    },
    /// Answer to `Append` and `Install`.
    AppendReply {
        /// The follower's term.
        term: Term,
        /// The index up to which the logs agree, or the index to try next.
        result: Result<Index, Index>,
    },
    /// A snapshot, sent if the required entries are no longer available.
    Install {
        /// The leader's term.
        term: Term,
        /// The snapshot.
        snapshot: Arc<Snapshot>,
    },
    /// The leader transfers its leadership: stand for election now.
    TimeoutNow {
        /// The leader's term.
        term: Term,
    },
}

impl Wire {
    /// Returns the sender's term.
    pub(crate) fn term(&self) -> Term {
        match self {
            Self::Vote { term, .. }
            | Self::VoteReply { term, .. }
            | Self::Append { term, .. }
            | Self::AppendReply { term, .. }
            | Self::Install { term, .. }
            | Self::TimeoutNow { term } => *term,
        }
    }

    /// Returns whether this is the answer to a call.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(self, Self::VoteReply { .. } | Self::AppendReply { .. })
    }
}

/// Raft's outputs, to be handled in order.
#[derive(Clone, Debug)]
pub(crate) enum Output {
    /// Send a message to a peer.
    Send(RaftId, Wire),
    /// The term or the leader has changed.
    Leader(Term, Option<RaftId>),
    /// This node leads, and has applied everything up to the first entry of its term.
    Ready(Term),
    /// Apply a committed entry.
    Apply(Index, Payload),
    /// Replace the applied state by a snapshot.
    Installed(Arc<Snapshot>),
    /// This node has forced these voters out, because they are proven down.
    ForcedOut(BTreeSet<RaftId>),
    /// Result of a proposal, as far as it is known.
    Proposed(ProposalId, Result<Index, Option<RaftId>>),
}

/// The role of a Raft node.
#[derive(Clone, Debug)]
enum Role {
    Follower,
    Candidate {
        pre: bool,
        overrule: bool,
        votes: BTreeSet<RaftId>,
    },
    /// It takes over once these voters of its half have voted for it.
    Forcing {
        takeover: Takeover,
        missing: BTreeSet<RaftId>,
    },
    Leader(Leading),
}

/// State that only a leader has.
#[derive(Clone, Debug)]
struct Leading {
    next: BTreeMap<RaftId, Index>,
    matched: BTreeMap<RaftId, Index>,
    /// First entry of its own term.
    first: Index,
    ready: bool,
    open: BTreeMap<Index, ProposalId>,
    wanted: Option<(BTreeSet<RaftId>, BTreeSet<RaftId>)>,
    /// The node that is to lead next, and until when it may catch up.
    successor: Option<(RaftId, u64)>,
    /// That node, and until when proposals are refused for its sake. It would lose the election if it lacked one.
    awaited: Option<(RaftId, u64)>,
    beat_at_ms: u64,
}

/// The commit position that is on the disk while a later one waits to be written.
#[derive(Clone, Copy, Debug)]
struct Stored {
    committed: Index,
    /// When the later one is written.
    until_ms: u64,
    /// The end of the log. The later one is also written when that changes.
    last: (Term, Index),
}

/// One node's Raft.
#[derive(Clone, Debug)]
pub(crate) struct Raft {
    me: RaftId,
    store: Store,
    role: Role,
    leader: Option<RaftId>,
    /// When the leader was last heard.
    heard_ms: Option<u64>,
    /// When to stand for election.
    election_ms: u64,
    applied: Index,
    committed: Index,
    stored: Option<Stored>,
    /// Whether the core lets it stand for election on its own.
    may_stand: bool,
    reported_leader: Option<(Term, Option<RaftId>)>,
    rng: Rng,
    out: Vec<Output>,
}

impl Raft {
    /// Starts with the state on disk, and applies what is known to be committed.
    pub(crate) fn new(now_ms: u64, me: RaftId, store: Store, rng: Rng) -> Self {
        let mut raft = Self {
            me,
            applied: store.snapshot.index,
            committed: store.committed.max(store.snapshot.index),
            store,
            role: Role::Follower,
            leader: None,
            heard_ms: None,
            election_ms: 0,
            stored: None,
            may_stand: true,
            reported_leader: None,
            rng,
            out: Vec::new(),
        };
        raft.rest(now_ms);
        if raft.store.snapshot.index > 0 {
            let snapshot = raft.store.snapshot.clone();
            raft.out.push(Output::Installed(snapshot));
        }
        raft.apply();
        raft.tell();
        raft
    }

    /// Returns what survives on disk.
    pub(crate) fn into_store(mut self, now_ms: u64) -> Store {
        self.store.committed = self.committed_on_disk(now_ms);
        self.store
    }

    /// Writes the commit position now, as a clean shutdown and every vote do.
    pub(crate) fn flush(&mut self) {
        self.stored = None;
    }

    fn committed_on_disk(&self, now_ms: u64) -> Index {
        let waits = |stored: &Stored| now_ms < stored.until_ms && stored.last == self.store.last();
        self.stored
            .filter(waits)
            .map_or(self.committed, |stored| stored.committed)
    }

    /// Notes whether it may stand for election on its own.
    pub(crate) fn allow_elections(&mut self, may_stand: bool) {
        self.may_stand = may_stand;
    }

    /// Returns the state on disk.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Takes the pending outputs.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// Returns when [`Raft::tick`] is due.
    pub(crate) fn deadline_ms(&self) -> u64 {
        match &self.role {
            Role::Leader(leading) => leading.beat_at_ms,
            _ => self.election_ms,
        }
    }

    /// Returns whether it believes that it leads.
    pub(crate) fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the last applied index.
    pub(crate) fn applied(&self) -> Index {
        self.applied
    }

    /// Replaces entries up to `index` by a snapshot of the core's state, but keeps some for followers that are slightly behind.
    pub(crate) fn compact(&mut self, data: Vec<u8>, keep: u64) {
        self.store.compact(self.applied, data, keep);
    }

    /// Handles a deadline.
    pub(crate) fn tick(&mut self, now_ms: u64) {
        if now_ms < self.deadline_ms() {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.beat(now_ms),
            _ if self.may_stand => self.stand(now_ms, true, false),
            _ => self.rest(now_ms),
        }
    }

    /// Stands for election at once, because the leader is known to be gone.
    pub(crate) fn campaign(&mut self, now_ms: u64) {
        if self.may_stand {
            self.stand(now_ms, false, true);
        }
    }

    /// Appends an entry if this node leads in the term that the core was told.
    pub(crate) fn propose(&mut self, now_ms: u64, id: ProposalId, term: Term, entry: Entry) {
        let leader = self.leader;
        match &mut self.role {
            Role::Leader(Leading {
                awaited: Some((to, until_ms)),
                ..
            }) if now_ms <= *until_ms => self.out.push(Output::Proposed(id, Err(Some(*to)))),
            Role::Leader(leading) if term == self.store.term => {
                let payload = Payload::Fact(Arc::new(entry));
                let index = self.store.append(payload);
                leading.open.insert(index, id);
                self.replicate(now_ms);
            }
            _ => self.out.push(Output::Proposed(id, Err(leader))),
        }
    }

    /// Handles a message from a peer.
    pub(crate) fn receive(&mut self, now_ms: u64, from: RaftId, wire: Wire) {
        match wire {
            Wire::Vote {
                term,
                last,
                pre,
                overrule,
            } => {
                self.asked_for_vote(now_ms, from, term, last, pre, overrule);
            }
            Wire::VoteReply { term, pre, granted } => {
                self.voted(now_ms, from, term, pre, granted);
            }
            Wire::Append {
                term,
                prev,
                records,
                committed,
            } => {
                if !self.obey(now_ms, from, term) {
                    return;
                }
                let result = self.store.take(prev, records, self.committed);
                if let Ok(matched) = result {
                    self.commit(now_ms, committed.min(matched));
                }
                let term = self.store.term;
                self.send(from, Wire::AppendReply { term, result });
            }
            Wire::Install { term, snapshot } => {
                if !self.obey(now_ms, from, term) {
                    return;
                }
                let index = snapshot.index;
                if self.store.term_of(index) == Some(snapshot.term) {
                    // Entries after the snapshot may already have been counted for a majority.
                    self.commit(now_ms, index);
                } else if index > self.committed {
                    self.store.install(snapshot.clone());
                    (self.applied, self.committed) = (index, index);
                    self.out.push(Output::Installed(snapshot));
                }
                let term = self.store.term;
                self.send(
                    from,
                    Wire::AppendReply {
                        term,
                        result: Ok(index),
                    },
                );
            }
            Wire::AppendReply { term, result } => self.answered(now_ms, from, term, result),
            Wire::TimeoutNow { term } => {
                if term == self.store.term && !self.leads() {
                    self.stand(now_ms, false, true);
                }
            }
        }
    }

    /// Follows the sender of a leader's message, unless the message is outdated.
    fn obey(&mut self, now_ms: u64, from: RaftId, term: Term) -> bool {
        if term < self.store.term {
            let reply = Wire::AppendReply {
                term: self.store.term,
                result: Err(0),
            };
            self.send(from, reply);
            return false;
        }
        if term > self.store.term {
            self.adopt(term);
        }
        self.follow(Some(from));
        self.heard_ms = Some(now_ms);
        self.rest(now_ms);
        true
    }

    fn adopt(&mut self, term: Term) {
        self.flush();
        self.store.term = term;
        self.store.voted = None;
        self.follow(None);
    }

    /// Becomes a follower. Open proposals end without a known result.
    fn follow(&mut self, leader: Option<RaftId>) {
        let role = std::mem::replace(&mut self.role, Role::Follower);
        self.leader = leader;
        if let Role::Leader(leading) = role {
            for id in leading.open.into_values() {
                self.out.push(Output::Proposed(id, Err(leader)));
            }
        }
        self.tell();
    }

    fn commit(&mut self, now_ms: u64, index: Index) {
        if index > self.committed {
            self.stored = Some(Stored {
                committed: self.committed_on_disk(now_ms),
                until_ms: now_ms + COMMIT_DELAY_MS,
                last: self.store.last(),
            });
            self.committed = index;
            self.store.committed = index;
            self.apply();
        }
    }

    fn apply(&mut self) {
        while self.applied < self.committed {
            let index = self.applied + 1;
            let Some(record) = self.store.get(index) else {
                break;
            };
            let payload = record.payload.clone();
            self.applied = index;
            self.out.push(Output::Apply(index, payload));
            if let Role::Leader(leading) = &mut self.role {
                if let Some(id) = leading.open.remove(&index) {
                    self.out.push(Output::Proposed(id, Ok(index)));
                }
                if index >= leading.first && !leading.ready {
                    leading.ready = true;
                    self.out.push(Output::Ready(self.store.term));
                }
            }
        }
    }

    fn tell(&mut self) {
        let now = (self.store.term, self.leader);
        if self.reported_leader != Some(now) {
            self.reported_leader = Some(now);
            self.out.push(Output::Leader(now.0, now.1));
        }
    }

    fn rest(&mut self, now_ms: u64) {
        self.election_ms = now_ms + self.rng.range(ELECTION_MS, 2 * ELECTION_MS);
    }

    fn send(&mut self, to: RaftId, wire: Wire) {
        self.out.push(Output::Send(to, wire));
    }
}
