//! The simulated clusters that `test` plays. `soak` plays more, and proves that their checkers can fail.

use crate::{
    programs::executable,
    simulate::{LARGE_SIZES, SMALL_SIZES},
    testing::{Job, Lane, Selection, Tier, kept_file},
};
use std::{fs, process::Command, time::SystemTime};

/// The steps of the scripts that are enumerated. With the chores of the administrator there would be far more, so those are sampled.
const OUTAGES: &str =
    "shutdown,stop,crash,boot,cut,heal,standby,online,maintain,resume,change,revoke,confirm,lift";

/// Series that begin with seed 1, so that the verdict on a commit can be repeated.
const FIXED: [(&str, &str); 6] = [
    ("sim", "--runs 100"),
    ("sim", "--runs 16 --broken-agent"),
    ("sim", "--runs 16 --twist SlowOperations"),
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
const NEW: [(&str, &str); 5] = [
    ("sim", "--runs 200"),
    ("sim", "--runs 40 --broken-agent"),
    ("sim", "--runs 100 --twist Administrator"),
    ("sim", "--runs 100 --remotes"),
    ("sim-shell", "--runs 4"),
];

/// Returns the runs of the simulators in a selection's tier.
pub(crate) fn jobs(selection: &Selection) -> Vec<Job> {
    let mut jobs = Vec::from_iter(FIXED.map(|(program, words)| job(program, words, words)));
    // The quorum without `--majority` is not the default.
    let is_due = |size: &&str| size.ends_with("--majority") || selection.tier >= Tier::Full;
    for size in SMALL_SIZES.into_iter().filter(is_due) {
        let name = format!("--nodes {size} --enumerate 2");
        jobs.push(job("sim", &name, &format!("{name} --verbs {OUTAGES}")));
    }
    for size in SMALL_SIZES.iter().chain(&LARGE_SIZES) {
        let words = format!("--nodes {size} --sample 10 --runs 8");
        jobs.push(job("sim", &words, &words));
    }
    if selection.tier >= Tier::Full {
        jobs.extend(FURTHER.map(|(program, words)| job(program, words, words)));
        let seed = new_seed(selection);
        println!("The new seeds begin with {seed}.");
        jobs.extend(NEW.map(|(program, words)| {
            let name = format!("{words} with new seeds");
            job(program, &name, &format!("{words} --seed {seed}"))
        }));
    }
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
        is_test: false,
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
