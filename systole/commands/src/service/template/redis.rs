//! The template `redis`: a primary with replicas, and addresses that follow it.

use super::{Made, Maker, Part};
use crate::configuration as config;
use cib::options::resource::{MIGRATION_THRESHOLD, MOVE_AFTER_FAILURES};
use ocf_agents::redis;
use std::path::Path;

/// The parameter with which only the last primary is promoted once all copies have stopped.
pub(in crate::service) const WAIT_FOR_LAST_PRIMARY: &str = "wait_last_known_master";
/// A replica takes over at once, without waiting for a killed primary to load its data again.
const GIVES_WAY: (&str, &str) = (MOVE_AFTER_FAILURES.name, "1");
/// A service from an old template has this instead: a crash bars the node, even if no other has a copy.
const NO_RESTART_IN_PLACE: (&str, &str) = (MIGRATION_THRESHOLD.name, "1");
const DEBIANS_CONFIG: &str = "/etc/redis/redis.conf";
/// A hang, and a replica that no longer follows, are noticed by the next monitor of the primary.
const INTERVALS: [&str; 2] = ["2s", "1s"];
/// A failover waits for the notifications.
const REDIS_NOTIFY_S: u64 = 10;

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let resources = maker.replicated(&maker.redis(), maker.addresses(), &[maker.after_crash()]);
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
            .with("config", self.config_or(self.usual_config()))
            .with(WAIT_FOR_LAST_PRIMARY, "true")
            .with_any(redis::CACHE, self.wish.cache.then_some("true"))
            .with_any("rundir", self.redis_folder().as_deref())
            .with_all(self.wish)
    }

    /// A service that exists keeps what it has.
    fn after_crash(&self) -> (&'static str, &'static str) {
        let mut tops = config::section(self.document, "resources");
        let existing = tops.find(|it| it.id() == Some(self.name));
        match existing.is_some_and(|it| config::meta(it, GIVES_WAY.0).is_none()) {
            true => NO_RESTART_IN_PLACE,
            false => GIVES_WAY,
        }
    }

    /// The usual file that this node has. Earlier releases always took Debian's.
    fn usual_config(&self) -> &'static str {
        let own = self
            .existing_server()
            .and_then(|it| config::parameter(it, "config"));
        let mut all = [DEBIANS_CONFIG].into_iter().chain(redis::USUAL_CONFIGS);
        let found = match own {
            Some(own) if own == DEBIANS_CONFIG => None,
            _ => all.find(|file| Path::new(file).is_file()),
        };
        found.unwrap_or(DEBIANS_CONFIG)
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
