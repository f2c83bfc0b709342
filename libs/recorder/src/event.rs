//! What can happen in a cluster, as plain data. Readers put it into words.

use crate::{Deed, PlannedChange};
use cib::{
    Element,
    agents::{Agent, Capability},
    fencing::Action,
};
use protocol::{confirmation::Confirmation, fencing::Grade, record::Record};
use scheduler::history::is_degraded;
use serde::{Deserialize, Serialize};

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "crate::stored::StoredEvent")]
pub struct Occurrence {
    /// When, in milliseconds since the epoch, by the coordinator's clock as far as the node that saw it knew that.
    pub at_ms: i64,
    /// The node that saw it; empty for what the whole cluster has committed.
    pub by: String,
    /// What it was.
    pub what: What,
    /// What else is known of it.
    #[serde(skip_serializing_if = "Details::is_empty")]
    pub details: Details,
}

/// What [`What`] has no field for, or holds only as words for people. New facts about an event go here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The changes of a decision.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub plan: Vec<PlannedChange>,
    /// What a request has done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deed: Option<Deed>,
    /// What a fencing has shown, by the devices of that time. `None` also if only the grade was recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Confirmation>,
    /// The processes that an agent's stop has left, and that the node has then ended, each as `NAME (ID)`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ended_processes: Vec<String>,
}

impl Details {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The kinds of event. An older reader skips those that it does not know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum What {
    /// The daemon started for the first time since its host booted, so nothing runs there.
    Booted {
        /// When the node was last known to be up before that, in milliseconds since the epoch.
        last_sign_ms: Option<i64>,
    },
    /// The daemon started again, and resources kept running.
    Restarted,
    /// A node was admitted to run resources.
    Joined {
        /// Which.
        node: String,
    },
    /// A node stopped everything and left.
    Left {
        /// Which.
        node: String,
    },
    /// A node is no longer heard.
    Lost {
        /// Which.
        node: String,
        /// How long ago it was last heard, in milliseconds.
        silent_ms: i64,
    },
    /// A member has not been heard since the daemon started.
    Missing {
        /// Which.
        node: String,
    },
    /// A lost node is heard again, and has not rebooted.
    Back {
        /// Which.
        node: String,
    },
    /// A node, or the network to it, stood still and came back in time.
    Stalled {
        /// Which.
        node: String,
        /// For how long, in milliseconds.
        for_ms: u64,
        /// The stall tolerance, in milliseconds.
        allowed_ms: u64,
    },
    /// The quorum was lost or regained.
    Quorum {
        /// Whether the node has it now.
        has: bool,
    },
    /// The node became coordinator.
    Coordinates,
    /// One of several links to a node failed or works again.
    Link {
        /// The node at the other end.
        node: String,
        /// The number of the link, from 0.
        link: usize,
        /// Whether it works now.
        up: bool,
    },
    /// A node that others hear is no longer heard here, or is heard again.
    Path {
        /// Which.
        node: String,
        /// Whether it is heard now.
        heard: bool,
    },
    /// The disk of the log fails, or works again.
    Disk {
        /// What is wrong with it.
        trouble: Option<String>,
    },
    /// The node ordered its fencing daemon to act.
    Fencing {
        /// The target.
        node: String,
        /// `reboot`, `off` or `on`.
        action: String,
        /// Who asked for it, and why.
        origin: String,
    },
    /// A fencing operation ended.
    Fenced(Fenced),
    /// Fencing was taken out of service, or that was extended.
    Paused {
        /// The node that is not fenced; `None`: all nodes.
        node: Option<String>,
        /// For how long, in milliseconds.
        for_ms: u64,
        /// The reason given.
        reason: String,
        /// Who did it.
        origin: String,
    },
    /// Fencing is back in service.
    Resumed {
        /// The node concerned; `None`: all nodes.
        node: Option<String>,
        /// Who ended the pause, or that it expired.
        origin: String,
    },
    /// A person or program did something, or was refused.
    Request(Record),
    /// The coordinator began a transition. The state at this very time is the scheduler's input.
    Decided {
        /// Its number in the coordinator's term.
        transition: u64,
        /// What is to happen, as in a transition summary. Programs read [`Details::plan`].
        changes: Vec<String>,
        /// The number of further changes.
        more: usize,
    },
    /// An agent changed a resource, failed, or found it in another state than before.
    Operation(Operation),
    /// What is in service on the node, and what no longer is. Repeated now and then, for readers who lack the start or stop.
    Running(Vec<(String, Option<Role>)>),
    /// Events are missing here, because they could not be written to the node's disk.
    Dropped {
        /// How many.
        count: u64,
    },
    /// The clock that dates the record was set, or another one has taken its place.
    ClockSet(Step),
}

/// A change of the clock that dates the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// How far the new clock is ahead of the old one, in milliseconds.
    pub by_ms: i64,
    /// How long the daemon had been running, in milliseconds.
    pub after_ms: i64,
    /// Whether the daemon was the coordinator.
    pub leads: bool,
}

/// The outcome of a fencing operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fenced {
    /// The target.
    pub node: String,
    /// `reboot`, `off`, `on`, or `confirm` if no device was used.
    pub action: String,
    /// Who asked for it, and why.
    pub origin: String,
    /// The device that did it.
    pub device: String,
    /// How certain it is that the node is down, or why fencing failed.
    pub result: Result<Grade, String>,
}

impl Fenced {
    /// What it has shown, if its devices are those of this configuration. `None` if it has failed.
    #[must_use]
    pub fn confirmation(&self, cib: &Element) -> Option<Confirmation> {
        let (grade, action) = (*self.result.as_ref().ok()?, Action::of(&self.action));
        Some(Confirmation::of(grade, action, &self.device, cib))
    }

    /// Whether the node's resources are out of service there, and may start elsewhere. A node that is
    /// [cut off](Confirmation::CutOff) may still be running.
    #[must_use]
    pub fn proves_down(&self) -> bool {
        self.action != "on" && self.result.as_ref().is_ok_and(|g| g.frees_resources())
    }
}

/// An action of an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    /// The resource, with its number if it is an instance of a unique clone.
    pub resource: String,
    /// `start`, `stop`, `monitor`, `probe`, …
    pub name: String,
    /// How long it took, in milliseconds.
    pub took_ms: i64,
    /// The transition that ordered it, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transition: Option<u64>,
    /// The role in which the resource is in service afterwards, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// For a check: when the last one began that succeeded, in milliseconds since the epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_good_ms: Option<i64>,
    /// How it failed, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<Failure>>,
}

impl Operation {
    /// The name of a reload in which the agent has restarted its server. The server was away from `last_good_ms` on.
    pub const RESTART: &str = "restart";

    /// Whether it failed. A resource that only calls itself degraded is still in service.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        let is_degraded =
            |f: &Failure| self.is_check() && f.rc.is_some_and(scheduler::history::is_degraded);
        self.failure.as_deref().is_some_and(|f| !is_degraded(f))
    }

    /// Whether it only looks at the resource.
    #[must_use]
    pub fn is_check(&self) -> bool {
        matches!(&*self.name, "monitor" | "probe")
    }
}

/// How an action failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// The exit code; `None`: it timed out or could not be run.
    pub rc: Option<i32>,
    /// The agent's exit reason, or why it returned no exit code.
    pub reason: String,
    /// The last lines of its error output.
    pub output: Vec<String>,
}

/// The role in which a resource is in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// It runs.
    Started,
    /// It runs and is promoted.
    Promoted,
}

impl What {
    /// The node that it happened to, if that is not the one that saw it.
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        match self {
            Self::Joined { node }
            | Self::Left { node }
            | Self::Lost { node, .. }
            | Self::Missing { node }
            | Self::Back { node }
            | Self::Stalled { node, .. }
            | Self::Link { node, .. }
            | Self::Path { node, .. }
            | Self::Fencing { node, .. }
            | Self::Fenced(Fenced { node, .. }) => Some(node),
            Self::Paused { node, .. } | Self::Resumed { node, .. } => node.as_deref(),
            _ => None,
        }
    }
}

/// Returns whether an agent says with this exit code that its server runs, but serves nobody.
#[must_use]
pub fn means_silence(agent: &str, rc: i32) -> bool {
    is_degraded(rc) && Agent::named(agent).has(Capability::WaitsWhenSilent)
}
