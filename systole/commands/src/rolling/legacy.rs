//! Work on nodes as 794a4bc2 does it, which takes no tasks. It is used only while a node runs that release, and for a plan that
//! was begun then.
//!
//! The work is a resource that is never started: its probe starts a process, again after each reboot, and the process answers in a
//! private attribute.

use super::{
    plan::{self, tell},
    steering, worker,
};
use crate::{
    configuration as config,
    inspection::{legacy::lacking_the_agent, survey},
    order,
    parts::PAUSE,
    progress::Progress,
};
use cib::{Element, options::resource::TARGET_ROLE};
use client::{Failure, exit, source::Source};
use dashboard::commands::Command;
use std::{
    thread,
    time::{Duration, Instant},
};

const AGENT: &str = "ocf:systole:rolling";
/// The resource of `cluster stop --all`.
const STOP: &str = "systole-rolling-stop";
const READY: &str = "ready";
const GO: &str = "go";
/// How long a node waits for the word of a command that may have been killed.
const PATIENCE: Duration = Duration::from_secs(24 * 3600);
const LIMIT: Duration = Duration::from_secs(30);

pub(super) fn resource(id: &str, parameters: &[(&str, &str)], meta: &[(&str, &str)]) -> Element {
    let meta = [&[(TARGET_ROLE.name, "Stopped")], meta].concat();
    config::with_meta(config::primitive(id, AGENT, parameters, Vec::new()), &meta)
}

/// Adds the resource, and waits until its process runs on these nodes.
///
/// # Errors
/// One of them does not answer. The resource is gone again then.
pub(super) fn send(
    source: &mut Source,
    resource: Element,
    nodes: &[String],
) -> Result<(), Failure> {
    let id = resource.id().unwrap_or_default().to_owned();
    authorise(source)?;
    for node in nodes {
        tell(source, &id, node, None)?;
    }
    config::change(source, |c| c.child_or_insert("resources").push(resource))?;
    let (_progress, began) = (Progress::begin("Asking every node"), Instant::now());
    loop {
        let answers = survey::private_attributes(source)?;
        let has_answered = |node: &&String| {
            answers
                .iter()
                .any(|(at, name, _)| at == *node && *name == id)
        };
        let Some(silent) = nodes.iter().find(|node| !has_answered(node)) else {
            return Ok(());
        };
        let lacking = lacking_the_agent(&source.document()?, &id);
        let why = match lacking.iter().find(|node| nodes.contains(node)) {
            Some(node) => format!("{node} lacks the agent {AGENT}; is it upgraded?"),
            None if began.elapsed() >= LIMIT => {
                format!("{silent} does not answer; see: systole status")
            }
            None => {
                thread::sleep(PAUSE);
                continue;
            }
        };
        withdraw(source, &id)?;
        return Err(Failure::new(
            exit::UNSATISFIED,
            format!("nothing was begun: {why}"),
        ));
    }
}

/// Removes all marks from the configuration, and the history of this resource.
pub(super) fn withdraw(source: &mut Source, id: &str) -> Result<(), Failure> {
    authorise(source)?;
    // A probe that has not ended yet would leave a history behind.
    config::is_idle(source, Duration::from_secs(2))?;
    config::change(source, |configuration| {
        steering::remove(configuration, plan::ID)
    })?;
    config::forget(source, id)
}

/// The process on a node.
pub(super) fn work(id: &str) -> Result<(), Failure> {
    // Fails only if it already has a session of its own.
    let _ = rustix::process::setsid();
    let mut source = Source::from_environment()?;
    let own = source.own_node();
    tell(&mut source, id, &own, Some(READY))?;
    match id {
        plan::ID => worker::run(&mut source),
        STOP => wait_for_the_word(&mut source),
        _ => Err(Failure::usage(format!(
            "'{id}' is not a resource of systole"
        ))),
    }
}

/// An older daemon refuses this to the same users as a task.
fn authorise(source: &mut Source) -> Result<(), Failure> {
    survey::private_attributes(source).map(drop)
}

/// Starts a process on each of these nodes that waits for [`finish_stop`].
pub(super) fn prepare_stop(source: &mut Source, nodes: &[String]) -> Result<(), Failure> {
    // An earlier command may have been interrupted.
    withdraw(source, STOP)?;
    send(source, resource(STOP, &[], &[]), nodes)?;
    withdraw(source, STOP)?;
    let own = source.own_node();
    tell(source, STOP, &own, None)
}

/// Tells the waiting processes whether to stop their nodes.
pub(super) fn finish_stop(
    source: &mut Source,
    nodes: &[String],
    stops: bool,
) -> Result<(), Failure> {
    nodes
        .iter()
        .try_for_each(|node| tell(source, STOP, node, stops.then_some(GO)))
}

fn wait_for_the_word(source: &mut Source) -> Result<(), Failure> {
    let (own, began) = (source.own_node(), Instant::now());
    while began.elapsed() < PATIENCE {
        let all = survey::private_attributes(source)?;
        let word = all
            .iter()
            .find(|(node, name, _)| *node == own && name == STOP);
        match word.map(|(.., word)| word.as_str()) {
            Some(READY) => thread::sleep(PAUSE),
            Some(GO) => {
                let stop = Command::of(&["systole", "cluster", "stop"]);
                return order::run("systole cluster", &stop, None);
            }
            _ => break,
        }
    }
    Ok(())
}
