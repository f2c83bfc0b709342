//! Commands: everything the core asks its shell to do, as plain data.

use crate::{
    device::Verb,
    input::{AskId, ClientId, RelayId, Reply, Request, RunId},
};
use std::collections::{BTreeMap, BTreeSet};

/// One command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Call a device. [`crate::Input::Called`] follows.
    Call {
        /// Identifies the call in the answer.
        run: RunId,
        /// The call.
        call: Call,
    },
    /// Ask every other reachable fencing daemon which of its devices could act on the target.
    /// [`crate::Input::Offered`] follows for each answer, then [`crate::Input::AskEnded`].
    Ask {
        /// Identifies the question in the answers.
        ask: AskId,
        /// Node to fence.
        target: String,
        /// Fencing action.
        action: String,
        /// Time-out.
        timeout_ms: u64,
    },
    /// Have another node carry out a request. [`crate::Input::Relayed`] follows.
    Relay {
        /// Identifies the request in the answer.
        relay: RelayId,
        /// The request and the node that gets it.
        order: Order,
    },
    /// Write down the nodes that are off and still have to be switched on by this daemon. Replaces what was written before.
    /// If the daemon is killed now, the next run reads this and switches them on. [`crate::Fencer::left_off`] has the lines.
    SavePendingPowerOn(BTreeSet<String>),
    /// Answer a client.
    Reply {
        /// The client.
        client: ClientId,
        /// The answer.
        reply: Reply,
    },
    /// Log one line for the operator.
    Log {
        /// Log level.
        severity: Severity,
        /// What happened, to what, why, and what to do.
        text: String,
    },
    /// A node could not be switched on at the end of a reboot. The next attempt waits for [`crate::Input::MaySwitchOn`].
    PowerOnFailed {
        /// The node with its devices, for [`crate::Input::LeftOff`].
        line: String,
        /// Why.
        reason: String,
    },
}

/// A request that another node carries out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The node.
    pub to: String,
    /// The request; `relayed` is set.
    pub request: Request,
}

/// One call of one device. It contains everything the plugin needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// Id of the device.
    pub device: String,
    /// Type of the device: the plugin, or the name of the fence agent.
    pub kind: String,
    /// What the device has to do.
    pub verb: Verb,
    /// The device's word for it (`pcmk_off_action` and so on).
    pub action: String,
    /// Name of the target node; empty for `List` and `Monitor`.
    pub target: String,
    /// The device's name for the target.
    pub port: String,
    /// Name of the parameter that takes `port` (`pcmk_host_argument`). Empty: the agent's default; `none`: do not pass it.
    pub host_argument: String,
    /// Parameters for the agent itself.
    pub parameters: BTreeMap<String, String>,
    /// Every target that the configuration names, with the device's name for it. A monitor uses it to check that the
    /// device knows them.
    pub known: BTreeMap<String, String>,
    /// Time-out.
    pub timeout_ms: u64,
}

/// Log level of a line for the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// A decision.
    Info,
    /// Something to look into.
    Warning,
    /// Something is wrong.
    Error,
}
