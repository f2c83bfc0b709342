//! Lists agents, shows their metadata, and runs them without the cluster.

use super::{arguments::Arguments, metadata, operations::agent_code, state::State};
use cib::Element;
use client::{
    Failure,
    agents::{runner, runtime},
    exit,
    output::Output,
    time,
    values::overrides,
};
use diagnosis::{fence_agents, operation_input};
use ocf_runner::{Action, Config, Outcome, Status};
use scheduler::view::{Kind, ResourceIndex};
use std::{collections::BTreeMap, path::Path, time::Duration};

/// The standards of agents that this cluster supports.
const STANDARDS: [&str; 5] = ["ocf", "lsb", "service", "systemd", "stonith"];
/// The provider of our agents.
const OURS: &str = "systole";
/// The default timeout of an agent.
const TIMEOUT_MS: u64 = 20_000;
/// The timeout for the metadata of a fence agent.
const METADATA_LIMIT: Duration = Duration::from_secs(30);

fn items(parent: Element, name: &str, names: &[String]) -> Element {
    names.iter().fold(parent, |parent, item| {
        parent.with_child(Element::new(name).with_text(item.as_str()))
    })
}

fn tell(names: &[String], list: Element, item: &str, output: &mut Output) -> u8 {
    names.iter().for_each(|name| output.line(name));
    output.element(items(list, item, names));
    exit::OK
}

/// Runs `--list-standards`.
pub(super) fn standards(output: &mut Output) -> u8 {
    let names: Vec<String> = STANDARDS.iter().map(|s| (*s).to_owned()).collect();
    let list = Element::new("list")
        .with_attr("name", "standards")
        .with_attr("count", names.len().to_string());
    tell(&names, list, "item", output)
}

/// Runs `--list-ocf-providers` or, with an agent, `--list-ocf-alternatives`.
///
/// # Errors
/// There is no provider.
pub(super) fn providers(agent: Option<&str>, output: &mut Output) -> Result<u8, Failure> {
    let runner = runner();
    let mut names = runner.providers();
    let mut list = Element::new("providers");
    match agent {
        Some(agent) => {
            names.retain(|p| runner.agents(p).iter().any(|a| a == agent));
            list.set_attr("for", agent);
        }
        None => list.set_attr("standard", "ocf"),
    }
    if names.is_empty() {
        let what = agent.unwrap_or("OCF");
        return Err(Failure::no_such(format!("No providers found for {what}")));
    }
    Ok(tell(&names, list, "provider", output))
}

/// Runs `--list-agents`.
///
/// # Errors
/// There are no agents.
pub(super) fn agents(spec: &str, output: &mut Output) -> Result<u8, Failure> {
    let runner = runner();
    let (standard, provider) = match spec.split_once(':') {
        Some((standard, provider)) => (standard, Some(provider)),
        None => (spec, None),
    };
    let names: Vec<String> = match (standard, provider) {
        // pcs refuses a short name that several providers have.
        ("ocf", Some(OURS)) => {
            let others = runner.providers().into_iter().filter(|it| it != OURS);
            let taken = Vec::from_iter(others.flat_map(|provider| runner.agents(&provider)));
            let own = runner.agents(OURS).into_iter();
            own.filter(|name| !taken.contains(name)).collect()
        }
        ("ocf", Some(provider)) => runner.agents(provider),
        ("ocf", None) => {
            let mut names: Vec<String> = runner
                .providers()
                .iter()
                .flat_map(|provider| runner.agents(provider))
                .collect();
            names.sort();
            names.dedup();
            names
        }
        ("stonith", _) => fence_agents::names(),
        ("lsb", _) => init_scripts(runner.config()),
        ("systemd", _) => units(runner.config()),
        ("service", _) => {
            let mut names = init_scripts(runner.config());
            names.extend(units(runner.config()));
            names
        }
        _ => Vec::new(),
    };
    if names.is_empty() {
        return Err(Failure::no_such(format!("No agents found for {spec}")));
    }
    let mut list = Element::new("agents").with_attr("standard", standard);
    if let Some(provider) = provider {
        list.set_attr("provider", provider);
    }
    Ok(tell(&names, list, "agent", output))
}

fn init_scripts(config: &Config) -> Vec<String> {
    let files = std::fs::read_dir(&config.init_dir)
        .into_iter()
        .flatten()
        .flatten();
    let mut names: Vec<String> = files
        .filter_map(|file| file.file_name().into_string().ok())
        .filter(|name| !name.starts_with('.') && name != "README")
        .collect();
    names.sort();
    names
}

/// Returns the units that systemd lists; none if it is not running.
fn units(config: &Config) -> Vec<String> {
    let listed = std::process::Command::new(&config.systemctl)
        .args([
            "list-unit-files",
            "--type=service",
            "--no-legend",
            "--plain",
            "--no-pager",
        ])
        .stderr(std::process::Stdio::null())
        .output();
    let text = listed.map(|o| String::from_utf8_lossy(&o.stdout).into_owned());
    let text = text.unwrap_or_default();
    let names = text.lines().filter_map(|l| l.split_whitespace().next());
    names
        .filter_map(|n| n.strip_suffix(".service"))
        .filter(|n| !n.ends_with('@'))
        .map(str::to_owned)
        .collect()
}

/// Runs `--show-metadata`.
///
/// # Errors
/// There is no such agent, or it does not respond.
pub(super) fn show_metadata(spec: &str, output: &mut Output) -> Result<u8, Failure> {
    let parts: Vec<&str> = spec.split(':').collect();
    let text = match parts.as_slice() {
        ["ocf", provider, kind] => runtime()?
            .block_on(runner().metadata(provider, kind))
            .map(|(text, _)| text)
            .map_err(|e| Failure::no_such(format!("Metadata query for {spec} failed: {e}")))?,
        ["stonith", kind] => runtime()?
            .block_on(fence_agents::metadata(kind, METADATA_LIMIT))
            .map_err(|e| Failure::no_such(format!("Metadata query for {spec} failed: {e}")))?,
        ["lsb", name] => script_metadata(name).ok_or_else(|| not_installed(spec))?,
        ["systemd", name] => unit_metadata(name).ok_or_else(|| not_installed(spec))?,
        ["service", name] => script_metadata(name)
            .or_else(|| unit_metadata(name))
            .ok_or_else(|| not_installed(spec))?,
        _ => {
            return Err(Failure::usage(format!(
                "'{spec}' is not an agent name; use for example ocf:heartbeat:IPaddr2, systemd:apache2 \
                 or stonith:fence_ipmilan"
            )));
        }
    };
    output.line(text.trim_end());
    output.element(
        Element::new("metadata")
            .with_attr("class", parts[0])
            .with_text(text),
    );
    Ok(exit::OK)
}

fn not_installed(spec: &str) -> Failure {
    Failure::no_such(format!(
        "Metadata query for {spec} failed: it is not installed on this node"
    ))
}

fn script_metadata(name: &str) -> Option<String> {
    let script = read_in(&runner().config().init_dir, name)?;
    Some(metadata::of_script(name, &script))
}

/// The directories in which systemd looks for units, in order of precedence (systemd.unit(5), "Unit File Load Path").
const UNIT_DIRS: [&str; 8] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
    "/run/systemd/generator.late",
    "/run/systemd/transient",
];

/// Returns a unit's metadata from its file, so that systemd need not be running.
fn unit_metadata(name: &str) -> Option<String> {
    let name = name.strip_suffix(".service").unwrap_or(name);
    let template = name.split_once('@').map(|(t, _)| format!("{t}@.service"));
    let files = [Some(format!("{name}.service")), template];
    let unit = files.into_iter().flatten().find_map(|file| {
        let mut dirs = UNIT_DIRS.iter();
        dirs.find_map(|dir| read_in(Path::new(dir), &file))
    });
    Some(metadata::of_unit(name, &unit?))
}

/// Reads a file in this directory; names with a slash are rejected.
fn read_in(dir: &Path, name: &str) -> Option<String> {
    let bytes = std::fs::read(dir.join(name)).ok();
    let text = bytes.filter(|_| !name.contains('/'))?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// An agent call, and the resource it is for.
struct Job {
    resource: String,
    /// The name of the command for messages: `validate`, `start`, `check`.
    title: &'static str,
    operation: &'static str,
    class: String,
    provider: Option<String>,
    kind: String,
    parameters: BTreeMap<String, String>,
    timeout_ms: u64,
    overrides: Vec<(String, String)>,
}

/// Runs `--validate` for an agent without a resource.
///
/// # Errors
/// A required option is missing.
pub(super) fn validate_agent(arguments: &Arguments, output: &mut Output) -> Result<u8, Failure> {
    let missing =
        |what: &str| Failure::usage(format!("--validate without a resource needs {what}"));
    let class = arguments.class.clone().ok_or_else(|| missing("--class"))?;
    let kind = arguments.agent.clone().ok_or_else(|| missing("--agent"))?;
    if class == "ocf" && arguments.provider.is_none() {
        return Err(missing("--provider"));
    }
    let mut parameters: BTreeMap<String, String> = std::env::vars()
        .filter_map(|(name, value)| Some((name.strip_prefix("OCF_RESKEY_")?.to_owned(), value)))
        .collect();
    parameters.extend(overrides(&arguments.options)?);
    let job = Job {
        resource: "test".to_owned(),
        title: "validate",
        operation: "validate-all",
        class,
        provider: arguments.provider.clone(),
        kind,
        parameters,
        timeout_ms: TIMEOUT_MS,
        overrides: overrides(&arguments.overrides)?,
    };
    run(job, arguments, output)
}

/// Runs `--validate`, `--force-start` and similar commands.
///
/// # Errors
/// The resource is unknown or not a primitive, or the command would be dangerous.
pub(super) fn force(
    state: &State,
    resource: &str,
    arguments: &Arguments,
    own_node: &str,
    output: &mut Output,
) -> Result<u8, Failure> {
    let place = state.find_any(resource)?;
    let primitive = state.view.primitives(place).first().copied();
    let r = primitive.and_then(|p| state.resource(p));
    let (Some(primitive), Some(r)) = (primitive, r) else {
        return Err(Failure::usage(format!("'{resource}' holds no primitive")));
    };
    let shown = state.resource(place).map(|r| r.kind);
    let (title, operation) = chosen(arguments);
    if shown == Some(Kind::Group) && operation != "validate-all" {
        return Err(Failure::usage(format!(
            "'{resource}' is a group: name one of its members"
        )));
    }
    if matches!(operation, "start" | "promote") {
        refuse_second(state, primitive, own_node, arguments.force)?;
    }
    let ordered = match operation {
        "monitor" => "probe",
        other => other,
    };
    let action =
        operation_input::as_ordered(&state.document, &r.name, ordered, own_node, state.now_s)?;
    let job = Job {
        resource: r.name.clone(),
        title,
        operation,
        class: action.class,
        provider: action.provider,
        kind: action.kind,
        parameters: action.parameters,
        timeout_ms: action.timeout_ms,
        overrides: overrides(&arguments.overrides)?,
    };
    run(job, arguments, output)
}

/// Rejects a parameter value that the agent does not accept, if it accepts the current one: a typo would stop the
/// service immediately. This only works where the agent is installed.
///
/// # Errors
/// The reason given by the agent.
pub(super) fn refuse_mistake(
    document: &Element,
    resource: &str,
    (name, value): (&str, &str),
    own_node: &str,
) -> Result<(), Failure> {
    let now_s = time::now_s();
    let Ok(before) = operation_input::as_ordered(document, resource, "start", own_node, now_s)
    else {
        return Ok(());
    };
    if before.class != "ocf" {
        return Ok(());
    }
    let before = Action {
        operation: "validate-all".to_owned(),
        timeout_ms: TIMEOUT_MS,
        ..before
    };
    let mut after = before.clone();
    after.parameters.insert(name.to_owned(), value.to_owned());
    ocf_runner::keep_files_private();
    let runtime = runtime()?;
    let asked = |action: &Action| runtime.block_on(runner().run(action, |_, _| {}));
    let outcome = asked(&after);
    if outcome.rc == 0 || asked(&before).rc != 0 {
        return Ok(());
    }
    let why = match outcome.reason.as_str() {
        "" => agent_code(outcome.rc).to_string(),
        reason => reason.to_owned(),
    };
    let text = format!(
        "{} rejects {name}={value}: {why}\nNothing was changed; --force sets it anyway",
        before.kind
    );
    Err(Failure::new(exit::CONFIG, text))
}

fn chosen(arguments: &Arguments) -> (&'static str, &'static str) {
    let choices = [
        (arguments.force_start, ("start", "start")),
        (arguments.force_stop, ("stop", "stop")),
        (arguments.force_demote, ("demote", "demote")),
        (arguments.force_promote, ("promote", "promote")),
        (arguments.force_check.is_some(), ("check", "monitor")),
    ];
    let found = choices.into_iter().find(|(given, _)| *given);
    found.map_or(("validate", "validate-all"), |(_, names)| names)
}

/// Refuses to start here what the cluster runs elsewhere.
fn refuse_second(
    state: &State,
    primitive: ResourceIndex,
    own_node: &str,
    force: bool,
) -> Result<(), Failure> {
    let in_clone = state
        .resource(state.view.top_of(primitive))
        .is_some_and(|r| matches!(r.kind, Kind::Clone | Kind::Bundle));
    // The cluster leaves an unmanaged instance to its administrator, as Galera's recovery does.
    let is_managed = state.resource(primitive).is_none_or(|r| r.managed);
    if in_clone && is_managed && !force {
        let text = "It is not safe to start or promote an instance of a clone without the cluster: \
                    add --force if you are sure that it may run here";
        return Err(Failure::new(exit::UNSAFE, text));
    }
    let elsewhere = state
        .view
        .locations(primitive)
        .into_iter()
        .find_map(|node| {
            let node = state.view.nodes.get(node)?;
            (node.name != own_node).then(|| node.name.clone())
        });
    match elsewhere {
        Some(node) if !in_clone => Err(Failure::new(
            exit::UNSAFE,
            format!("it is running on {node}; running it here too may destroy its data"),
        )),
        _ => Ok(()),
    }
}

fn run(job: Job, arguments: &Arguments, output: &mut Output) -> Result<u8, Failure> {
    let timeout_ms = match &arguments.timeout {
        None => job.timeout_ms,
        Some(text) => cib::value::duration_ms(text).ok_or_else(|| {
            Failure::usage(format!("'{text}' is not a duration; use for example 20s"))
        })?,
    };
    let mut parameters = job.parameters.clone();
    parameters.extend(job.overrides.iter().cloned());
    if let Some(level) = arguments
        .validate
        .or(arguments.force_check)
        .filter(|l| *l > 0)
    {
        parameters.insert("OCF_CHECK_LEVEL".to_owned(), level.to_string());
    }
    parameters.insert("CRM_meta_timeout".to_owned(), timeout_ms.to_string());
    let action = Action {
        resource: job.resource.clone(),
        class: job.class.clone(),
        provider: job.provider.clone(),
        kind: job.kind.clone(),
        operation: job.operation.to_owned(),
        timeout_ms,
        parameters,
        ..Action::default()
    };
    ocf_runner::keep_files_private();
    let outcome = runtime()?.block_on(runner().run(&action, |_, _| {}));
    report(&job, &outcome, arguments, output);
    match u8::try_from(outcome.rc) {
        Ok(exit::OK) => Ok(exit::OK),
        Ok(code) => Err(Failure::new(
            code,
            format!("Error performing operation: {}", agent_code(outcome.rc)),
        )),
        Err(_) => Err(Failure::new(exit::ERROR, "the agent returned no exit code")),
    }
}

fn report(job: &Job, outcome: &Outcome, arguments: &Arguments, output: &mut Output) {
    let agent = match &job.provider {
        Some(provider) => format!("{}:{provider}:{}", job.class, job.kind),
        None => format!("{}:{}", job.class, job.kind),
    };
    let about = match arguments.resource {
        Some(_) => format!("{} for {} ({agent})", job.title, job.resource),
        None => format!("{} ({agent})", job.title),
    };
    let meaning = agent_code(outcome.rc);
    let reason = match outcome.reason.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    output.line(&format!(
        "Operation {about} returned {} ({meaning}){reason}",
        outcome.rc
    ));
    if arguments.common.verbose > 0 {
        for (title, text) in [("stdout", &outcome.stdout), ("stderr", &outcome.stderr)] {
            text.lines()
                .for_each(|line| output.line(&format!(" > {title}: {line}")));
        }
    }
    let mut element = Element::new("resource-agent-action").with_attr("action", job.title);
    if arguments.resource.is_some() {
        element.set_attr("rsc", &job.resource);
    }
    element.set_attr("class", &job.class);
    element.set_attr("type", &job.kind);
    if let Some(provider) = &job.provider {
        element.set_attr("provider", provider);
    }
    let overrides = job
        .overrides
        .iter()
        .fold(Element::new("overrides"), |all, (n, v)| {
            all.with_child(
                Element::new("override")
                    .with_attr("name", n)
                    .with_attr("value", v),
            )
        });
    let (code, message) = execution(outcome.status);
    let mut status = Element::new("agent-status")
        .with_attr("code", outcome.rc.to_string())
        .with_attr("message", meaning)
        .with_attr("execution_code", code)
        .with_attr("execution_message", message);
    if !outcome.reason.is_empty() {
        status.set_attr("reason", &outcome.reason);
    }
    output.element(element.with_child(overrides).with_child(status));
}

/// Returns how the execution ended: Pacemaker's number and description.
fn execution(status: Status) -> (&'static str, &'static str) {
    match status {
        Status::Done => ("0", "Done"),
        Status::Cancelled => ("1", "Cancelled"),
        Status::TimedOut => ("2", "Timed Out"),
        Status::NotSupported => ("3", "Not Supported"),
        Status::Error => ("4", "Error"),
        Status::NotInstalled => ("7", "Not installed"),
    }
}
