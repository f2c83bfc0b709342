//! What the commands know about PostgreSQL, with our agent or with Debian's `pgsql`.

pub(super) mod data;
pub(crate) mod settings;
mod units;

use super::{Database, FirstPrimary, NewResource, NodeData, Outlook, Paths, Verdict};
use crate::inspection::{
    inventory::{Remark, Taker},
    machine::Unit,
    need::Need,
};
use data::Directory;
use ocf_agents::postgresql::{self, ACCEPT_LOSS, Control};
use protocol::copies::Report;
use std::{
    cell::OnceCell,
    path::{Path, PathBuf},
};

/// The type of Debian's agent.
const PGSQL: &str = "pgsql";
/// The ends of the names of the attributes that Debian's agent keeps for a resource.
const KEPT_BY_PGSQL: [&str; 5] = [
    "-status",
    "-data-status",
    "-xlog-loc",
    "-master-baseline",
    "-receiver-status",
];

pub(super) struct Postgresql;

impl Database for Postgresql {
    fn agent(&self) -> &'static str {
        postgresql::AGENT
    }

    fn is_run_by(&self, agent: &str) -> bool {
        matches!(agent.rsplit(':').next(), Some(PGSQL | "postgresql"))
    }

    fn owner<'n>(&self, need: &'n Need) -> Option<&'n str> {
        Some(pgdba(need))
    }

    fn shared_files(&self, need: &Need) -> Vec<PathBuf> {
        let beside_config = need.paths.get("config").and_then(|it| it.parent());
        let folder = beside_config.or(need.paths.get("pgdata").map(PathBuf::as_path));
        Vec::from_iter(folder.map(|it| it.join("pg_hba.conf")))
    }

    /// A server in `/usr/bin` shares the neighbouring folder with all other programs.
    fn extensions(&self, need: &Need) -> Option<PathBuf> {
        let home = need.paths.get("pgctl")?.parent()?.parent()?;
        (home.components().count() > 2).then(|| home.join("lib"))
    }

    fn units(&self, need: &Need) -> Vec<String> {
        units::candidates(need.parameter("pgctl"))
    }

    fn is_same_server(&self, need: &Need, unit: &Unit) -> Option<bool> {
        let mut paths = need.default_paths();
        paths.extend(need.paths.clone());
        let setting = |pg_ctl: &Path, data: &Path, config: Option<&PathBuf>, name: &str| {
            need.look(|| settings::read(pg_ctl, data, config, name).ok())
        };
        units::is_same_server(&paths, need.parameter("pgport"), unit, &setting)
    }

    fn risky_settings(&self, need: &Need, paths: &Paths) -> Result<Vec<Remark>, String> {
        let Some((pg_ctl, data)) = paths.get("pgctl").zip(paths.get("pgdata")) else {
            return Ok(Vec::new());
        };
        let config = need.paths.get("config");
        let read = |name: &str| need.examine(|| settings::read(pg_ctl, data, config, name));
        let failure = OnceCell::new();
        let setting = |name: &str| read(name).map_err(|why| failure.set(why)).ok();
        // Our agent overrides the risky settings.
        let remarks = match need.kind() {
            PGSQL => settings::risks(setting),
            _ => settings::against_replication(setting),
        };
        // The server tells nothing on a node that has yet to get its copy.
        match failure.into_inner() {
            Some(why) if need.examine(|| data::has_database(data))? => Err(why),
            _ => Ok(remarks),
        }
    }

    fn first_primary(&self) -> FirstPrimary {
        FirstPrimary::ThisNode
    }

    fn replaces_data(&self, resource: &NewResource) -> bool {
        resource.chosen_node().is_some()
    }

    fn inspect(
        &self,
        resource: &NewResource,
        (node, _): (&str, &[Need]),
        taker: &mut Taker,
        data: &mut NodeData,
    ) -> Outlook {
        let directory = directory(resource, node).unwrap_or_else(|why| {
            taker.cannot_check(resource.need, "the data", &why);
            None
        });
        if directory
            .as_ref()
            .is_some_and(|it| it.is_source && it.system.is_some())
        {
            match weakened_inside(resource.need) {
                Ok(remark) => remark.into_iter().for_each(|it| taker.remark(it)),
                Err(why) => taker.cannot_check(resource.need, "the databases and roles", &why),
            }
        }
        let is_replaced = directory.as_ref().is_some_and(|it| !it.is_source);
        data.databases.extend(directory);
        Outlook {
            are_settings_replaced: is_replaced && !has_settings_outside_data(resource.need),
            ..Outlook::default()
        }
    }

    fn judge(&self, nodes: &[(&str, &NodeData)]) -> Verdict {
        let all = nodes
            .iter()
            .flat_map(|(node, data)| data.databases.iter().map(move |it| (*node, it)));
        Verdict {
            findings: data::findings(&Vec::from_iter(all)),
            adoption: None,
        }
    }

    fn can_be_chosen(&self, report: &Report) -> bool {
        postgresql::can_be_chosen(report)
    }

    fn kept_by(&self, kind: &str) -> &'static [&'static str] {
        match kind {
            PGSQL => &KEPT_BY_PGSQL,
            _ => &[ocf_agents::replicated::RECORD],
        }
    }
}

/// The data that our agent would find on this node, if a node has been chosen to start from.
fn directory(resource: &NewResource, node: &str) -> Result<Option<Directory>, String> {
    let need = resource.need;
    let paths = need.paths.get("pgdata").zip(need.paths.get("pgctl"));
    let Some((chosen, (data, pg_ctl))) = resource.chosen_node().zip(paths) else {
        return Ok(None);
    };
    let exists = need.examine(|| data::has_database(data))?;
    let control = exists.then(|| Control::read(pg_ctl, data, pgdba(need)));
    let control = control.transpose()?;
    Ok(Some(Directory {
        path: data.display().to_string(),
        is_source: chosen == node,
        system: control.as_ref().map(Control::system),
        checkpoint: control
            .as_ref()
            .map(Control::checkpoint)
            .unwrap_or_default(),
        is_pristine: control.as_ref().is_some_and(Control::is_pristine),
    }))
}

/// Refuses a database or a role whose commits would not wait for the standbys, unless the service accepts that.
fn weakened_inside(need: &Need) -> Result<Option<Remark>, String> {
    let is_accepted = need.parameter(ACCEPT_LOSS).and_then(cib::value::boolean);
    let Some(data) = need
        .paths
        .get("pgdata")
        .filter(|_| is_accepted != Some(true))
    else {
        return Ok(None);
    };
    let item = need.examine(|| postgresql::weakened_inside(data))?;
    Ok(item.map(|item| Remark {
        fails: true,
        what: format!("a database or a role of PostgreSQL has {item}, so a failover would lose its last commits"),
        next: format!(
            "list those settings with psql's \\drds, and remove each with ALTER DATABASE or ALTER ROLE and RESET synchronous_commit; \
             or accept the loss with -p {ACCEPT_LOSS}=true"
        ),
    }))
}

fn has_settings_outside_data(need: &Need) -> bool {
    let paths = need.paths.get("config").zip(need.paths.get("pgdata"));
    paths.is_some_and(|(config, data)| !config.starts_with(data))
}

/// The user who runs PostgreSQL.
fn pgdba(need: &Need) -> &str {
    need.parameter("pgdba").unwrap_or(postgresql::DEFAULT_OWNER)
}
