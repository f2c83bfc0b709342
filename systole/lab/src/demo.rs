//! `systole demo`: shows how a cluster loses a node and keeps its service.

use crate::{
    cluster::{self, Cluster},
    drill::{self, Drill, report::Report},
    error::LabError,
    interrupt::Guard,
    layout::Spec,
    program,
    remote::Lab,
    timeline::{self, Paint},
};
use clap::Parser;
use std::{ffi::OsString, path::PathBuf, process::ExitCode, time::Instant};

#[derive(Parser)]
#[command(
    name = "systole demo",
    about = "Shows a real cluster that loses a node, fences it and recovers the service"
)]
struct Command {
    /// Write the figures to this file as JSON.
    #[arg(long, value_parser = client::report_file::json("drill"))]
    json: Option<PathBuf>,
    /// Number of nodes.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
}

/// Returns the definition of the command line of `systole demo`.
pub fn definition() -> clap::Command {
    <Command as clap::CommandFactory>::command()
}

/// The `systole demo` program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    program::run("systole demo", args, |command: Command| {
        program::exit_code("systole demo", demo(&command).map(|report| report.ok))
    })
}

fn demo(command: &Command) -> Result<Report, LabError> {
    let paint = Paint::of_terminal();
    println!(
        "{}",
        paint.bold("A cluster that loses a node and keeps its service")
    );
    println!(
        "Every node is real: its own network, processes and disk. Everything ends with this program.\n"
    );
    let guard = Guard::new()?;
    let began = Instant::now();
    let mut progress = |step: &str| {
        println!(
            "  {}  {step}",
            paint.dim(&format!("{:>6.2} s", began.elapsed().as_secs_f64()))
        )
    };
    progress(&format!("booting {} nodes", command.nodes));
    let lab = drill::own_lab(&guard, "demo", &Spec::new(command.nodes, 1)?)?;
    let result = Cluster::make(&lab, cluster::EXAMPLE, &mut progress)
        .and_then(|c| watch(command, &lab, &c, paint).inspect_err(|_| lab.print_logs()));
    guard.end();
    let left = lab.layout().dir();
    if left.exists() {
        return Err(LabError::Message(format!(
            "{} was not removed",
            left.display()
        )));
    }
    if result.is_ok() {
        println!(
            "\nThe lab is gone: no process, namespace, mount, socket or directory of it is left."
        );
    }
    result
}

fn watch(
    command: &Command,
    lab: &Lab,
    cluster: &Cluster<'_>,
    paint: Paint,
) -> Result<Report, LabError> {
    println!("\n{}", paint.bold("Where everything runs"));
    for (resource, node) in cluster.settle()? {
        println!("  {resource:<10} on {}", paint.good(&node));
    }
    let drill = Drill::NodeCrash;
    println!(
        "\n{}",
        paint.bold("Now everything on one node is killed. Expected:")
    );
    for expectation in drill.expectations() {
        println!("  - {expectation}");
    }
    let run = drill.play(cluster, 0, false)?;
    println!("\n{}", paint.bold("What happened"));
    timeline::print(&run.events, run.began_ms, paint);
    println!(
        "\nThese times are for killed processes, whose kernel closes their connections. A node that only falls\n\
         silent may have stalled, and is first given the cluster's stall tolerance: systole drill node-silent"
    );
    let mut report = Report::new(drill);
    report.add(run);
    report.conclude(&lab.audit()?);
    report.print(paint);
    if let Some(file) = &command.json {
        report.write(file)?;
    }
    Ok(report)
}
