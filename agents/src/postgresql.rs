//! The agent `ocf:systole:postgresql`: one primary, and standbys that look after themselves.
//!
//! The cluster keeps a record of the copies that hold every acknowledged commit, and only those are promoted. The primary
//! waits for all of them at each commit. A standby enters the record after the primary has begun to wait for it, and leaves it
//! before the primary stops waiting, or before its own data changes. Every change of the record is conditional on its last value.
//!
//! All decisions are pure functions in `rules`. The other modules read the server and carry the decisions out. The agent must never
//! delete a data directory, nor change one that has another database.

mod control;
mod directory;
mod instance;
mod primary;
mod repair;
mod rules;
mod server;
mod settings;
mod standby;
mod state;

use crate::{
    call::{Call, Failure},
    cluster, hang,
    programs::Owner,
};
use cib::Element;
pub use control::Control;
use instance::Instance;
use ocf_runner::OcfCode;
use rules::record::Record;
pub(crate) use server::Server;
pub use settings::{DEFAULT_OWNER, find_pg_ctl};

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:postgresql";

/// What follows the id of the primitive in the name of the cluster property with the record.
pub const RECORD: &str = "-copies";

/// Returns the `<cluster_property_set>` that makes the data on a node the only complete copy of a primitive's database. All other
/// copies are then set aside and replaced. `present` is the value of the property, if it exists.
#[must_use]
pub fn choice(primitive: &str, node: &str, present: Option<&str>, now_s: i64) -> Element {
    let present = present.and_then(|text| text.parse().ok());
    let record = Record::chosen(node, present.as_ref(), now_s.unsigned_abs());
    cluster::property_set(&format!("{primitive}{RECORD}"), &record.to_string())
}

/// Returns the nodes that hold every acknowledged commit according to the value of the property, the primary first.
#[must_use]
pub fn complete_copies(record: &str) -> Vec<String> {
    let record = record.parse::<Record>().into_iter();
    record
        .flat_map(|record| [record.primary].into_iter().chain(record.standbys))
        .collect()
}

/// Returns whether the copy that has made this report, and is not complete, is a database that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &crmd_core::copies::Report) -> bool {
    rules::advice::Hints::of(report).data.is_some()
}

/// Returns whether the agent has run this data directory before.
#[must_use]
pub fn was_a_copy(data: &std::path::Path) -> bool {
    data.join(directory::REMEMBERED).exists()
}

/// Looks at a server's files, or runs its programs, with only the rights of the user who can change them. A caller who is not root,
/// or whose node lacks that user, keeps its own rights. Returns `None` if the rights cannot be given up.
pub fn as_owner<T: Send>(owner: &str, work: impl FnOnce() -> Option<T> + Send) -> Option<T> {
    match Owner::named(owner) {
        Ok(owner) if nix::unistd::geteuid().is_root() => owner.run(|| Ok(work())).ok()?,
        _ => work(),
    }
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let done = |()| OcfCode::Success;
    match action {
        "start" => Instance::of(call)?.start().map(done),
        "stop" => instance::stop(call).map(done),
        "monitor" => instance::monitor(call),
        "promote" => Instance::of(call)?.promote().map(done),
        "demote" => Instance::of(call)?.demote().map(done),
        "notify" => Instance::of(call).map(|mut it| it.notify()).map(done),
        "reload-agent" => Instance::of(call).map(|_| OcfCode::Success),
        "validate-all" => call
            .time(hang::TIMEOUT)
            .and_then(|_| settings::validate(call))
            .map(done),
        repair::ACTION => repair::work(call).map(done),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            format!("there is no action '{action}'"),
        )),
    }
}
