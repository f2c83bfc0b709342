//! `sim`: runs many universes, or a single one with its trace.

#![allow(
    clippy::disallowed_types,
    reason = "the duration of the runs is shown to people; no universe uses a real clock"
)]

mod scripted;

use cib::Element;
use crmd_core::broken::{Breakage, Omission};
use scheduler::Memory;
use sim::{
    Course, Keep, Manner, Outcome, Statistics, Twist, Wish, checkers,
    scripts::{Search, Size},
};
use std::{
    fmt::Debug,
    io::{IsTerminal, Write},
    process::ExitCode,
    sync::{
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Instant,
};

// With the C library's allocator, a fifth of a run is spent there.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One seed in this many makes every decision twice. It is a prime, so that all kinds of universe get their turn.
const VERIFIES_MEMORY_EVERY: u64 = 17;

const USAGE: &str = "\
sim: clusters of crmd's core under seeded faults

  --seed N                 first seed; without --runs, run only this one (default 1)
  --runs N                 number of seeds
  --nodes N                number of nodes, 2 to 9 (default: from the seed, mostly three)
  --course NAME            what happens: Storm, Days, Lasting or Unfenced (default: from the seed)
  --twist NAME             what is special about it: see Twist in tests/sim/src/character.rs (default: from the seed)
  --last-man-standing BOOL the value of that option (default: from the seed; true for scripts)
  --remotes                add one to three remote nodes and up to two guests to one to five members
  --broken-agent           instead of faults, an agent always fails one action on one node
  --hours N                simulated hours of each run (default: a minute or two)
  --jobs N                 number of threads (default: one per core)
  --trace                  print everything that happens (one seed)
  --tail N                 number of trace lines shown with a failure (default 40)
  --keep-going             run all seeds even if some fail
  --break NAME             disable a rule of the core (names: crmd/core/src/broken.rs)
  --mutations              disable every rule in turn; succeeds only if each is detected within --runs

  --script TEXT            play a script, or the one in this file (language: tests/sim/src/scripts/steps.rs)
  --shorten                with --script: first drop the steps that it does not need to fail
  --enumerate DEPTH        play every script of up to so many steps, for --nodes (default 3)
  --sample DEPTH           play a random script of so many steps for each seed
  --seconds N              with --enumerate or --sample: end after this time
  --omit NAME              leave a rule out (names: Omission in crmd/core/src/broken.rs)
  --witness                with --enumerate or --sample: add a witness
  --majority               the same as --last-man-standing false
  --verbs WORD,WORD        with --enumerate or --sample: use only the steps that begin so";

/// Command-line options.
struct Options {
    seed: u64,
    runs: u64,
    wish: Wish,
    has_broken_agent: bool,
    jobs: usize,
    trace: bool,
    tail: usize,
    keep_going: bool,
    broken: Option<Breakage>,
    mutations: bool,
    script: Option<String>,
    /// The depth of a search for scripts, and whether it only samples them.
    search: Option<(usize, bool)>,
    shortens: bool,
    witness: bool,
    limit_s: Option<u64>,
    omitted: Option<Omission>,
    verbs: Vec<String>,
}

impl Options {
    fn run(&self, seed: u64, keep: Keep) -> Outcome {
        sim::omit(self.omitted);
        let manner = Manner {
            wish: self.wish,
            keep,
            broken: self.broken,
        };
        // Uses the memory of the previous decision, as a daemon does. That must never change a decision. This is verified only
        // now and then, because it takes as long as the decision itself.
        let schedule = |cib: &Element, now_s, memory: &mut Memory| {
            let (decision, causes) = scheduler::schedule_with_causes(cib, now_s, memory);
            assert!(
                !seed.is_multiple_of(VERIFIES_MEMORY_EVERY)
                    || decision == scheduler::schedule(cib, now_s),
                "a decision with a memory differs from the one without"
            );
            (decision, causes)
        };
        match self.has_broken_agent {
            true => sim::run_with_broken_agent(seed, &schedule, &manner),
            false => sim::run(seed, &schedule, &manner),
        }
    }
}

fn main() -> ExitCode {
    let options = match parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(text) => {
            eprintln!("{text}\n\n{USAGE}");
            return ExitCode::from(64);
        }
    };
    // A panic in a core is reported by the harness with its seed.
    std::panic::set_hook(Box::new(|_| {}));
    sim::omit(options.omitted);
    if let Some(text) = &options.script {
        let keep = if options.trace {
            Keep::Print
        } else {
            Keep::Tail(options.tail)
        };
        return scripted::one(text, keep, options.shortens);
    }
    if let Some((depth, samples)) = options.search {
        let (nodes, witness) = (options.wish.nodes.unwrap_or(3), options.witness);
        let search = Search {
            size: Size {
                nodes,
                witness,
                plain_majority: options.wish.last_man_standing == Some(false),
            },
            depth,
            verbs: options.verbs,
            jobs: options.jobs,
        };
        let seeds = options.seed..options.seed.saturating_add(options.runs);
        return scripted::many(&search, samples.then(|| seeds.collect()), options.limit_s);
    }
    if options.trace {
        return one(&options);
    }
    if options.mutations {
        return mutations(options);
    }
    many(&options)
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        seed: 1,
        runs: 1,
        wish: Wish::default(),
        has_broken_agent: false,
        jobs: thread::available_parallelism().map_or(1, usize::from),
        trace: false,
        tail: 40,
        keep_going: false,
        broken: None,
        mutations: false,
        script: None,
        search: None,
        shortens: false,
        witness: false,
        limit_s: None,
        omitted: None,
        verbs: Vec::new(),
    };
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument}: missing value"));
        match argument.as_str() {
            "--seed" => options.seed = number(&argument, &value()?)?,
            "--runs" => options.runs = number(&argument, &value()?)?,
            "--nodes" => options.wish.nodes = Some(nodes(number(&argument, &value()?)?)?),
            "--course" => options.wish.course = Some(named(Course::ALL, &value()?)?),
            "--twist" => options.wish.twist = Some(named(Twist::ALL, &value()?)?),
            "--hours" => options.wish.hours = Some(number(&argument, &value()?)?),
            "--jobs" => options.jobs = number(&argument, &value()?)?.max(1) as usize,
            "--tail" => options.tail = number(&argument, &value()?)? as usize,
            "--script" => options.script = Some(value()?),
            "--enumerate" | "--sample" => {
                options.search = Some((
                    number(&argument, &value()?)? as usize,
                    argument == "--sample",
                ));
            }
            "--shorten" => options.shortens = true,
            "--remotes" => options.wish.remotes = true,
            "--broken-agent" => options.has_broken_agent = true,
            "--witness" => options.witness = true,
            "--majority" => options.wish.last_man_standing = Some(false),
            "--last-man-standing" => {
                options.wish.last_man_standing = Some(named(&[true, false], &value()?)?)
            }
            "--seconds" => options.limit_s = Some(number(&argument, &value()?)?),
            "--verbs" => options.verbs = value()?.split(',').map(str::to_owned).collect(),
            "--trace" => options.trace = true,
            "--keep-going" => options.keep_going = true,
            "--mutations" | "--break" | "--omit" if !cfg!(feature = "breakages") => {
                return Err(format!("{argument}: {}", sim::NOT_BREAKABLE));
            }
            "--omit" => options.omitted = Some(named(Omission::ALL, &value()?)?),
            "--mutations" => options.mutations = true,
            "--break" => options.broken = Some(named(Breakage::ALL, &value()?)?),
            _ => return Err(format!("{argument}: unknown option")),
        }
    }
    let wish = options.wish;
    let has_course = wish.course.is_some() || wish.twist.is_some() || wish.hours.is_some();
    if options.has_broken_agent && (has_course || wish.remotes) {
        return Err("--broken-agent: not with --course, --twist, --hours or --remotes".to_owned());
    }
    match options
        .wish
        .twist
        .filter(|twist| options.wish.remotes && !twist.allows_remotes())
    {
        Some(twist) => Err(format!(
            "--remotes: {twist:?} is not modelled with remote nodes"
        )),
        None => Ok(options),
    }
}

fn number(option: &str, text: &str) -> Result<u64, String> {
    text.parse()
        .map_err(|_| format!("{option}: {text} is not a number"))
}

fn nodes(count: u64) -> Result<usize, String> {
    match count {
        2..=9 => Ok(count as usize),
        _ => Err(format!("--nodes: {count} is not from 2 to 9")),
    }
}

/// Finds an element of a list by its name in the code.
fn named<T: Copy + Debug>(all: &[T], name: &str) -> Result<T, String> {
    let found = all.iter().find(|one| format!("{one:?}") == name);
    found.copied().ok_or(format!("{name}: not one of {all:?}"))
}

/// Runs one seed and prints everything.
fn one(options: &Options) -> ExitCode {
    let outcome = options.run(options.seed, Keep::Print);
    println!("trace hash {:016x}", outcome.hash);
    report(options, &outcome);
    println!("{}", last_line(u64::from(outcome.violation.is_none()), 1));
    ExitCode::from(u8::from(outcome.violation.is_some()))
}

fn many(options: &Options) -> ExitCode {
    let begun = Instant::now();
    let tally = side_by_side(options, |outcomes, stop| gather(options, &outcomes, stop));
    tally.print(begun);
    ExitCode::from(u8::from(tally.failed > 0))
}

/// Disables each rule of the core in turn until a checker detects it. Prints one line for each.
fn mutations(mut options: Options) -> ExitCode {
    let (mut missed, wished) = (0, options.wish.course);
    for omission in Omission::ALL {
        let found = match checkers::twist_without(*omission) {
            Some(twist) => {
                (options.omitted, options.wish.twist) = (Some(*omission), Some(twist));
                first_violation(&options)
            }
            None => scripted::noticing(*omission),
        };
        options.omitted = None;
        missed += u32::from(found.is_none());
        match found {
            Some(found) => println!("{omission:?}: noticed: {found}"),
            None => println!("{omission:?}: MISSED by all scripts and seeds"),
        }
    }
    for breakage in Breakage::ALL {
        options.broken = Some(*breakage);
        options.wish.course = wished.or_else(|| checkers::provoking(*breakage));
        options.wish.nodes = checkers::node_count_for(*breakage);
        options.wish.twist = checkers::twist_for(*breakage);
        match first_violation(&options) {
            Some(found) => println!("{breakage:?}: noticed: {found}"),
            None => {
                missed += 1;
                println!("{breakage:?}: MISSED in {} runs", options.runs);
            }
        }
    }
    ExitCode::from(u8::from(missed > 0))
}

/// Describes a run that fails, if any does.
fn first_violation(options: &Options) -> Option<String> {
    let outcome = side_by_side(options, |outcomes, stop| {
        let found = outcomes.into_iter().find(|o| o.violation.is_some());
        stop.store(true, Ordering::Relaxed);
        found
    })?;
    let v = outcome.violation?;
    Some(format!("seed {}: {}: {}", outcome.seed, v.checker, v.saw))
}

/// Runs all seeds on all threads and passes on their outcomes as they arrive.
fn side_by_side<T>(
    options: &Options,
    take: impl FnOnce(mpsc::Receiver<Outcome>, &AtomicBool) -> T,
) -> T {
    let (sender, outcomes) = mpsc::channel();
    let next = AtomicU64::new(options.seed);
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..options.jobs {
            let (sender, next, stop) = (sender.clone(), &next, &stop);
            scope.spawn(move || work(options, next, stop, &sender));
        }
        // Drop our sender, so that the channel closes when the workers end.
        drop(sender);
        take(outcomes, &stop)
    })
}

fn work(options: &Options, next: &AtomicU64, stop: &AtomicBool, sender: &mpsc::Sender<Outcome>) {
    let end = options.seed.saturating_add(options.runs);
    while !stop.load(Ordering::Relaxed) {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= end {
            return;
        }
        let outcome = options.run(seed, Keep::Nothing);
        if sender.send(outcome).is_err() {
            return;
        }
    }
}

#[derive(Default)]
struct Tally {
    runs: u64,
    failed: u64,
    all: Statistics,
    slowest: (u64, u64),
}

fn gather(options: &Options, outcomes: &mpsc::Receiver<Outcome>, stop: &AtomicBool) -> Tally {
    let mut tally = Tally::default();
    let progress = std::io::stdout().is_terminal();
    for outcome in outcomes {
        tally.runs += 1;
        tally.add(&outcome);
        if outcome.violation.is_some() {
            tally.failed += 1;
            let keep = Keep::Tail(options.tail);
            report(options, &options.run(outcome.seed, keep));
            stop.store(!options.keep_going, Ordering::Relaxed);
        }
        if !progress && options.runs >= 100 && tally.runs % (options.runs / 20) == 0 {
            eprintln!(
                "{} of {} runs, {} with a violation",
                tally.runs, options.runs, tally.failed
            );
        }
        if progress && tally.runs % 20 == 0 {
            print!(
                "\r{} of {} runs, {} failed",
                tally.runs, options.runs, tally.failed
            );
            // Continue even if the terminal is gone.
            let _ = std::io::stdout().flush();
        }
    }
    if progress {
        println!();
    }
    tally
}

impl Tally {
    fn add(&mut self, outcome: &Outcome) {
        let (all, one) = (&mut self.all, &outcome.statistics);
        all.faults += one.faults;
        all.fencings += one.fencings;
        all.failovers += one.failovers;
        all.interventions += one.interventions;
        all.simulated_ms += one.simulated_ms;
        for (verb, count) in &one.chores {
            *all.chores.entry(verb).or_default() += count;
        }
        for (what, count) in &one.remotes {
            *all.remotes.entry(what).or_default() += count;
        }
        all.inputs += one.inputs;
        all.schedules += one.schedules;
        all.without_quorum += one.without_quorum;
        self.slowest = self.slowest.max((one.converged_ms, outcome.seed));
    }

    fn print(&self, begun: Instant) {
        let all = &self.all;
        println!(
            "{} runs, {:.1} simulated hours in {:.0} s: {} faults, {} fencings, {} failovers, {} holds lifted, {} inputs, {} runs of the scheduler",
            self.runs,
            all.simulated_ms as f64 / 3_600_000.0,
            begun.elapsed().as_secs_f64(),
            all.faults,
            all.fencings,
            all.failovers,
            all.interventions,
            all.inputs,
            all.schedules,
        );
        if !all.chores.is_empty() {
            let each = all
                .chores
                .iter()
                .map(|(verb, count)| format!("{verb} {count}"));
            println!("completed chores: {}", Vec::from_iter(each).join(", "));
        }
        if !all.remotes.is_empty() {
            let each = all
                .remotes
                .iter()
                .map(|(what, count)| format!("{count} {what}"));
            println!("{}", Vec::from_iter(each).join(", "));
        }
        if all.without_quorum > 0 {
            println!(
                "{} permanently lost their quorum and need an administrator; only checked for harm",
                all.without_quorum
            );
        }
        println!(
            "slowest recovery after the faults: {:.1} s of {} allowed (seed {})",
            self.slowest.0 as f64 / 1000.0,
            checkers::CONVERGENCE_BOUND_MS / 1000,
            self.slowest.1
        );
        println!("{}", last_line(self.runs - self.failed, self.runs));
    }
}

fn last_line(passed: u64, runs: u64) -> String {
    format!("{passed} passed, {} failed", runs - passed)
}

fn report(options: &Options, outcome: &Outcome) {
    let Some(violation) = &outcome.violation else {
        return;
    };
    println!();
    for line in &outcome.tail {
        println!("{line}");
    }
    println!(
        "{} at {:.3} s: {}",
        violation.checker,
        violation.at_ms as f64 / 1000.0,
        violation.saw
    );
    let Wish {
        nodes,
        course,
        hours,
        twist,
        last_man_standing,
        remotes,
    } = options.wish;
    let wished = [
        nodes.map(|n| format!(" --nodes {n}")),
        course.map(|c| format!(" --course {c:?}")),
        hours.map(|h| format!(" --hours {h}")),
        last_man_standing.map(|is| format!(" --last-man-standing {is}")),
        twist.map(|t| format!(" --twist {t:?}")),
        remotes.then(|| " --remotes".to_owned()),
        options
            .has_broken_agent
            .then(|| " --broken-agent".to_owned()),
    ];
    let wished: String = wished.into_iter().flatten().collect();
    println!(
        "cargo xtask sim --seed {}{wished}    ({:?}, {:?}, {} nodes)",
        outcome.seed, outcome.course, outcome.twist, outcome.nodes
    );
}
