//! `storms`: the same overlapping faults on Debian's Pacemaker and on our cluster, judged from outside.
//!
//! A seed gives a [`plan`]. It is [`play`]ed on a new [`cluster`] of each kind at the same time, so that both meet the same
//! load. What the lab and the services have logged is then [`measure`]d. A seed fixes the faults and their times, but not the
//! races within a cluster.
//!
//! A storm with [`data`] is played on our cluster alone, with a real database and a client. So is a storm on a whole [`site`].

mod administrator;
mod calm;
mod cluster;
mod data;
mod host;
mod measure;
mod plan;
mod play;
mod report;
mod site;
mod surroundings;

use super::{
    PEER, both,
    data::{postgresql, redis},
    now_ms,
    side::Kind,
};
use crate::{programs, run, tally::Tally};
use clap::{ArgGroup, Args, ValueEnum};
use cluster::Cluster;
use data::Verdict;
use plan::{Plan, Server};
use report::Comparison;
use std::{
    env, fmt, fs,
    ops::Range,
    path::{Path, PathBuf},
    process,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};
use xtask::programs::OPTIMISED;

/// The programs that inject faults.
const TOOLS: [&str; 6] = ["nft", "nsenter", "pgrep", "fsfreeze", "mkfs.ext4", "perl"];
/// Time between the beginnings of the first storms. Forming a cluster takes much more processor time than playing on it.
const STAGGER: Duration = Duration::from_secs(5);

/// Which storms to play.
#[derive(Args)]
#[command(group(ArgGroup::new("alone").args(["data", "site"])))]
pub(crate) struct StormsArgs {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u32,
    /// Number of storms.
    #[arg(long, default_value_t = 50)]
    storms: u32,
    /// Number of storms that are played at once.
    #[arg(long, default_value_t = 8, default_value_if("site", "true", "2"), value_parser = clap::value_parser!(u32).range(1..))]
    jobs: u32,
    /// Play on Systole alone, with this database and a client that checks every acknowledged write.
    #[arg(long, value_name = "SERVER")]
    data: Option<Server>,
    /// Play on Systole alone, with a whole site: five services with a client each, a remote node, a guest and an administrator.
    #[arg(long)]
    site: bool,
    /// Delete one acknowledged write before the check, so that every storm must fail. On a site, give every check a reason to fail.
    #[arg(long, requires = "alone")]
    prove: bool,
    /// Print the faults of each storm instead of playing it.
    #[arg(long)]
    list: bool,
    /// Keep the logs of bad storms in a new folder below this one [default: target/storms].
    #[arg(long)]
    logs: Option<PathBuf>,
    /// Keep the logs of all storms.
    #[arg(long)]
    all_logs: bool,
    /// The executable to test [default: a new optimised build].
    #[arg(long, env = "SYSTOLE_BIN")]
    program: Option<PathBuf>,
}

/// The result of one storm.
trait Judged: fmt::Display + Send {
    fn has_passed(&self) -> bool;

    /// Whether the logs are worth reading.
    fn is_bad(&self) -> bool {
        !self.has_passed()
    }
}

impl Judged for Comparison {
    fn has_passed(&self) -> bool {
        self.failure().is_none()
    }

    fn is_bad(&self) -> bool {
        Comparison::is_bad(self)
    }
}

impl Judged for Verdict {
    fn has_passed(&self) -> bool {
        self.failures().is_empty()
    }
}

impl Judged for site::Verdict {
    fn has_passed(&self) -> bool {
        self.failures.is_empty()
    }
}

impl StormsArgs {
    fn seeds(&self) -> Range<u64> {
        u64::from(self.seed)..u64::from(self.seed) + u64::from(self.storms)
    }

    fn plan(&self, seed: u64) -> Plan {
        match self.data {
            Some(server) => Plan::with_data(seed, server),
            None if self.site && self.prove => site::plan::draw(seed).without_faults(),
            None if self.site => site::plan::draw(seed),
            None => Plan::of(seed),
        }
    }

    /// Returns the command that plays one of the storms again.
    fn replay(&self, seed: u64, program: &Path) -> String {
        let server = self.data.and_then(|server| server.to_possible_value());
        let data = server.map(|server| format!(" --data {}", server.get_name()));
        format!(
            "cargo xtask storms{} --seed {seed} --storms 1 --all-logs --program {}",
            data.as_deref()
                .or(self.site.then_some(" --site"))
                .unwrap_or_default(),
            program.display()
        )
    }
}

/// Plays the storms, prints each result as it comes, and then the totals.
pub(crate) fn storms(args: &StormsArgs, tally: &mut Tally) {
    if args.list {
        return args
            .seeds()
            .for_each(|seed| println!("{}", args.plan(seed)));
    }
    let (program, logs) = match prepare(args) {
        Ok(paths) => paths,
        Err(e) => return tally.check(&format!("storms: {e}"), false),
    };
    if args.site {
        let play = |plan: &Plan, logs: &Path| {
            on_new_cluster(Kind::Ours, plan, &program, logs, |cluster| {
                site::play(cluster, plan, args.prove, logs)
            })
        };
        play_all(args, &program, &logs, tally, play);
    } else if args.data.is_some() {
        let play = |plan: &Plan, logs: &Path| with_data(plan, &program, logs, args.prove);
        data::print_totals(&play_all(args, &program, &logs, tally, play));
    } else {
        let play = |plan: &Plan, logs: &Path| compare(plan, &program, logs);
        report::print_totals(&play_all(args, &program, &logs, tally, play));
    }
}

/// Plays the storms side by side, and returns the results of those that could be played.
fn play_all<T: Judged>(
    args: &StormsArgs,
    program: &Path,
    logs: &Path,
    tally: &mut Tally,
    play: impl Fn(&Plan, &Path) -> Result<T, String> + Sync,
) -> Vec<T> {
    let seeds = args.seeds();
    let next = AtomicU64::new(seeds.start);
    let take = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed));
    let (finished, results) = mpsc::channel();
    let mut all = Vec::new();
    thread::scope(|scope| {
        for job in 0..args.jobs.min(args.storms) {
            let (finished, play) = (finished.clone(), &play);
            scope.spawn(move || {
                thread::sleep(STAGGER * job);
                while let Some(plan) = take().map(|seed| args.plan(seed)) {
                    let logs = logs.join(plan.seed.to_string());
                    let result = play(&plan, &logs);
                    let _ = finished.send((plan, logs, result));
                }
            });
        }
        drop(finished);
        for (plan, logs, result) in results {
            let has_passed = result.as_ref().is_ok_and(T::has_passed);
            tally.check(&plan.to_string(), has_passed);
            match &result {
                Ok(judged) => print!("{judged}"),
                Err(e) => println!("       not played: {e}"),
            }
            if args.all_logs || result.as_ref().map_or(true, T::is_bad) {
                println!("       logs: {}", logs.display());
            } else {
                let _ = fs::remove_dir_all(logs);
            }
            if !has_passed {
                println!("       replay: {}", args.replay(plan.seed, program));
            }
            all.extend(result);
        }
    });
    all
}

/// Fails if this machine lacks something that the storms need.
fn check_machine(args: &StormsArgs) -> Result<(), String> {
    if !run::is_root() {
        return Err("needs root".into());
    }
    let servers: &[&str] = match args.data {
        None if args.site => postgresql::programs().map(|_| &[redis::EXECUTABLE, "curl", "ip"])?,
        None => &PEER,
        Some(Server::Redis) => &[redis::EXECUTABLE],
        Some(Server::Postgresql) => postgresql::programs().map(|_| &[])?,
    };
    let missing: Vec<_> = servers
        .iter()
        .copied()
        .chain(TOOLS)
        .filter(|name| !run::exists(name))
        .collect();
    if !missing.is_empty() {
        return Err(format!("not installed here: {}", missing.join(", ")));
    }
    Ok(())
}

/// Returns the executable, and a new folder for the logs.
fn prepare(args: &StormsArgs) -> Result<(PathBuf, PathBuf), String> {
    check_machine(args)?;
    let built = || programs::build(OPTIMISED).then(|| programs::executable(OPTIMISED));
    let program = args
        .program
        .clone()
        .or_else(built)
        .ok_or("the optimised build failed")?;
    let program = fs::canonicalize(&program).map_err(|e| format!("{}: {e}", program.display()))?;
    let above = args
        .logs
        .clone()
        .unwrap_or_else(|| run::target().join("storms"));
    let logs = above.join(format!("run-{}", now_ms()));
    fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;
    Ok((program, logs))
}

fn compare(plan: &Plan, program: &Path, logs: &Path) -> Result<Comparison, String> {
    let on = |kind, name: &str| {
        let played = on_new_cluster(kind, plan, program, &logs.join(name), |cluster| {
            cluster.configure(plan)?;
            cluster.arm(plan)?;
            play::play(cluster, plan)
        });
        played.map_err(|e| format!("{name}: {e}"))
    };
    let (peer, ours) = both(|| on(Kind::Peer, "pacemaker"), || on(Kind::Ours, "systole"));
    Ok(Comparison {
        fencing: plan.fencing,
        peer: peer?,
        ours: ours?,
    })
}

fn with_data(plan: &Plan, program: &Path, logs: &Path, prove: bool) -> Result<Verdict, String> {
    on_new_cluster(Kind::Ours, plan, program, logs, |cluster| {
        data::play(cluster, plan, prove, logs)
    })
}

/// Boots a cluster for a storm, lets `play` use it, and saves its logs whatever happens.
fn on_new_cluster<T>(
    kind: Kind,
    plan: &Plan,
    program: &Path,
    logs: &Path,
    play: impl FnOnce(&Cluster) -> Result<T, String>,
) -> Result<T, String> {
    let dir = env::temp_dir().join(format!("storm-{}-{}-{kind:?}", process::id(), plan.seed));
    let cluster = Cluster::up(kind, plan, program, &dir)?;
    let outcome = play(&cluster);
    cluster
        .save_logs(plan, logs)
        .map_err(|e| format!("{}: {e}", logs.display()))?;
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow: needs the machine to itself, root, a lab and the databases"]
    fn a_site_comes_through_a_storm() {
        let Some(program) = ::tests::executable("a storm on a site") else {
            return;
        };
        let args = StormsArgs {
            seed: 1,
            storms: 1,
            jobs: 1,
            data: None,
            site: true,
            prove: false,
            list: false,
            logs: None,
            all_logs: false,
            program: Some(program),
        };
        if let Err(why) = check_machine(&args) {
            return println!("skipped: a storm on a site: {why}");
        }
        let mut tally = Tally::default();
        storms(&args, &mut tally);
        assert_eq!(tally.failed(), 0);
    }
}
