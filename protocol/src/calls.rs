//! Calls to a daemon that no feature level governs, because the caller is a tool, another daemon of the node, or no member.
//!
//! They travel as JSON over the service `Calls`. A daemon that does not know one answers UNIMPLEMENTED.

use crate::{fencing::FenceOrder, sides::Report};
use cib::{
    fencing::Purpose,
    routes::{Attempt, Outcome},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::IpAddr};

/// A call to the crmd of a node, over mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToMember {
    /// Tells the caller's side of a takeover, and is answered by [`Answer::Side`]. Any node of the cluster's CA may call, and is
    /// believed as far as safety.md, 21 says.
    ExchangeSides {
        /// The default until the caller has replayed its log.
        report: Report,
    },
    /// Asks a node that has given way to join the other side. Only a full member in its own list may call.
    Invite {
        /// The address and port at which it can join.
        address: String,
        /// The token for that.
        token: String,
    },
    /// Asks for a join token to be made valid for five minutes. Only a full member may call.
    MakeToken {
        /// SHA-256 of the secret, hexadecimal.
        digest: String,
    },
    /// Replaces the list of the connections to an address that the caller has. Any member or remote node may call.
    KeepConnections {
        /// The address.
        address: IpAddr,
        /// The list, as the address's agent reads it.
        list: String,
    },
}

/// A call to a fencing daemon, over its Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToFencer {
    /// Carries out a fence order, and is answered by [`Answer::Fenced`].
    Execute {
        /// The operation.
        order: FenceOrder,
        /// The ids of devices that must not be used.
        without: Vec<String>,
        /// An earlier coordinator may have given it too. Only root and the daemon's own user are believed in that.
        is_resumed: bool,
        /// The rest of the order.
        extension: Occasion,
    },
    /// Changes credentials of a configured device on this node alone, which must have no quorum.
    CorrectCredentials {
        /// The id of the device.
        device: String,
        /// The new values, in place of any earlier correction. An empty one removes its parameter.
        changes: BTreeMap<String, String>,
    },
    /// Makes one attempt about a routed address, and is answered by [`Answer::Routed`].
    Route {
        /// The device whose login is used; empty: the first one that can do it.
        device: String,
        /// What to do.
        attempt: Attempt,
        /// The time limit.
        timeout_ms: u64,
    },
}

impl ToFencer {
    /// The call that has `order` carried out without the devices in `without`.
    #[must_use]
    pub fn fence(order: FenceOrder, without: Vec<String>, is_resumed: bool) -> Self {
        let extension = Occasion {
            purpose: order.purpose,
            ends_reboot: order.ends_reboot.clone(),
        };
        Self::Execute {
            order,
            without,
            is_resumed,
            extension,
        }
    }
}

/// The fields of a [`FenceOrder`] that travel beside it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occasion {
    purpose: Purpose,
    ends_reboot: Option<String>,
}

impl Occasion {
    /// Returns the whole order.
    #[must_use]
    pub fn completes(self, order: FenceOrder) -> FenceOrder {
        FenceOrder {
            purpose: self.purpose,
            ends_reboot: self.ends_reboot,
            ..order
        }
    }
}

/// The answer to a call that was not refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It has taken effect.
    Done,
    /// The side of the node that was called.
    Side {
        /// The default until that node has replayed its log.
        report: Report,
    },
    /// A fencing operation has ended.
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
    Routed {
        /// How.
        outcome: Outcome,
    },
}
