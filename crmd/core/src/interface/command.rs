//! Everything a core asks its shell to do, as plain data.

use crate::{
    entry::Entry, generation::Founding, input::ClientId, journal::JournalRecord, message::Message,
};
use cib::{Element, options::Setting};
use protocol::{
    action::AgentAction,
    electorate::Majority,
    fencing::FenceOrder,
    ids::{NodeName, RaftId, Term},
    request::Response,
    sides::Standing,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One effect. The shell executes commands in order; it may run several at once only where the order makes no
/// difference (sending messages, running agents).
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Send a message to a member. Heartbeats go over every link; everything else goes in order over one working link.
    Send {
        /// The receiver.
        to: NodeName,
        /// The message.
        message: Message,
    },
    /// Find out what still answers on the peer's host (crmd, stonithd, supervisor), within `deadline_ms`.
    ProbeHost {
        /// The peer.
        peer: NodeName,
        /// Time limit.
        deadline_ms: u64,
    },
    /// Ask the fence devices that this node can use whether the target has power. [`Input::PowerSaid`](crate::input::Input::PowerSaid)
    /// follows.
    AskPower {
        /// The node to ask about.
        target: NodeName,
        /// The target is silent: stop at the first device that says "off". Otherwise wait for every device.
        in_doubt: bool,
        /// Time limit.
        timeout_ms: u64,
    },
    /// Append to the Raft log (only sent while leading).
    Propose {
        /// Identifies the answer.
        proposal: ProposalId,
        /// The entry.
        entry: Entry,
    },
    /// Start a Raft election now: the leader is known to be gone.
    Campaign,
    /// Hand over the Raft leadership.
    TransferLeadership {
        /// The new leader.
        to: RaftId,
    },
    /// Change the Raft membership to these sets, adding learners first. The members' addresses are in the replicated
    /// state.
    ChangeVoters {
        /// The members that vote.
        voters: BTreeSet<RaftId>,
        /// The members that only follow the log.
        learners: BTreeSet<RaftId>,
    },
    /// Continue with half of the voters, if [`Takeover::is_allowed`] permits it.
    TakeOver(Takeover),
    /// Start the watchdog or restart its timer. [`Input::WatchdogRuns`](crate::input::Input::WatchdogRuns) follows the first time.
    FeedWatchdog {
        /// Do nothing if the monotonic clock has passed this time.
        until_ms: u64,
        /// Other nodes may rely on it: it must keep running even if it turns out to be unfit.
        is_promised: bool,
    },
    /// Stop the watchdog: this node leaves the cluster.
    StopWatchdog,
    /// Append to the journal in the run directory *before* the next command.
    Journal(JournalRecord),
    /// Replace the whole journal, which has grown long, with these records: write a new file, fsync, rename.
    JournalRewrite(Vec<JournalRecord>),
    /// Run an agent action. `record` is appended to the journal before anything is executed.
    RunAgent {
        /// Identifies the answer.
        exec: ExecId,
        /// Tells a later incarnation of this daemon that the execution began.
        record: JournalRecord,
        /// What to run.
        action: AgentAction,
    },
    /// Kill a running action and its whole process group. `AgentDone` follows.
    KillAgent {
        /// The execution to kill.
        exec: ExecId,
    },
    /// Run the scheduler on this document.
    Schedule {
        /// Identifies the answer.
        run: RunId,
        /// Configuration and status.
        cib: Element,
        /// The time to decide for, in seconds since the epoch.
        now_s: i64,
    },
    /// Progress of a transition, so that its scheduler input can be kept for later analysis.
    Transition(Progress),
    /// Execute a fencing operation whose intent is committed.
    Fence {
        /// The operation.
        order: FenceOrder,
        /// The ids of devices that must not be used. Neither are the levels that they are part of.
        without: Vec<String>,
        /// An earlier coordinator has begun it, so a fencing daemon may already have carried it out.
        is_resumed: bool,
    },
    /// Answer a local caller.
    Reply {
        /// The caller.
        client: ClientId,
        /// The answer.
        response: Response,
    },
    /// The document has changed: wake watchers, and write `cib.xml` if the configuration is affected.
    Changed {
        /// The configuration changed, not only the status.
        configuration: bool,
    },
    /// Call alert agents; nothing waits for them.
    Alert(Vec<Call>),
    /// This node's log has diverged from the cluster's. From now on [`Input::LogIsDistrusted`](crate::input::Input::LogIsDistrusted) must
    /// follow every start.
    DistrustLog,
    /// Undoes `DistrustLog`: this node now has the cluster's state.
    TrustLog,
    /// This host's boot counter has gone back: set it to this number, and restart the daemon. Nothing runs here.
    RenumberLife {
        /// A number that no life of this node has had.
        number: u64,
    },
    /// Exit the daemon: everything is stopped, and that is committed.
    Exit {
        /// Why, for the log.
        reason: String,
    },
    /// Log one line for the operator.
    Log {
        /// Severity.
        severity: Severity,
        /// What happened, to what, why, and what to do about it.
        text: String,
    },
    /// Begin a new generation (safety.md, 33).
    FoundGeneration(Founding),
    /// Replace this node's whole log by a copy of another member's, and restart the daemon (safety.md, 35). Save what
    /// [`crate::state::Replicated::changes_missing_from`] finds first. Nobody gets a copy of this node's log meanwhile.
    AdoptLog {
        /// The other member.
        from: NodeName,
        /// Do nothing unless it is still in this term.
        term: Term,
    },
    /// This node's standing towards the other side of a takeover has changed (safety.md, 21).
    Sides(Box<Standing>),
}

/// A request that this node lead without a majority (safety.md, 15 and 16).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Takeover {
    /// The other voters of its half. Each must vote for it first, which it does only if its log is no longer.
    pub with: BTreeSet<RaftId>,
    /// Voters that are down and lose their vote.
    pub down: BTreeSet<RaftId>,
    /// Entries to commit along with it.
    pub facts: Vec<Entry>,
    /// An operator ordered it, whoever else votes: voters that are not down become followers.
    pub by_person: bool,
}

impl Takeover {
    /// Whether `own` may take over with these voter sets: in each, its side must be at least half, and all others must
    /// be down. Called by the Raft layer with the membership that is in the log at that moment.
    #[must_use]
    pub fn is_allowed(&self, own: RaftId, sets: &[BTreeSet<RaftId>]) -> bool {
        let is_known = |id: &RaftId| *id == own || self.with.contains(id) || self.down.contains(id);
        let fits =
            |set: &BTreeSet<RaftId>| is_half(own, &self.with, set) && set.iter().all(is_known);
        self.by_person || !sets.is_empty() && sets.iter().all(fits)
    }

    /// The forced voter sets. A majority of each is the whole half, which has a node in common with every majority of
    /// the old voters: those that were down may boot at any moment.
    #[must_use]
    pub fn voters(&self, own: RaftId) -> Vec<BTreeSet<RaftId>> {
        match self.with.is_empty() {
            true => vec![[own].into()],
            false => self.with.iter().map(|id| [own, *id].into()).collect(),
        }
    }
}

/// Identifies one execution of an agent action on this node; unique within the node's life.
pub type ExecId = u64;
/// Identifies a proposal; unique within this incarnation.
pub type ProposalId = u64;
/// Identifies a run of the scheduler.
pub type RunId = u64;

/// Progress of a transition that has at least one action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has started: keep the scheduler input it was made from.
    Begins {
        /// Transition number in this coordinator's term.
        transition: u64,
        /// The scheduler run that produced it.
        run: RunId,
        /// The series of files its input is kept in.
        series: Series,
    },
    /// It has ended.
    Over {
        /// Transition number.
        transition: u64,
        /// Number of actions that succeeded.
        done: usize,
        /// Number of actions that failed.
        failed: usize,
        /// Number of actions that never started.
        left: usize,
    },
}

/// A series of kept scheduler inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    /// Prefix of the file names: `pe-input`, `pe-warn`.
    pub name: &'static str,
    /// Maximum number of files to keep; `None`: no limit.
    pub most: Option<u32>,
}

impl Series {
    /// The series that an option (`pe-input-series-max`) limits, with the limit from these option values.
    #[must_use]
    pub fn bounded_by(option: &Setting, values: &BTreeMap<String, String>) -> Self {
        Self {
            name: option.name.trim_end_matches("-series-max"),
            most: u32::try_from(option.number(values)).ok(),
        }
    }
}

/// Whether this voter and those `with` it are at least half of the set.
pub(crate) fn is_half(own: RaftId, with: &BTreeSet<RaftId>, voters: &BTreeSet<RaftId>) -> bool {
    voters.contains(&own)
        && Majority::of(voters.len()).is_blocked_by(1 + with.intersection(voters).count())
}

/// What a coordinator logs when it never got the result of an action.
pub const NO_RESULT: &str = "timed out waiting for the result; recalculating";

/// Severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    /// For developers.
    Debug,
    /// A normal event or decision.
    Info,
    /// Something to look at.
    Warning,
    /// Something is wrong.
    Error,
}

/// A call of one alert agent, self-contained except for the time: the shell adds `CRM_alert_timestamp`,
/// `CRM_alert_timestamp_epoch` and `CRM_alert_timestamp_usec`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// Id of the `<alert>`, for the log.
    pub alert: String,
    /// Path of the agent.
    pub path: String,
    /// Time-out.
    pub timeout_ms: u64,
    /// Format of `CRM_alert_timestamp`, as `date` understands it.
    pub timestamp_format: String,
    /// The agent's parameters and the `CRM_alert_*` variables.
    pub environment: BTreeMap<String, String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takeover(with: &[RaftId], down: &[RaftId]) -> Takeover {
        Takeover {
            with: with.iter().copied().collect(),
            down: down.iter().copied().collect(),
            facts: Vec::new(),
            by_person: false,
        }
    }

    fn may(sets: &[&[RaftId]], down: &[RaftId]) -> bool {
        let sets: Vec<_> = sets.iter().map(|s| s.iter().copied().collect()).collect();
        takeover(&[], down).is_allowed(1, &sets)
    }

    #[test]
    fn a_larger_half_needs_all_of_its_voters_for_everything() {
        let (four, five) = ([(1..=4).collect()], [(1..=5).collect()]);
        assert!(takeover(&[2], &[3, 4]).is_allowed(1, &four));
        assert!(!takeover(&[2], &[3]).is_allowed(1, &four), "4 may be up");
        assert!(!takeover(&[2], &[3, 4, 5]).is_allowed(1, &five));
        let forced = takeover(&[2, 3], &[4, 5, 6]).voters(1);
        assert_eq!(forced, [[1, 2].into(), [1, 3].into()]);
    }

    #[test]
    fn only_half_of_the_voters_may_lead_alone_and_only_without_the_other() {
        assert!(may(&[&[1, 2]], &[2]));
        assert!(may(&[&[1, 2], &[1]], &[2]));
        assert!(!may(&[&[1, 2]], &[]), "the other may be up");
        assert!(!may(&[&[1, 2, 3]], &[2, 3]), "a minority");
        assert!(!may(&[&[1, 2], &[1, 3]], &[2]), "3 may vote, too");
        assert!(!may(&[&[2]], &[2]), "it does not vote");
        assert!(!may(&[], &[2]));
    }
}
