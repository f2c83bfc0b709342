//! `storms`: the same overlapping faults on Debian's Pacemaker and on our cluster, judged from outside.
//!
//! A seed gives a [`plan`]. It is [`play`]ed on a new [`cluster`] of each kind at the same time, so that both meet the same
//! load. What the lab and the services have logged is then [`measure`]d. A seed fixes the faults and their times, but not the
//! races within a cluster.

mod cluster;
mod host;
mod measure;
mod plan;
mod play;
mod report;

use super::{PEER, both, side::Kind};
use crate::{programs, run, tally::Tally};
use clap::Args;
use cluster::Cluster;
use plan::Plan;
use report::{Comparison, Outcome};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

/// The programs that inject faults.
const TOOLS: [&str; 5] = ["nft", "nsenter", "pgrep", "fsfreeze", "mkfs.ext4"];
/// Time between the beginnings of the first storms. Forming a cluster takes much more processor time than playing on it.
const STAGGER: Duration = Duration::from_secs(5);

/// Which storms to play.
#[derive(Args)]
pub(crate) struct StormsArgs {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u32,
    /// Number of storms.
    #[arg(long, default_value_t = 50)]
    storms: u32,
    /// Number of storms that are played at once, each on both clusters.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..))]
    jobs: u32,
    /// Print the faults of each storm instead of playing it.
    #[arg(long)]
    list: bool,
    /// Keep the logs of bad storms in a new folder below this one [default: target/storms].
    #[arg(long)]
    logs: Option<PathBuf>,
    /// Keep the logs of all storms.
    #[arg(long)]
    all_logs: bool,
    /// The executable to test [default: a new release build].
    #[arg(long, env = "SYSTOLE_BIN")]
    program: Option<PathBuf>,
}

/// Plays the storms, prints each result as it comes, and then the totals.
pub(crate) fn storms(args: &StormsArgs, tally: &mut Tally) {
    let seeds = u64::from(args.seed)..u64::from(args.seed) + u64::from(args.storms);
    if args.list {
        return seeds.for_each(|seed| println!("{}", Plan::of(seed)));
    }
    let (program, logs) = match prepare(args) {
        Ok(paths) => paths,
        Err(e) => return tally.check(&format!("storms: {e}"), false),
    };
    let next = AtomicU64::new(seeds.start);
    let take = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed));
    let (finished, results) = mpsc::channel();
    let mut all = Vec::new();
    thread::scope(|scope| {
        for job in 0..args.jobs.min(args.storms) {
            let (finished, program, logs) = (finished.clone(), &program, &logs);
            scope.spawn(move || {
                thread::sleep(STAGGER * job);
                while let Some(plan) = take().map(Plan::of) {
                    let logs = logs.join(plan.seed.to_string());
                    let result = compare(&plan, program, &logs);
                    let _ = finished.send((plan, logs, result));
                }
            });
        }
        drop(finished);
        for (plan, logs, result) in results {
            tally.check(
                &plan.to_string(),
                result.as_ref().is_ok_and(|both| both.failure().is_none()),
            );
            match &result {
                Ok(comparison) => print!("{comparison}"),
                Err(e) => println!("       not played: {e}"),
            }
            if args.all_logs || result.as_ref().map_or(true, Comparison::is_bad) {
                println!("       logs: {}", logs.display());
            } else {
                let _ = fs::remove_dir_all(logs);
            }
            all.extend(result);
        }
    });
    report::print_totals(&all);
}

/// Checks the machine. Returns the executable, and a new folder for the logs.
fn prepare(args: &StormsArgs) -> Result<(PathBuf, PathBuf), String> {
    if !run::is_root() {
        return Err("needs root".into());
    }
    let missing: Vec<_> = PEER
        .into_iter()
        .chain(TOOLS)
        .filter(|name| !run::exists(name))
        .collect();
    if !missing.is_empty() {
        return Err(format!("not installed here: {}", missing.join(", ")));
    }
    let built = || programs::build("release").then(|| programs::executable("release"));
    let program = args
        .program
        .clone()
        .or_else(built)
        .ok_or("the release build failed")?;
    let program = fs::canonicalize(&program).map_err(|e| format!("{}: {e}", program.display()))?;
    let above = args
        .logs
        .clone()
        .unwrap_or_else(|| run::target().join("storms"));
    let logs = above.join(format!("run-{}", measure::now_ms()));
    fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;
    Ok((program, logs))
}

fn compare(plan: &Plan, program: &Path, logs: &Path) -> Result<Comparison, String> {
    let on = |kind, name: &str| {
        let dir = env::temp_dir().join(format!("storm-{}-{}-{name}", process::id(), plan.seed));
        let played = Cluster::up(kind, plan, program, &dir)
            .and_then(|cluster| play_and_save(&cluster, plan, &logs.join(name)));
        played.map_err(|e| format!("{name}: {e}"))
    };
    let (peer, ours) = both(|| on(Kind::Peer, "pacemaker"), || on(Kind::Ours, "systole"));
    Ok(Comparison {
        fencing: plan.fencing,
        peer: peer?,
        ours: ours?,
    })
}

/// Plays a storm on one cluster, and saves its logs whatever happens.
fn play_and_save(cluster: &Cluster, plan: &Plan, logs: &Path) -> Result<Outcome, String> {
    let outcome = cluster
        .configure(plan)
        .and_then(|()| play::play(cluster, plan));
    cluster
        .save_logs(plan, logs)
        .map_err(|e| format!("{}: {e}", logs.display()))?;
    outcome
}
