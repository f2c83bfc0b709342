//! `systole drill`: injects a fault into a cluster in a lab. It prints its expectations first, and measures from outside, with
//! the audited agents and the power switches. The report contains every figure and every expectation that was not met.

mod daemon_crash;
mod disk;
mod everything;
mod link;
mod node_loss;
mod old_disk;
mod one_by_one;
mod planned_move;
pub(crate) mod report;
mod restart;
mod service;

use crate::{
    cluster::Cluster,
    error::{LabError, While, said},
    events::Event,
    interrupt::Guard,
    layout::{Isolation, Layout, Power, Spec},
    program,
    remote::Lab,
    stand_in::Rehearsal,
    timeline::{self, Paint},
    up::TiedLab,
    wait::wait_for,
};
use clap::{Parser, ValueEnum};
use diagnosis::drill::{Effect, Forecast, faults};
use everything::Everything;
use report::{Report, Run};
use std::{
    collections::BTreeMap,
    ffi::OsString,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// Time limit for the effect of a fault.
const EFFECT_LIMIT: Duration = Duration::from_secs(45);
/// Time limit for a fenced node to become a member again.
const REJOIN_LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(2);

/// The faults that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Drill {
    /// Everything on the node that runs a resource is killed; the kernel survives.
    NodeCrash,
    /// The node goes silent, as in a power failure: its connections are not closed. Its switch still reports "on".
    NodeSilent,
    /// The node loses power, and its switch reports "off" when asked.
    PowerLoss,
    /// The node is cut off from the others but keeps running. With two nodes, the one that runs less is fenced.
    #[value(name = faults::PARTITION.lab, alias = faults::PARTITION.live)]
    Partition,
    /// Nobody hears the node, but it hears the others.
    OneWayCut,
    /// Two halves are cut off from each other, and the fence devices of one do not answer. That one survives.
    DeviceDead,
    /// Every process of the node is suspended; its kernel keeps answering.
    Pause,
    /// The node crashes, and comes back with a disk from an earlier time.
    OldDisk,
    /// Nodes crash one after another and stay off, until one is left.
    OneByOne,
    /// Two of five nodes crash at once, the coordinator among them.
    DoubleCrash,
    /// One of two networks fails.
    #[value(name = faults::LINK_LOSS.lab, alias = faults::LINK_LOSS.live)]
    LinkLoss,
    /// All nodes lose power at once and are switched on again.
    FullRestart,
    /// All nodes are shut down in order, then switched on at the same moment.
    ColdStart,
    /// The coordinator's disk is full for a while.
    DiskFull,
    /// A resource is moved by an administrator.
    #[value(name = faults::PLANNED_MOVE.lab, alias = faults::PLANNED_MOVE.live)]
    PlannedMove,
    /// The service of a resource dies.
    #[value(name = faults::RESOURCE_CRASH.lab, alias = faults::RESOURCE_CRASH.live)]
    ResourceCrash,
    /// crmd is killed on the node that runs a resource.
    DaemonCrash,
}

impl Drill {
    /// Returns the name on the command line.
    pub(crate) fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns a short description of the fault, shown next to every figure.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::NodeCrash => "kernel survives",
            Self::NodeSilent => "power failure, not reported by the device",
            Self::PowerLoss => "power failure, reported by the device",
            Self::Partition => "the node is alive but cut off",
            Self::OneWayCut => "the node is alive but not heard",
            Self::DeviceDead => "cut in halves, and one cannot be fenced",
            Self::Pause => "the node is suspended",
            Self::OldDisk => "a crash, then a boot from an old backup",
            Self::OneByOne => "crashes down to the last node",
            Self::ColdStart => "all nodes shut down, then started at once",
            Self::DoubleCrash => "two nodes at once, kernels survive",
            Self::LinkLoss => "one of two networks",
            Self::FullRestart => "all nodes off and on",
            Self::DiskFull => "the coordinator's disk",
            Self::PlannedMove => "command to started",
            Self::ResourceCrash => "failed monitor to restarted",
            Self::DaemonCrash => "SIGKILL of crmd",
        }
    }

    /// Returns what must hold. Printed before the fault is injected.
    pub(crate) fn expectations(self) -> &'static [&'static str] {
        match self {
            Self::NodeCrash
            | Self::NodeSilent
            | Self::PowerLoss
            | Self::Partition
            | Self::OneWayCut
            | Self::DeviceDead
            | Self::Pause
            | Self::DoubleCrash => &node_loss::EXPECTATIONS,
            Self::OldDisk => &old_disk::EXPECTATIONS,
            Self::OneByOne => &one_by_one::EXPECTATIONS,
            Self::LinkLoss => &link::EXPECTATIONS,
            Self::FullRestart | Self::ColdStart => &restart::EXPECTATIONS,
            Self::DiskFull => &disk::EXPECTATIONS,
            Self::PlannedMove => &planned_move::EXPECTATIONS,
            Self::ResourceCrash => &service::EXPECTATIONS,
            Self::DaemonCrash => &daemon_crash::EXPECTATIONS,
        }
    }

    /// Returns the smallest lab for the drill: nodes and links.
    pub(crate) fn needs(self) -> (usize, usize) {
        match self {
            Self::DoubleCrash => (5, 1),
            Self::LinkLoss => (3, 2),
            Self::DiskFull => (3, 1),
            _ => (2, 1),
        }
    }

    /// Checks that a lab is suitable, and reports what it lacks.
    fn fits(self, spec: &Spec) -> Result<(), LabError> {
        if self == Self::DiskFull && spec.disk_mib.is_none() {
            return Err(LabError::Message(format!(
                "this drill needs nodes with their own disks: create a lab with 'systole lab up --disk-mib {}', \
                 or omit --lab to let the drill create one",
                disk::DISK_MIB
            )));
        }
        let (nodes, links) = self.needs();
        if spec.nodes.len() >= nodes && spec.links >= links {
            return Ok(());
        }
        Err(LabError::Message(format!(
            "this drill needs at least {nodes} nodes and {links} links, the lab has {} and {}: create a suitable one \
             with 'systole lab up --nodes {nodes} --links {links}', or omit --lab to let the drill create one",
            spec.nodes.len(),
            spec.links
        )))
    }

    /// Runs the drill once against an idle cluster. The resource, and with it the node, changes from run to run, so that the
    /// coordinator is also affected in some runs.
    /// `half`: the fault strikes half of the nodes.
    pub(crate) fn play(
        self,
        cluster: &Cluster<'_>,
        number: u32,
        half: bool,
    ) -> Result<Run, LabError> {
        self.choose_quorum(cluster, half)?;
        self.play_on(Baseline::look(cluster, number, half, None)?, number)
    }

    /// Gives the lab the quorum that survives this drill.
    fn choose_quorum(self, cluster: &Cluster<'_>, half: bool) -> Result<(), LabError> {
        match self == Self::OneByOne || half && !cluster.lab.spec().witness {
            true => cluster.let_last_man_stand(),
            false => Ok(()),
        }
    }

    fn play_on(self, mut before: Baseline<'_>, number: u32) -> Result<Run, LabError> {
        let played = match self {
            Self::NodeCrash
            | Self::NodeSilent
            | Self::PowerLoss
            | Self::Partition
            | Self::OneWayCut
            | Self::DeviceDead
            | Self::Pause
            | Self::DoubleCrash => node_loss::play(self, &mut before, number),
            Self::OldDisk => old_disk::play(&mut before, number),
            Self::OneByOne => one_by_one::play(&mut before),
            Self::LinkLoss => link::play(&mut before, number),
            Self::FullRestart | Self::ColdStart => restart::play(self, &mut before),
            Self::DiskFull => disk::play(&mut before),
            Self::PlannedMove => planned_move::play(&mut before),
            Self::ResourceCrash => service::play(&mut before),
            Self::DaemonCrash => daemon_crash::play(&mut before),
        };
        let mut run = played.inspect_err(|_| before.print_unfinished(number))?;
        before
            .everything
            .judge(before.cluster, &before.forecast, self, &mut run)?;
        Ok(run)
    }
}

/// The state before the fault, and access to what has happened since.
pub(crate) struct Baseline<'a> {
    /// The cluster.
    pub(crate) cluster: &'a Cluster<'a>,
    /// Where every resource was active.
    pub(crate) active: BTreeMap<String, String>,
    /// The resource that the drill observes.
    pub(crate) resource: String,
    /// The node that ran it.
    pub(crate) node: String,
    /// The nodes that the fault strikes: that one, or a half that contains it.
    pub(crate) struck: Vec<String>,
    /// All configured resources, audited or not.
    everything: Everything,
    /// What the run is judged by. Unless the drill changes it, nothing may be started, stopped or fenced.
    forecast: Forecast,
    seen_audit: usize,
    seen_lab: usize,
}

impl<'a> Baseline<'a> {
    /// `chosen`: the node to strike, whatever it runs.
    fn look(
        cluster: &'a Cluster<'a>,
        number: u32,
        half: bool,
        chosen: Option<&String>,
    ) -> Result<Self, LabError> {
        if half {
            cluster.wait_voters()?;
        }
        let active = cluster.settle()?;
        cluster.wait_listened()?;
        let everything = Everything::look(cluster)?;
        let single = active.iter().filter(|(name, _)| everything.has(name));
        let next = match chosen {
            Some(node) => Some(("everything".to_owned(), node.clone())),
            None => single
                .cycle()
                .nth(number as usize)
                .map(|(r, n)| (r.clone(), n.clone())),
        };
        let Some((resource, node)) = next else {
            return said(
                "no audited resource runs, other than in clones, so there is nothing to measure: lose each node with \
                 --each-node, or drill real agents from inside a node, with 'systole drill --live'",
            );
        };
        let nodes = &cluster.lab.spec().nodes;
        let others = nodes
            .iter()
            .filter(|n| **n != node)
            .cycle()
            .skip(number as usize);
        let more = if half { nodes.len() / 2 - 1 } else { 0 };
        let struck = [&node]
            .into_iter()
            .chain(others.take(more))
            .cloned()
            .collect();
        let (audit, lab) = (cluster.lab.audit_events()?, cluster.lab.events()?);
        Ok(Self {
            cluster,
            active,
            resource,
            node,
            struck,
            forecast: Forecast {
                before: everything.placement.clone(),
                during: everything.placement.clone(),
                ..Forecast::default()
            },
            everything,
            seen_audit: audit.len(),
            seen_lab: lab.len(),
        })
    }

    /// The lab.
    pub(crate) fn lab(&self) -> &'a Lab {
        self.cluster.lab
    }

    /// Returns whether everything is `active` that was before. The instances of clones go with their nodes.
    pub(crate) fn is_served(&self, active: &BTreeMap<String, String>) -> bool {
        let mut before = self.active.keys();
        before.all(|name| name.contains('@') || active.contains_key(name))
    }

    /// Returns the events of audited agents since the fault.
    pub(crate) fn audit(&self) -> Result<Vec<Event>, LabError> {
        Ok(self.lab().audit_events()?.split_off(self.seen_audit))
    }

    /// Returns the events of the lab since the fault.
    pub(crate) fn power(&self) -> Result<Vec<Event>, LabError> {
        Ok(self.lab().events()?.split_off(self.seen_lab))
    }

    /// Waits for an event of an audited agent.
    pub(crate) fn wait_audit(
        &self,
        what: &str,
        wanted: impl Fn(&Event) -> bool,
    ) -> Result<Event, LabError> {
        wait_for(what, EFFECT_LIMIT, POLL, || {
            Ok(self.audit()?.into_iter().find(|e| wanted(e)))
        })
    }

    /// Returns a run with the events so far.
    pub(crate) fn run(&self) -> Result<Run, LabError> {
        let mut events = self.audit()?;
        events.extend(self.power()?);
        events.sort_by(|a, b| a.at.boottime_ms.total_cmp(&b.at.boottime_ms));
        Ok(Run {
            resource: self.resource.clone(),
            node: self.node.clone(),
            events,
            ..Run::default()
        })
    }

    /// Prints what happened in a run that could not be completed: the lab may be gone before anybody can look.
    fn print_unfinished(&self, number: u32) {
        let Ok(mut run) = self.run() else {
            return;
        };
        run.began_ms = run.events.first().map_or(0.0, |e| e.at.boottime_ms);
        println!(
            "\nRun {number}, unfinished: {} on {}",
            run.resource, run.node
        );
        timeline::print(&run.events, run.began_ms, Paint::of_terminal());
    }

    /// Expects what the scheduler would make of a fault of the observed resource, but no fencing.
    fn predict(&mut self, effect: &Effect) -> Result<(), LabError> {
        self.forecast = self.everything.forecast(effect)?;
        self.forecast.touched.insert(self.resource.clone());
        self.forecast.fenced.clear();
        Ok(())
    }

    /// For a fault in several steps, which the scheduler cannot foresee: any resource may move, and these nodes are fenced.
    fn allow_any_move(&mut self, victims: &[String]) {
        self.forecast.touched = self.forecast.before.0.keys().cloned().collect();
        self.forecast.fenced = victims.iter().cloned().collect();
    }
}

#[derive(Parser)]
#[command(
    name = "systole drill",
    about = "Injects a fault into a lab and measures the outage",
    after_help = "To drill the running cluster instead: systole drill --live --help"
)]
struct Command {
    /// The fault to inject [default with --cib: node-crash --each-node].
    #[arg(value_name = "DRILL", required_unless_present = "cib")]
    fault: Option<Drill>,
    /// Rehearse this configuration, on its nodes if it names any. Dummies replace its agents and fence devices.
    #[arg(long, value_name = "FILE", conflicts_with = "lab")]
    cib: Option<PathBuf>,
    /// Lose each node in turn, and show what survives.
    #[arg(long, conflicts_with = "half")]
    each_node: bool,
    /// Number of runs, one after another.
    #[arg(long, default_value_t = 1)]
    runs: u32,
    /// Use this running lab [default: create one and remove it afterwards].
    #[arg(long)]
    lab: Option<PathBuf>,
    /// Number of nodes if the drill creates the lab [default: 3, or what the drill needs].
    #[arg(long)]
    nodes: Option<usize>,
    /// Number of networks if the drill creates the lab [default: 1, or what the drill needs].
    #[arg(long)]
    links: Option<usize>,
    /// Let the fault strike half of the nodes at once, as when one of two rooms is lost.
    #[arg(long)]
    half: bool,
    /// Add a witness if the drill creates the lab.
    #[arg(long)]
    witness: bool,
    /// How the nodes are fenced if the drill creates the lab.
    #[arg(long, value_enum, default_value = "lab")]
    power: Power,
    /// Write the report to this file as JSON.
    #[arg(long, value_parser = client::report_file::json("drill"))]
    json: Option<PathBuf>,
}

impl Command {
    fn drill(&self) -> Drill {
        self.fault.unwrap_or(Drill::NodeCrash)
    }

    fn is_for_each_node(&self) -> bool {
        self.each_node || self.fault.is_none() && !self.half
    }

    fn usual_nodes(&self) -> usize {
        match self.drill() {
            _ if self.half => 4,
            Drill::DeviceDead => 2,
            _ => 3,
        }
    }

    fn fits(&self, spec: &Spec) -> Result<(), LabError> {
        let loses_one = self.drill().expectations() == node_loss::EXPECTATIONS
            && !matches!(self.drill(), Drill::DoubleCrash | Drill::DeviceDead);
        if self.each_node && !loses_one {
            return said("--each-node is for the drills that lose one node, such as node-crash");
        }
        let has_halves = spec.nodes.len().is_multiple_of(2) && !spec.witness;
        let parts_them = self.half || spec.nodes.len() == 2;
        if self.half && !has_halves
            || self.drill() == Drill::DeviceDead && !(has_halves && parts_them)
        {
            return said(
                "this drill needs two halves: two nodes, or four or six with --half, and no witness",
            );
        }
        self.drill().fits(spec)
    }
}

/// Returns the definition of the command line of `systole drill`.
pub fn definition() -> clap::Command {
    <Command as clap::CommandFactory>::command()
}

/// The `systole drill` program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    program::run("systole drill", args, |command: Command| {
        let name = format!("systole drill {}", command.drill().name());
        program::exit_code(&name, drill(&command).map(|report| report.ok))
    })
}

fn drill(command: &Command) -> Result<Report, LabError> {
    let paint = Paint::of_terminal();
    match &command.lab {
        Some(dir) => {
            let lab = Lab::open(Layout::new(dir.clone()))?;
            command.fits(lab.spec())?;
            play_all(command, &Cluster::new(&lab), &[], paint)
        }
        None => {
            let rehearsal = Rehearsal::read(command.cib.as_deref())?;
            let guard = Guard::new()?;
            let (nodes, links) = command.drill().needs();
            let spec = Spec {
                disk_mib: (command.drill() == Drill::DiskFull).then_some(disk::DISK_MIB),
                power: command.power,
                ..rehearsal
                    .spec(
                        command.nodes.unwrap_or(nodes.max(command.usual_nodes())),
                        command.links.unwrap_or(links),
                    )?
                    .with_witness(command.witness)?
            }
            .with_remotes(&rehearsal.remotes, 0)?;
            command.fits(&spec)?;
            let configuration = spec.power.configure(&rehearsal.configuration, &spec)?;
            rehearsal.notes.iter().for_each(|note| println!("  {note}"));
            let lab = own_lab(&guard, "drill", &spec)?;
            let made = Cluster::make(&lab, &configuration, &mut |step| println!("  {step}"));
            let result = made.and_then(|cluster| {
                play_all(command, &cluster, &rehearsal.unfenceable(&spec), paint)
            });
            guard.end();
            result
        }
    }
}

/// Creates a lab in a new directory that ends with this process. Remains of an earlier lab cannot interfere.
pub(crate) fn own_lab(guard: &Guard, purpose: &str, spec: &Spec) -> Result<Lab, LabError> {
    own_lab_with(guard, purpose, spec, Isolation::Namespaces)
}

/// Like [`own_lab`], with nodes that are kept apart in this way.
pub(crate) fn own_lab_with(
    guard: &Guard,
    purpose: &str,
    spec: &Spec,
    isolation: Isolation,
) -> Result<Lab, LabError> {
    let mut name = Layout::default_dir().into_os_string();
    name.push(format!("-{purpose}-"));
    let beside = Path::new(&name);
    guard.boot(|| {
        let made = tempfile::Builder::new()
            .prefix(beside.file_name().unwrap_or_default())
            .tempdir_in(beside.parent().unwrap_or(Path::new("/tmp")))
            .during(|| format!("make a directory {}*", beside.display()))?;
        TiedLab::up_with(&Layout::new(made.keep()), spec, isolation)
    })
}

/// `unfenceable`: the nodes that only the lab can fence.
fn play_all(
    command: &Command,
    cluster: &Cluster<'_>,
    unfenceable: &[String],
    paint: Paint,
) -> Result<Report, LabError> {
    let drill = command.drill();
    drill.choose_quorum(cluster, command.half)?;
    println!("Drill {} ({}). Expected:", drill.name(), drill.label());
    for expectation in drill.expectations() {
        println!("  - {expectation}");
    }
    let mut report = Report::new(drill);
    let round: Vec<Option<&String>> = match command.is_for_each_node() {
        true => {
            let spec = cluster.lab.spec();
            spec.nodes.iter().chain(spec.remotes()).map(Some).collect()
        }
        false => vec![None],
    };
    let runs = round.len() * command.runs as usize;
    for (number, chosen) in (1..).zip(round.into_iter().cycle().take(runs)) {
        let before = Baseline::look(cluster, number, command.half, chosen)?;
        let placement = before.everything.placement.clone();
        let mut run = drill.play_on(before, number)?;
        unfenceable
            .iter()
            .for_each(|node| run.without_fencing_of(node, &placement));
        println!("\nRun {number} of {runs}: {} on {}", run.resource, run.node);
        timeline::print(&run.events, run.began_ms, paint);
        report.add(run);
    }
    report.conclude(&cluster.lab.audit()?);
    if command.is_for_each_node() {
        report.print_survivors(paint);
    }
    report.print(paint);
    if let Some(file) = &command.json {
        report.write(file)?;
    }
    Ok(report)
}

/// Does something to several nodes at the same time.
pub(crate) fn at_once(
    nodes: &[String],
    deed: impl Fn(&str) -> Result<(), LabError> + Sync,
) -> Result<(), LabError> {
    std::thread::scope(|scope| {
        let deed = &deed;
        let deeds: Vec<_> = nodes.iter().map(|n| scope.spawn(move || deed(n))).collect();
        deeds.into_iter().try_for_each(|d| {
            d.join().unwrap_or_else(|_| {
                Err(LabError::Message(
                    "a thread panicked while talking to the lab".into(),
                ))
            })
        })
    })
}
