//! `sim-shell --runs N --seed S` runs N seeds, each in its own process, so that nothing of one run affects the next. For a
//! failing seed it prints the command that repeats it.

use clap::Parser;
use sim_shell::{
    determinism,
    harness::{Failure, Harness, Outcome},
    trace,
};
use std::{
    io::Read,
    path::PathBuf,
    process::{Child, Command, ExitCode, Stdio},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// Bytes per second of the links in every eighth seed: 2 Mbit/s.
const NARROW: u32 = 250_000;

/// Time limit for a run in real time, on a busy machine.
const REAL_LIMIT: Duration = Duration::from_secs(600);

/// Interval between two checks whether a run has ended.
const LOOK: Duration = Duration::from_millis(20);

/// Runs the daemons' real shells, openraft and redb under seeded faults.
#[derive(Debug, Parser)]
#[command(name = "sim-shell")]
struct Arguments {
    /// Number of seeds.
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of nodes of each cluster [default: 5, 2, 4, 3, 3 and so on, by the seed].
    #[arg(long)]
    nodes: Option<usize>,
    /// Simulated seconds during which faults are injected.
    #[arg(long, default_value_t = 40)]
    faults_s: u64,
    /// Number of runs in parallel.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Run each seed twice and require identical logs.
    #[arg(long)]
    twice: bool,
    /// Also flip bits in stored files, zero them and cut them short.
    #[arg(long)]
    damage: bool,
    /// Add a remote node.
    #[arg(long, conflicts_with_all = ["damage", "histories"])]
    remote: bool,
    /// Let disks lose synced data, too. Succeeds if one of the runs detects it.
    #[arg(long)]
    lying_disks: bool,
    /// Let power switches report "off" before they have acted. Succeeds if one of the runs detects it.
    #[arg(long, conflicts_with = "lying_disks")]
    lying_switches: bool,
    /// Let stonithd report "off" when a switch has only accepted the order. Succeeds if one of the runs detects it.
    #[arg(long, conflicts_with_all = ["lying_disks", "lying_switches"])]
    unproven_off: bool,
    /// Let the clients use registers with compare-and-set, and write the history of each seed into this directory.
    #[arg(long, value_name = "DIR", value_parser = |dir: &str| std::path::absolute(dir))]
    histories: Option<PathBuf>,
    /// Let crmd acknowledge changes before they are committed. The histories show it.
    #[arg(long, requires = "histories")]
    early_answers: bool,
    /// Run only this seed, in this process, with its log on stderr.
    #[arg(long)]
    show: bool,
    /// Run only this seed, in this process.
    #[arg(long, hide = true)]
    child: bool,
}

impl Arguments {
    /// Returns the option for what is broken on purpose.
    fn broken(&self) -> Option<&'static str> {
        let all = [
            ("--lying-disks", self.lying_disks),
            ("--lying-switches", self.lying_switches),
            ("--unproven-off", self.unproven_off),
        ];
        all.iter()
            .find(|(_, wanted)| *wanted)
            .map(|(name, _)| *name)
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.child || arguments.show {
        return one(&arguments);
    }
    all(&arguments)
}

fn one(arguments: &Arguments) -> ExitCode {
    match simulate(arguments) {
        Ok(outcome) => report(arguments.seed, &outcome),
        Err(error) => {
            println!("seed {}: cannot be simulated: {error}", arguments.seed);
            ExitCode::FAILURE
        }
    }
}

fn simulate(arguments: &Arguments) -> Result<Outcome, Failure> {
    // Use memory if possible: apart from the log, these files are not affected by faults.
    let memory = std::path::Path::new("/dev/shm");
    let place = match memory.is_dir() {
        true => tempfile::tempdir_in(memory)?,
        false => tempfile::tempdir()?,
    };
    // The daemons log their file names. Relative names are the same in every run.
    std::env::set_current_dir(place.path())?;
    trace::begin(arguments.show);
    let panics = catch_panics();
    // Use a fresh thread, which has not yet obtained random numbers from the operating system.
    let run = || in_its_universe(arguments);
    let ran = thread::scope(|scope| scope.spawn(run).join());
    let mut outcome = ran.unwrap_or_else(|_| Ok(Outcome::default()))?;
    let panics = std::mem::take(&mut *panics.lock().unwrap_or_else(PoisonError::into_inner));
    outcome.violations.extend(panics);
    if let Some(dir) = &arguments.histories {
        std::fs::write(
            dir.join(format!("seed-{}", arguments.seed)),
            outcome.history.join("\n"),
        )?;
    }
    Ok(outcome)
}

/// Runs the seed. Failures become text, because they are passed between threads.
fn in_its_universe(arguments: &Arguments) -> Result<Outcome, String> {
    let count = arguments.nodes.unwrap_or(match arguments.seed % 5 {
        0 => 5,
        1 => 2,
        2 => 4,
        _ => 3,
    });
    determinism::enter(arguments.seed);
    if arguments.unproven_off || arguments.early_answers {
        disable_rules(arguments)?;
    }
    let text = |e: Failure| e.to_string();
    let mut harness = Harness::new(
        arguments.seed,
        count,
        arguments.remote,
        std::path::Path::new("."),
    )
    .map_err(text)?;
    if arguments.seed % 8 == 7 {
        harness.world().lock().wires.narrow(NARROW);
    }
    if arguments.histories.is_some() {
        harness.record_history();
    }
    if arguments.damage {
        harness.damage_files();
    }
    if arguments.lying_disks {
        harness.let_disks_lie();
    }
    if arguments.lying_switches {
        harness.world().let_switches_lie();
    }
    let faults_for = Duration::from_secs(arguments.faults_s);
    harness.run(faults_for).map_err(text)
}

/// Collects panics. A panic in a task would otherwise end only that task.
fn catch_panics() -> &'static Mutex<Vec<String>> {
    static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        let mut panics = PANICS.lock().unwrap_or_else(PoisonError::into_inner);
        panics.push(format!("panic: {panic}").replace('\n', " "));
    }));
    &PANICS
}

fn report(seed: u64, outcome: &Outcome) -> ExitCode {
    let (hash, lines) = trace::hash();
    let healed = outcome.healed_after.map_or_else(
        || "not recovered".to_owned(),
        |took| format!("recovered {:.1} s after the last fault", took.as_secs_f64()),
    );
    let counts: Vec<String> = outcome
        .statistics
        .iter()
        .map(|(what, count)| format!("{count} {what}"))
        .collect();
    for violation in &outcome.violations {
        println!("seed {seed}: VIOLATED: {violation}");
    }
    println!(
        "seed {seed}: {:.0} s simulated, {healed}; {}; trace {hash:016x} of {lines} lines",
        outcome.simulated.as_secs_f64(),
        counts.join(", ")
    );
    match outcome.violations.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

fn all(arguments: &Arguments) -> ExitCode {
    let begin = Instant::now();
    let next = AtomicU64::new(arguments.seed);
    let end = arguments.seed.saturating_add(arguments.runs);
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    if !runs_well(arguments, seed) {
                        let mut failed = failed.lock().unwrap_or_else(PoisonError::into_inner);
                        failed.push(seed);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap_or_else(PoisonError::into_inner);
    println!(
        "{} seeds in {:.0} s, {} failed",
        arguments.runs,
        begin.elapsed().as_secs_f64(),
        failed.len()
    );
    let broken = arguments.broken();
    for seed in &failed {
        let broken = broken.map(|b| format!(" {b}")).unwrap_or_default();
        let damage = if arguments.damage { " --damage" } else { "" };
        let remote = if arguments.remote { " --remote" } else { "" };
        println!("repeat: cargo xtask sim-shell --seed {seed} --show{damage}{remote}{broken}");
    }
    match failed.is_empty() != broken.is_some() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Runs one seed in its own process, or in two if both must log the same.
fn runs_well(arguments: &Arguments, seed: u64) -> bool {
    let first = child(arguments, seed);
    print!("{}", first.said);
    if !arguments.twice {
        return first.well;
    }
    let second = child(arguments, seed);
    let same = first.said == second.said;
    if !same {
        println!("seed {seed}: VIOLATED: two runs of this seed differ; the second:");
        print!("{}", second.said);
    }
    first.well && same
}

struct Ran {
    well: bool,
    said: String,
}

fn child(arguments: &Arguments, seed: u64) -> Ran {
    match start(arguments, seed).and_then(|child| wait(child, seed)) {
        Ok(ran) => ran,
        Err(error) => Ran {
            well: false,
            said: format!("seed {seed}: cannot be run: {error}\n"),
        },
    }
}

fn start(arguments: &Arguments, seed: u64) -> std::io::Result<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["--child", "--seed", &seed.to_string()])
        .args(["--faults-s", &arguments.faults_s.to_string()]);
    command.args(arguments.broken());
    command.args(arguments.damage.then_some("--damage"));
    command.args(arguments.remote.then_some("--remote"));
    command.args(arguments.early_answers.then_some("--early-answers"));
    if let Some(dir) = &arguments.histories {
        command.arg("--histories").arg(dir);
    }
    if let Some(nodes) = arguments.nodes {
        command.args(["--nodes", &nodes.to_string()]);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
}

fn wait(mut child: Child, seed: u64) -> std::io::Result<Ran> {
    // Read the output while the child runs: a full pipe would block it.
    let out = child.stdout.take();
    let reader = thread::spawn(move || {
        let mut said = String::new();
        let read = out.map(|mut out| out.read_to_string(&mut said));
        read.transpose().map(|_| said)
    });
    let end = Instant::now() + REAL_LIMIT;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if Instant::now() > end {
            child.kill()?;
            child.wait()?;
            let said =
                format!("seed {seed}: VIOLATED: did not end within {REAL_LIMIT:?} of real time\n");
            return Ok(Ran { well: false, said });
        }
        thread::sleep(LOOK);
    };
    let read = reader.join();
    let mut said = read.unwrap_or_else(|_| Ok(String::new()))?;
    if !status.success() && !said.contains("trace ") {
        said = format!("seed {seed}: the simulation ended early ({status}) {said}\n");
    }
    Ok(Ran {
        well: status.success(),
        said,
    })
}

#[cfg(feature = "breakages")]
fn disable_rules(arguments: &Arguments) -> Result<(), String> {
    use {crmd_core::broken as crmd, stonithd_core::broken as stonithd};
    let (off, early) = (arguments.unproven_off, arguments.early_answers);
    stonithd::choose(off.then_some(stonithd::Breakage::UnprovenOff));
    crmd::choose(early.then_some(crmd::Breakage::ForgetAcknowledged));
    Ok(())
}

#[cfg(not(feature = "breakages"))]
fn disable_rules(_: &Arguments) -> Result<(), String> {
    Err(sim::NOT_BREAKABLE.to_owned())
}
