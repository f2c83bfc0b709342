//! A resource as one node sees it, for the inventory of that node.

use super::{rivals, survey, switch_over};
use crate::{
    configuration as config,
    inspection::database::{self, Database},
    migration_bans,
};
use cib::Element;
use client::time;
use ocf_agents::{guards, postgresql::as_owner};
use ocf_runner::Action;
use scheduler::{
    Reading,
    view::{NodeIndex, Resource, ResourceIndex, Values, View},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

/// Parts of the names of parameters that name configuration files, and programs. Other paths, such as those of logs and
/// sockets, rightly exist only where the resource runs.
pub(crate) const FILES: [&str; 4] = ["conf", "cfg", "cert", "keyfile"];
pub(crate) const PROGRAMS: [&str; 6] = ["bin", "ctl", "httpd", "psql", "script", "command"];

/// A primitive, with its parameters on one node.
#[derive(Clone)]
pub(crate) struct Need {
    pub(crate) id: String,
    pub(crate) agent: String,
    pub(crate) parameters: BTreeMap<String, String>,
    /// Those of the parameters that are paths.
    pub(crate) paths: BTreeMap<String, PathBuf>,
    pub(crate) is_promotable: bool,
    /// The administrator wants its server to run with settings that can lose data.
    pub(crate) accepts_loss: bool,
}

impl From<&guards::Resource> for Need {
    fn from(resource: &guards::Resource) -> Self {
        Self {
            id: resource.id.clone(),
            agent: resource.agent.clone(),
            parameters: resource.parameters.clone(),
            paths: paths(resource.parameters.clone()),
            is_promotable: resource.spread == guards::Spread::Promotable,
            accepts_loss: false,
        }
    }
}

impl Need {
    pub(crate) fn all(document: &Element, node: &str) -> Vec<Self> {
        let view = View::of(document, time::now_s());
        let here = |at: NodeIndex| view.nodes.get(at).is_some_and(|n| n.name == node);
        let bans = view.bans.iter().filter(|ban| here(ban.node));
        let bans = bans.filter(|ban| ban.score <= -cib::value::INFINITY && !ban.promoted_only);
        let bans = bans.filter(|ban| !switch_over::follows_tracker(document, &ban.id));
        let bans = bans.filter(|ban| !migration_bans::is_one(&ban.id));
        let banned: BTreeSet<ResourceIndex> = bans.map(|ban| view.top_of(ban.resource)).collect();
        let tops = view.top.iter().filter(|top| !banned.contains(*top));
        let primitives = tops.flat_map(|top| view.primitives(*top));
        let primitives = primitives.filter_map(|at| view.resources.get(at));
        let mut seen = BTreeSet::new();
        let needs = primitives.filter(|r| r.agent != survey::AGENT && seen.insert(&r.name));
        let configuration = document.child("configuration").into_iter();
        let elements = configuration.flat_map(Element::descendants);
        let configured: BTreeSet<&str> = elements.filter_map(Element::id).collect();
        let mut reading = Reading::of(document, time::now_s());
        needs
            .filter_map(|r| Self::of(&mut reading, &configured, r, node))
            .collect()
    }

    fn of(
        reading: &mut Reading,
        configured: &BTreeSet<&str>,
        resource: &Resource,
        node: &str,
    ) -> Option<Self> {
        let id = *configured.get(resource.name.split(':').next()?)?;
        let Values {
            parameters, meta, ..
        } = reading.values(id, Some(node)).unwrap_or_default();
        Some(Self {
            accepts_loss: accepts_loss(&meta),
            id: id.to_owned(),
            is_promotable: resource.in_promotable,
            agent: resource.agent.clone(),
            paths: paths(parameters.clone()),
            parameters,
        })
    }

    /// The resource of an operation. An operation is not told whether its resource accepts a loss.
    pub(crate) fn of_operation(
        id: &str,
        agent: &str,
        parameters: BTreeMap<String, String>,
    ) -> Self {
        Self {
            id: id.to_owned(),
            agent: agent.to_owned(),
            paths: paths(parameters.clone()),
            is_promotable: parameters.contains_key("CRM_meta_promoted_max"),
            accepts_loss: false,
            parameters,
        }
    }

    pub(crate) fn kind(&self) -> &str {
        self.agent.rsplit(':').next().unwrap_or_default()
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// The paths that its agent uses unless it is given others.
    pub(super) fn default_paths(&self) -> BTreeMap<String, PathBuf> {
        let parameters = config::metadata(&self.agent)
            .into_iter()
            .flat_map(|it| it.parameters);
        paths(parameters.filter_map(|it| Some((it.name, it.default?))))
    }

    /// The database that its agent runs, if that is one for which the commands have a description.
    pub(crate) fn database(&self) -> Option<&'static dyn Database> {
        database::run_by(&self.agent)
    }

    fn owner(&self) -> Option<&str> {
        self.database()?.owner(self)
    }

    /// Looks at the resource's files. If a server's user can put links among them, root does not read them.
    pub(crate) fn look<T: Send>(&self, work: impl FnOnce() -> Option<T> + Send) -> Option<T> {
        match self.owner() {
            Some(owner) => as_owner(owner, work),
            None => work(),
        }
    }

    /// The same for work that says why it fails.
    pub(crate) fn examine<T: Send>(
        &self,
        work: impl FnOnce() -> Result<T, String> + Send,
    ) -> Result<T, String> {
        let result = self.look(|| Some(work()));
        let owner = self.owner().unwrap_or_default();
        result.unwrap_or_else(|| Err(format!("cannot become the user {owner}")))
    }

    /// DRBD's devices exist only while its resource runs, and can be opened only on the primary.
    pub(super) fn is_on_drbd(&self) -> bool {
        let device = self.paths.get("device").and_then(|path| path.to_str());
        device.is_some_and(|device| device.starts_with(config::DRBD_DEVICES))
    }

    pub(super) fn agent_has_config_dir(&self) -> bool {
        let is_listed = rivals::AGENTS_WITH_CONFIG_DIR.contains(&self.kind());
        self.agent.starts_with("ocf:") && (is_listed || self.database().is_some())
    }

    pub(crate) fn action(&self) -> Action {
        let (class, provider, kind) = config::agent_parts(&self.agent);
        Action {
            class: class.to_owned(),
            provider: provider.map(str::to_owned),
            kind: kind.to_owned(),
            ..Action::default()
        }
    }
}

/// Whether these meta attributes leave a server's unsafe settings to the administrator.
pub(crate) fn accepts_loss(meta: &BTreeMap<String, String>) -> bool {
    meta.get("accept_loss")
        .and_then(|it| cib::value::boolean(it))
        == Some(true)
}

/// The parameters that are paths. Of a command line, only the program counts.
pub(super) fn paths(
    parameters: impl IntoIterator<Item = (String, String)>,
) -> BTreeMap<String, PathBuf> {
    let parameters = parameters.into_iter().map(|(name, value)| {
        // The agent `anything` is given the configuration file of a server among its options.
        let file = value.split(' ').skip_while(|word| *word != "-f").nth(1);
        match file.filter(|_| name == "cmdline_options") {
            Some(file) => ("config".to_owned(), file.to_owned()),
            None => (name, value),
        }
    });
    let absolute = parameters.filter(|(_, value)| value.starts_with('/'));
    let paths = absolute.map(|(name, value)| match value.split([' ', ';']).next() {
        Some(program) if PROGRAMS.iter().any(|part| name.contains(part)) => (name, program.into()),
        _ => (name, value.into()),
    });
    paths.collect()
}
