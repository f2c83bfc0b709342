//! The agent `ocf:systole:mariadb`: one primary of MariaDB, and semi-synchronous replicas that look after themselves.
//!
//! MariaDB acknowledges a commit when any one replica has it, so this is a driver for the engine's rules in [`replication::wait_any`].
//! What only MariaDB has to decide is in pure functions in `rules`. The agent must never delete a data directory, nor change one that
//! has another database.

mod account;
mod binary_log;
mod content;
mod demotion;
mod directory;
mod durability;
mod events;
mod facts;
mod instance;
mod inventory;
mod leftovers;
mod new_copy;
mod options;
mod peers;
mod prepared;
mod primary;
mod problems;
mod promotion;
mod relay;
mod replica;
mod rules;
mod sensor;
mod server;
mod settings;
mod shape;
mod sql;
mod state;
mod survey;
mod tables;
mod transfer;

pub use self::{
    rules::tables::first_tables,
    survey::{Survey, survey},
};
pub(crate) use instance::Instance;

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:mariadb";

/// The parameter that names the nodes whose present data may be set aside, because those nodes were replicas of the adopted primary.
pub const ADOPTS: &str = "adopts";

/// The parameter with the password of the account that the agent creates for replication.
pub const PASSWORD: &str = "replication_password";

/// The parameter by which a service keeps tables that are not InnoDB, and accepts that writes to them can be lost.
pub const ACCEPT_LOSS: &str = "accept_loss";

/// The data directory of the packaged server.
pub const USUAL_DATADIR: &str = "/var/lib/mysql";

/// Returns whether the copy that has made this report, and cannot be promoted, is a database that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &protocol::copies::Report) -> bool {
    rules::advice::Hints::of(report).data.is_some()
}
