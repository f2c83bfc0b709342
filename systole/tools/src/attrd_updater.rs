//! `attrd_updater`: sets and shows transient attributes of nodes, mostly for agents.

use cib::Element;
use clap::{ArgGroup, Parser};
use client::{
    CommonArguments, Failure, Tool, exit,
    nodes::{self, Node},
    output::Output,
    source::{self, Source},
};
use protocol::{
    ids::NodeName,
    request::{PRIVATE, Request, Response, UTILIZATION, set_and_name},
};
use std::{ffi::OsString, process::ExitCode};

/// Options of which the last one wins: fence_compute gives two (`-Q -U yes`).
const COMMANDS: [&str; 6] = [
    "update",
    "update_both",
    "update_delay",
    "query",
    "delete",
    "refresh",
];

/// Shows and changes attributes that a node keeps until it restarts.
#[derive(Debug, Parser)]
#[command(name = "attrd_updater", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("command").required(true).args(COMMANDS))]
pub struct Arguments {
    /// The attribute.
    #[arg(short = 'n', long, value_name = "NAME")]
    name: Option<String>,
    /// All attributes whose names match this regular expression.
    #[arg(short = 'P', long, value_name = "PATTERN", conflicts_with = "name")]
    pattern: Option<String>,
    /// Set the attribute to this value.
    #[arg(
        short = 'U',
        long,
        value_name = "VALUE",
        short_alias = 'v',
        allow_hyphen_values = true,
        overrides_with_all = COMMANDS
    )]
    update: Option<String>,
    /// Set the attribute to this value (same as --update).
    #[arg(short = 'B', long, value_name = "VALUE", allow_hyphen_values = true, overrides_with_all = COMMANDS)]
    update_both: Option<String>,
    /// Only set the dampening to --delay. Has no effect here: every change has its own delay.
    #[arg(short = 'Y', long, overrides_with_all = COMMANDS)]
    update_delay: bool,
    /// Show the attribute.
    #[arg(short = 'Q', long, overrides_with_all = COMMANDS)]
    query: bool,
    /// Delete the attribute.
    #[arg(short = 'D', long, overrides_with_all = COMMANDS)]
    delete: bool,
    /// Write all attributes again (has no effect here: they are written immediately).
    #[arg(short = 'R', long, overrides_with_all = COMMANDS)]
    refresh: bool,
    /// The node (default: that of the calling agent, or this one).
    #[arg(short = 'N', long, value_name = "NODE")]
    node: Option<String>,
    /// With --query: show the attribute of all nodes.
    #[arg(short = 'A', long)]
    all: bool,
    /// Apply the change only after the value has been stable for this long, so that a short outage moves nothing.
    #[arg(short = 'd', long, value_name = "TIME")]
    delay: Option<String>,
    /// Never write the attribute to the configuration: only queries show it.
    #[arg(short = 'p', long)]
    private: bool,
    /// The attribute is a capacity of the node, such as `cpu`. It overrides the configured one.
    #[arg(short = 'z', long, conflicts_with = "private")]
    utilization: bool,
    /// With --query: show only attributes that are set (always the case here).
    #[arg(short = 'q', long)]
    quiet: bool,
    /// The id of the attribute set.
    #[arg(short = 's', long, value_name = "ID", hide = true)]
    set: Option<String>,
    /// Where the attribute is kept (always in the status here); agents pass a section.
    #[arg(
        short = 'l',
        long,
        value_name = "SECTION",
        short_alias = 'S',
        alias = "section",
        hide = true
    )]
    lifetime: Option<String>,
    /// Wait until the change has taken effect: `no`, `local` or `cluster` (always the case here).
    #[arg(short = 'W', long, value_name = "UNTIL")]
    wait: Option<String>,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `attrd_updater`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "attrd_updater";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if self.refresh {
            return Ok(exit::OK);
        }
        let mut source = Source::from_environment()?;
        let document = source.document()?;
        if self.query {
            return self.show(&mut source, &document, output);
        }
        if self.update_delay {
            return Ok(exit::OK);
        }
        let node = self.meant_node(&source, &document)?;
        let private = private_attributes(&mut source)?;
        let value = self.update.as_deref().or(self.update_both.as_deref());
        let delay_ms = self.delay_ms()?;
        for name in self.names(&document, &node)? {
            if let Some(amount) = value.filter(|_| name.starts_with(UTILIZATION)) {
                crate::utilization::check(amount, output)?;
            }
            // A private attribute stays private.
            let known = private
                .iter()
                .any(|(of, n, _)| **of == *node.name && *n == name);
            let stored = match self.private || known {
                true => format!("{PRIVATE}{name}"),
                false => name,
            };
            match delay_ms {
                0 => source.set_transient(&node, &stored, value)?,
                delay_ms => source.set_dampened(&node, &stored, value, delay_ms)?,
            }
        }
        Ok(exit::OK)
    }
}

/// Returns attributes that only the daemons know: node, name, value. A file has none.
fn private_attributes(source: &mut Source) -> Result<Vec<(NodeName, String, String)>, Failure> {
    attributes_in_daemon(source, &Request::PrivateAttributes)
}

fn attributes_in_daemon(
    source: &mut Source,
    request: &Request,
) -> Result<Vec<(NodeName, String, String)>, Failure> {
    let Source::Live(daemon) = source else {
        return Ok(Vec::new());
    };
    let answer = daemon.request(request, None);
    match answer.map_err(source::of_daemon)? {
        Response::PrivateAttributes(all) => Ok(all),
        _ => Ok(Vec::new()),
    }
}

impl Arguments {
    fn meant_node(&self, source: &Source, document: &Element) -> Result<Node, Failure> {
        let name = self.node.clone().unwrap_or_else(|| source.agents_node());
        source.meant_node(document, Some(&name))
    }

    /// Returns the name under which a node keeps an attribute. One that exists only as a capacity needs no --utilization.
    fn stored_name(&self, document: &Element, node: &Node, name: &str) -> String {
        let capacity = format!("{UTILIZATION}{name}");
        let all = nodes::transient_attributes(document, node);
        let exists = |name: &str| all.iter().any(|(known, _)| known == name);
        match self.utilization || (!self.private && exists(&capacity) && !exists(name)) {
            true => capacity,
            false => name.to_owned(),
        }
    }

    fn delay_ms(&self) -> Result<u64, Failure> {
        let Some(text) = &self.delay else {
            return Ok(0);
        };
        cib::value::duration_ms(text).ok_or_else(|| {
            Failure::usage(format!(
                "--delay: '{text}' is not a duration; use a number with a unit, such as 5s"
            ))
        })
    }

    /// Returns the attributes to change: the one named, or all existing ones that match the pattern.
    fn names(&self, document: &Element, node: &Node) -> Result<Vec<String>, Failure> {
        if let Some(name) = &self.name {
            return Ok(vec![self.stored_name(document, node, name)]);
        }
        let Some(pattern) = &self.pattern else {
            return Err(Failure::usage(
                "specify the attribute with --name NAME or --pattern PATTERN",
            ));
        };
        let pattern = regex_lite::Regex::new(pattern).map_err(|e| {
            Failure::usage(format!(
                "'{pattern}' is not a valid regular expression: {e}"
            ))
        })?;
        let all = nodes::transient_attributes(document, node)
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| !self.utilization || name.starts_with(UTILIZATION));
        Ok(all
            .filter(|name| pattern.is_match(set_and_name(name).1))
            .collect())
    }

    fn show(
        &self,
        source: &mut Source,
        document: &Element,
        output: &mut Output,
    ) -> Result<u8, Failure> {
        let Some(name) = &self.name else {
            return Err(Failure::usage("specify the attribute with --name NAME"));
        };
        let of: Vec<Node> = match (&self.node, self.all) {
            (None, true) => nodes::all(document),
            _ => vec![self.meant_node(source, document)?],
        };
        let mut found = false;
        let private = private_attributes(source)?;
        // A dampened value is shown to queries even before it takes effect.
        let waiting = attributes_in_daemon(source, &Request::DampenedAttributes)?;
        for node in of {
            let shown = nodes::transient_attributes(document, &node).into_iter();
            let of_node = |all: &[(NodeName, String, String)]| {
                let own = all.iter().filter(|(of, ..)| **of == *node.name);
                own.map(|(_, name, value)| (name.clone(), value.clone()))
                    .collect::<Vec<_>>()
            };
            let mut all = of_node(&waiting)
                .into_iter()
                .chain(shown)
                .chain(of_node(&private));
            let stored = self.stored_name(document, &node, name);
            let Some((_, value)) = all.find(|(n, _)| *n == stored) else {
                continue;
            };
            found = true;
            output.line(&format!(
                "name=\"{name}\" host=\"{}\" value=\"{value}\"",
                node.name
            ));
            let attribute = Element::new("attribute")
                .with_attr("name", name)
                .with_attr("value", value)
                .with_attr("host", &node.name);
            output.element(attribute);
        }
        if found {
            Ok(exit::OK)
        } else {
            let text = format!("Could not query value of {name}: attribute does not exist");
            Err(Failure::no_such(text))
        }
    }
}
