//! `crm_standby`: shows and changes whether a node is in standby.

use cib::Element;
use clap::{ArgGroup, Parser};
use client::{
    CommonArguments, Failure, Tool, attributes::Place, exit, nodes::Node, output::Output,
    source::Source,
};
use std::{ffi::OsString, process::ExitCode};

const STANDBY: &str = "standby";

/// Shows and changes whether a node is in standby: a member that runs no resources.
#[derive(Debug, Parser)]
#[command(name = "crm_standby", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("command").args(["query", "update", "delete"]))]
pub struct Arguments {
    /// Show the value (the default without --update and --delete).
    #[arg(short = 'G', long, visible_alias = "get-value")]
    query: bool,
    /// Set standby to `on` or `off`.
    #[arg(short = 'v', long, visible_alias = "attr-value", value_name = "VALUE")]
    update: Option<String>,
    /// Delete the setting.
    #[arg(short = 'D', long, visible_alias = "delete-attr")]
    delete: bool,
    /// The node (default: this one).
    #[arg(
        short = 'N',
        long,
        short_alias = 'U',
        visible_alias = "uname",
        value_name = "NODE"
    )]
    node: Option<String>,
    /// `reboot`: until the node restarts; `forever` (default).
    #[arg(short = 'l', long, value_name = "LIFETIME")]
    lifetime: Option<Lifetime>,
    /// The id of the attribute: with --update for a new one, with --delete the one to delete.
    #[arg(short = 'i', long, alias = "attr-id", value_name = "ID")]
    id: Option<String>,
    /// Print only the value.
    #[arg(short = 'q', long, short_alias = 'Q')]
    quiet: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// How long the setting lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Lifetime {
    /// Until the node restarts.
    Reboot,
    /// Until it is changed.
    Forever,
}

/// Runs `crm_standby`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_standby";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        let document = source.document()?;
        let node = source.meant_node(&document, self.node.as_deref())?;
        if let Some(value) = &self.update {
            self.update(&mut source, &document, &node, value)
        } else if self.delete {
            self.delete(&mut source, &document, &node, output)
        } else {
            Ok(self.show(&document, &node, output))
        }
    }
}

impl Arguments {
    /// Returns the places to look in, the permanent one first.
    fn places(&self, node: &Node) -> Vec<Place> {
        let permanent = || Place::Node(node.clone());
        let transient = || Place::Transient(node.clone());
        match self.lifetime {
            None => vec![permanent(), transient()],
            Some(Lifetime::Forever) => vec![permanent()],
            Some(Lifetime::Reboot) => vec![transient()],
        }
    }

    fn show(&self, document: &Element, node: &Node, output: &mut Output) -> u8 {
        let places = self.places(node);
        let set = places
            .iter()
            .find_map(|p| Some((p.section(), p.find(document, Some(STANDBY)).pop()?.value)));
        let unset = || {
            (
                places.last().map_or("nodes", Place::section),
                "off".to_owned(),
            )
        };
        let (scope, value) = set.unwrap_or_else(unset);
        if self.quiet {
            output.line(&value);
        } else {
            output.line(&format!("scope={scope} name=standby value={value}"));
        }
        let attribute = Element::new("attribute").with_attr("name", "standby");
        output.element(
            attribute
                .with_attr("value", value)
                .with_attr("scope", scope),
        );
        exit::OK
    }

    fn update(
        &self,
        source: &mut Source,
        document: &Element,
        node: &Node,
        value: &str,
    ) -> Result<u8, Failure> {
        let places = self.places(node);
        let Some(place) = places.first() else {
            return Ok(exit::OK);
        };
        place.set(source, document, STANDBY, value, self.id.as_deref())?;
        Ok(exit::OK)
    }

    fn delete(
        &self,
        source: &mut Source,
        document: &Element,
        node: &Node,
        output: &mut Output,
    ) -> Result<u8, Failure> {
        for place in self.places(node) {
            let mut all = place.find(document, Some(STANDBY));
            all.retain(|found| self.id.as_ref().is_none_or(|id| *id == found.id));
            for found in all {
                place.delete(source, &found)?;
                let section = place.section();
                output.line(&format!(
                    "Deleted {section} attribute: id={} name=standby",
                    found.id
                ));
            }
        }
        Ok(exit::OK)
    }
}
