//! `systole bench`: measures how many changes per second a cluster in a lab can make, what it uses while idle, and whether it
//! survives minutes of crashes or load. Every figure is measured from outside the nodes.

mod age;
mod busy;
mod crashes;
mod monitors;
mod remotes;
mod rest;
mod shell;
mod size;
mod takeovers;
mod writes;

use crate::{
    cluster::{self, Cluster},
    drill::own_lab,
    error::LabError,
    interrupt::Guard,
    layout::{Layout, Spec},
    program,
    remote::Lab,
    statistics::round,
};
use clap::{Parser, Subcommand};
use serde::Serialize;
use std::{collections::BTreeMap, ffi::OsString, path::PathBuf, process::ExitCode};

#[derive(Parser)]
#[command(
    name = "systole bench",
    about = "Measures a cluster in a lab: writes per second, idle usage, behaviour under crashes and load"
)]
struct Command {
    #[command(subcommand)]
    what: What,
    /// Use this running lab [default: create one and remove it afterwards].
    #[arg(long, global = true)]
    lab: Option<PathBuf>,
    /// Number of nodes if the benchmark creates a lab.
    #[arg(long, global = true, default_value_t = 3)]
    nodes: usize,
    /// Number of remote nodes if the benchmark creates a lab.
    #[arg(long, global = true, default_value_t = 0)]
    remotes: usize,
    /// Write the figures to this file as JSON.
    #[arg(long, global = true, value_parser = client::report_file::json("broken"))]
    json: Option<PathBuf>,
}

#[derive(Subcommand)]
enum What {
    /// Configuration changes over many connections at once, each acknowledged by a majority.
    Writes(writes::Options),
    /// Changes with `cibadmin --modify`, one after another, from a shell loop in a node.
    Shell(shell::Options),
    /// Memory and processor time of each node's daemons while idle.
    Rest(rest::Options),
    /// Write at every node while random nodes are killed again and again: does every acknowledged change survive?
    Crashes(crashes::Options),
    /// Keep all processors busy with other work: is any member lost by mistake?
    Busy(busy::Options),
    /// Drop a share of all packets: is any member lost by mistake?
    Loss(busy::Loss),
    /// Crash half of the nodes again and again while clients write: does every acknowledged change survive?
    Takeovers(takeovers::Options),
    /// A thousand recurring monitors on one node: how late they are, and how much processor time crmd uses for them.
    Monitors(monitors::Options),
    /// Many nodes or resources: how long it takes to form the cluster, show its status, make a change and fail over.
    Size(size::Options),
    /// Many remote nodes: how long it takes to form the cluster and to fail over, and how much memory one needs.
    Remotes(remotes::Options),
    /// Age the cluster with changes, failures and deleted resources while a node is away: does anything grow?
    Age(age::Options),
}

impl What {
    fn name(&self) -> &'static str {
        match self {
            Self::Writes(_) => "writes",
            Self::Shell(_) => "shell",
            Self::Rest(_) => "rest",
            Self::Crashes(_) => "crashes",
            Self::Busy(_) => "busy",
            Self::Loss(_) => "loss",
            Self::Takeovers(_) => "takeovers",
            Self::Monitors(_) => "monitors",
            Self::Size(_) => "size",
            Self::Remotes(_) => "remotes",
            Self::Age(_) => "age",
        }
    }

    fn measure(&self, cluster: &Cluster<'_>) -> Result<Figures, LabError> {
        match self {
            Self::Writes(options) => writes::measure(cluster, options),
            Self::Shell(options) => shell::measure(cluster, options),
            Self::Rest(options) => rest::measure(cluster, options),
            Self::Crashes(options) => crashes::measure(cluster, options),
            Self::Busy(options) => busy::measure(cluster, options),
            Self::Loss(options) => busy::measure_loss(cluster, options),
            Self::Takeovers(options) => takeovers::measure(cluster, options),
            Self::Monitors(options) => monitors::measure(cluster, options),
            Self::Size(options) => size::measure(cluster, options),
            Self::Remotes(options) => remotes::measure(cluster, options),
            Self::Age(options) => age::measure(cluster, options),
        }
    }
}

/// Results of a benchmark.
#[derive(Default, Serialize)]
struct Figures {
    /// The figures by name. The name includes the unit.
    figures: BTreeMap<String, f64>,
    /// Expectations that were not met.
    broken: Vec<String>,
}

impl Figures {
    fn set(&mut self, name: &str, value: f64) {
        self.figures.insert(name.into(), round(value));
    }

    fn expect(&mut self, holds: bool, otherwise: impl FnOnce() -> String) {
        if !holds {
            self.broken.push(otherwise());
        }
    }

    fn print(&self) {
        for (name, value) in &self.figures {
            println!("  {name:<28} {value}");
        }
        for broken in &self.broken {
            println!("  NOT AS EXPECTED: {broken}");
        }
    }
}

/// Returns the definition of the command line of `systole bench`.
pub fn definition() -> clap::Command {
    <Command as clap::CommandFactory>::command()
}

/// The `systole bench` program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    program::run("systole bench", args, |command: Command| {
        let name = format!("systole bench {}", command.what.name());
        program::exit_code(
            &name,
            bench(&command).map(|figures| figures.broken.is_empty()),
        )
    })
}

fn bench(command: &Command) -> Result<Figures, LabError> {
    let figures = match &command.lab {
        Some(dir) => {
            let lab = Lab::open(Layout::new(dir.clone()))?;
            command.what.measure(&Cluster::new(&lab))?
        }
        None => {
            let guard = Guard::new()?;
            let lab = own_lab(
                &guard,
                "bench",
                &Spec::new(command.nodes, 1)?.with_remotes(&[], command.remotes)?,
            )?;
            let made = Cluster::make(&lab, cluster::EXAMPLE, &mut |step| println!("  {step}"));
            let result = made.and_then(|cluster| command.what.measure(&cluster));
            guard.end();
            result?
        }
    };
    println!("Bench {}:", command.what.name());
    figures.print();
    if let Some(file) = &command.json {
        program::write_json(file, &figures)?;
    }
    Ok(figures)
}

/// Returns a property set with one option, as an element for `modify`.
fn option(set: &str, number: u64, value: &str) -> String {
    format!(
        r#"<cluster_property_set id="{set}"><nvpair id="{set}-{number}" name="{set}-{number}" value="{value}"/></cluster_property_set>"#
    )
}

/// Removes a property set.
fn remove(cluster: &Cluster<'_>, set: &str) -> Result<(), LabError> {
    let xml = format!(r#"<cluster_property_set id="{set}"/>"#);
    cluster.change("delete", "crm_config", &xml)
}
