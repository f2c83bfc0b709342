//! Builds the test programs once, and runs their tests.
//!
//! A test that needs more than cargo is marked `#[ignore = "REASON"]`, so that plain `cargo test` does not show it as passed.
//! The reason's first word says who runs it: see [`Kind`].

use crate::{
    programs::BUILD,
    run::{self, Outcome, Show, cargo},
    tally::Tally,
};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

/// Time limit of one test program, or of one test that runs by itself.
const DEADLINE: Duration = Duration::from_secs(20 * 60);

/// Why a test is ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// "needs …": a lab, root, a package or data. `test` runs it. If that is missing, it prints `skipped: REASON`.
    Needy,
    /// "needs the machine to itself …": the same, but nothing runs beside it.
    Alone,
    /// "soak: …": `soak` runs it.
    Long,
    /// "soak: a measurement …": `soak` runs it alone.
    Measuring,
    /// "not a test: …": a child process of another test, or a tool. It is not counted.
    NoTest,
}

impl Kind {
    fn of(reason: &str) -> Option<Self> {
        let kinds = [
            ("needs the machine to itself", Self::Alone),
            ("needs ", Self::Needy),
            ("soak: a measurement", Self::Measuring),
            ("soak: ", Self::Long),
            ("not a test: ", Self::NoTest),
        ];
        let known = kinds.iter().find(|(words, _)| reason.starts_with(words));
        known.map(|(_, kind)| *kind)
    }

    /// How many run side by side. Labs wait about half of the time, so more would only compete for the processors.
    fn at_once(self) -> usize {
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
        match self {
            Self::Needy => cores + 2,
            Self::Long => cores + 1,
            Self::Alone | Self::Measuring | Self::NoTest => 1,
        }
    }
}

/// A test program.
#[derive(Clone)]
struct Program {
    path: PathBuf,
    /// The folder of its crate.
    home: PathBuf,
}

impl Program {
    /// Reads a line of cargo's JSON messages.
    fn from_message(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        let manifest = Path::new(message["manifest_path"].as_str()?);
        (message["profile"]["test"] == true).then_some(Self {
            path: message["executable"].as_str()?.into(),
            home: manifest.parent()?.to_owned(),
        })
    }

    /// Returns its command, set up as cargo would.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command
            .arg("--show-output")
            .current_dir(&self.home)
            .env("CARGO_MANIFEST_DIR", &self.home);
        command
    }

    fn name(&self) -> String {
        let home = self.home.strip_prefix(run::root()).unwrap_or(&self.home);
        let file = self.path.file_name().unwrap_or_default().to_string_lossy();
        let target = file.split('-').next().unwrap_or_default();
        format!("{} ({target})", home.display())
    }
}

struct Ignored {
    program: Program,
    name: String,
    kind: Kind,
}

/// The tests that plain `cargo test` ignores.
pub struct Tests(Vec<Ignored>);

impl Tests {
    /// Builds everything, and runs what plain `cargo test` runs. Returns `None` if the build fails.
    pub fn plain(tally: &mut Tally) -> Option<Self> {
        tally.group("build");
        let programs = build();
        tally.check("everything builds", programs.is_some());
        let programs = programs?;
        tally.group("unit and property tests");
        let mut all = Vec::new();
        let start = |program: &Program| run::quietly(&mut program.command(), DEADLINE);
        side_by_side(&programs, 2, start, |program, ran, took| {
            tally.cargo_test(&program.name(), &ran, took);
            for (name, reason) in ignored(&ran.output) {
                match Kind::of(reason) {
                    Some(kind) => all.push(Ignored {
                        program: program.clone(),
                        name: name.to_owned(),
                        kind,
                    }),
                    None => tally.check(&format!("{name} is ignored for a known reason"), false),
                }
            }
        });
        let began = Instant::now();
        let mut examples = cargo(&["test", "--workspace", "--locked", "--doc"]);
        let ran = run::quietly(&mut examples, BUILD);
        tally.cargo_test("examples in comments", &ran, began.elapsed());
        Some(Self(all))
    }

    /// Runs the tests of one kind, each in its own process, with environment variables that name executables.
    pub fn run(&self, kind: Kind, variables: &[(&str, &Path)], tally: &mut Tally) {
        let tests: Vec<&Ignored> = self.of(kind).collect();
        let start = |test: &&Ignored| {
            let mut command = test.program.command();
            command.args(["--ignored", "--exact", &test.name]);
            run::quietly(command.envs(variables.iter().copied()), DEADLINE)
        };
        side_by_side(&tests, kind.at_once(), start, |test, ran, took| {
            tally.cargo_test(&test.name, &ran, took);
        });
    }

    /// Counts the tests of one kind as skipped.
    pub fn leave(&self, kind: Kind, why: &str, tally: &mut Tally) {
        for test in self.of(kind) {
            tally.skip(&format!("{}: {why}", test.name));
        }
    }

    fn of(&self, kind: Kind) -> impl Iterator<Item = &Ignored> {
        self.0.iter().filter(move |test| test.kind == kind)
    }
}

/// Builds tests, executable and simulators in one call: with other packages, cargo would choose other features and start over.
fn build() -> Option<Vec<Program>> {
    let arguments = ["--workspace", "--all-targets", "--locked", "--profile=test"];
    let mut build = cargo(&["build"]);
    if !run::run(build.args(arguments), Show::OnlyFailure, BUILD).ok {
        return None;
    }
    let listed = run::quietly(build.arg("--message-format=json"), BUILD);
    let programs = listed.output.lines().filter_map(Program::from_message);
    let mut programs: Vec<Program> = programs.collect();
    programs.sort_by(|a, b| a.home.cmp(&b.home));
    (listed.ok && !programs.is_empty()).then_some(programs)
}

/// Returns the names of the ignored tests in a test program's output, with their reasons.
fn ignored(output: &str) -> impl Iterator<Item = (&str, &str)> {
    output.lines().filter_map(|line| {
        let (name, reason) = line.strip_prefix("test ")?.split_once(" ... ignored")?;
        Some((name, reason.trim_start_matches(", ")))
    })
}

/// Runs jobs in their order, several at a time, and reports each when it has ended.
fn side_by_side<Job: Sync>(
    jobs: &[Job],
    at_once: usize,
    run: impl Fn(&Job) -> Outcome + Sync,
    mut ended: impl FnMut(&Job, Outcome, Duration),
) {
    let waiting = Mutex::new(jobs.iter());
    let next = || waiting.lock().ok()?.next();
    let (report, reports) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        for report in vec![report; at_once] {
            let (next, run) = (&next, &run);
            scope.spawn(move || {
                while let Some(job) = next() {
                    let began = Instant::now();
                    let _ = report.send((job, run(job), began.elapsed()));
                }
            });
        }
        for (job, outcome, took) in reports {
            ended(job, outcome, took);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_says_who_runs_an_ignored_test() {
        let output = "test a::b ... ok\ntest c ... ignored, needs a lab\ntest d ... ignored, soak: slow\n\
                      test e ... ignored, not a test: a child\ntest f ... ignored\ntest g ... ignored, flaky";
        let kinds = ignored(output).map(|(name, reason)| (name, Kind::of(reason)));
        assert_eq!(
            kinds.collect::<Vec<_>>(),
            [
                ("c", Some(Kind::Needy)),
                ("d", Some(Kind::Long)),
                ("e", Some(Kind::NoTest)),
                ("f", None),
                ("g", None)
            ]
        );
    }

    #[test]
    fn every_job_runs_and_is_reported_once() {
        let jobs: Vec<u32> = (0..20).collect();
        let run = |job: &u32| Outcome {
            ok: true,
            output: job.to_string(),
        };
        let mut reported = Vec::new();
        side_by_side(&jobs, 3, run, |job, outcome, _| {
            assert_eq!(outcome.output, job.to_string());
            reported.push(*job);
        });
        reported.sort_unstable();
        assert_eq!(reported, jobs);
    }
}
