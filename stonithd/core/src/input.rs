//! Inputs: everything that can happen to the core, as plain data.

use crate::{abilities::Abilities, registrations::Registration};
use cib::fencing::{Action, Purpose};
use serde::{Deserialize, Serialize};

/// Identifies a client that waits for a reply.
pub type ClientId = u64;
/// Identifies a call of a device.
pub type RunId = u64;
/// Identifies a question to the other nodes.
pub type AskId = u64;
/// Identifies a request handed to another node.
pub type RelayId = u64;

/// The time, passed in with every input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds of a monotonic clock that counts through suspend.
    pub mono_ms: u64,
    /// Seconds since the epoch.
    pub wall_s: i64,
}

/// One event.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline of [`crate::Fencer::poll_timeout`] has passed. Additional ticks do no harm.
    Tick,
    /// The whole `<cib>`: sent at the start and after every change.
    Configuration(cib::Element),
    /// A person changes what is registered with this daemon only. It must pass [`crate::Fencer::check_registration`].
    Register(Registration),
    /// A request to fence a node. The reason for the fencing is derived from the request's id. To state the reason explicitly, call
    /// [`crate::Fencer::handle_fence_job`] instead.
    Request {
        /// Where the reply goes.
        client: ClientId,
        /// The request.
        request: Request,
    },
    /// A call of a device has ended.
    Called {
        /// The call.
        run: RunId,
        /// Its result.
        result: CallResult,
    },
    /// Another node has answered what it can do.
    Offered {
        /// The question.
        ask: AskId,
        /// Its answer.
        offer: Offer,
    },
    /// No more answers will come.
    AskEnded {
        /// The question.
        ask: AskId,
    },
    /// Another node has answered a request that was handed to it.
    Relayed {
        /// The request.
        relay: RelayId,
        /// Its reply, or why there is none.
        result: Result<Reply, String>,
    },
    /// Nodes that an earlier run of this daemon switched off and did not switch on again
    /// ([`crate::Command::SavePendingPowerOn`]).
    /// The same as [`Input::LeftOff`], followed by [`Input::MaySwitchOn`] for each node.
    PendingPowerOn(Vec<String>),
    /// What an earlier run of this daemon wrote down ([`crate::Fencer::left_off`]). Nothing is switched on yet.
    LeftOff(Vec<String>),
    /// Nobody else is fencing this node, which an earlier run left off.
    MaySwitchOn(String),
    /// The metadata of a type of device has been read. It should come before the result of the type's first order.
    Described {
        /// The type.
        kind: String,
        /// What it can do.
        abilities: Abilities,
    },
    /// Somebody is about to ask which devices have a node: devices that have not listed their targets yet are asked again,
    /// and so are those whose list may have changed.
    RefreshTargets,
    /// A coordinator is active in this term: requests from older terms are refused from now on.
    TermSeen(u64),
    /// A node was seen in this life (it sent a greeting, or its witness answered).
    LifeSeen {
        /// Which node.
        node: String,
        /// Its Raft identity. A machine that replaces another one has a higher identity and counts its boots from 1 again.
        raft_id: u64,
        /// Number of its boot.
        number: u64,
    },
}

/// A fencing request whose intent is committed (or journalled).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Intent.
    pub intent: String,
    /// Node to fence.
    pub target: String,
    /// Life to end; a newer one must not be fenced. 0: any.
    pub life_number: u64,
    /// `reboot`, `off`, `on`.
    pub action: String,
    /// Time-out of each device that sets none of its own; 0: the default. A relayed request ends after this time.
    pub timeout_ms: u64,
    /// Delay before the first attempt.
    pub delay_ms: u64,
    /// Term of the coordinator that ordered it. Requests from older terms are refused.
    pub term: u64,
    /// It came from another fencing daemon, so it is not handed on.
    pub relayed: bool,
    /// Use only this device; empty: any; `!a!b`: any but a and b.
    pub device: String,
    /// Ignore the delays of the devices: it has been decided otherwise who fences first.
    pub at_once: bool,
    /// Who requested it.
    pub origin: String,
    /// A random number, for `pcmk_delay_max`.
    pub random: u64,
}

impl Request {
    pub(crate) fn action(&self) -> Action {
        Action::of(&self.action)
    }
}

/// A fencing [`Request`] together with the reason for the fencing. It dereferences to the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The fencing request, which names the target node and the action.
    pub request: Request,
    /// The reason for the fencing, such as a lost node, a failed resource or an administrator's request.
    pub purpose: Purpose,
    /// If this job switches a node on to complete a reboot, the id (`intent`) of that reboot. `None` for any other job, or if the sender
    /// does not know the reboot.
    pub ends_reboot: Option<String>,
}

impl Job {
    /// Creates a job from a fencing request, the reason for the fencing, and the id of the reboot that the job completes, if any.
    #[must_use]
    pub fn new(request: Request, purpose: Purpose, ends_reboot: Option<String>) -> Self {
        Self {
            request,
            purpose,
            ends_reboot,
        }
    }
}

/// Derives the purpose from the request's id. A request that another node's fencing daemon relays does not state its purpose.
impl From<Request> for Job {
    fn from(request: Request) -> Self {
        let id = request.whole_intent();
        let purpose = Purpose::of(id).unwrap_or(Purpose::Unknown);
        let reboot = id.strip_suffix(&Purpose::EndOfReboot.id(""));
        let ends_reboot = reboot.map(str::to_owned);
        Self::new(request, purpose, ends_reboot)
    }
}

impl std::ops::Deref for Job {
    type Target = Request;

    fn deref(&self) -> &Request {
        &self.request
    }
}

/// Result of a device's call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallResult {
    /// The device accepted the action.
    Done,
    /// The target's power state. "Off" in answer to a reboot: the device has switched off instead, and waits for "on".
    Status(Power),
    /// The nodes it can fence.
    Targets(Vec<String>),
    /// The device does not support the action.
    Unsupported,
    /// The call failed, for this reason.
    Failed(String),
}

/// Whether a node has power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    /// It has power.
    On,
    /// It has no power: nothing runs on it.
    Off,
}

/// Another node's answer to the question whether it can fence a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The node.
    pub node: String,
    /// Devices that it could use.
    pub devices: Vec<String>,
}

/// How certain it is that the target is down (safety.md, rule 24). The names are those of `protocol::fencing::Grade`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    /// The device reported "off" when asked afterwards. If it only guards access, the node may still be running.
    VerifiedOff,
    /// The device only accepted the command, but is declared trusted.
    AcknowledgedTrusted,
    /// The device only accepted the command.
    Acknowledged,
    /// The node itself was asked to shut down (ssh).
    Asked,
}

impl Grade {
    /// Its name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::VerifiedOff => "verified-off",
            Self::AcknowledgedTrusted => "acknowledged-trusted",
            Self::Acknowledged => "acknowledged",
            Self::Asked => "asked",
        }
    }

    /// Whether the target's resources may be started elsewhere on this proof.
    pub fn frees_resources(self) -> bool {
        matches!(self, Self::VerifiedOff | Self::AcknowledgedTrusted)
    }

    /// Whether a success may also answer a later request for the same order. A trusted acknowledgement may not: it is a proof only
    /// if the target falls silent at once, and the new caller could not tell that (safety.md, 24).
    pub fn may_be_repeated(self) -> bool {
        self != Self::AcknowledgedTrusted
    }

    /// Returns the grade with this name on the wire.
    pub fn from_name(name: &str) -> Option<Self> {
        [
            Self::VerifiedOff,
            Self::AcknowledgedTrusted,
            Self::Acknowledged,
            Self::Asked,
        ]
        .into_iter()
        .find(|grade| grade.name() == name)
    }
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The grade, or why nothing is proven and what to do next.
    pub result: Result<Grade, String>,
    /// Device or devices that did it.
    pub device: String,
    /// Nodes whose fencing daemons called the devices.
    pub by_node: String,
    /// The earlier attempts that failed, as text; empty if the first attempt succeeded.
    pub tried: String,
    /// Time since the request, in milliseconds.
    pub elapsed_ms: u64,
}
