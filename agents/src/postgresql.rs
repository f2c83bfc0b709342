//! The agent `ocf:systole:postgresql`: one primary, and standbys that look after themselves.
//!
//! A commit waits for all current standbys, so this is a driver for the engine's rules in [`replication::wait_all`]. What only
//! PostgreSQL has to decide is in pure functions in `rules`. The other modules read the server and carry the decisions out. The agent
//! must never delete a data directory, nor change one that has another database.

mod archive;
mod backlog;
mod catalog;
mod content;
mod control;
mod directory;
mod fitness;
mod guarantee;
mod instance;
mod leftovers;
mod overrides;
mod peers;
mod primary;
mod repair;
mod restart;
mod resumption;
mod rules;
mod sensor;
mod server;
mod settings;
mod slots;
mod standby;
mod state;
mod tablespaces;

use crate::programs::Owner;
pub use catalog::weakened_inside;
pub use control::Control;
pub(crate) use instance::Instance;
pub use rules::guarantee::{is_weak, needed_value};
pub(crate) use server::Server;
pub use settings::{DEFAULT_OWNER, find_pg_ctl};

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:postgresql";

/// The parameter with PostgreSQL's settings for every copy.
pub const SETTINGS: &str = "settings";

/// The parameter with which a database or a role may have a setting that loses commits.
pub const ACCEPT_LOSS: &str = "accept_loss";

/// The parameter that names the nodes whose standbys no commit waits for, and which are never promoted.
pub(crate) const ASYNCHRONOUS: &str = "asynchronous";

/// The parameter that has one server restarted in place. Its value is that server's [`Remarks::server`].
pub const RESTART: &str = "restart";

/// Returns the value of the parameter [`SETTINGS`] with one setting changed, or removed.
///
/// # Errors
/// The present value is malformed, or a service cannot have that setting.
pub fn with_setting(present: &str, name: &str, value: Option<&str>) -> Result<String, String> {
    let (mut values, name) = (
        rules::overrides::read(present)?,
        rules::overrides::checked_name(name)?,
    );
    match value {
        Some(value) => values.insert(name, value.to_owned()),
        None => values.remove(&name),
    };
    Ok(rules::overrides::written(&values))
}

/// Returns the values in the parameter [`SETTINGS`] by their names in lower case, or none if it is malformed.
#[must_use]
pub fn settings_in(parameter: &str) -> std::collections::BTreeMap<String, String> {
    rules::overrides::read(parameter).unwrap_or_default()
}

/// What a copy has said for the commands that change its service.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    /// Tells its server from all others, and from itself after a restart.
    pub server: Option<String>,
    /// The settings that take effect at the server's next start.
    pub pending: Vec<String>,
    /// It is a standby that can take them over only after the primary.
    pub restarts_last: bool,
    /// It is a primary, and another would lack these logical slots.
    pub slots_at_risk: Vec<String>,
}

impl Remarks {
    /// Reads them from the copy's report.
    #[must_use]
    pub fn of(report: &protocol::copies::Report) -> Self {
        let hints = rules::advice::Hints::of(report);
        Self {
            server: hints.server,
            pending: hints.pending,
            restarts_last: hints.restarts_last,
            slots_at_risk: hints.slots_at_risk,
        }
    }
}

/// Returns whether the copy that has made this report, and is not complete, is a database that a person could choose.
#[must_use]
pub fn can_be_chosen(report: &protocol::copies::Report) -> bool {
    rules::advice::Hints::of(report).data.is_some()
}

/// Looks at a server's files, or runs its programs, with only the rights of the user who can change them. A caller who is not root,
/// or whose node lacks that user, keeps its own rights. Returns `None` if the rights cannot be given up.
pub fn as_owner<T: Send>(owner: &str, work: impl FnOnce() -> Option<T> + Send) -> Option<T> {
    match Owner::named(owner) {
        Ok(owner) if nix::unistd::geteuid().is_root() => owner.run(|| Ok(work())).ok()?,
        _ => work(),
    }
}
