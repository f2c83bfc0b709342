//! What the commands know about Redis, with our agent or with Debian's.

pub(super) mod adoption;
mod settings;
mod units;

use super::{Adoption, Database, NewResource, NodeData, Outlook, Paths, Verdict};
use crate::{
    configuration as config,
    inspection::{
        durability::warning,
        inventory::{Kind, Remark, Taker},
        machine::{self, Unit},
        need::Need,
        rivals,
    },
};
use adoption::Server;
use cib::Element;
use diagnosis::verification::data_loss;
use ocf_agents::redis::{self, Persistence, Running};
use protocol::copies::Report;
use std::{
    net::IpAddr,
    path::{Path, PathBuf},
};
use transport::{config::Config, members::List};

pub(super) struct Redis;

impl Database for Redis {
    fn agent(&self) -> &'static str {
        redis::AGENT
    }

    fn is_run_by(&self, agent: &str) -> bool {
        matches!(config::agent_parts(agent), ("ocf", _, "redis"))
    }

    fn units(&self, need: &Need) -> Vec<String> {
        let mut units = units::candidates(need.parameter("config"));
        if need.is_promotable {
            units.extend(units::sentinels(Path::new(rivals::LINKS)));
        }
        units
    }

    fn is_same_server(&self, need: &Need, unit: &Unit) -> Option<bool> {
        match units::is_sentinel(unit.id().trim_end_matches(".service")) {
            true => units::watches(&need.parameters, unit, &addresses_of_nodes()),
            false => units::is_same_server(&need.parameters, unit),
        }
    }

    fn risky_settings(&self, need: &Need, _: &Paths) -> Result<Vec<Remark>, String> {
        let persistence = Persistence::of(&need.parameters)?;
        Ok(Vec::from_iter(settings::in_memory(&persistence)))
    }

    fn configured_data_folder(&self, need: &Need) -> Option<std::path::PathBuf> {
        Some(Persistence::of(&need.parameters).ok()?.folder)
    }

    fn replaces_data(&self, resource: &NewResource) -> bool {
        data_loss::last_primary(resource.document, &resource.need.id).is_none()
    }

    fn inspect(
        &self,
        resource: &NewResource,
        (node, all): (&str, &[Need]),
        taker: &mut Taker,
        data: &mut NodeData,
    ) -> Outlook {
        let need = resource.need;
        let running = running(taker, need, all);
        let is_adopted = running.as_ref().is_some_and(|it| it.is_in_use);
        if need.agent == redis::AGENT && need.is_promotable {
            let in_file = || Some(Persistence::of(&need.parameters).ok()?.is_open);
            let in_use = running.as_ref().filter(|_| is_adopted);
            data.is_redis_open = in_use.and_then(|it| it.is_open).or_else(in_file);
        }
        data.server = data.server.take().or(running);
        if need.is_promotable
            && !is_adopted
            && let Err(why) = note_data(resource, node, taker, data)
        {
            taker.cannot_check(need, "the data", &why);
        }
        Outlook {
            is_adopted,
            ..Outlook::default()
        }
    }

    /// The servers that run are taken over if any of them is in use.
    fn judge(&self, nodes: &[(&str, &NodeData)]) -> Verdict {
        let servers = nodes
            .iter()
            .filter_map(|(node, it)| Some((*node, it.server.as_ref()?)));
        let servers = Vec::from_iter(servers);
        let openness = nodes
            .iter()
            .filter_map(|(node, it)| Some((*node, it.is_redis_open?)));
        let mut findings = Vec::from_iter(settings::unequal_access(&Vec::from_iter(openness)));
        if !servers.iter().any(|it| it.1.is_in_use) {
            return Verdict {
                findings,
                adoption: None,
            };
        }
        let stopped = nodes
            .iter()
            .filter(|(_, it)| it.server.is_none() && it.has_redis_data);
        findings.extend(adoption::findings(
            &servers,
            &Vec::from_iter(stopped.map(|it| it.0)),
        ));
        Verdict {
            findings,
            adoption: Some(adoption_of(&servers)),
        }
    }

    fn can_be_chosen(&self, report: &Report) -> bool {
        redis::can_be_chosen(report)
    }

    fn note_promotion(&self, options: &mut Element, primitive: &str, node: &str) {
        let last = format!("{primitive}{}", redis::LAST_PRIMARY);
        let pairs = options.children_mut().flat_map(Element::children_mut);
        pairs
            .filter(|pair| pair.attr("name") == Some(&last))
            .for_each(|pair| pair.set_attr("value", node));
    }
}

/// Returns the addresses of this machine, and those at which the members know each other.
fn addresses_of_nodes() -> Vec<IpAddr> {
    let members = Config::load(&transport::config::path(None))
        .ok()
        .and_then(|it| List::saved(&it).ok());
    let of_members = members
        .into_iter()
        .flat_map(|it| it.members.into_values())
        .flat_map(|it| it.addresses);
    of_members
        .chain(machine::host_addresses().unwrap_or_default())
        .collect()
}

fn adoption_of(servers: &[(&str, &Server)]) -> Adoption {
    let nodes = |is_primary| {
        let meant = servers.iter().filter(|(_, it)| it.is_primary == is_primary);
        Vec::from_iter(meant.map(|(node, _)| *node)).join(", ")
    };
    let replicas = match nodes(false) {
        none if none.is_empty() => none,
        some => format!(", and so are its replicas on {some}"),
    };
    let ids = Vec::from_iter(servers.iter().map(|it| &*it.1.run_id)).join(" ");
    Adoption {
        resource: servers.first().map_or("", |it| &it.1.resource).to_owned(),
        primary: None,
        parameters: vec![(redis::ADOPTS, ids)],
        summary: format!(
            "The primary that runs on {} is taken over without a restart{replicas}.",
            nodes(true)
        ),
    }
}

/// Returns the server of a new replicated Redis if that already runs, and notes what keeps the cluster from taking it over.
fn running(taker: &mut Taker, need: &Need, all: &[Need]) -> Option<Server> {
    if need.agent != redis::AGENT || !need.is_promotable {
        return None;
    }
    let found = Running::of(&need.parameters);
    let found = found.map_err(|why| taker.cannot_check(need, "the data", &why));
    let running = found.ok()??;
    let is_of_other = |file: &PathBuf| {
        let configs = all.iter().filter_map(|it| it.paths.get("config"));
        configs
            .flat_map(|it| it.canonicalize())
            .any(|it| it == *file)
    };
    // The agent objects to the port of another resource.
    if running.other_config.as_ref().is_some_and(is_of_other) {
        return None;
    }
    if running.is_in_use {
        let obstacles = obstacles_to_adoption(taker, &running);
        for (what, next) in obstacles {
            taker.remark(Remark {
                fails: true,
                what,
                next,
            });
        }
    }
    Some(Server {
        resource: need.id.clone(),
        run_id: running.run_id,
        is_primary: running.is_primary,
        is_linked: running.is_linked,
        is_in_use: running.is_in_use,
        history: running.history,
        is_open: running.is_open,
    })
}

/// Each with its remedy.
fn obstacles_to_adoption(taker: &Taker, running: &Running) -> Vec<(String, String)> {
    let sentinel = match &running.has_sentinel {
        Ok(false) => None,
        Ok(true) => {
            Some("a Sentinel still manages Redis, and would undo what the cluster does".to_owned())
        }
        Err(why) => Some(format!(
            "it is not known whether a Sentinel manages Redis: {why}"
        )),
    };
    let next = "stop every Sentinel, and disable those on machines outside the cluster; Redis goes on serving";
    let sentinel = sentinel.map(|what| (what, next.to_owned()));
    let config = running.other_config.as_ref().map(|file| {
        let what = format!(
            "Redis runs with the configuration file '{}'",
            file.display()
        );
        (
            what,
            "name that with --config, or stop that server".to_owned(),
        )
    });
    let mismatch = running.mismatch.as_ref().map(|why| {
        let next = "set that parameter with -p, or stop that server";
        (format!("Redis is running, but {why}"), next.to_owned())
    });
    let drift = running.drift.as_ref().map(|why| {
        let next = "correct that both in the file and with CONFIG SET";
        (format!("Redis is running, but {why}"), next.to_owned())
    });
    // A primary that systemd starts again after a crash may have lost writes, and its replicas would copy that. A guard prevents it.
    let unit = machine::unit_of(running.pid).filter(|name| {
        let is_its_server = |unit: &Unit| unit.restarts(running.pid);
        !taker.will_guard(name) && taker.ask_systemd(name).as_ref().is_some_and(is_its_server)
    });
    let unit = unit.map(|name| {
        let next = format!(
            "systemctl disable {name}; then give it Restart=no in its section [Service] with: systemctl edit --runtime {name}"
        );
        (format!("systemd would start Redis again as {name} when it ends"), next)
    });
    [sentinel, config, mismatch, drift, unit]
        .into_iter()
        .flatten()
        .collect()
}

/// Notes the data that a replicated Redis already has here. The first primary's data replaces that of all others, so unless the
/// agent remembers a primary, all nodes must have the same.
fn note_data(
    resource: &NewResource,
    node: &str,
    taker: &mut Taker,
    data: &mut NodeData,
) -> Result<(), String> {
    let NewResource { need, document, .. } = resource;
    let persistence = Persistence::of(&need.parameters)?;
    let state = machine::data_files(&persistence.files, settings::has_keys)?;
    let directory = persistence.folder.display().to_string();
    if persistence.lacks_folder {
        return Err(format!("its folder {directory} is missing"));
    }
    data.has_redis_data |= !state.is_empty();
    match data_loss::last_primary(document, &need.id) {
        None => {
            taker.note(&need.id, Kind::Database, &directory, || Some(state));
        }
        Some(last) if last != node && !state.is_empty() => {
            taker.remark(warning(
                format!("the data in {directory} will be replaced with that of {last}, which was the last primary of {}", need.id),
                format!("if you need it, copy it to {last} first"),
            ));
        }
        Some(_) => {}
    }
    Ok(())
}
