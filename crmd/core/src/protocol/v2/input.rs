//! Everything that can happen to a node's core, as plain data.

use super::{Entry, Message, Request};
use crate::{
    agents::{AgentName, Declared},
    command::{ExecId, ProposalId, RunId},
    entry::Member,
    host::HostEvent,
    ids::{Index, NodeName, RaftId, Term},
    input::{AgentOutcome, ClientId, DeviceSays, FenceOutcome, HostFinding, ProposeError},
    message::PeerIdentity,
    sides::{Report, Speaker},
};
use scheduler::{Causes, Decision};
use std::collections::BTreeSet;

/// One event, passed to [`crate::Node::take`] with the time it happened.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// A deadline from [`crate::Node::poll_timeout`] has passed, or any other wake-up.
    Tick,
    /// A message from another member, authenticated by its certificate.
    #[non_exhaustive]
    Received {
        /// Sender.
        from: NodeName,
        /// The message.
        message: Message,
    },
    /// Another member has opened a connection, authenticated by its certificate.
    #[non_exhaustive]
    Greeted {
        /// The caller.
        from: NodeName,
        /// Its life and incarnation.
        daemon: PeerIdentity,
        /// Its addresses and ports according to its own file; older programs do not tell.
        member: Option<Member>,
    },
    /// Every connection to the peer was closed or refused *by the peer's side* (FIN, reset, refusal). Never sent for a
    /// local time-out (safety.md, 3).
    #[non_exhaustive]
    LinkClosed {
        /// The peer.
        peer: NodeName,
    },
    /// A leader replaced or contradicted log entries that were already committed here. That cannot happen within one
    /// cluster history.
    LogsDiverged,
    /// Everything applied since the daemon started comes from a log that was already distrusted when the daemon last
    /// stopped.
    LogIsDistrusted,
    /// A peer that this node's log lists as a member refuses this node as a non-member.
    #[non_exhaustive]
    Disowned {
        /// The peer that refused.
        by: NodeName,
    },
    /// Answer to [`Command::ProbeHost`](super::Command::ProbeHost).
    #[non_exhaustive]
    HostProbed {
        /// The host that was probed.
        peer: NodeName,
        /// The result.
        finding: HostFinding,
    },
    /// Answer to [`Command::AskPower`](super::Command::AskPower).
    #[non_exhaustive]
    PowerSaid {
        /// The node that was asked about.
        peer: NodeName,
        /// What each fence device reports; devices that did not answer are missing.
        said: Vec<DeviceSays>,
    },
    /// Raft reports a new leader or term.
    #[non_exhaustive]
    Leader {
        /// Current term.
        term: Term,
        /// Leader, if known.
        leader: Option<NodeName>,
    },
    /// This node leads in `term` and has applied everything up to the first entry of its own term.
    #[non_exhaustive]
    LeaderReady {
        /// Its term.
        term: Term,
    },
    /// The Raft membership has changed and the change is committed.
    #[non_exhaustive]
    RaftMembers {
        /// The voters: one set, or the old and the new one while a change is in progress, when a majority of each is
        /// needed.
        voters: Vec<BTreeSet<RaftId>>,
        /// The members that only follow.
        learners: BTreeSet<RaftId>,
    },
    /// The last Raft membership in this node's log, committed or not.
    #[non_exhaustive]
    VotersInLog {
        /// As above.
        voters: Vec<BTreeSet<RaftId>>,
    },
    /// The state of the disk that holds the log.
    #[non_exhaustive]
    Storage {
        /// What is wrong with it, as text for people; `None`: it is healthy.
        trouble: Option<String>,
    },
    /// A committed entry. Entries arrive in log order, each exactly once for a given store.
    #[non_exhaustive]
    Applied {
        /// Its index.
        index: Index,
        /// The entry.
        entry: Entry,
    },
    /// A snapshot of the replicated state was installed from the leader. It replaces everything applied so far.
    #[non_exhaustive]
    SnapshotInstalled {
        /// What [`crate::Node::snapshot`] returned on the leader.
        snapshot: Vec<u8>,
        /// Index of the last entry in it.
        index: Index,
    },
    /// Outcome of [`Command::Propose`](super::Command::Propose). If the entry was committed, its `Applied` comes first.
    #[non_exhaustive]
    Proposed {
        /// The proposal.
        proposal: ProposalId,
        /// Its index in the log, or an error. After an error the entry may still be committed later.
        result: Result<Index, ProposeError>,
    },
    /// Outcome of [`Command::Schedule`](super::Command::Schedule).
    #[non_exhaustive]
    Scheduled {
        /// The scheduler run.
        run: RunId,
        /// The decision.
        decision: Box<Decision>,
        /// Its causes. Without them, the reasons for fencing have fewer details, and all resources count as related.
        causes: Option<Box<Causes>>,
    },
    /// An agent's metadata was read. This arrives before the outcome of the action that the agent was run for.
    #[non_exhaustive]
    AgentDeclares {
        /// The agent.
        agent: AgentName,
        /// What its metadata says.
        declared: Declared,
    },
    /// An agent action has ended.
    #[non_exhaustive]
    AgentDone {
        /// The execution.
        exec: ExecId,
        /// Its outcome.
        outcome: AgentOutcome,
    },
    /// Outcome of [`Command::Fence`](super::Command::Fence).
    #[non_exhaustive]
    FenceDone {
        /// The committed intent.
        intent: String,
        /// Its outcome.
        outcome: FenceOutcome,
    },
    /// The fencing daemon is still working on a [`Command::Fence`](super::Command::Fence). Levels, delays and the time-outs of
    /// devices can take longer than the order's own time-out.
    #[non_exhaustive]
    FenceGoesOn {
        /// The committed intent.
        intent: String,
        /// Within this time comes the outcome, or this input again.
        within_ms: u64,
    },
    /// A request from a local caller.
    #[non_exhaustive]
    Client {
        /// Identifies the caller for the reply.
        client: ClientId,
        /// The request.
        request: Request,
    },
    /// A local caller disconnected. Nothing it requested is undone, except a request to leave (see
    /// [`Request::Leave`]).
    #[non_exhaustive]
    ClientGone {
        /// The caller.
        client: ClientId,
    },
    /// This daemon is about to restart (planned): announce it to the other members.
    Restarting,
    /// The watchdog has been started, and resets this host unless it is fed.
    WatchdogRuns,
    /// Measured load of this host, as a fraction of its cores (1.0: all busy).
    Load(f64),
    /// This node's log has another last entry, committed or not.
    #[non_exhaustive]
    LogEnds {
        /// Its term.
        term: Term,
        /// Its index.
        index: Index,
    },
    /// The changes that [`Command::AdoptLog`](super::Command::AdoptLog) has saved, and the damaged logs that were replaced, as far as nobody
    /// has removed them.
    #[non_exhaustive]
    SetAside {
        /// The paths of their files. That of a log ends with `.damaged`.
        patches: Vec<String>,
    },
    /// The sbd daemon of this host, if one runs. It is reported at the start, and whenever that changes.
    Sbd(Option<crate::entry::SbdDaemon>),
    /// The entries that [`crate::Node::wanted_entries`] has named. They are not applied.
    ReadAhead(Vec<Entry>),
    /// Something has changed on this host between two monitors.
    Host(HostEvent),
    /// Whether the log can still be written, whatever [`Self::Storage`] says of its disk. On a full disk it can, for as long as the
    /// reserved space lasts.
    LogIsWritable(bool),
    /// This node has called a full member whose key it does not accept. If the log lacks that member's id, the cluster has gone on
    /// without this log (safety.md, 34).
    #[non_exhaustive]
    MetStranger {
        /// The Raft id in its certificate.
        id: RaftId,
    },
    /// Another node has reported on its side of a takeover (safety.md, 21).
    #[non_exhaustive]
    SideHeard {
        /// That node.
        from: Speaker,
        /// Its report; the default if its program says nothing.
        report: Report,
    },
}
