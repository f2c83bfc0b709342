//! Finds what to run: a resource of a configuration, or an agent by its name.

use super::{
    agent_config,
    arguments::{PlaceArguments, SubjectArguments},
    guard,
};
use cib::Element;
use client::{
    Failure, agents, nodes,
    source::{self, Source},
};
use diagnosis::operation_input::OperationInputs;
use ocf_runner::{Action, Config, Runner};
use std::{
    fs,
    path::{self, Path, PathBuf},
};

/// Where other cluster managers store their configuration.
const USUAL: [&str; 2] = [
    "/var/lib/pacemaker/cib/cib.xml",
    "/var/lib/heartbeat/crm/cib.xml",
];
/// Where agents keep their state on a machine without a cluster.
const SCRATCH: &str = "/run/resource-agents";
/// Classes that distinguish the name of an agent from that of a resource.
const CLASSES: [&str; 4] = ["ocf", "systemd", "lsb", "service"];

/// A resource of a configuration, on a node.
#[derive(Clone, Debug)]
pub(super) struct Subject {
    /// The configuration, upgraded to the current schema.
    pub(super) document: Element,
    /// Provides the operations.
    pub(super) inputs: OperationInputs,
    /// The node.
    pub(super) node: String,
    /// Seconds since the epoch.
    pub(super) now_s: i64,
    /// It is an agent without a configuration.
    pub(super) is_agent: bool,
    /// The configuration is that of a cluster running on this machine, whose tools the agent can use.
    pub(super) is_live: bool,
    /// The configuration was stored by a cluster that is not running on this machine now. The machine may be a member.
    pub(super) is_stored: bool,
}

/// Finds a resource or agent.
///
/// # Errors
/// There is no configuration, or no such resource, agent or node.
pub(super) fn find(
    target: &str,
    arguments: &SubjectArguments,
    runner: &Runner,
) -> Result<Subject, Failure> {
    let is_agent = target
        .split_once(':')
        .is_some_and(|(class, _)| CLASSES.contains(&class));
    let (document, resource) = match is_agent {
        true => (
            agent_config::document(target, arguments, runner)?,
            arguments.name.as_str(),
        ),
        false => (configuration(arguments.cib.as_deref())?, target),
    };
    let node = node(&document, arguments.node.as_deref())?;
    let now_s = jiff::Timestamp::now().as_second();
    let inputs = OperationInputs::new(&document, resource, &node, now_s)?;
    let is_own = !is_agent && arguments.cib.is_none();
    let is_live = is_own && guard::is_here();
    let is_stored = is_own && !is_live && source::file_from_environment().is_none();
    Ok(Subject {
        document,
        inputs,
        node,
        now_s,
        is_agent,
        is_live,
        is_stored,
    })
}

/// Warns of parameters on the command line that the agent does not declare: it would ignore them.
pub(super) fn note_unknown(runner: &Runner, action: &Action, parameters: &[(String, String)]) {
    let Some(provider) = action
        .provider
        .as_deref()
        .filter(|_| !parameters.is_empty())
    else {
        return;
    };
    let Ok(runtime) = agents::runtime() else {
        return;
    };
    let Ok((_, metadata)) = runtime.block_on(runner.metadata(provider, &action.kind)) else {
        return;
    };
    let known: Vec<&str> = metadata.parameters.iter().map(|p| &*p.name).collect();
    for (name, _) in parameters {
        let is_for_all = name.starts_with("CRM_meta_") || name == "OCF_CHECK_LEVEL";
        if !known.contains(&&**name) && !is_for_all {
            let meant = cib::suggest(name, known.iter().copied());
            let meant = meant.map_or_else(String::new, |meant| format!("; {meant}"));
            eprintln!(
                "ocf-runner: {} does not declare the parameter '{name}' and probably ignores it{meant}",
                action.kind
            );
        }
    }
}

/// Reads a configuration from a file or its usual place, and upgrades it to the current schema, saying what that changes.
///
/// # Errors
/// There is none, or it cannot be read.
pub(super) fn configuration(file: Option<&Path>) -> Result<Element, Failure> {
    let document = match file {
        Some(file) => source::read_document(file)?,
        None => at_hand()?,
    };
    let document = match document.name() {
        // A part of a document, as for 'cibadmin --modify'.
        "configuration" => {
            let mut whole = cib::edit::empty_document();
            whole.retain_children(|c| c.name() != "configuration");
            whole.with_child(document)
        }
        _ => document,
    };
    let converted = cib::upgrade::convert(&document);
    for note in &converted.notes {
        eprintln!("ocf-runner: {note}");
    }
    Ok(converted.document)
}

fn at_hand() -> Result<Element, Failure> {
    if let Ok(mut source) = Source::from_environment() {
        return source.document_to_upgrade();
    }
    let own = transport::config::Config::load(&transport::config::path(None));
    let own = own.map(|config| config.paths).ok();
    let usual = own
        .iter()
        .map(|paths| paths.cib())
        .chain(USUAL.map(PathBuf::from));
    let Some(file) = usual.into_iter().find(|file| file.exists()) else {
        return Err(Failure::no_such(format!(
            "no cluster is running on this machine, and none has stored its configuration here ({}): give a copy with --cib \
             FILE, or name an agent such as ocf:heartbeat:IPaddr2",
            USUAL.join(", ")
        )));
    };
    eprintln!("ocf-runner: using the configuration {}", file.display());
    match own.filter(|paths| paths.cib() == file) {
        Some(paths) => crate::last_copy::read(&paths),
        None => source::read_file(&file),
    }
}

fn node(document: &Element, wanted: Option<&str>) -> Result<String, Failure> {
    let all = nodes::all(document);
    if let Some(wanted) = wanted {
        let found = nodes::find_by_any(document, wanted);
        let known = found
            .map(|node| node.name)
            .or_else(|| all.is_empty().then(|| wanted.to_owned()));
        return known.ok_or_else(|| Failure::no_such(nodes::not_found(document, wanted)));
    }
    let here = source::host_name();
    match all.first() {
        Some(first) if nodes::find(document, &here).is_none() => {
            eprintln!(
                "ocf-runner: running as if on {} (to change that: --node)",
                first.name
            );
            Ok(first.name.clone())
        }
        _ => Ok(here),
    }
}

impl SubjectArguments {
    /// Returns a runner that also looks in the given directories.
    pub(super) fn runner(&self) -> Runner {
        let place = PlaceArguments {
            agents: self.agents.clone(),
            ocf_root: self.ocf_root.clone(),
        };
        place.runner()
    }
}

impl PlaceArguments {
    /// Returns a runner that also looks in the given directories.
    pub(super) fn runner(&self) -> Runner {
        let mut config: Config = agents::runner().config().clone();
        // The agent must see the same environment as in a cluster.
        config.environment.clear();
        // Agents run in another directory, so paths have to be absolute.
        let named = self.agents.iter();
        let named = named.map(|dir| path::absolute(dir).unwrap_or_else(|_| dir.clone()));
        config.extra_dirs.extend(named);
        // In a cluster the daemon creates this directory.
        let scratch = config.scratch_dir.get_or_insert_with(|| SCRATCH.into());
        let _ = fs::create_dir_all(scratch);
        config.ocf_root = self.ocf_root.clone().unwrap_or(config.ocf_root);
        Runner::new(config)
    }
}
