//! The agent `ocf:systole:redis`: one primary of Redis or Valkey, and replicas that follow it.
//!
//! A replica replaces its data with that of whichever instance is promoted. So the primary keeps the cluster's record of the replicas
//! that follow it, and the copies compare their replication ids and offsets before one is promoted. A server always starts as a replica
//! of nobody, so that one which has lost its data cannot pass that on.
//!
//! All decisions are pure functions in `rules`. The agent must never kill a server that has the only current copy.

mod access;
mod adoption;
mod aside;
pub(crate) mod client;
mod config;
mod files;
mod includes;
pub(crate) mod info;
mod instance;
mod ledger;
mod log;
mod neighbours;
mod persistence;
mod primary;
mod replica;
mod rules;
mod sentinel;
mod server;
pub(crate) mod settings;
mod silence;
mod state;
mod ways;

pub use self::{
    adoption::{ADOPTS, Running},
    config::directives,
    log::EMPTY_SNAPSHOT_BYTES,
    persistence::Persistence,
    settings::{CACHE, USUAL_CONFIGS},
};
use crate::call::{Call, Failure};
use instance::Instance;
use ocf_runner::OcfCode;

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:redis";

/// Debian's agent, which has the same parameters. Up to release 0.4.0, ours had it do the work.
pub const INNER_AGENT: &str = "ocf:heartbeat:redis";

/// What follows the id of the primitive in the name of the cluster property with the node of the last primary. Both agents keep it.
pub const LAST_PRIMARY: &str = "_REPL_INFO";

/// Returns whether the copy that has made this report is one that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &protocol::copies::Report) -> bool {
    let copy = rules::Hints::of(report).and_then(|hints| hints.copy);
    copy.is_some_and(|copy| !copy.is_remote)
}

/// Returns whether the primary that has made this report keeps its data only in memory.
#[must_use]
pub fn is_volatile(report: &protocol::copies::Report) -> bool {
    rules::Hints::of(report).is_some_and(|hints| hints.is_volatile)
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let mut instance = Instance::of(call);
    let is_known = ["start", "stop", "monitor", "promote", "demote", "notify"].contains(&action);
    if is_known {
        instance.find_adopted();
    }
    if let Some(other) = is_known.then(|| instance.occupant()).flatten() {
        return instance.keep_off(action, &other);
    }
    let done = |()| OcfCode::Success;
    let result = match action {
        "start" => instance.start().map(done),
        "stop" => instance.stop().map(done),
        "monitor" => instance.monitor(),
        "promote" => instance.promote().map(done),
        "demote" => instance.demote().map(done),
        "notify" => {
            instance.notify().unwrap_or_else(|text| eprintln!("{text}"));
            Ok(OcfCode::Success)
        }
        "reload-agent" => Ok(OcfCode::Success),
        "validate-all" => instance.validate(true).map(done),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            format!("there is no action '{action}'"),
        )),
    };
    if is_known {
        instance.name_process();
    }
    result
}
