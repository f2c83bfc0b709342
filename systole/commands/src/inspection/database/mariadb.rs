//! What the commands know about MariaDB with our agent. Debian's agents for MariaDB are treated like any other agent.

pub(super) mod adoption;

use super::{Database, FirstPrimary, NewResource, NodeData, Outlook, Paths, Verdict};
use crate::{
    inspection::{
        inventory::{Kind, Remark, Taker},
        machine::Unit,
        need::Need,
        rivals,
    },
    ocf::compare::installed,
};
use adoption::Server;
use ocf_agents::mariadb::{self, Survey};
use protocol::copies::Report;
use std::path::{Path, PathBuf};

/// The option files of Debian, and those of the RPM packages.
const OPTION_FOLDERS: [&str; 2] = ["/etc/mysql", "/etc/my.cnf.d"];
const OPTION_FILE: &str = "/etc/my.cnf";

pub(super) struct Mariadb;

impl Database for Mariadb {
    fn agent(&self) -> &'static str {
        mariadb::AGENT
    }

    fn is_run_by(&self, agent: &str) -> bool {
        agent == mariadb::AGENT
    }

    fn add_to_inventory(&self, need: &Need, taker: &mut Taker) {
        let server = need.parameter("binary").is_none().then_some("mariadbd");
        for program in server.into_iter().chain(["mariadb-backup"]) {
            let usual = || Path::new("/usr/bin").join(program);
            taker.path(
                need,
                Kind::Program,
                &installed(program).unwrap_or_else(usual),
                false,
            );
        }
        if need.parameter("config").is_none() {
            taker.path(need, Kind::File, Path::new(OPTION_FILE), false);
            for folder in OPTION_FOLDERS {
                taker.folder(need, Path::new(folder));
            }
        }
    }

    /// The usual units are all that the packages enable.
    fn units(&self, _: &Need) -> Vec<String> {
        Vec::new()
    }

    fn is_same_server(&self, need: &Need, _: &Unit) -> Option<bool> {
        rivals::has_usual_configuration(need).then_some(true)
    }

    /// The agent overrides every option with which commits could be lost.
    fn risky_settings(&self, _: &Need, _: &Paths) -> Result<Vec<Remark>, String> {
        Ok(Vec::new())
    }

    fn first_primary(&self) -> FirstPrimary {
        FirstPrimary::NodeWithData
    }

    fn password_parameter(&self) -> Option<&'static str> {
        Some(mariadb::PASSWORD)
    }

    fn replaces_data(&self, _: &NewResource) -> bool {
        true
    }

    fn inspect(
        &self,
        resource: &NewResource,
        (_, needs): (&str, &[Need]),
        taker: &mut Taker,
        data: &mut NodeData,
    ) -> Outlook {
        let survey = mariadb::survey(&resource.need.parameters);
        let remarks = [refusal(&survey), second_owner(resource.need, needs)];
        for remark in remarks.into_iter().flatten() {
            taker.remark(remark);
        }
        let outlook = Outlook {
            is_adopted: survey.is_running,
            is_refused: survey.refusal.is_some(),
            ..Outlook::default()
        };
        data.mariadb = Some(Server {
            resource: resource.need.id.clone(),
            chosen_node: resource.chosen_node(),
            survey,
        });
        outlook
    }

    fn judge(&self, nodes: &[(&str, &NodeData)]) -> Verdict {
        let servers = nodes
            .iter()
            .filter_map(|(node, it)| Some((*node, it.mariadb.as_ref()?)));
        adoption::judge(&Vec::from_iter(servers))
    }

    fn can_be_chosen(&self, report: &Report) -> bool {
        mariadb::can_be_chosen(report)
    }
}

fn refusal(survey: &Survey) -> Option<Remark> {
    Some(Remark {
        fails: true,
        what: survey.refusal.as_ref()?.trim_end_matches('.').to_owned(),
        next: "correct that, and repeat this command".to_owned(),
    })
}

/// A new resource would take the servers of another resource with the same data directory for its own.
fn second_owner(new: &Need, all: &[Need]) -> Option<Remark> {
    let datadir = |need: &Need| need.parameter("datadir").map(PathBuf::from);
    let own = datadir(new)?;
    let other = all
        .iter()
        .find(|it| it.id != new.id && datadir(it).as_ref() == Some(&own))?;
    Some(Remark {
        fails: true,
        what: format!("the resource {} already has the data directory {}", other.id, own.display()),
        next: "give a second service its own option file with --config, which names another datadir, port and socket".to_owned(),
    })
}
