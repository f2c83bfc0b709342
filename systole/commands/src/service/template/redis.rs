//! The template `redis`: a primary with replicas, and addresses that follow it.

use super::{Made, Maker, Part};
use crate::configuration as config;
use cib::options::resource::MIGRATION_THRESHOLD;
use ocf_agents::redis;

/// The parameter with which only the last primary is promoted once all copies have stopped.
pub(in crate::service) const WAIT_FOR_LAST_PRIMARY: &str = "wait_last_known_master";
/// A replica takes over at once, without waiting for a killed primary to load its data again.
const NO_RESTART_IN_PLACE: (&str, &str) = (MIGRATION_THRESHOLD.name, "1");
/// A crash, and a replica that no longer follows, are noticed by the next monitor of the primary.
const INTERVALS: [&str; 2] = ["2s", "1s"];
/// A failover waits for the notifications.
const REDIS_NOTIFY_S: u64 = 10;

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let resources = maker.replicated(&maker.redis(), maker.addresses(), &[NO_RESTART_IN_PLACE]);
    let mut constraints = maker.for_each_address(|id| [maker.with_primary(id)]);
    constraints.push(maker.on_members());
    (resources, constraints)
}

impl Maker<'_> {
    /// A restart can make Redis forget its position. So once all have stopped, only the last primary is known to have every write.
    fn redis(&self) -> Part {
        let agent = match self.has_agent(redis::INNER_AGENT) {
            true => redis::INNER_AGENT,
            false => redis::AGENT,
        };
        let server = Part {
            intervals: INTERVALS.map(str::to_owned),
            notify_timeout_s: Some(REDIS_NOTIFY_S),
            ..Part::new("server", agent)
        };
        server
            .with("config", self.config_or("/etc/redis/redis.conf"))
            .with(WAIT_FOR_LAST_PRIMARY, "true")
            .with_any("rundir", self.redis_folder().as_deref())
            .with_all(self.wish)
    }

    /// The folder for the socket and the pid file of a Redis that is not the first. A service that exists keeps what it has.
    fn redis_folder(&self) -> Option<String> {
        let folder = format!("/run/redis-{}", self.name);
        let all = || config::section(self.document, "resources").flat_map(config::with_descendants);
        let is_needed = match self.existing_server() {
            Some(own) => config::parameter(own, "rundir") == Some(&folder),
            None => all().any(|it| it.attr("type") == Some(config::agent_parts(redis::AGENT).2)),
        };
        is_needed.then_some(folder)
    }
}
