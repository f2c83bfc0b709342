//! Finds a server that runs without the cluster, so that a new service can take it over without a restart.
//!
//! Such a server lacks the agent's socket. `systole service add` names it by its run id, and the agent reaches it as its configuration
//! says until it ends. No other server is ever taken for the resource's own.

use super::{
    access,
    client::Client,
    instance::Instance,
    sentinel, server,
    settings::{self, Settings},
};
use crate::{listening, programs::in_seconds};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The parameter with the run ids of the servers that the resource takes over, separated by spaces.
pub const ADOPTS: &str = "adopts";

/// A server that runs on this node at the port of a resource.
#[derive(Clone, Debug)]
pub struct Running {
    /// Tells this process from any other.
    pub run_id: String,
    /// The id of its process.
    pub pid: i32,
    /// Its configuration file, if that is not the resource's.
    pub other_config: Option<PathBuf>,
    /// What else keeps the agent from running it as it is, in words.
    pub mismatch: Option<String>,
    /// Why it would lose its data, its primary or its password in a restart or a failover, in words.
    pub drift: Option<String>,
    /// Whether it admits clients without a password, if it says.
    pub is_open: Option<bool>,
    /// It takes writes.
    pub is_primary: bool,
    /// It has the data of a primary, and gets its writes.
    pub is_linked: bool,
    /// It has data, or a part in a replication.
    pub is_in_use: bool,
    /// Its replication id, which it shares with its primary.
    pub history: String,
    /// Whether a Sentinel manages it, or why that is not known.
    pub has_sentinel: Result<bool, String>,
}

impl Running {
    /// Asks the server, if there is one, of the resource that has these parameters.
    ///
    /// # Errors
    /// Something has that port, but does not answer the agent.
    pub fn of(parameters: &BTreeMap<String, String>) -> Result<Option<Self>, String> {
        let settings = Settings::on_this_node(|name| parameters.get(name).map(String::as_str));
        let port = settings.own_port;
        let client = Client::of(&settings, None).as_configured(&settings);
        let info = match client.info(in_seconds(5)) {
            Ok(info) => info,
            Err(_) if listening::bound(port).is_some_and(|all| all.is_empty()) => return Ok(None),
            Err(trouble) => {
                let why = String::from(trouble);
                return Err(format!(
                    "a server has its port {port}, and cannot be asked ({why})"
                ));
            }
        };
        let config = settings::resolved(Path::new(&info.config_file.unwrap_or_default()));
        let pid = info.pid.unwrap_or_default();
        let is_open = access::is_open(&client);
        Ok(Some(Self {
            is_open,
            run_id: info.run_id,
            pid,
            other_config: Some(config).filter(|it| *it != settings.config),
            mismatch: mismatch(&settings, pid),
            drift: drift(&settings, &client, info.is_logging)
                .or_else(|| other_password(&settings, &client, is_open, info.is_linked)),
            is_in_use: info.has_keys || !info.is_primary || !info.links.is_empty(),
            is_primary: info.is_primary,
            is_linked: info.is_linked,
            history: info.position.history,
            has_sentinel: sentinel::is_connected(&client, in_seconds(10)).map_err(String::from),
        }))
    }
}

fn mismatch(settings: &Settings, pid: i32) -> Option<String> {
    let uid = host::proc::Entry::of(pid).owner();
    let owner = settings.owner.as_ref().map(|it| it.uid);
    match server::server(settings, pid) {
        None => Some(format!(
            "its program is not {}, which the parameter bin names",
            settings.program.display()
        )),
        Some(_) if uid != owner.ok() => {
            Some("its user is not the one that the parameter user names".to_owned())
        }
        Some(_) => None,
    }
}

/// A login may lack `CONFIG`, but `INFO` shows the setting that matters most.
fn drift(settings: &Settings, client: &Client, is_logging: bool) -> Option<String> {
    let running = |name| client.setting(name).ok();
    let snapshot = running("dir").zip(running("dbfilename"));
    let snapshot =
        snapshot.map(|(folder, file)| settings::resolved(&Path::new(&folder).join(file)));
    let is_set = |name| {
        settings
            .directives
            .value(name)
            .is_some_and(|it| !it.is_empty())
    };
    // Any other server gets a log from the agent.
    if settings.cache.is_some() && is_logging != settings.is_logged() {
        let value = if is_logging { "yes" } else { "no" };
        Some(format!(
            "it has 'appendonly {value}', and its configuration file does not"
        ))
    } else if let Some(file) = snapshot.filter(|it| *it != settings::resolved(&settings.snapshot)) {
        Some(format!(
            "it saves to '{}', and its configuration file names another place",
            file.display()
        ))
    } else if is_set("requirepass") && !is_set("masterauth") && !is_set("primaryauth") {
        Some(
            "its configuration file has no 'masterauth', so it could never follow another copy"
                .to_owned(),
        )
    } else {
        None
    }
}

/// Why a server would admit other clients than now after a restart, or others than its primary after a failover.
fn other_password(
    settings: &Settings,
    client: &Client,
    is_open: Option<bool>,
    is_linked: bool,
) -> Option<String> {
    let why = if is_open == Some(false) && settings.directives.is_open() {
        "it asks for a password, and its configuration file has no 'requirepass'"
    } else if is_linked && access::refuses_replicas(client, settings) {
        "its 'requirepass' or its users lack the password with which it follows its primary"
    } else {
        return None;
    };
    Some(why.to_owned())
}

impl Instance {
    /// Has the agent reach the server that the resource has adopted, if that is still there.
    pub(super) fn find_adopted(&mut self) {
        if self.state.process.is_some_and(|it| !it.is_alive()) {
            self.state.is_adopted = false;
        }
        let ids = self.call.parameter(ADOPTS);
        if let Some(ids) = ids.filter(|_| self.state.process.is_none()) {
            let outside = self.client.as_configured(&self.settings);
            let info = outside.info(in_seconds(5));
            let is_named = |id: &str| ids.split(' ').any(|it| it == id);
            self.state.is_adopted = info.is_ok_and(|it| is_named(&it.run_id));
        }
        self.client = Client::of_server(&self.call, &self.settings, &self.state);
    }
}
