//! Notices a Sentinel, which would promote another copy than the cluster does.
//!
//! The agent only reports it. A failed monitor would cause a failover, and the Sentinel would follow to the next primary.

use super::{
    client::{Client, Trouble},
    info::Info,
    instance::Instance,
};
use crmd_core::copies::{Advice, Report, State};
use std::time::{Duration, Instant};

/// Every Sentinel subscribes to this channel on each server that it manages.
const CHANNEL: &str = "__sentinel__:hello";

/// How long a monitor waits for the answer. A server that hangs must still be noticed in time.
const PATIENCE: Duration = Duration::from_millis(200);

/// Asks a server whether a Sentinel is connected. A login may lack either command.
pub(super) fn is_connected(client: &Client, until: Instant) -> Result<bool, Trouble> {
    let subscribers = client.ask(&["pubsub", "numsub", CHANNEL], until);
    let has_any = subscribers.map(|(_, count): (String, u64)| count > 0);
    has_any.or_else(|_| {
        let clients: String = client.ask(&["client", "list"], until)?;
        Ok(clients.contains(" name=sentinel-"))
    })
}

impl Instance<'_> {
    /// Remembers whether a Sentinel is connected. If the server does not tell, its last answer stands.
    pub(super) fn look_for_sentinel(&mut self, info: &Info) {
        let ask = || is_connected(&self.client, Instant::now() + PATIENCE);
        let is_there =
            self.is_replicated() && info.has_channels && ask().unwrap_or(self.state.has_sentinel);
        self.state.has_sentinel = is_there;
    }
}

/// Names the Sentinel in a report that has no other problem. A copy that waits keeps its place for the reason why there is no
/// primary. All copies use the same words, so that the status says it once.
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
