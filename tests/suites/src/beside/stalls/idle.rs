//! `bench idle`: the memory and processor time of a node's daemons while nothing happens, for Systole and Debian's Pacemaker with
//! Corosync at the same time. Agents are not counted.

use super::{CONTENDERS, Cluster, NODES, program};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{self, ExitCode},
    thread::sleep,
    time::Duration,
};

const DURATION: Duration = Duration::from_secs(60);
/// How the name of a daemon begins.
const DAEMONS: [&str; 5] = ["supervise", "crmd", "stonithd", "pacemaker", "corosync"];

/// Prints the average over the nodes of each cluster.
pub(crate) fn idle() -> ExitCode {
    match program().map(|program| measure(&program)) {
        Some(Ok(())) => return ExitCode::SUCCESS,
        Some(Err(error)) => eprintln!("bench idle: {error}"),
        None => {}
    }
    ExitCode::FAILURE
}

fn measure(program: &Path) -> Result<(), String> {
    let mut clusters = Vec::new();
    for (name, contender) in CONTENDERS.into_iter().take(2) {
        let dir = env::temp_dir().join(format!("systole-idle-{}-{name}", process::id()));
        clusters.push((name, Cluster::up(contender, program, &dir)?, daemons(&dir)));
    }
    let before_ns = Vec::from_iter(clusters.iter().map(|(.., daemons)| cpu_ns(daemons)));
    sleep(DURATION);
    println!("| | processes | memory (PSS) | share of one processor |\n|---|---|---|---|");
    let nodes = NODES.len() as f64;
    for ((name, _, daemons), before_ns) in clusters.iter().zip(before_ns) {
        let percent = (cpu_ns(daemons) - before_ns) / DURATION.as_nanos() as f64 * 100.0 / nodes;
        let kib = daemons
            .iter()
            .filter_map(|d| number_after(&d.join("smaps_rollup"), "Pss:"));
        let (count, mib) = (
            daemons.len() as f64 / nodes,
            kib.sum::<f64>() / 1024.0 / nodes,
        );
        println!("| {name} | {count:.0} | {mib:.0} MiB | {percent:.2} % |");
    }
    Ok(())
}

/// Returns the folders in /proc of the daemons in a lab.
fn daemons(lab: &Path) -> Vec<PathBuf> {
    let is_daemon = |process: &PathBuf| {
        let read = |file| fs::read_to_string(process.join(file)).unwrap_or_default();
        let words = read("cmdline");
        let mut names = words
            .split('\0')
            .take(2)
            .filter_map(|w| w.rsplit('/').next());
        names.any(|name| DAEMONS.iter().any(|daemon| name.starts_with(daemon)))
            && read("mountinfo").contains(&*lab.to_string_lossy())
    };
    entries("/proc".into()).filter(is_daemon).collect()
}

fn cpu_ns(daemons: &[PathBuf]) -> f64 {
    let threads = daemons
        .iter()
        .flat_map(|daemon| entries(daemon.join("task")));
    threads
        .filter_map(|thread| number_after(&thread.join("schedstat"), ""))
        .sum()
}

fn entries(dir: PathBuf) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

fn number_after(file: &Path, label: &str) -> Option<f64> {
    let text = fs::read_to_string(file).ok()?;
    text.split_once(label)?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}
