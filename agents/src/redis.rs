//! The agent `ocf:systole:redis`: one primary of Redis or Valkey, and replicas that follow it.
//!
//! Redis acknowledges a write before any replica has it. So the relay holds its answers back, and the primary keeps the record by the
//! engine's rules in [`replication::wait_all`]. A cache has no relay in its path, and keeps it by those in [`replication::asynchronous`].
//! Both choose a successor by the latter, because a server that restarts does not know its offset.
//! A replica replaces its data with that of whichever instance is promoted. So a server always starts as a replica of nobody, and one
//! that has lost its data cannot pass that on.
//!
//! What only Redis has to decide is in pure functions in `rules`. The agent must never kill a server that has the only current copy.

mod access;
mod adoption;
mod aside;
mod barrier;
mod bind;
pub(crate) mod client;
mod config;
mod content;
mod files;
mod includes;
pub(crate) mod info;
mod instance;
mod ledger;
mod log;
mod neighbours;
mod new_copy;
mod persistence;
mod primary;
mod proxy;
mod relay;
mod replica;
mod rules;
mod run_files;
mod sentinel;
mod server;
pub(crate) mod settings;
mod silence;
mod state;
mod synchronous;
#[cfg(test)]
mod test_server;
mod ways;

pub use self::{
    adoption::{ADOPTS, Running},
    config::directives,
    log::EMPTY_SNAPSHOT_BYTES,
    persistence::Persistence,
    settings::{CACHE, USUAL_CONFIGS},
};
pub(crate) use instance::Instance;

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:redis";

/// Debian's agent, which has the same parameters.
pub const INNER_AGENT: &str = "ocf:heartbeat:redis";

/// What follows the id of the primitive in the name of the cluster property with the node of the last primary. Both agents keep it.
pub const LAST_PRIMARY: &str = "_REPL_INFO";

/// Returns whether the copy that has made this report is one that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &protocol::copies::Report) -> bool {
    let copy = rules::Hints::of(report).copy;
    copy.is_some_and(|copy| !copy.is_remote)
}

/// Returns whether this is the report of a primary whose answers wait for the replicas in the record.
#[must_use]
pub fn waits_for_replicas(report: &protocol::copies::Report) -> bool {
    rules::Hints::of(report).awaits
}

/// Returns whether the primary that has made this report keeps its data only in memory.
#[must_use]
pub fn is_volatile(report: &protocol::copies::Report) -> bool {
    rules::Hints::of(report).is_volatile
}
