//! The agent `ocf:systole:mariadb`: one primary of MariaDB, and semi-synchronous replicas that look after themselves.
//!
//! MariaDB acknowledges a commit when any one replica has it. So the cluster's record names two sets of replicas. The *acknowledgers*
//! are all replicas that may acknowledge, and a replica enters that set before it connects. The *standbys* are the acknowledgers that
//! may be promoted. While the record names a standby, every acknowledged commit is on at least one acknowledger, and a standby fetches
//! what the other acknowledgers have before it is promoted. The primary empties the standbys before it commits alone.
//!
//! All decisions are pure functions in `rules`. The agent must never delete a data directory, nor change one that has another database.

mod account;
mod binary_log;
mod demotion;
mod directory;
mod events;
mod facts;
mod instance;
mod new_copy;
mod options;
mod peers;
mod prepared;
mod primary;
mod promotion;
mod relay;
mod replica;
mod rules;
mod server;
mod settings;
mod sql;
mod state;
mod survey;
mod transfer;

pub use self::survey::{Survey, survey};
use crate::{
    call::{Call, Failure},
    hang,
};
use instance::Instance;
use ocf_runner::OcfCode;
use settings::Settings;

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:mariadb";

/// The parameter that names the nodes whose present data may be set aside, because those nodes were replicas of the adopted primary.
pub const ADOPTS: &str = "adopts";

/// The parameter with the password of the account that the agent creates for replication.
pub const PASSWORD: &str = "replication_password";

/// The data directory of the packaged server.
pub const USUAL_DATADIR: &str = "/var/lib/mysql";

/// Returns whether the copy that has made this report, and cannot be promoted, is a database that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &protocol::copies::Report) -> bool {
    rules::advice::Hints::of(report).data.is_some()
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let done = |()| OcfCode::Success;
    let instance = || Instance::of(call);
    match action {
        "start" => instance()?.start().map(done),
        "stop" => instance::stop(call).map(done),
        "monitor" => instance::monitor(call),
        "promote" => instance()?.promote().map(done),
        "demote" => instance()?.demote().map(done),
        "notify" => instance().map(|mut it| it.notify()).map(done),
        "reload-agent" => Ok(OcfCode::Success),
        "validate-all" => {
            call.time(hang::TIMEOUT)?;
            Settings::of(call)?.validate(call).map(done)
        }
        new_copy::ACTION => new_copy::work(call).map(done),
        transfer::ACTION => transfer::serve(call).map(done),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            format!("there is no action '{action}'"),
        )),
    }
}
