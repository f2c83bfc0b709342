//! Describes each database that has an agent of ours. Other commands ask [`Database`], and compare no names.
//!
//! What the daemons and the status must know of an agent is in `cib::agents` instead.

mod mariadb;
pub(crate) mod postgresql;
mod redis;

use crate::{
    configuration as config,
    inspection::{
        findings::Finding,
        inventory::{Remark, Taker},
        machine::Unit,
        need::Need,
    },
};
use cib::Element;
use ocf_agents::replicated::{RECORD, current_copies};
use protocol::copies::Report;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf};

pub(crate) const ALL: [&dyn Database; 3] =
    [&postgresql::Postgresql, &redis::Redis, &mariadb::Mariadb];

/// Those parameters of a resource that are paths, with the defaults of its agent.
type Paths = BTreeMap<String, PathBuf>;

/// What the commands must know about one database.
pub(crate) trait Database {
    /// The full name of our agent. Its type is also the name of the template.
    fn agent(&self) -> &'static str;

    /// Whether this description applies to the agent with this full name, which need not be ours.
    fn is_run_by(&self, agent: &str) -> bool;

    /// The user with whose rights the resource's files must be read, if that is not the caller.
    fn owner<'n>(&self, _need: &'n Need) -> Option<&'n str> {
        None
    }

    /// Notes what a resource needs on this node, or what would disturb it, as far as its parameters do not show that.
    fn add_to_inventory(&self, _need: &Need, _taker: &mut Taker) {}

    /// The files that decide which clients a copy admits, if the replication does not carry them.
    fn shared_files(&self, _need: &Need) -> Vec<PathBuf> {
        Vec::new()
    }

    /// The folder with the libraries that the server loads on demand.
    fn extensions(&self, _need: &Need) -> Option<PathBuf> {
        None
    }

    /// The units that may start such a server on this node, besides those in `ocf_runner::KnownProgram`.
    fn units(&self, need: &Need) -> Vec<String>;

    /// Whether a unit starts a server with the resource's configuration, port or data, or manages that server. `None`: that is not known.
    fn is_same_server(&self, need: &Need, unit: &Unit) -> Option<bool>;

    /// Judges the server's own settings: which of them lose acknowledged writes, or keep replicas from following?
    fn risky_settings(&self, need: &Need, paths: &Paths) -> Result<Vec<Remark>, String>;

    /// The folder of the data, if the server's configuration names it and no parameter does.
    fn configured_data_folder(&self, _need: &Need) -> Option<PathBuf> {
        None
    }

    /// Who chooses the first primary of a new service if `--from` names none.
    fn first_primary(&self) -> FirstPrimary {
        FirstPrimary::Agent
    }

    /// The parameter for which `systole service add` makes a password, unless the user gives one.
    fn password_parameter(&self) -> Option<&'static str> {
        None
    }

    /// Whether a new resource could replace the data of some node. Every node must then say what data it has.
    fn replaces_data(&self, resource: &NewResource) -> bool;

    /// Adds to `data` what this node has for a new resource. `here` is the name of the node, with all resources that may run on it.
    fn inspect(
        &self,
        resource: &NewResource,
        here: (&str, &[Need]),
        taker: &mut Taker,
        data: &mut NodeData,
    ) -> Outlook;

    /// Judges what [`Self::inspect`] has found on all nodes. The verdict is empty if no new resource is of this database.
    fn judge(&self, nodes: &[(&str, &NodeData)]) -> Verdict;

    /// Whether `systole service promote` may choose the incomplete copy that has made this report.
    fn can_be_chosen(&self, report: &Report) -> bool;

    /// Changes what the agent keeps in the cluster options besides the record of copies, when a person chooses a node's copy.
    fn note_promotion(&self, _options: &mut Element, _primitive: &str, _node: &str) {}

    /// The ends of the names of the attributes that the agent of this type keeps for a resource, and that are removed with the resource.
    /// An attribute that tells which copy is the newest after the removal is not among them.
    fn kept_by(&self, _kind: &str) -> &'static [&'static str] {
        &[RECORD]
    }
}

/// Returns the database that the agent with this full name runs.
pub(crate) fn run_by(agent: &str) -> Option<&'static dyn Database> {
    ALL.into_iter().find(|it| it.is_run_by(agent))
}

/// The same for our own agents only.
pub(crate) fn of_own_agent(agent: &str) -> Option<&'static dyn Database> {
    ALL.into_iter().find(|it| it.agent() == agent)
}

/// Whether this is the name of a database's template.
pub(crate) fn is_template(name: &str) -> bool {
    ALL.iter()
        .any(|it| config::agent_parts(it.agent()).2 == name)
}

/// Who chooses the first primary of a new service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstPrimary {
    /// The agent compares the copies.
    Agent,
    /// The command chooses the node on which it runs.
    ThisNode,
    /// The command chooses the node that [`Database::judge`] names, or else the node on which it runs.
    NodeWithData,
}

/// A primitive that is about to be added.
pub(crate) struct NewResource<'a> {
    pub(crate) need: &'a Need,
    /// The cluster's document with the additions.
    pub(crate) document: &'a Element,
    /// The additions alone.
    pub(crate) new: &'a Element,
}

impl NewResource<'_> {
    /// The node whose data the service starts from, if the additions name one.
    fn chosen_node(&self) -> Option<String> {
        let name = format!("{}{RECORD}", self.need.id);
        let record = self
            .new
            .descendants()
            .find(|e| e.attr("name") == Some(&name))?;
        current_copies(record.attr("value")?).into_iter().next()
    }
}

/// What a new resource will do to the server on one node.
#[derive(Default)]
pub(crate) struct Outlook {
    /// The server runs, and the agent takes it over.
    pub(crate) is_adopted: bool,
    /// The server's settings are within a data directory that is about to be replaced, so they do not count.
    pub(crate) are_settings_replaced: bool,
    /// A remark already says why the agent cannot run here, so the agent need not be asked again.
    pub(crate) is_refused: bool,
}

/// What one node has for a new database. Nodes with different releases exchange this, so the fields keep their names.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeData {
    /// The data for new PostgreSQL services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    databases: Vec<postgresql::data::Directory>,
    /// The server of a new Redis service, if that already runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    server: Option<redis::adoption::Server>,
    /// That service has data on this node's disk, and no server that is in use.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_redis_data: bool,
    /// Whether that service would admit clients without a password on this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    is_redis_open: Option<bool>,
    /// The server and the data for a new MariaDB service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mariadb: Option<mariadb::adoption::Server>,
}

impl NodeData {
    /// Whether it tells what data the node has.
    pub(crate) fn is_described(&self) -> bool {
        !self.databases.is_empty() || self.server.is_some() || self.mariadb.is_some()
    }
}

/// What follows from the data of all nodes.
#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) findings: Vec<Finding>,
    pub(crate) adoption: Option<Adoption>,
}

/// How a new service takes over what the nodes already have.
pub(crate) struct Adoption {
    /// The id of the primitive.
    pub(crate) resource: String,
    /// The node whose data counts, if the command must record that.
    pub(crate) primary: Option<String>,
    /// The parameters that tell its agent so.
    pub(crate) parameters: Vec<(&'static str, String)>,
    /// What the user is told. It is empty if there is nothing to tell.
    pub(crate) summary: String,
}
