//! `systole node safeguard` and `recheck`: keep the settings safe of the servers that other people's agents and units run. crmd calls the
//! first around their starts and stops, and the second at regular times.
//!
//! They must never keep a resource from starting, and never edit a file of the administrator. What they cannot correct, they report.

mod exports;
pub(crate) mod mirrored_mount;
mod nfs_state;
mod redis_agent;
mod virtual_machine;

use crate::inspection::{
    durability,
    inventory::Remark,
    need::{self, Need},
    risks,
};
use cib::Element;
use clap::ValueEnum;
use client::{Failure, exit, output::print, source::Source, time};
use diagnosis::unsafe_settings::UnsafeSetting;
use ocf_runner::{KnownProgram, Server};
use scheduler::{
    base_name,
    view::{Values, View},
};
use std::{collections::BTreeMap, io};

/// The most problems that a node reports.
const MOST_PROBLEMS: usize = 10;

/// When crmd calls.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Moment {
    BeforeStart,
    AfterStart,
    AfterStop,
}

type Parameters = BTreeMap<String, String>;

/// The operation's parameters come on standard input. Those that the agent is to get instead go to standard output. Both are JSON.
pub(crate) fn safeguard(moment: Moment, resource: &str, agent: &str) -> Result<u8, Failure> {
    let parameters: Parameters = serde_json::from_reader(io::stdin()).map_err(|error| {
        Failure::new(exit::DATA, format!("cannot read the parameters: {error}"))
    })?;
    let need = Need::of_operation(base_name(resource), agent, parameters);
    let document = Source::from_environment().and_then(|mut it| it.document());
    let accepts_loss = |document: &Element| {
        let values = Values::of(document, time::now_s(), &need.id, None);
        values.is_some_and(|it| need::accepts_loss(&it.meta))
    };
    let mut replaced = Parameters::new();
    let done = match (server(&need), moment) {
        (Some(Server::NfsUnit), Moment::AfterStop) => {
            nfs_state::release(&need, &document.unwrap_or_else(|_| Element::new("cib")))
        }
        _ if document.as_ref().is_ok_and(accepts_loss) => Ok(()),
        (Some(Server::NfsUnit), Moment::BeforeStart) => nfs_state::share(&need, &document?),
        (Some(Server::NfsUnit | Server::NfsAgent | Server::NfsExport), Moment::AfterStart) => {
            exports::make_synchronous(&need)
        }
        (Some(Server::VirtualMachine), Moment::BeforeStart) => {
            virtual_machine::override_caches(&need, &mut replaced)
        }
        (None, Moment::BeforeStart) => {
            if mirrored_mount::lacks_choice(&need, &document?) {
                mirrored_mount::complete(&need, &mut replaced);
            }
            Ok(())
        }
        _ => Ok(()),
    };
    done.map_err(|text| Failure::new(exit::ERROR, text))?;
    print(&serde_json::json!(replaced).to_string());
    Ok(exit::OK)
}

/// Corrects what has become unsafe on this node, and prints the rest as JSON. It prints nothing if all is safe.
pub(crate) fn recheck() -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    let (document, node) = (source.document()?, source.own_node());
    let (needs, view) = (
        Need::all(&document, &node),
        View::of(&document, time::now_s()),
    );
    let mut found = redis_agent::convert(&mut source, &document, &view);
    for need in needs.iter().filter(|it| !it.accepts_loss) {
        let is_here = |at: &_| view.nodes.get(*at).is_some_and(|it| it.name == node);
        let mut own = view
            .resources
            .iter()
            .filter(|it| base_name(&it.id) == need.id);
        let running = own.find(|it| it.running_on.iter().any(is_here));
        let mut remarks = in_files(need, &needs, &document);
        if let Some(running) = running {
            remarks.extend(in_running_server(need, running.managed, &document));
        }
        found.extend(remarks.into_iter().map(|it| UnsafeSetting {
            resource: need.id.clone(),
            what: it.what,
            next: it.next,
        }));
    }
    found.dedup();
    found.truncate(MOST_PROBLEMS);
    if !found.is_empty() {
        print(&serde_json::json!(found).to_string());
    }
    Ok(exit::OK)
}

fn server(need: &Need) -> Option<Server> {
    KnownProgram::server_of(need.kind(), need.parameter("binfile"))
}

/// The unsafe settings that the next start would not correct. A file that cannot be read may be on a disk that another node has mounted.
fn in_files(need: &Need, all: &[Need], document: &Element) -> Vec<Remark> {
    let mounted = risks::mounted(all);
    match server(need) {
        Some(Server::NfsUnit | Server::NfsAgent) => Vec::from_iter(
            nfs_state::lack_of_shared_folder(need, document).filter(|_| !mounted.is_empty()),
        ),
        Some(Server::NfsExport) => Vec::new(),
        Some(Server::VirtualMachine) if virtual_machine::can_be_overridden(need) => Vec::new(),
        _ => risks::in_files(need, &mounted).unwrap_or_default(),
    }
}

/// The unsafe settings with which the server runs, after the corrections that the cluster may make.
fn in_running_server(need: &Need, is_managed: bool, document: &Element) -> Vec<Remark> {
    match server(need) {
        Some(kind @ (Server::NfsUnit | Server::NfsAgent | Server::NfsExport)) => {
            // Whatever this leaves is reported.
            let _ = is_managed.then(|| exports::make_synchronous(need));
            let mut found = exports::remarks(need);
            if kind == Server::NfsUnit {
                found.extend(nfs_state::lack_of_restart(need, document));
            }
            found
        }
        Some(Server::VirtualMachine) => virtual_machine::remarks(need),
        Some(Server::Drbd) => {
            let name = need.parameter("drbd_resource").unwrap_or_default();
            let shown = crate::inspection::machine::running_drbd(name).unwrap_or_default();
            Vec::from_iter(durability::running_drbd(name, &shown))
        }
        None if mirrored_mount::lacks_choice(need, document) => {
            Vec::from_iter(mirrored_mount::correct(need, is_managed))
        }
        Some(Server::Ganesha) | None => Vec::new(),
    }
}
