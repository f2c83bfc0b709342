//! `ocf-runner ACTION`: runs one operation of an agent and shows its result.

use super::{
    arguments::RunArguments,
    by_path::Target,
    guard, predicted_reaction,
    simulated_cluster::SimulatedCluster,
    subject::{self, Subject},
};
use client::{
    Failure,
    agents::runtime,
    exit,
    output::{print, print_if_read},
};
use diagnosis::operation_input::{Ordered, Wanted};
use ocf_runner::{Agent, OcfCode, Outcome, Runner};
use serde_json::json;
use std::{
    collections::BTreeMap,
    env,
    io::{self, Write as _},
    process::Command,
};

/// The operations of the specification, and those that clusters add.
const OPERATIONS: [&str; 15] = [
    "start",
    "stop",
    "monitor",
    "probe",
    "status",
    "promote",
    "demote",
    "notify",
    "migrate_to",
    "migrate_from",
    "reload",
    "reload-agent",
    "validate-all",
    "meta-data",
    "recover",
];

/// The other commands of `ocf-runner`.
const COMMANDS: [&str; 4] = ["test", "list", "info", "compare"];

/// Environment variables that an interactive shell needs besides those of the agent.
const OF_PERSON: [&str; 4] = ["HOME", "TERM", "USER", "SSH_AUTH_SOCK"];

/// Runs the operation, or shows how it would be run.
///
/// # Errors
/// There is no such resource, agent or operation, or it would be unsafe.
pub(super) fn main(arguments: &RunArguments) -> Result<u8, Failure> {
    check_operation(arguments.action(), &arguments.target())?;
    let target = Target::of(&arguments.target(), &arguments.subject)?;
    let runner = target.arguments.runner();
    let subject = subject::find(&target.name, &target.arguments, &runner)?;
    let ordered = ordered(&subject, arguments)?;
    subject::note_unknown(&runner, &ordered.action, &arguments.subject.parameters);
    let shown_only = arguments.env || arguments.shell;
    if !shown_only {
        guard::check(&subject, &ordered.action.operation, arguments.force)?;
    }
    let simulated = match subject.is_live {
        true => None,
        false => Some(SimulatedCluster::new(&ordered.cib)?),
    };
    let runner = match &simulated {
        Some(simulated) if !arguments.env => simulated.runner(&runner),
        _ => runner,
    };
    if arguments.env {
        show(&runner.environment(&ordered.action), arguments.json);
        return Ok(exit::OK);
    }
    if arguments.shell {
        return shell(&runner, &ordered);
    }
    let outcome = runtime()?.block_on(runner.run(&ordered.action, |_, _| {}));
    match (arguments.json, arguments.quiet) {
        (true, _) => print(&format!("{:#}\n", as_json(&subject, &ordered, &outcome))),
        (false, quiet) => {
            print_if_read(&outcome.stdout);
            tell(&subject, &ordered, &outcome, quiet);
        }
    }
    Ok(u8::try_from(outcome.rc).unwrap_or(exit::ERROR))
}

/// Rejects misspelt operations: the agent would only say that it does not know them.
fn check_operation(operation: &str, target: &str) -> Result<(), Failure> {
    if OPERATIONS.contains(&operation) {
        return Ok(());
    }
    if OPERATIONS.contains(&target) {
        let text = format!("write the operation first: ocf-runner {target} {operation}");
        return Err(Failure::usage(text));
    }
    match cib::suggest(operation, OPERATIONS.into_iter().chain(COMMANDS)) {
        Some(meant) => {
            let text = format!("there is no operation '{operation}'; {meant}");
            Err(Failure::usage(text))
        }
        // Agents may have operations of their own.
        None => Ok(()),
    }
}

/// The operation as the cluster would run it, changed by the options of the command line.
fn ordered(subject: &Subject, arguments: &RunArguments) -> Result<Ordered, Failure> {
    let name = match &arguments.notify {
        Some(notice) => format!("notify {notice}"),
        None => arguments.action().to_owned(),
    };
    let mut wanted = Wanted::named(&name);
    wanted.interval_ms = arguments.interval.filter(|ms| *ms > 0);
    if wanted.operation == "monitor" && arguments.interval == Some(0) {
        wanted.operation = "probe".to_owned();
    }
    let mut ordered = match subject.inputs.order(&wanted) {
        // Without a recurring monitor, run the probe.
        Err(_) if name == "monitor" && arguments.interval.is_none() => {
            let resource = subject.inputs.primitive();
            eprintln!(
                "ocf-runner: {resource} has no recurring monitor, so a cluster would not notice if it failed; running the probe \
                 instead: the check whether it is already running"
            );
            subject.inputs.order(&Wanted::named("probe"))?
        }
        other => other?,
    };
    let action = &mut ordered.action;
    action
        .parameters
        .extend(arguments.subject.parameters.iter().cloned());
    if let Some(timeout_ms) = arguments.timeout {
        action.timeout_ms = timeout_ms;
        let timeout = ("CRM_meta_timeout".to_owned(), timeout_ms.to_string());
        action.parameters.extend([timeout]);
    }
    Ok(ordered)
}

fn show(environment: &BTreeMap<String, String>, json: bool) {
    if json {
        print(&format!("{:#}\n", json!(environment)));
        return;
    }
    for (name, value) in environment {
        print(&format!("{name}={}\n", process::shell::quoted(value)));
    }
}

/// Opens a shell with the agent's environment.
fn shell(runner: &Runner, ordered: &Ordered) -> Result<u8, Failure> {
    let agent = runner
        .locate(&ordered.action)
        .map_err(|e| Failure::no_such(e.to_string()))?;
    let shell = env::var_os("SHELL").unwrap_or_else(|| "/bin/sh".into());
    let own = OF_PERSON
        .iter()
        .filter_map(|name| Some((*name, env::var_os(name)?)));
    let mut command = Command::new(&shell);
    command
        .env_clear()
        .envs(own)
        .envs(runner.environment(&ordered.action))
        .current_dir("/");
    if let Agent::Ocf(path) | Agent::Lsb(path) = &agent {
        command.env("AGENT", path);
        eprintln!(
            "ocf-runner: in this shell, type: \"$AGENT\" {}; echo $?",
            ordered.action.operation
        );
    }
    // Wait for the shell: the files of the simulated cluster have to outlive it.
    let ended = command.status();
    let ended = ended
        .map_err(|e| Failure::new(exit::ERROR, format!("cannot run {}: {e}", shell.display())))?;
    Ok(ended
        .code()
        .and_then(|c| u8::try_from(c).ok())
        .unwrap_or(exit::ERROR))
}

fn agent_name(ordered: &Ordered) -> String {
    let a = &ordered.action;
    let parts = [Some(&a.class), a.provider.as_ref(), Some(&a.kind)];
    let parts: Vec<&str> = parts.into_iter().flatten().map(String::as_str).collect();
    parts.join(":")
}

/// The name of an exit code.
fn code_name(rc: i32) -> &'static str {
    OcfCode::from_number(rc).map_or("not an OCF exit code", OcfCode::name)
}

fn tell(subject: &Subject, ordered: &Ordered, outcome: &Outcome, quiet: bool) {
    // Byte for byte, and nobody may be reading.
    let _ = io::stderr().write_all(outcome.stderr.as_bytes());
    if quiet {
        return;
    }
    let action = &ordered.action;
    let reason = match outcome.reason.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    let ended = match outcome.status {
        ocf_runner::Status::Done => String::new(),
        other => format!(", {}", other.name()),
    };
    let limit = match action.timeout_ms {
        0 => "no timeout".to_owned(),
        ms => format!("timeout {ms} ms"),
    };
    eprintln!(
        "\n{} of {} ({}) on {}\n  returned   {} ({}){ended}{reason}\n  expected   {} ({})\n  took       {} ms; {limit}",
        action.operation,
        action.resource,
        agent_name(ordered),
        subject.node,
        outcome.rc,
        code_name(outcome.rc),
        ordered.expected,
        code_name(ordered.expected),
        outcome.exec_ms,
    );
    let mut title = "  a cluster would";
    for line in predicted_reaction::of(subject, ordered, outcome.rc) {
        eprintln!("{title} {line}");
        title = "             then";
    }
}

fn as_json(subject: &Subject, ordered: &Ordered, outcome: &Outcome) -> serde_json::Value {
    let action = &ordered.action;
    json!({
        "resource": action.resource,
        "agent": agent_name(ordered),
        "node": subject.node,
        "operation": action.operation,
        "interval_ms": action.interval_ms,
        "timeout_ms": action.timeout_ms,
        "took_ms": outcome.exec_ms,
        "status": outcome.status.name(),
        "exit_code": outcome.rc,
        "exit_name": code_name(outcome.rc),
        "expected": ordered.expected,
        "reason": outcome.reason,
        "stdout": outcome.stdout,
        "stderr": outcome.stderr,
        "cluster_would": predicted_reaction::of(subject, ordered, outcome.rc),
    })
}
