//! Tests whether an agent behaves as clusters expect (OCF resource agent API 1.1).
//!
//! The resource is really started and stopped on this machine. Each finding says what would go wrong in a cluster
//! because of it, and a [`Report`] says what to change. Everything that agents leave running must be a descendant of one process: see
//! [`Subject::ancestor_pid`].

mod description;
mod environment;
mod freezer;
mod harm;
mod interruptions;
mod lifecycle;
mod mistakes;
mod parameters;
mod programs;
mod report;
mod roles;
mod snapshot;
mod state_files;
mod stranger;
mod times;

use crate::{
    Action, OcfCode, Outcome, Runner, Status, effective_code,
    leftovers::{self, Leftover},
    metadata::Metadata,
};
use mistakes::Mistake;
use nix::sys::signal::Signal;
use snapshot::{CommandLine, Snapshot};
use state_files::StateFiles;
use std::{collections::BTreeMap, path::PathBuf, time::Duration};
use tokio::time::sleep;

pub use report::{Cause, Report};

/// The time a killed process needs to disappear.
const DYING: Duration = Duration::from_millis(300);
/// Background jobs of a start have ended after this time: IPaddr announces its address for five seconds.
const SENT_OFF: Duration = Duration::from_secs(6);
/// What a cluster does if `monitor` has another answer than 7 for a stopped resource.
const NOT_SEEN_STOPPED: &str = "with any other result, the cluster sees a failure on every node that it probes, and if a stop then \
                                fails, the node is fenced";
/// How often leftover processes are killed before the test goes on. They may start others meanwhile.
const KILL_ROUNDS: usize = 10;

/// The agent to test, and how to call it.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The name of the agent's file.
    pub kind: String,
    /// Its metadata; empty if it cannot be read.
    pub metadata: Metadata,
    /// Why its metadata cannot be read.
    pub unreadable: Option<String>,
    /// Each operation by name, as a cluster would call it. `probe` is the monitor that does not recur,
    /// `monitor Promoted` the one for that role; notifications are `notify pre-promote` and so on.
    pub calls: BTreeMap<String, Action>,
    /// The configuration file used by the tools that the agent calls. Promotion scores are read from it.
    pub cib: PathBuf,
    /// The ancestor of all processes that agents leave running (a shell that adopts orphans).
    pub ancestor_pid: i32,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The agent behaves as expected.
    Passed,
    /// The check cannot be run here, or with this agent. That says nothing about whether the agent is safe.
    Skipped,
    /// It works, but may do harm.
    Warning,
    /// It breaks clusters.
    Failed,
}

impl Verdict {
    /// The verdict in one word.
    pub fn name(self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::Skipped => "skipped",
            Self::Warning => "warning",
            Self::Failed => "FAILED",
        }
    }
}

/// The result of one check, with details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The expected behaviour.
    pub check: String,
    /// Whether the agent behaved like that.
    pub verdict: Verdict,
    /// What happened instead, or why the check was skipped.
    pub seen: String,
    /// What would go wrong in a cluster because of it.
    pub harm: &'static str,
}

/// Runs all checks, one after the other. `tell` is called with each finding at once.
pub async fn run(
    runner: &Runner,
    subject: &Subject,
    tell: &mut dyn FnMut(&Finding),
) -> Vec<Finding> {
    let mut tell_last = |report: &Report| report.findings.last().into_iter().for_each(&mut *tell);
    report(runner, subject, &mut tell_last).await.findings
}

/// Like [`run`], but also finds the causes of the failures and warnings. After each check, `tell` gets the report so far.
pub async fn report(runner: &Runner, subject: &Subject, tell: &mut dyn FnMut(&Report)) -> Report {
    let start = subject.calls.get("start").cloned().unwrap_or_default();
    let mut trial = Trial {
        initial: Snapshot::now(subject.ancestor_pid, &Snapshot::default()),
        state_files: StateFiles::new(&start, &subject.metadata, runner),
        runner: runner.clone(),
        subject,
        tell,
        report: Report::default(),
        longest_ms: BTreeMap::new(),
        usual: Vec::new(),
    };
    let found = trial.call("probe").await;
    if trial.description(&found) && trial.is_free(&found) {
        let before = trial.snapshot();
        if trial.lifecycle().await {
            trial.environment().await;
            trial.interruptions().await;
            trial.stranger().await;
            trial.parameters().await;
            trial.programs().await;
            trial.roles().await;
            trial.times();
        } else {
            trial.skipped("all further checks", "it does not both start and stop");
        }
        trial.end(&before).await;
    }
    trial.report
}

/// A test run in progress.
struct Trial<'t> {
    runner: Runner,
    subject: &'t Subject,
    tell: &'t mut dyn FnMut(&Report),
    report: Report,
    /// The machine before the test.
    initial: Snapshot,
    state_files: StateFiles,
    /// The longest duration of each operation so far.
    longest_ms: BTreeMap<String, u64>,
    /// The processes that an ordinary start leaves running.
    usual: Vec<CommandLine>,
}

impl Trial<'_> {
    /// Whether the test may go on: the resource is not in use and can run here.
    fn is_free(&mut self, found: &Outcome) -> bool {
        let seen = answer("probe", found);
        match (found.status, effective_code(found.rc)) {
            (Status::Done, 0 | 8) => self.failed(
                Mistake::RunningBeforeStart,
                "a probe of a resource that was never started returns 'not running' (7)",
                "before it starts a resource, the cluster probes it on every node: it finds the resource running everywhere, \
                 and stops and restarts it over and over",
                format!("{seen}. If it is running here, stop it first; the other checks were not run"),
            ),
            (_, 5) => self.failed(
                Mistake::NotInstalled,
                "the software it needs is installed here",
                "the cluster does not run it on this node",
                format!("{seen}; the other checks were not run"),
            ),
            _ => return true,
        }
        false
    }

    /// Runs an operation as the cluster would. It fails if the agent does not have it.
    async fn call(&mut self, name: &str) -> Outcome {
        let action = self.action(name);
        self.execute(name, &action).await
    }

    async fn execute(&mut self, name: &str, action: &Action) -> Outcome {
        let outcome = self.run(action).await;
        if outcome.status == Status::Done {
            let longest = self.longest_ms.entry(name.to_owned()).or_default();
            *longest = outcome.exec_ms.max(*longest);
        }
        outcome
    }

    /// Runs an operation without recording how long it takes.
    async fn run(&mut self, action: &Action) -> Outcome {
        if action.operation == "stop" {
            self.find_state_files();
        }
        self.runner.run(action, |_, _| {}).await
    }

    /// A pid file can be recognised only while its process exists, so this is called before the processes are ended.
    fn find_state_files(&mut self) {
        let processes = self.snapshot().new_processes(&self.initial);
        let pids: Vec<i32> = processes.iter().map(|(pid, _)| *pid).collect();
        self.state_files.search(&pids);
    }

    fn action(&self, name: &str) -> Action {
        let known = self.subject.calls.get(name);
        known.cloned().unwrap_or_else(|| Action {
            operation: name.to_owned(),
            ..self.subject.calls.get("start").cloned().unwrap_or_default()
        })
    }

    /// Returns what a cluster does after a stop that has left the machine as in `after`.
    fn harm_of_stop(&self, after: &Snapshot, before: &Snapshot) -> &'static str {
        let processes = after.new_processes(before).into_iter();
        let processes = Vec::from_iter(processes.filter_map(|(pid, _)| Leftover::read(pid)));
        match leftovers::is_tracked(&self.action("stop")) && !after.has_new_things(before) {
            true => harm::of_leftovers(&leftovers::treatments(&processes)),
            false => harm::RUNS_TWICE,
        }
    }

    fn has(&self, name: &str) -> bool {
        self.subject.calls.contains_key(name)
    }

    /// Runs an operation and checks that it returned one of `right`, or a code that a cluster treats as one of them.
    async fn expect(
        &mut self,
        mistake: Mistake,
        check: &str,
        harm: &'static str,
        name: &str,
        right: &[i32],
    ) -> bool {
        let outcome = self.call(name).await;
        let is_right =
            outcome.status == Status::Done && right.contains(&effective_code(outcome.rc));
        match is_right {
            true => self.passed(check),
            false => self.failed(mistake, check, harm, answer(name, &outcome)),
        }
        is_right
    }

    /// Checks that a probe finds the resource stopped. `mistake` and `harm` apply if the probe finds it running.
    async fn expect_stopped(&mut self, mistake: Mistake, check: &str, harm: &'static str) {
        let found = self.call("probe").await;
        let seen = answer("probe", &found);
        match (found.status, effective_code(found.rc)) {
            (Status::Done, 7) => self.passed(check),
            (Status::Done, 0 | 8) => self.failed(mistake, check, harm, seen),
            _ => self.failed(Mistake::StoppedCode, check, NOT_SEEN_STOPPED, seen),
        }
    }

    fn passed(&mut self, check: &str) {
        self.add(None, check, Verdict::Passed, "", String::new());
    }

    fn failed(&mut self, mistake: Mistake, check: &str, harm: &'static str, seen: String) {
        self.add(Some(mistake), check, Verdict::Failed, harm, seen);
    }

    fn warn(&mut self, mistake: Mistake, check: &str, harm: &'static str, seen: String) {
        self.add(Some(mistake), check, Verdict::Warning, harm, seen);
    }

    /// Fails the check if anything was seen.
    fn wrong(&mut self, mistake: Mistake, check: &str, harm: &'static str, seen: Vec<String>) {
        match seen.is_empty() {
            true => self.passed(check),
            false => self.failed(mistake, check, harm, seen.join("; ")),
        }
    }

    /// Warns if anything was seen.
    fn doubtful(&mut self, mistake: Mistake, check: &str, harm: &'static str, seen: Vec<String>) {
        match seen.is_empty() {
            true => self.passed(check),
            false => self.warn(mistake, check, harm, seen.join("; ")),
        }
    }

    fn skipped(&mut self, check: &str, why: &str) {
        self.add(None, check, Verdict::Skipped, "", why.to_owned());
    }

    fn add(
        &mut self,
        mistake: Option<Mistake>,
        check: &str,
        verdict: Verdict,
        harm: &'static str,
        seen: String,
    ) {
        let finding = Finding {
            check: check.to_owned(),
            verdict,
            seen,
            harm,
        };
        match mistake {
            Some(mistake) => self.report.object(mistake, finding),
            None => self.report.findings.push(finding),
        }
        (self.tell)(&self.report);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::now(self.subject.ancestor_pid, &self.initial)
    }

    /// Restores the initial state for the next check, whatever the previous one has left.
    async fn clear(&mut self, before: &Snapshot) {
        if self.has("demote") {
            self.run(&self.action("demote")).await;
        }
        self.run(&self.action("stop")).await;
        self.end_processes(before).await;
        self.state_files.delete();
    }

    /// Kills the processes that were not there before, and waits for their end.
    async fn end_processes(&self, before: &Snapshot) {
        for _ in 0..KILL_ROUNDS {
            let left = self.snapshot().new_processes(before);
            if left.is_empty() {
                return;
            }
            snapshot::signal(&left, Signal::SIGKILL);
            sleep(DYING).await;
        }
    }

    /// Checks that nothing is left on the machine after all checks.
    async fn end(&mut self, before: &Snapshot) {
        let left = self.snapshot().more_than(before);
        let check = "at the end nothing is left: no process, address, mount or route";
        match left.is_empty() {
            true => self.passed(check),
            false => self.failed(
                Mistake::LeftAtEnd,
                check,
                "what a failed or interrupted operation leaves behind blocks the next start, here or on another node",
                left.join(", "),
            ),
        }
        self.end_processes(before).await;
    }
}

fn is_success(outcome: &Outcome) -> bool {
    outcome.status == Status::Done && effective_code(outcome.rc) == 0
}

/// Describes the result of an operation.
fn answer(name: &str, outcome: &Outcome) -> String {
    let reason = match outcome.reason.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    if outcome.status != Status::Done {
        return format!("{name}: {}{reason}", outcome.status.name());
    }
    let code =
        OcfCode::from_number(outcome.rc).map_or("not a code of the specification", OcfCode::name);
    format!("{name} returned {} ({code}){reason}", outcome.rc)
}
