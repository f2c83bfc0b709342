//! Detects a Redis Sentinel that is connected to a server which the cluster manages. That is dangerous, because the Sentinel may promote a
//! different replica than the cluster does.
//!
//! The agent only reports the Sentinel, and does not fail the monitor. A failure would cause a useless failover, because the Sentinel would
//! then connect to the new primary.

use super::{
    client::{Client, Trouble},
    info::Info,
    instance::Instance,
};
use protocol::copies::{Advice, Report, State};
use std::time::{Duration, Instant};

/// Every Sentinel subscribes to this channel on each server that it manages.
const SENTINEL_HELLO_CHANNEL: &str = "__sentinel__:hello";

/// How long a monitor waits for the Redis server to say whether a Sentinel is connected. It is short, so that this query does not delay the
/// detection of a hung server.
const PATIENCE: Duration = Duration::from_millis(200);

/// Asks a Redis server whether a Sentinel is connected to it. Tries `PUBSUB NUMSUB` first and then `CLIENT LIST`, because the ACL of the
/// agent's user may forbid either command.
pub(super) fn is_connected(client: &Client, until: Instant) -> Result<bool, Trouble> {
    let subscribers = client.ask(&["pubsub", "numsub", SENTINEL_HELLO_CHANNEL], until);
    let has_any = subscribers.map(|(_, count): (String, u64)| count > 0);
    has_any.or_else(|_| {
        let clients: String = client.ask(&["client", "list"], until)?;
        Ok(clients.contains(" name=sentinel-"))
    })
}

impl Instance {
    /// Asks the Redis server whether a Sentinel is connected, and stores the result in `state.has_sentinel`. If the query fails, the
    /// previous result is kept.
    pub(super) fn update_sentinel_connected_flag(&mut self, info: &Info) {
        let ask = || is_connected(&self.client, Instant::now() + PATIENCE);
        let is_there =
            self.is_replicated() && info.has_channels && ask().unwrap_or(self.state.has_sentinel);
        self.state.has_sentinel = is_there;
    }
}

/// Adds a warning about a connected Sentinel to the status report of a Redis instance. A report holds only one problem, so the warning is
/// left out if there already is one, or if the instance is waiting and needs that field to say why there is no primary. The text is the
/// same on every node, so that the cluster's status shows it only once.
pub(super) fn add_to(report: &mut Report, service: &str) {
    if report.problem.is_none() && report.state != State::Waiting {
        report.problem = Some(Advice::new(
            format!(
                "A Sentinel is connected to {service}. It may promote another copy than the cluster does, and WRITES WOULD BE LOST"
            ),
            "stop and disable every Sentinel, also on other machines: systemctl disable --now redis-sentinel (or valkey-sentinel). The server's CLIENT LIST has their addresses",
        ));
    }
}
