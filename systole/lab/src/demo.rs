//! `systole demo`: shows how a cluster loses a node and keeps its service.

use crate::{
    cluster::{self, Cluster},
    drill::{self, Drill, report::Report},
    error::LabError,
    interrupt::{Guard, print_logs_unless_interrupted},
    layout::{Isolation, Layout, Spec},
    program,
    remote::Lab,
    timeline::{self, Paint},
};
use cib::Element;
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
    println!("Every node runs the real daemons. Everything ends with this program.\n");
    let guard = Guard::new()?;
    let began = Instant::now();
    let mut progress = |step: &str| {
        println!(
            "  {}  {step}",
            paint.dim(&format!("{:>6.2} s", began.elapsed().as_secs_f64()))
        )
    };
    progress(&format!("booting {} nodes", command.nodes));
    let lab = boot(&guard, &Spec::new(command.nodes, 1)?)?;
    let result = configuration(lab.layout())
        .and_then(|configuration| Cluster::make(&lab, &configuration, &mut progress))
        .and_then(|c| {
            watch(command, &lab, &c, paint).inspect_err(|_| print_logs_unless_interrupted(&lab))
        });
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

/// Boots a lab with namespaces. If that fails, boots one on loopback, and says what that leaves out.
fn boot(guard: &Guard, spec: &Spec) -> Result<Lab, LabError> {
    let refusal = match drill::own_lab(guard, "demo", spec) {
        Ok(lab) => {
            println!("            each has its own network, processes and disk");
            return Ok(lab);
        }
        Err(refusal) => refusal,
    };
    let lab = drill::own_lab_with(guard, "demo", spec, Isolation::Loopback)?;
    println!(
        "\nThe nodes run on loopback, because a lab with namespaces does not start here:\n  {refusal}\n\
         Left out: the nodes have no network, host name or mounts of their own, only an address and a directory.\n\
         Fencing kills a node's processes, but cuts no link. 'systole lab' and 'systole drill' do not work here.\n"
    );
    Ok(lab)
}

/// Returns the example, with the paths that the nodes of this lab see.
fn configuration(layout: &Layout) -> Result<String, LabError> {
    let mut document = Element::parse(cluster::EXAMPLE)
        .map_err(|e| LabError::Message(format!("configuration: {e}")))?;
    if layout.is_on_loopback() {
        let resources = document
            .child_or_insert("configuration")
            .child_or_insert("resources");
        for resource in resources.children_mut() {
            let (name, path) = match resource.attr("class") {
                Some("stonith") => ("socket", layout.fence()),
                _ => ("dir", layout.audit()),
            };
            let id = format!("{}-{name}", resource.id().unwrap_or_default());
            let pair = Element::new("nvpair")
                .with_attr("id", &id)
                .with_attr("name", name);
            let pair = pair.with_attr("value", path.display().to_string());
            let set = Element::new("instance_attributes").with_attr("id", format!("{id}-set"));
            *resource.child_or_insert("instance_attributes") = set.with_child(pair);
        }
    }
    Ok(document.to_xml())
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
