//! Calls to a daemon that no feature level governs, because the caller is a tool, another daemon of the node, or no member.
//!
//! They travel as JSON over the service `Calls`. A daemon that does not know one answers UNIMPLEMENTED.

use super::FenceOrderExtraFields;
use crate::{command::FenceOrder, sides::Report};
use cib::routes::{Attempt, Outcome};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::IpAddr};

/// A call to the crmd of a node, over mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ToMember {
    /// Tells the caller's side of a takeover, and is answered by [`Answer::Side`]. Any node of the cluster's CA may call, and is
    /// believed as far as safety.md, 21 says.
    #[non_exhaustive]
    ExchangeSides {
        /// The default until the caller has replayed its log.
        report: Report,
    },
    /// Asks a node that has given way to join the other side. Only a full member in its own list may call.
    #[non_exhaustive]
    Invite {
        /// The address and port at which it can join.
        address: String,
        /// The token for that.
        token: String,
    },
    /// Asks for a join token to be made valid for five minutes. Only a full member may call.
    #[non_exhaustive]
    MakeToken {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
    },
    /// Replaces the list of the connections to an address that the caller has. Any member or remote node may call.
    #[non_exhaustive]
    KeepConnections {
        /// The address.
        address: IpAddr,
        /// The list, as the address's agent reads it.
        list: String,
    },
}

/// A call to a fencing daemon, over its Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ToFencer {
    /// Carries out [`Command::Fence`](super::Command::Fence), and is answered by [`Answer::Fenced`].
    #[non_exhaustive]
    Execute {
        /// The operation.
        order: FenceOrder,
        /// The ids of devices that must not be used.
        without: Vec<String>,
        /// An earlier coordinator may have given it too. Only root and the daemon's own user are believed in that.
        is_resumed: bool,
        /// The fields of the fence order that were added after release 0.6.0, and that the type of `order` therefore lacks.
        /// [`super::FenceOrder::joined`] combines both into a complete order.
        #[serde(default)]
        extension: FenceOrderExtraFields,
    },
    /// Changes credentials of a configured device on this node alone, which must have no quorum.
    #[non_exhaustive]
    CorrectCredentials {
        /// The id of the device.
        device: String,
        /// The new values, in place of any earlier correction. An empty one removes its parameter.
        changes: BTreeMap<String, String>,
    },
    /// Makes one attempt about a routed address, and is answered by [`Answer::Routed`].
    #[non_exhaustive]
    Route {
        /// The device whose login is used; empty: the first one that can do it.
        device: String,
        /// What to do.
        attempt: Attempt,
        /// The time limit.
        timeout_ms: u64,
    },
}

/// The answer to a call that was not refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// It has taken effect.
    Done,
    /// The side of the node that was called.
    #[non_exhaustive]
    Side {
        /// The default until that node has replayed its log.
        report: Report,
    },
    /// A fencing operation has ended.
    #[non_exhaustive]
    Fenced {
        /// The name of its grade; `None` if it has failed.
        grade: Option<String>,
        /// The device that did it.
        device: String,
        /// The node whose fencing daemon ran the device; empty for the one that was called.
        by: String,
        /// The attempts that failed, as text; may be empty.
        failures: String,
    },
    /// An attempt about a routed address has ended.
    #[non_exhaustive]
    Routed {
        /// How.
        outcome: Outcome,
    },
}
