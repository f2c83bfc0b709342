//! Runs ordinary days of an administrator in a lab, without any faults.
//!
//! A day consists of a new configuration followed by random steps, all determined by a seed: parameters are changed, resources
//! are added, deleted, moved and grouped, nodes are stopped and started, and so on, with the usual programs. After each step the
//! state of the nodes is checked. These checks must never rely on what the cluster reports.

mod checks;
mod day;
mod expectations;
mod kinds;
mod lab;
mod look;
mod model;
mod news;
mod play;
mod prove;
mod steps;

use crate::{differential::generator::dice, programs::executable, run, tally::Tally};
use clap::Args;
use day::{Day, LabPool};
use kinds::{KINDS, Kind};
use std::{path::PathBuf, time::Instant};

/// Number of days in `cargo xtask test`.
const FEW: u64 = 2;
/// With fewer kinds of resources a day is not meaningful.
const KINDS_AT_LEAST: usize = 8;

/// Highest number of problems that are shown.
const SHOWN: usize = 12;

/// Which days to run.
#[derive(Args)]
pub(crate) struct DaysArgs {
    /// Number of days.
    #[arg(long, default_value_t = 1)]
    pub(crate) days: u64,
    /// Seed of the first day. Without `--days` only this day runs, which repeats a failure.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Number of steps per day.
    #[arg(long, default_value_t = 25)]
    pub(crate) steps: usize,
    /// Run only these steps of the day, by number.
    #[arg(long, value_delimiter = ',')]
    pub(crate) only: Vec<usize>,
    /// Omit steps of these kinds, even as part of others (Change, Delete). Useful while a bug that they trigger is being fixed.
    #[arg(long, value_delimiter = ',')]
    pub(crate) without: Vec<String>,
    /// If there is a problem, find the fewest steps that reproduce it.
    #[arg(long)]
    pub(crate) reduce: bool,
    /// Instead of running days, violate every condition by hand and expect that this is detected.
    #[arg(long)]
    pub(crate) prove: bool,
    /// If there is a problem, leave the lab running.
    #[arg(long)]
    pub(crate) keep: bool,
    /// The program `systole` [default: that of the release build].
    #[arg(long)]
    pub(crate) program: Option<PathBuf>,
}

impl Default for DaysArgs {
    fn default() -> Self {
        Self {
            days: FEW,
            seed: 1,
            steps: 25,
            only: Vec::new(),
            without: Vec::new(),
            reduce: false,
            prove: false,
            keep: false,
            program: None,
        }
    }
}

/// Runs the few days that are part of `cargo xtask test`.
pub(crate) fn few(tally: &mut Tally) {
    days(&DaysArgs::default(), tally);
}

/// Runs days one after another.
pub(crate) fn days(args: &DaysArgs, tally: &mut Tally) {
    let kinds: Vec<Kind> = KINDS.into_iter().filter(|k| k.is_here()).collect();
    if !run::is_root() || kinds.len() < KINDS_AT_LEAST {
        let names: Vec<&str> = kinds.iter().map(|k| k.name()).collect();
        return tally.skip(&format!(
            "days: they need root and {KINDS_AT_LEAST} kinds of resources; here are {}",
            names.join(", ")
        ));
    }
    let program = args.program.clone();
    let mut pool = LabPool {
        program: program.unwrap_or_else(|| executable("release")),
        dir: std::env::temp_dir().join(format!("systole-days-{}", std::process::id())),
        session: None,
    };
    if args.prove {
        return prove::prove(&mut pool, &kinds, tally);
    }
    for seed in args.seed..args.seed + args.days {
        let day = Day::draw(seed, args.steps, &kinds);
        if one(args, &day, &mut pool, tally) && args.keep {
            return;
        }
    }
}

/// Runs a day. Returns whether there was a problem.
fn one(args: &DaysArgs, day: &Day, pool: &mut LabPool, tally: &mut Tally) -> bool {
    let began = Instant::now();
    let mut numbers: Vec<usize> = match args.only.is_empty() {
        true => (0..day.steps.len()).collect(),
        false => args.only.clone(),
    };
    // Without the first step, the lab's own resources would still be configured.
    numbers.retain(|n| *n == 0 || day.steps.get(*n).is_some_and(|s| !s.has(&args.without)));
    println!("day {}:", day.seed);
    let found = day.play(pool, &numbers, true);
    let took = began.elapsed().as_secs_f64();
    let name = format!("day {}: {} steps in {took:.0} s", day.seed, numbers.len());
    let Some(found) = found else {
        tally.check(&name, true);
        return false;
    };
    for (promise, what) in found.wrong.iter().take(SHOWN) {
        println!("  WRONG ({promise}): {what}");
    }
    let again = format!(
        "cargo xtask days --seed {} --steps {}",
        day.seed, args.steps
    );
    println!("  repeat: {again}");
    if let Some(session) = &mut pool.session {
        session.tell();
        if args.keep {
            session.lab.keep();
            println!(
                "kept: systole lab exec --dir {} alpha …",
                pool.dir.display()
            );
        }
    }
    tally.check(&format!("{name}, wrong after step {}", found.number), false);
    // The lab may be in an unknown state.
    pool.session = None;
    if args.reduce && !args.keep {
        let fewest = day.reduce(pool, &numbers, &found);
        let fewest: Vec<String> = fewest.iter().map(usize::to_string).collect();
        println!("  fewest steps: {again} --only {}", fewest.join(","));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Model;
    use std::collections::BTreeSet;

    #[test]
    fn a_seed_is_a_day() {
        let day = |seed| Day::draw(seed, 25, &KINDS).steps;
        assert_eq!(day(7), day(7));
        assert_ne!(day(7), day(8));
        assert_eq!(day(7).len(), 26);
    }

    #[test]
    fn days_have_at_least_eight_kinds_and_every_step() {
        let mut names = BTreeSet::new();
        for seed in 0..200 {
            let day = Day::draw(seed, 25, &KINDS);
            let mut model = Model::default();
            for (number, step) in day.steps.iter().enumerate() {
                let plan = step
                    .plan(&model)
                    .unwrap_or_else(|| panic!("seed {seed}: {step}"));
                model = plan.after;
                let kinds: BTreeSet<_> = model.resources().map(|(_, r)| r.kind).collect();
                assert!(
                    number > 0 || kinds.len() >= KINDS_AT_LEAST,
                    "seed {seed}: {kinds:?}"
                );
                let word = step.to_string();
                names.insert(
                    word.split([' ', '(', '{'])
                        .next()
                        .unwrap_or_default()
                        .to_owned(),
                );
            }
        }
        // All kinds except those that are only used as part of others.
        assert_eq!(names.len(), 32, "{names:?}");
    }
}
