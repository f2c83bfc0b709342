//! Everything that can happen to a node's core, as plain data.

use crate::{
    agents::{AgentName, Declared},
    command::{ExecId, ProposalId, RunId},
    entry::Entry,
    host::HostEvent,
    message::{Message, PeerIdentity},
};
use protocol::{
    fencing::Grade,
    ids::{Index, NodeName, RaftId, Term},
    member::Member,
    request::Request,
    sides::{Report, Speaker},
};
use scheduler::{Causes, Decision};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One event, passed to [`crate::Node::take`] with the time it happened.
#[derive(Clone, Debug)]
pub enum Input {
    /// A deadline from [`crate::Node::poll_timeout`] has passed, or any other wake-up.
    Tick,
    /// A message from another member, authenticated by its certificate.
    Received {
        /// Sender.
        from: NodeName,
        /// The message.
        message: Message,
    },
    /// Another member has opened a connection, authenticated by its certificate.
    Greeted {
        /// The caller.
        from: NodeName,
        /// Its life and incarnation.
        daemon: PeerIdentity,
        /// Its addresses and ports according to its own file.
        member: Option<Member>,
    },
    /// Every connection to the peer was closed or refused *by the peer's side* (FIN, reset, refusal). Never sent for a
    /// local time-out (safety.md, 3).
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
    Disowned {
        /// The peer that refused.
        by: NodeName,
    },
    /// Answer to [`Command::ProbeHost`](crate::command::Command::ProbeHost).
    HostProbed {
        /// The host that was probed.
        peer: NodeName,
        /// The result.
        finding: HostFinding,
    },
    /// Answer to [`Command::AskPower`](crate::command::Command::AskPower).
    PowerSaid {
        /// The node that was asked about.
        peer: NodeName,
        /// What each fence device reports; devices that did not answer are missing.
        said: Vec<DeviceSays>,
    },
    /// Raft reports a new leader or term.
    Leader {
        /// Current term.
        term: Term,
        /// Leader, if known.
        leader: Option<NodeName>,
    },
    /// This node leads in `term` and has applied everything up to the first entry of its own term.
    LeaderReady {
        /// Its term.
        term: Term,
    },
    /// The Raft membership has changed and the change is committed.
    RaftMembers {
        /// The voters: one set, or the old and the new one while a change is in progress, when a majority of each is
        /// needed.
        voters: Vec<BTreeSet<RaftId>>,
        /// The members that only follow.
        learners: BTreeSet<RaftId>,
    },
    /// The last Raft membership in this node's log, committed or not.
    VotersInLog {
        /// As above.
        voters: Vec<BTreeSet<RaftId>>,
    },
    /// The state of the disk that holds the log.
    Storage {
        /// What is wrong with it, as text for people; `None`: it is healthy.
        trouble: Option<String>,
    },
    /// A committed entry. Entries arrive in log order, each exactly once for a given store.
    Applied {
        /// Its index.
        index: Index,
        /// The entry.
        entry: Entry,
    },
    /// A snapshot of the replicated state was installed from the leader. It replaces everything applied so far.
    SnapshotInstalled {
        /// What [`crate::Node::snapshot`] returned on the leader.
        snapshot: Vec<u8>,
        /// Index of the last entry in it.
        index: Index,
    },
    /// Outcome of [`Command::Propose`](crate::command::Command::Propose). If the entry was committed, its `Applied` comes first.
    Proposed {
        /// The proposal.
        proposal: ProposalId,
        /// Its index in the log, or an error. After an error the entry may still be committed later.
        result: Result<Index, ProposeError>,
    },
    /// Outcome of [`Command::Schedule`](crate::command::Command::Schedule).
    Scheduled {
        /// The scheduler run.
        run: RunId,
        /// The decision.
        decision: Box<Decision>,
        /// Its causes. Without them, the reasons for fencing have fewer details, and all resources count as related.
        causes: Option<Box<Causes>>,
    },
    /// An agent's metadata was read. This arrives before the outcome of the action that the agent was run for.
    AgentDeclares {
        /// The agent.
        agent: AgentName,
        /// What its metadata says.
        declared: Declared,
    },
    /// An agent action has ended.
    AgentDone {
        /// The execution.
        exec: ExecId,
        /// Its outcome.
        outcome: AgentOutcome,
    },
    /// Outcome of [`Command::Fence`](crate::command::Command::Fence).
    FenceDone {
        /// The committed intent.
        intent: String,
        /// Its outcome.
        outcome: FenceOutcome,
    },
    /// The fencing daemon is still working on a [`Command::Fence`](crate::command::Command::Fence). Levels, delays and the time-outs of
    /// devices can take longer than the order's own time-out.
    FenceGoesOn {
        /// The committed intent.
        intent: String,
        /// Within this time comes the outcome, or this input again.
        within_ms: u64,
    },
    /// A request from a local caller.
    Client {
        /// Identifies the caller for the reply.
        client: ClientId,
        /// The request.
        request: Request,
    },
    /// A local caller disconnected. Nothing it requested is undone, except a request to leave (see
    /// [`Request::Leave`]).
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
    LogEnds {
        /// Its term.
        term: Term,
        /// Its index.
        index: Index,
    },
    /// The changes that [`Command::AdoptLog`](crate::command::Command::AdoptLog) has saved, and the damaged logs that were replaced, as far as nobody
    /// has removed them.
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
    MetStranger {
        /// The Raft id in its certificate.
        id: RaftId,
    },
    /// Another node has reported on its side of a takeover (safety.md, 21).
    SideHeard {
        /// That node.
        from: Speaker,
        /// Its report.
        report: Report,
    },
}

/// Identifies a local caller that waits for a reply.
pub type ClientId = u64;

/// Whether a node has power, as reported by one fence device, or by several together if the node has several power
/// supplies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceSays {
    /// Id of the device.
    pub device: String,
    /// Changes whenever the device's configuration changes.
    pub config_hash: u64,
    /// Whether the node has power.
    pub is_on: bool,
}

/// What the other processes on a host answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostFinding {
    /// crmd accepts connections again.
    DaemonBack,
    /// stonithd or the supervisor answers: the host is up, only crmd is gone.
    HostLives,
    /// The kernel refuses connections on every port: nothing of Systole runs there any more.
    AllRefused,
    /// Every port refuses, but the earlier connections were reset rather than closed. A firewall does the same, and the
    /// host behind it may be up.
    Reset,
    /// No answer within the probe's time limit.
    Silent,
}

/// Why a proposal was not committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProposeError {
    /// This node is not the leader; contains the leader if known.
    NotLeader(Option<NodeName>),
    /// Storage or consensus error, as text.
    Failed(String),
}

/// How an agent's action ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentOutcome {
    /// The agent's OCF exit code; meaningless unless `status` is `Done`.
    pub rc: i32,
    /// How the execution ended.
    pub status: ExecStatus,
    /// Text for people: the agent's `ocf_exit_reason`, or the error that kept it from running.
    pub reason: String,
    /// Start time, in seconds since the epoch.
    pub started_wall_s: i64,
    /// Run time in milliseconds.
    pub exec_ms: u64,
    /// Time spent waiting to start, in milliseconds.
    pub queue_ms: u64,
}

/// Pacemaker's execution states (`op-status` of an `lrm_rsc_op`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecStatus {
    /// In progress (-1).
    Pending,
    /// Ran to completion (0).
    Done,
    /// Cancelled on request (1).
    Cancelled,
    /// Timed out (2).
    TimedOut,
    /// The action is not supported (3).
    NotSupported,
    /// Could not be run (4).
    Error,
    /// The agent is not installed (7).
    NotInstalled,
}

/// How a fencing operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceOutcome {
    /// The target is confirmed down, as certainly as the grade says.
    Confirmed {
        /// How certain it is.
        grade: Grade,
        /// The device that did it.
        device: String,
        /// The node whose fencing daemon ran the device.
        by: NodeName,
        /// The earlier attempts that failed, as text; may be empty.
        #[serde(default)]
        tried: String,
    },
    /// This node's fencing daemon does not answer; no attempt was made.
    Unreachable {
        /// Reason, as text.
        reason: String,
    },
    /// Fencing failed; the target may still be up.
    Failed {
        /// Reason and what to do next, as text.
        reason: String,
    },
}
