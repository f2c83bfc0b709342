//! Measures what a node's daemons use while idle: first with no resources to manage (in maintenance mode), then with the
//! example's resources, each monitored every second.

use super::{Figures, remove};
use crate::{cluster::Cluster, error::LabError, layout::Layout};
use clap::Args;
use host::proc::{self, Entry};
use std::{
    collections::BTreeMap,
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

#[derive(Args)]
pub(super) struct Options {
    /// Duration of each measurement in seconds.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

/// Pause after the last change, until everything has settled.
const CALM: Duration = Duration::from_secs(5);
/// The daemons of a node, by the names they are started with.
const DAEMONS: [&str; 3] = ["supervise", "crmd", "stonithd"];

/// A snapshot of a daemon's process.
pub(super) struct Process {
    pub(super) node: String,
    /// Name of the daemon.
    pub(super) daemon: &'static str,
    /// Processor time so far, in nanoseconds.
    pub(super) cpu_ns: u64,
    /// Its proportional share of memory (PSS), in KiB.
    pub(super) pss_kib: u64,
}

const SET: &str = "bench-rest";
const LIMIT: Duration = Duration::from_secs(20);

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    cluster.settle()?;
    let mut figures = Figures::default();
    let pause = format!(
        r#"<cluster_property_set id="{SET}"><nvpair id="{SET}-1" name="maintenance-mode" value="true"/></cluster_property_set>"#
    );
    cluster.coordinator()?.modify("crm_config", &pause, LIMIT)?;
    look_for_a_while(cluster, options, "", &mut figures)?;
    remove(cluster, SET)?;
    look_for_a_while(cluster, options, "monitoring_", &mut figures)?;
    Ok(figures)
}

/// Measures the daemons for a while and records figures with this prefix.
fn look_for_a_while(
    cluster: &Cluster<'_>,
    options: &Options,
    prefix: &str,
    figures: &mut Figures,
) -> Result<(), LabError> {
    cluster.settle()?;
    sleep(CALM);
    let nodes = &cluster.lab.spec().nodes;
    let (began, before) = (Instant::now(), processes(cluster.lab.layout(), nodes));
    sleep(Duration::from_secs(options.seconds));
    let after = processes(cluster.lab.layout(), nodes);
    let elapsed_ns = began.elapsed().as_nanos() as f64;
    let (mut most_cpu, mut most_pss) = (0.0_f64, 0.0_f64);
    for node in nodes {
        let of_node = || after.iter().filter(|(_, p)| p.node == *node);
        let used = of_node().map(|(pid, p)| {
            let then = before.get(pid).map_or(p.cpu_ns, |b| b.cpu_ns);
            p.cpu_ns - then.min(p.cpu_ns)
        });
        let cpu = used.sum::<u64>() as f64 / elapsed_ns * 100.0;
        let pss = of_node().map(|(_, p)| p.pss_kib).sum::<u64>() as f64 / 1024.0;
        figures.set(&format!("{prefix}{node}_cpu_percent"), cpu);
        figures.set(&format!("{prefix}{node}_pss_mib"), pss);
        most_cpu = most_cpu.max(cpu);
        most_pss = most_pss.max(pss);
        figures.expect(of_node().count() >= DAEMONS.len(), || {
            format!("{node} is not running all its daemons, or you are not allowed to inspect them")
        });
    }
    figures.set(&format!("{prefix}most_cpu_percent"), most_cpu);
    figures.set(&format!("{prefix}most_pss_mib"), most_pss);
    Ok(())
}

/// Returns our daemons in the lab's nodes, by their process ids.
pub(super) fn processes(layout: &Layout, nodes: &[String]) -> BTreeMap<i32, Process> {
    proc::all()
        .filter_map(|it| Some((it.pid(), look(&it, layout, nodes)?)))
        .collect()
}

fn look(process: &Entry, layout: &Layout, nodes: &[String]) -> Option<Process> {
    let words = process.arguments();
    let mut names = words
        .iter()
        .take(2)
        .filter_map(|it| Path::new(it).file_name());
    let daemon = names.find_map(|name| DAEMONS.into_iter().find(|it| name == *it))?;
    if !process
        .text("mountinfo")?
        .contains(&*layout.dir().to_string_lossy())
    {
        return None;
    }
    let node = process.variable("SYSTOLE_LAB_NODE")?;
    let node = nodes.iter().find(|it| node == it.as_str())?.clone();
    let used = process.threads().filter_map(|thread| {
        let text = thread.text("schedstat")?;
        text.split_whitespace().next()?.parse::<u64>().ok()
    });
    let cpu_ns = used.sum();
    let memory = process.text("smaps_rollup")?;
    let mut lines = memory.lines();
    let pss = lines.find_map(|l| l.strip_prefix("Pss:"))?;
    let pss_kib = pss.split_whitespace().next()?.parse().ok()?;
    Some(Process {
        node,
        daemon,
        cpu_ns,
        pss_kib,
    })
}
