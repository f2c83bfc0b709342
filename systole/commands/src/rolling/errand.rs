//! Gets a process started on every node, without ssh.
//!
//! The daemons run nothing but agents for a tool on another node. So an errand is a resource that is never started: its probe
//! starts the process, again after each reboot, and the process answers in a private attribute.

use super::{full_stop, plan, worker};
use crate::{compare::survey, configuration as config, parts::PAUSE, progress::Progress};
use cib::{Element, marks, options::resource::TARGET_ROLE};
use client::{Failure, exit, source::Source};
use crmd_core::request::PRIVATE;
use std::{
    thread,
    time::{Duration, Instant},
};

const AGENT: &str = "ocf:systole:rolling";
pub(super) const READY: &str = "ready";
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
        let lacking = survey::lacking_the_agent(&source.document()?, &id);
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

/// Removes all that errands have in the configuration, and the history of this one.
pub(super) fn withdraw(source: &mut Source, id: &str) -> Result<(), Failure> {
    // A probe that has not ended yet would leave a history behind.
    config::is_idle(source, Duration::from_secs(2))?;
    config::change(source, |configuration| remove(configuration, plan::ID))?;
    config::forget(source, id)
}

/// Removes the marks of this owner.
pub(super) fn remove(configuration: &mut Element, owner: &str) {
    let stays = |e: &Element| !marks::is_of(owner, e.id().unwrap_or_default());
    let sections = configuration.children_mut();
    sections.for_each(|section| section.retain_children(stays));
}

/// Sets the word that a node's process and the command exchange.
pub(super) fn tell(
    source: &mut Source,
    id: &str,
    node: &str,
    word: Option<&str>,
) -> Result<(), Failure> {
    config::set_transient(
        source,
        node,
        &format!("{PRIVATE}{id}"),
        word.map(str::to_owned),
    )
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
        full_stop::ID => full_stop::wait_for_the_word(&mut source),
        _ => Err(Failure::usage(format!(
            "'{id}' is not a resource of systole"
        ))),
    }
}
