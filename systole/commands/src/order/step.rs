//! The single changes that an order is made of. Each works on the cluster, on a file, and on a copy for a forecast.

use cib::{Element, dates, edit::Operation};
use client::{
    Failure,
    attributes::{self, Place},
    daemon, exit,
    nodes::Node,
    resources,
    source::{self, Source},
    time::{self, Moment},
};
use dashboard::commands::Command;
use diagnosis::moves::{self, Move};
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use scheduler::view::{ResourceIndex, View};
use std::{os::unix::process::CommandExt as _, path::Path};

const STANDBY: &str = "standby";

/// One change. It is worked out from the document as it is when its turn has come.
pub(crate) enum Step {
    /// Sends a resource to a node. Without one, bans it from the node where it is.
    Move {
        resource: String,
        to: Option<String>,
        only_promoted: bool,
        lasts_ms: Option<u64>,
    },
    /// Keeps a resource off a node.
    Ban { resource: String, node: String },
    /// Removes what moves and bans of a resource have left.
    Clear(String),
    /// Puts a node into a standby that outlasts a reboot.
    Standby(String),
    /// Ends the standby of a node, however it was set.
    EndStandby(String),
    /// Sets a node attribute or a cluster option, or deletes it if there is no value.
    Attribute {
        place: Place,
        name: &'static str,
        value: Option<&'static str>,
    },
    /// Runs `crm_resource`. A restart needs that process of its own, which starts the resource again even if this one is ended.
    CrmResource(Command),
}

impl Step {
    /// Makes the change.
    ///
    /// # Errors
    /// The exit code and the message of the tool that makes the same change.
    pub(crate) fn apply(&self, source: &mut Source) -> Result<(), Failure> {
        match self {
            Self::Move {
                resource,
                to,
                only_promoted,
                lasts_ms,
            } => as_tool("crm_resource", || {
                let until = lasts_ms.map(end_of_move).transpose()?;
                edit_placement(source, resource, *only_promoted, |moved| match to {
                    Some(to) => moved
                        .check_destination(to)
                        .map(|()| moved.prefer(to, until)),
                    None => Ok(vec![moved.ban(moved.present_node()?, until)]),
                })
            }),
            Self::Ban { resource, node } => as_tool("crm_resource", || {
                edit_placement(source, resource, false, |moved| {
                    Ok(vec![moved.ban(node, None)])
                })
            }),
            Self::Clear(resource) => as_tool("crm_resource", || clear(source, resource)),
            Self::Standby(node) => as_tool("crm_standby", || {
                let (document, node) = find_node(source, node)?;
                Place::Node(node).set(source, &document, STANDBY, "on", None)
            }),
            Self::EndStandby(node) => as_tool("crm_standby", || end_standby(source, node)),
            Self::Attribute { place, name, value } => as_tool("crm_attribute", || {
                set_attribute(source, place, name, *value)
            }),
            Self::CrmResource(command) => {
                let file = match &*source {
                    Source::File(file) => Some(file.as_path()),
                    Source::Live(_) => None,
                };
                run("crm_resource", command, file)
            }
        }
    }
}

/// Returns the document that these steps make of a copy.
pub(crate) fn on_a_copy(steps: &[Step], document: &Element) -> Result<Element, Failure> {
    let copy = tempfile::NamedTempFile::new()
        .map_err(|e| Failure::new(exit::CANNOT_CREATE, format!("cannot make a copy: {e}")))?;
    source::write_file(copy.path(), &document.to_xml())?;
    let mut source = Source::File(copy.path().to_owned());
    steps.iter().try_for_each(|step| step.apply(&mut source))?;
    source::read_file(copy.path())
}

/// Runs one of our programs on this file, or on what the environment selects. `name` is how its messages begin.
///
/// # Errors
/// The program's own exit code and message.
pub(crate) fn run(name: &str, command: &Command, file: Option<&Path>) -> Result<(), Failure> {
    let mut process = command.process();
    // Ctrl-C must not end it halfway.
    process.process_group(0);
    if let Some(file) = file {
        process.env_remove("CIB_shadow").env("CIB_file", file);
    }
    let ended = process
        .output()
        .map_err(|e| Failure::new(exit::ERROR, format!("cannot run {command}: {e}")))?;
    if ended.status.success() {
        return Ok(());
    }
    let code = ended.status.code().and_then(|code| u8::try_from(code).ok());
    let said = String::from_utf8_lossy(&ended.stderr);
    let text = match said.trim().strip_prefix(&format!("{name}: ")) {
        Some(text) => text.to_owned(),
        None => format!("{command} failed ({}) {}", ended.status, said.trim()),
    };
    Err(Failure::new(code.unwrap_or(exit::ERROR), text))
}

/// Makes edits in the name of a tool. A signal waits for the last of them, so that Ctrl-C does not leave half a move.
fn as_tool(tool: &'static str, edits: impl FnOnce() -> Result<(), Failure>) -> Result<(), Failure> {
    let ending = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
    let mask = ending.thread_swap_mask(SigmaskHow::SIG_BLOCK);
    let result = daemon::in_the_name_of(tool, edits);
    // These calls fail only for an invalid argument.
    let _ = mask.and_then(|mask| mask.thread_set_mask());
    result
}

fn edit_placement(
    source: &mut Source,
    resource: &str,
    only_promoted: bool,
    edits: impl FnOnce(&Move) -> Result<Vec<Operation>, Failure>,
) -> Result<(), Failure> {
    let (document, view, index) = find_resource(source, resource)?;
    let edits = edits(&Move::of(&document, &view, index, only_promoted))?;
    edits.iter().try_for_each(|edit| source.apply(edit))
}

fn end_of_move(lasts_ms: u64) -> Result<Moment, Failure> {
    let length = dates::Duration {
        seconds: i64::try_from(lasts_ms.div_ceil(1_000)).unwrap_or(i64::MAX),
        ..dates::Duration::default()
    };
    let end = Moment::now().after(&length);
    end.ok_or_else(|| Failure::usage("the move would end after the year 9999"))
}

fn clear(source: &mut Source, resource: &str) -> Result<(), Failure> {
    let (document, ..) = find_resource(source, resource)?;
    let mut constraints = moves::constraints(&document, Some(resource)).into_iter();
    constraints.try_for_each(|constraint| source.apply(&moves::removal(constraint)))
}

/// Finds a resource by the name that constraints use for it.
fn find_resource(source: &mut Source, id: &str) -> Result<(Element, View, ResourceIndex), Failure> {
    let document = source.valid_document()?;
    let view = View::of(&document, time::now_s());
    let index = view
        .resources
        .indices()
        .find(|at| moves::constrained_id(&view, *at) == id);
    let index = index.ok_or_else(|| resources::not_found(&document, id))?;
    Ok((document, view, index))
}

fn find_node(source: &mut Source, name: &str) -> Result<(Element, Node), Failure> {
    let document = source.document()?;
    let node = source.meant_node(&document, Some(name))?;
    Ok((document, node))
}

fn end_standby(source: &mut Source, node: &str) -> Result<(), Failure> {
    let (document, node) = find_node(source, node)?;
    for place in [Place::Node(node.clone()), Place::Transient(node)] {
        for found in place.find(&document, Some(STANDBY)) {
            place.delete(source, &found)?;
        }
    }
    Ok(())
}

fn set_attribute(
    source: &mut Source,
    place: &Place,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let document = source.document()?;
    let found = place.find(&document, Some(name));
    attributes::check_unique(&found)?;
    match value {
        Some(value) => place.set(source, &document, name, value, None),
        None => found.iter().try_for_each(|it| place.delete(source, it)),
    }
}
