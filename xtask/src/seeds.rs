//! The simulated clusters that `test` plays. `soak` plays more, and proves that their checkers can fail.

use crate::{
    programs::executable,
    simulate::{LARGE_SIZES, SMALL_SIZES},
    testing::{Job, Kind, Lane, Selection, Tier, kept_file},
};
use std::{fs, process::Command, time::SystemTime};

/// The steps of the scripts that are enumerated. With the chores of the administrator there would be far more, so those are sampled.
const OUTAGES: &str =
    "shutdown,stop,crash,boot,cut,heal,standby,online,maintain,resume,change,revoke,confirm,lift";

/// Series with fixed seeds, so that the verdict on a commit can be repeated.
const FIXED: [(&str, &str); 12] = [
    ("sim", "--runs 100"),
    ("sim", "--runs 16 --broken-agent"),
    ("sim", "--runs 16 --twist SlowOperations"),
    ("sim", "--seed 2097010108 --twist SlowOperations"),
    ("sim", "--seed 2099020271 --twist SlowOperations"),
    ("sim", "--runs 24 --twist Locks"),
    ("sim", "--seed 2099030241 --twist Locks"),
    ("sim", "--runs 16 --twist FailingStops"),
    ("sim", "--runs 16 --twist Takeovers"),
    ("sim-shell", "--runs 2"),
    ("sim-shell", "--runs 1 --twice"),
    ("sim-shell", "--runs 1 --damage"),
];

/// Series by which `--full` continues those.
const FURTHER: [(&str, &str); 3] = [
    ("sim", "--runs 100 --seed 101"),
    ("sim-shell", "--runs 2 --seed 3"),
    ("sim-shell", "--runs 1 --seed 2 --twice"),
];

/// Series of `--full`, which begin with a new seed each time.
const NEW: [(&str, &str); 7] = [
    ("sim", "--runs 100 --twist Locks"),
    ("sim", "--runs 200"),
    ("sim", "--runs 40 --broken-agent"),
    ("sim", "--runs 100 --twist Administrator"),
    ("sim", "--runs 100 --twist Takeovers"),
    ("sim", "--runs 100 --remotes"),
    ("sim-shell", "--runs 4"),
];

/// Returns the runs of the simulators, each with its tier.
pub(crate) fn jobs(selection: &Selection) -> Vec<(Tier, Job)> {
    let plain = |tier| move |(program, words)| (tier, job(program, words, words));
    let mut jobs = Vec::from(FIXED.map(plain(Tier::Test)));
    for size in SMALL_SIZES {
        // The quorum without `--majority` is not the default.
        let tier = match size.ends_with("--majority") {
            true => Tier::Test,
            false => Tier::Full,
        };
        let name = format!("--nodes {size} --enumerate 2");
        jobs.push((
            tier,
            job("sim", &name, &format!("{name} --verbs {OUTAGES}")),
        ));
    }
    for size in SMALL_SIZES.iter().chain(&LARGE_SIZES) {
        let words = format!("--nodes {size} --sample 10 --runs 8");
        jobs.push((Tier::Test, job("sim", &words, &words)));
    }
    jobs.extend(FURTHER.map(plain(Tier::Full)));
    let name = |words| format!("{words} with new seeds");
    let mut new = NEW.map(|(program, words)| job(program, &name(words), words));
    // The last seed is kept for `--failed` until a run needs another.
    if selection.tier >= Tier::Full && new.iter().any(|job| selection.has(&job.name)) {
        let seed = new_seed(selection).to_string();
        println!("The new seeds begin with {seed}.");
        for job in &mut new {
            job.command.args(["--seed", &seed]);
        }
    }
    jobs.extend(new.map(|job| (Tier::Full, job)));
    jobs
}

fn job(program: &str, name: &str, words: &str) -> Job {
    let mut command = Command::new(executable("dev").with_file_name(program));
    command.args(words.split(' '));
    Job {
        name: format!("{program}::{name}"),
        command,
        // A run of the shells has a limit in real time.
        lane: match program {
            "sim-shell" => Lane::Timed,
            _ => Lane::Idle,
        },
        kind: Kind::Check,
    }
}

/// Returns a seed that no run has begun with. A run that repeats failures gets that of the last run.
fn new_seed(selection: &Selection) -> u64 {
    let file = kept_file("seed.txt");
    let last = fs::read_to_string(&file)
        .ok()
        .and_then(|it| it.parse().ok());
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let seed = last
        .filter(|_| selection.repeats_failures())
        .unwrap_or(now.as_secs() * 1000);
    // Without the file, a failure can still be replayed by the command that the simulator prints.
    let _ = fs::write(file, seed.to_string());
    seed
}
