//! `crm_node`: shows the name and number of nodes, the members of the cluster, and whether there is quorum.

use cib::{
    Element,
    edit::{Action, Operation},
};
use clap::{ArgGroup, Parser};
use client::{
    CommonArguments, Failure, Tool, exit,
    nodes::{self, Node},
    output::Output,
    source::{self, Source},
};
use protocol::{
    request::Request,
    view::{MemberView, NodeView},
};
use std::{ffi::OsString, process::ExitCode};

/// Options of which the last one wins: agents give two (`crm_node -l -p`).
const COMMANDS: [&str; 7] = [
    "cluster_id",
    "list",
    "name",
    "partition",
    "quorum",
    "name_for_id",
    "remove",
];

/// Shows information about the cluster's nodes.
#[derive(Debug, Parser)]
#[command(name = "crm_node", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("command").required(true).args(COMMANDS))]
pub struct Arguments {
    /// Show this node's number in the cluster.
    #[arg(short = 'i', long, overrides_with_all = COMMANDS)]
    cluster_id: bool,
    /// Show all known members (past and present) with their numbers and states.
    #[arg(short = 'l', long, overrides_with_all = COMMANDS)]
    list: bool,
    /// Show the name used by this node.
    #[arg(short = 'n', long, overrides_with_all = COMMANDS)]
    name: bool,
    /// Show the members of this node's partition.
    #[arg(short = 'p', long, overrides_with_all = COMMANDS)]
    partition: bool,
    /// Show 1 if this node's partition has quorum, 0 if not.
    #[arg(short = 'q', long, overrides_with_all = COMMANDS)]
    quorum: bool,
    /// Show the name of the node with this number.
    #[arg(short = 'N', long, value_name = "ID", overrides_with_all = COMMANDS)]
    name_for_id: Option<String>,
    /// Remove a node that has left for good (needs --force).
    #[arg(short = 'R', long, value_name = "NAME", overrides_with_all = COMMANDS)]
    remove: Option<String>,
    /// Has no effect; old scripts use it.
    #[arg(short = 'C', long, hide = true)]
    corosync: bool,
    /// Confirm the removal.
    #[arg(short = 'f', long)]
    force: bool,
    /// Print only the essential part.
    #[arg(short = 'Q', long)]
    quiet: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `crm_node`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_node";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        if let Some(node) = &self.remove {
            return match remove(&mut source, node, self.force) {
                // pcsd has every remaining node remove it, and fails unless all succeed.
                Err(failure) if failure.code == exit::NO_SUCH && source::is_called_by_pcsd() => {
                    Ok(exit::OK)
                }
                outcome => outcome,
            };
        }
        if self.name {
            let name = source.own_node();
            output.line(&name);
            if output.is_xml() {
                let node = nodes::find_by_any(&source.document()?, &name);
                let id = node.map_or_else(|| "0".to_owned(), |node| node.id);
                output.element(
                    Element::new("node-info")
                        .with_attr("nodeid", id)
                        .with_attr("uname", name),
                );
            }
            return Ok(exit::OK);
        }
        let view = match source.is_file() {
            true => None,
            false => Some(source.live()?.view().map_err(source::of_daemon)?),
        };
        if self.quorum {
            let document = source.document()?;
            let quorate = view.as_ref().map_or_else(
                || matches!(document.attr("have-quorum"), Some("1" | "true")),
                |v| v.quorate,
            );
            output.line(if quorate { "1" } else { "0" });
            let element = Element::new("cluster-info");
            output.element(element.with_attr("quorum", quorate.to_string()));
            return Ok(exit::OK);
        }
        let document = source.document()?;
        let members = |node: &Node| state_of(&document, view.as_ref(), node);
        if self.partition {
            return Ok(partition(&document, members, output));
        }
        if self.list {
            return Ok(list(&document, members, output));
        }
        let own = source.own_node();
        self.one(&document, &own, output)
    }
}

impl Arguments {
    /// Shows the name of the node with the given number, or this node's number.
    fn one(&self, document: &Element, own: &str, output: &mut Output) -> Result<u8, Failure> {
        let all = nodes::all(document);
        let found = match &self.name_for_id {
            Some(id) => all.iter().find(|n| n.id == *id),
            None => all.iter().find(|n| n.name == own),
        };
        let node = found.ok_or_else(|| {
            let what = self.name_for_id.as_deref().unwrap_or(own);
            Failure::no_such(format!("Node is not known to cluster: {what}"))
        })?;
        output.line(match self.name_for_id {
            Some(_) => &node.name,
            None => &node.id,
        });
        output.element(
            Element::new("node-info")
                .with_attr("nodeid", &node.id)
                .with_attr("uname", &node.name),
        );
        Ok(exit::OK)
    }
}

/// Returns `member` or `lost`: according to the running cluster, or to the document if it is a file.
fn state_of(document: &Element, view: Option<&NodeView>, node: &Node) -> &'static str {
    if node.is_remote() {
        return "remote";
    }
    let is_member = match view {
        Some(view) => view
            .members
            .iter()
            .find(|m| *m.node == *node.name)
            .is_some_and(MemberView::is_here),
        None => nodes::is_in_membership(document, node),
    };
    if is_member { "member" } else { "lost" }
}

fn partition(document: &Element, state: impl Fn(&Node) -> &'static str, output: &mut Output) -> u8 {
    let all = nodes::all(document);
    let here: Vec<&Node> = all.iter().filter(|n| state(n) == "member").collect();
    let names: Vec<&str> = here.iter().map(|n| n.name.as_str()).collect();
    output.line(&names.join(" "));
    let list = here.iter().fold(Element::new("nodes"), |list, node| {
        list.with_child(
            Element::new("node")
                .with_attr("id", &node.id)
                .with_attr("name", &node.name)
                .with_attr("state", "member"),
        )
    });
    if !list.is_empty() {
        output.element(list);
    }
    exit::OK
}

fn list(document: &Element, state: impl Fn(&Node) -> &'static str, output: &mut Output) -> u8 {
    let mut list = Element::new("nodes");
    for node in nodes::all(document).iter().filter(|n| !n.is_remote()) {
        let state = state(node);
        output.line(&format!("{} {} {state}", node.id, node.name));
        list.push(
            Element::new("node")
                .with_attr("id", &node.id)
                .with_attr("name", &node.name)
                .with_attr("state", state),
        );
    }
    if !list.is_empty() {
        output.element(list);
    }
    exit::OK
}

fn remove(source: &mut Source, node: &str, force: bool) -> Result<u8, Failure> {
    if !force {
        let text = format!(
            "The supplied command is considered dangerous: '{node}' is removed from the cluster for good. \
             To proceed, add --force."
        );
        return Err(Failure::usage(text));
    }
    let daemon = source.live()?;
    let members = daemon.view().map_err(source::of_daemon)?.members;
    if !members.iter().any(|m| *m.node == *node) {
        return forget(source, node);
    }
    let node = node.into();
    let answer = daemon.request(&Request::RemoveMember { node }, None);
    answer.map_err(source::of_daemon)?;
    Ok(exit::OK)
}

/// Removes a node that exists only in the configuration, for example from a backup.
fn forget(source: &mut Source, name: &str) -> Result<u8, Failure> {
    let document = source.document()?;
    let all = document
        .child("configuration")
        .and_then(|c| c.child("nodes"));
    let mut all = all.into_iter().flat_map(|n| n.children_named("node"));
    let Some(id) = all
        .find(|n| n.attr("uname") == Some(name))
        .and_then(Element::id)
    else {
        return Err(Failure::no_such(format!("there is no node '{name}'")));
    };
    for (element, section) in [("node", "nodes"), ("node_state", "status")] {
        let entry = Element::new(element).with_attr("id", id);
        source.apply(&Operation::new(Action::Delete, Some(entry)).in_section(section))?;
    }
    Ok(exit::OK)
}
