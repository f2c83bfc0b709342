//! Tries what this node would need to take resources over, or to start its own again. It is a task of crmd, and its answer is a [`Trial`]
//! in JSON.
//!
//! It must never start or stop anything, never connect to a server that could count that as an attack, and never blame this node for
//! what the cluster would bring along: an address, a mounted directory, or what an earlier resource creates in `/run`.

mod copies;
mod host;
mod programs;
mod things;
mod units;

use crate::inspection::{need::Need, risks, survey};
use client::{Failure, agents, exit, output::print, source::Source, time};
use diagnosis::trials::{Kind, Obstacle, Trial};
use ocf_agents::{
    check::{self, settings},
    script::obstacles,
};
use ocf_runner::{Agent, Runner};
use scheduler::{base_name, view::View};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// The most obstacles that a node reports, and the most characters of each.
const MOST_OBSTACLES: usize = 20;
const MOST_CHARACTERS: usize = 300;
/// The most links that are followed from one path.
const MOST_LINKS: usize = 8;

/// Why a start would or might fail.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Finding {
    kind: Kind,
    what: String,
    next: String,
}

impl Finding {
    fn failing(what: String, next: impl Into<String>) -> Self {
        let (kind, next) = (Kind::FailingStart, next.into());
        Self { kind, what, next }
    }
}

/// The paths that exist only where a service runs.
#[derive(Debug, Default)]
struct Brought(Vec<PathBuf>);

impl Brought {
    fn of(needs: &[Need]) -> Self {
        let links = needs.iter().filter(|it| it.kind() == "symlink");
        let mut paths = risks::mounted(needs);
        paths.extend(links.filter_map(|it| it.paths.get("link").cloned()));
        paths.extend(["/run", "/var/run"].map(PathBuf::from));
        Self(paths)
    }

    /// A link counts even if it leads nowhere yet.
    fn has(&self, path: &Path) -> bool {
        let behind_link = |path: &PathBuf| {
            path.ancestors().find_map(|link| {
                let target = link.parent()?.join(fs::read_link(link).ok()?);
                Some(target.join(path.strip_prefix(link).ok()?))
            })
        };
        let mut names = std::iter::successors(Some(path.to_owned()), behind_link).take(MOST_LINKS);
        names.any(|name| self.0.iter().any(|it| name.starts_with(it)))
    }

    /// Whether a program's complaint names such a path.
    fn is_named_in(&self, text: &str) -> bool {
        let mut words = text.split(|c: char| c.is_whitespace() || "\"'`():,;[]<>".contains(c));
        words.any(|it| it.starts_with('/') && self.has(Path::new(it)))
    }
}

pub(crate) fn run() -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    let (document, node) = (source.document()?, source.own_node());
    let (mut needs, runner) = (Need::all(&document, &node), agents::runner());
    let brought = Brought::of(&needs);
    let running = running_here(&View::of_status(&document, time::now_s()), &node);
    needs.retain(|it| !it.agent.starts_with("stonith:"));
    let attributes = survey::private_attributes(&mut source).unwrap_or_default();
    let mut things = things::Reader::new(&document, &attributes, &brought);
    let mut programs = programs::Tester::new(&brought);
    let names = needs.iter().filter_map(|it| unit_name(&runner, it));
    let units = units::Units::read(&runner.config().systemctl, names.collect());
    let (sockets, full_disk) = (
        host::Sockets::read(),
        host::unusable_disk(host::WRITTEN_FOLDERS),
    );
    let mut trial = Trial::default();
    for need in &needs {
        let runs_here = running.contains(&need.id);
        let name = unit_name(&runner, need);
        let unit = name.as_deref().and_then(|it| units.get(it));
        let mut found = Vec::from_iter(match &name {
            Some(name) => units.obstacle(name, &brought, &mut programs),
            None => absent_agent(&runner, need).or_else(|| programs.of_agent(need)),
        });
        found.extend(unrunnable_check(need, &brought));
        let is_server = name.is_some() || programs::command_of(need).is_some();
        let disk = full_disk.clone().filter(|_| is_server);
        found.extend(disk.or_else(|| host::unusable_disk(things.written_folders(need))));
        if runs_here {
            let processes = host::processes(need, unit);
            found.extend(host::replaced_program(&processes));
            found.extend(copies::findings(&runner, &document, need, &node));
            let listeners = sockets.of(&processes);
            trial.running.insert(need.id.clone(), listeners);
        }
        trial.things.insert(need.id.clone(), things.of(need, unit));
        trial.obstacles.extend(found.into_iter().map(|it| Obstacle {
            resource: need.id.clone(),
            kind: it.kind,
            what: transport::log::one_line(&it.what, MOST_CHARACTERS),
            next: it.next,
        }));
    }
    trial.obstacles.truncate(MOST_OBSTACLES);
    trial.things.retain(|_, things| !things.is_empty());
    trial.listeners = sockets.all;
    // Resources that only bring up addresses or mount disks do not depend on the firewall.
    if needs
        .iter()
        .any(|it| unit_name(&runner, it).is_some() || it.database().is_some())
    {
        trial.firewall = host::firewall();
    }
    print(&serde_json::json!(trial).to_string());
    Ok(exit::OK)
}

fn running_here(view: &View, node: &str) -> BTreeSet<String> {
    let is_here = |at: &_| view.nodes.get(*at).is_some_and(|it| it.name == node);
    let parts = view.resources.iter();
    let here = parts.filter(|it| it.running_on.iter().any(is_here));
    here.map(|it| base_name(&it.id).to_owned()).collect()
}

fn unit_name(runner: &Runner, need: &Need) -> Option<String> {
    match (!need.agent.starts_with("ocf:")).then(|| runner.locate(&need.action()))? {
        Ok(Agent::Systemd(name)) => Some(name),
        _ => None,
    }
}

/// A check that is reversed or quiet would never tell.
fn unrunnable_check(need: &Need, brought: &Brought) -> Option<Finding> {
    let line = need
        .parameter(settings::COMMAND)
        .filter(|_| need.agent == check::AGENT)?;
    let mut causes = obstacles::on_this_node(line, need.parameter(settings::USER)).into_iter();
    causes
        .find(|it| !brought.is_named_in(it))
        .map(|what| Finding {
            kind: Kind::UnrunnableCheck,
            what,
            next: "install what the check's command needs".to_owned(),
        })
}

fn absent_agent(runner: &Runner, need: &Need) -> Option<Finding> {
    runner.locate(&need.action()).err().map(|_| Finding {
        kind: Kind::Absence,
        what: format!("the agent {} is not installed", need.agent),
        next: "install it".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_into_a_directory_that_is_not_mounted_is_brought_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name| dir.path().join(name);
        std::os::unix::fs::symlink(at("mirror/nginx"), at("nginx")).unwrap();
        let brought = Brought(vec![at("mirror")]);
        let complaint =
            |file| format!("open() \"{}\" failed (2: No such file)", at(file).display());
        assert!(brought.is_named_in(&complaint("nginx/nginx.conf")));
        assert!(!brought.is_named_in(&complaint("certificates/shop.pem")));
    }
}
