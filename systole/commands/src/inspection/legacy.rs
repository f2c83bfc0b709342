//! Exchanges inventories with nodes that run 794a4bc2, which takes no tasks. It is used only while a cluster is being upgraded.
//!
//! For those nodes a question is a resource that is never started: its probe leaves the answer in a private attribute.

use super::{
    inventory::Inventory,
    survey::{self, AGENT, private_attributes, published},
};
use crate::{configuration as config, progress::Progress};
use cib::{Element, options::resource::TARGET_ROLE};
use client::{Failure, source::Source, time};
use nix::sys::signal::{SigSet, Signal};
use ocf_runner::OcfCode;
use protocol::request::PRIVATE;
use std::{
    collections::BTreeMap,
    process, thread,
    time::{Duration, Instant},
};

/// The id of a question is this, the time, and the process that asks.
const QUESTION: &str = "systole-question-";
/// The question about everything that is configured.
const EVERYTHING: &str = "all";
const LIMIT: Duration = Duration::from_secs(30);
/// A question of this age was left by a program that was killed.
const ABANDONED_S: i64 = 300;

/// The inventories by node, and the nodes that cannot answer because they lack the agent.
type Answers = (BTreeMap<String, Inventory>, Vec<String>);

/// Asks these nodes about the configured resources, or about `new` ones.
pub(crate) fn ask(
    source: &mut Source,
    new: Option<&Element>,
    nodes: &[String],
) -> Result<Answers, Failure> {
    if nodes.is_empty() {
        return Ok(Answers::default());
    }
    // Whoever may not read the answers is refused before the question is in the configuration.
    private_attributes(source)?;
    let question = new.map_or_else(
        || EVERYTHING.to_owned(),
        |new| without_passwords(new).to_xml_compact(),
    );
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    uninterrupted(|| put(source, &question, &nodes))
}

/// Answers a question on this node.
pub(crate) fn answer(source: &mut Source, id: &str, question: &str) -> Result<(), Failure> {
    let additions = if question == EVERYTHING { "" } else { question };
    let inventory = survey::inventory(source, additions)?;
    survey::publish(source, id, &inventory)
}

/// A question is stored under a name that does not mark it as secret, and stays in earlier versions of the configuration.
fn without_passwords(element: &Element) -> Element {
    let mut element = element.clone();
    if element.name() == "nvpair" && element.attr("name").is_some_and(cib::secrets::is_sensitive) {
        element.set_attr("value", "hidden");
    }
    for child in element.children_mut() {
        *child = without_passwords(child);
    }
    element
}

/// Puts off Ctrl-C until the work is done, so that no question stays in the configuration.
fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    let signals = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
    // If the kernel refuses, the next comparison removes what is left.
    let _ = signals.thread_block();
    let result = work();
    let _ = signals.thread_unblock();
    result
}

fn put(source: &mut Source, question: &str, nodes: &[&str]) -> Result<Answers, Failure> {
    let progress = Progress::begin("Checking on every node");
    let id = format!("{QUESTION}{}-{}", time::now_s(), process::id());
    let probe = config::operation(&id, "monitor", "0s", LIMIT.as_secs());
    let resource = config::primitive(&id, AGENT, &[("question", question)], vec![probe]);
    let resource = config::with_meta(resource, &[(TARGET_ROLE.name, "Stopped")]);
    config::change(source, |c| c.child_or_insert("resources").push(resource))?;
    let answers = wait(source, &id, nodes, &progress);
    withdraw(source, &id)?;
    answers
}

fn wait(
    source: &mut Source,
    id: &str,
    nodes: &[&str],
    progress: &Progress,
) -> Result<Answers, Failure> {
    let until = Instant::now() + LIMIT;
    loop {
        let answers = published(source, id)?;
        let lacking = lacking_the_agent(&source.document()?, id);
        let silent = nodes.iter().filter(|node| !answers.contains_key(**node));
        let silent = silent.filter(|node| !lacking.iter().any(|lacks| lacks == **node));
        let silent: Vec<&str> = silent.copied().collect();
        if silent.is_empty() || Instant::now() >= until {
            return Ok((answers, lacking));
        }
        progress.now(format!("Checking on {}", silent.join(", ")));
        thread::sleep(Duration::from_millis(100));
    }
}

/// The nodes whose probe of this resource has ended with "not installed".
pub(crate) fn lacking_the_agent(document: &Element, id: &str) -> Vec<String> {
    let not_installed = |op: &Element| {
        let code = op.attr("rc-code").and_then(|code| code.parse().ok());
        code.and_then(OcfCode::from_number) == Some(OcfCode::ErrInstalled)
    };
    let states = document
        .child("status")
        .into_iter()
        .flat_map(Element::children);
    let lacking = states.filter(|state| {
        let history = state.find_id(id);
        history.is_some_and(|history| history.children().any(not_installed))
    });
    let names = lacking.filter_map(|state| state.attr("uname"));
    names.map(str::to_owned).collect()
}

fn withdraw(source: &mut Source, id: &str) -> Result<(), Failure> {
    let is_over = |name: &str| name == id || is_abandoned(name);
    // A probe that has answered may not have ended yet, and would then leave a history behind.
    config::is_idle(source, Duration::from_secs(2))?;
    config::change(source, |configuration| {
        let resources = configuration.child_or_insert("resources");
        resources.retain_children(|r| !r.id().is_some_and(is_over));
    })?;
    for (node, name, _) in private_attributes(source)? {
        if is_over(&name) {
            config::set_transient(source, &node, &format!("{PRIVATE}{name}"), None)?;
        }
    }
    config::forget(source, id)
}

/// Removes the questions from a configuration that was saved while they were being asked.
pub(crate) fn remove_questions(configuration: &mut Element) {
    let resources = configuration.child_or_insert("resources");
    resources.retain_children(|r| !r.id().is_some_and(|id| id.starts_with(QUESTION)));
}

fn is_abandoned(id: &str) -> bool {
    let asked = id.strip_prefix(QUESTION).and_then(|id| id.split_once('-'));
    let asked_s = asked.and_then(|(time, _)| time.parse::<i64>().ok());
    asked_s.is_some_and(|asked_s| time::now_s() - asked_s > ABANDONED_S)
}
