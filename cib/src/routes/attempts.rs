//! One attempt of the fencing daemon to look a route up or to change it. The caller repeats it.

use super::Shortage;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Why a request is made, which decides how much of the provider's limits it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// An answer from some minutes ago will do.
    Routine,
    /// The answer must be new.
    Change,
    /// The same after the loss of a node. It may use the node's reserve.
    Failover,
    /// A person is waiting. The request is counted, but never held back.
    Person,
}

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The failover or floating address.
    pub address: IpAddr,
    /// The main address of the server to route it to; `None`: only look it up.
    pub to: Option<IpAddr>,
    /// Why.
    pub purpose: Purpose,
    /// Order the route even if it leads there. Only an order shows whether that of another node is still under way.
    pub insists: bool,
}

impl Attempt {
    /// Makes one that does not insist.
    #[must_use]
    pub fn new(address: IpAddr, to: Option<IpAddr>, purpose: Purpose) -> Self {
        Self {
            address,
            to,
            purpose,
            insists: false,
        }
    }
}

/// What has come of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcome {
    /// The server to which the address leads, if the provider has said so. It is empty if there is none.
    pub server: Option<String>,
    /// The first address and the prefix length of the subnet that moves with the address, if there is one.
    pub subnet: Option<(IpAddr, u8)>,
    /// Why the attempt has not succeeded.
    pub problem: Option<String>,
    /// The pause after which another one may succeed; 0 leaves it to the caller. `None`: the problem lasts.
    pub retry_ms: Option<u64>,
    /// An order was sent.
    pub has_ordered: bool,
    /// An order may have taken effect unseen, or may yet do so.
    pub is_open: bool,
    /// What this node is short of.
    pub shortage: Option<Shortage>,
}

impl Outcome {
    /// Returns that of an attempt that has found the address at this server, or has failed for good.
    #[must_use]
    pub fn of(result: Result<String, String>) -> Self {
        Self {
            problem: result.clone().err(),
            server: result.ok(),
            ..Self::default()
        }
    }

    /// Returns the server.
    ///
    /// # Errors
    /// The problem.
    pub fn result(self) -> Result<String, String> {
        self.problem
            .map_or(Ok(self.server.unwrap_or_default()), Err)
    }
}
