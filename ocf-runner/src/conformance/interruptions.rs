//! Checks how an agent copes with interrupted operations, crashed and frozen services, and deleted state files.

use super::{
    DYING, Mistake, SENT_OFF, Snapshot, Trial, answer,
    freezer::Freezer,
    is_success,
    snapshot::{CommandLine, Process, listens, signal},
};
use crate::{Outcome, Status, effective_code};
use nix::sys::signal::Signal;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The time that processes get to notice the end of their parent.
const NOTICING: Duration = Duration::from_secs(2);
/// For this long, monitors may take a server that does not answer for one that is busy.
const FORBEARANCE: Duration = Duration::from_secs(15);
/// The shortest timeout for an interrupted operation, in milliseconds.
const SHORTEST_MS: u64 = 10;

const FORGOTTEN: &str = "without its state and pid files, a stop still stops it, or fails";
const FROZEN: &str = "a stop ends a frozen service";
const NOTICED: &str = "a monitor notices that the server is frozen";

impl Trial<'_> {
    pub(super) async fn interruptions(&mut self) {
        self.cut_off("start").await;
        self.cut_off("stop").await;
        if self.killed().await > 1 {
            self.orphaned().await;
        }
        self.forgotten().await;
        if self.frozen().await {
            self.unanswering().await;
        }
    }

    /// An operation is killed halfway by its timeout.
    async fn cut_off(&mut self, name: &str) {
        let before = self.snapshot();
        if name == "stop" {
            self.call("start").await;
        }
        let mut action = self.action(name);
        let longest_ms = self.longest_ms.get(name).copied().unwrap_or_default();
        action.timeout_ms = (longest_ms / 2).max(SHORTEST_MS);
        self.run(&action).await;
        let is_stopped = self
            .expect(
                Mistake::StopAfterFailure,
                &format!("after an interrupted {name}, a stop succeeds"),
                "an operation that takes too long is killed halfway, and the stop that follows fails: the node is fenced",
                "stop",
                &[0],
            )
            .await;
        if is_stopped {
            let check = format!("after an interrupted {name} and a stop, it is stopped");
            // The node itself ends what an interrupted start has left (safety rule 38).
            let after = match name {
                "stop" => {
                    sleep(DYING).await;
                    self.snapshot()
                }
                _ => before.clone(),
            };
            let (left, harm) = (after.more_than(&before), self.harm_of_stop(&after, &before));
            if left.is_empty() {
                self.expect_stopped(Mistake::LeftAfterInterruption, &check, harm)
                    .await;
            } else {
                let seen = format!("the stop succeeds but leaves {}", left.join(", "));
                self.failed(Mistake::LeftAfterInterruption, &check, harm, seen);
            }
        }
        self.clear(&before).await;
    }

    /// The service crashes. Returns how many processes it had.
    async fn killed(&mut self) -> usize {
        let check = "a monitor notices that the service was killed";
        let before = self.snapshot();
        let Some(processes) = self.start_for(check, &before).await else {
            self.clear(&before).await;
            return 0;
        };
        signal(&processes, Signal::SIGKILL);
        sleep(DYING).await;
        let found = self.call("monitor").await;
        match effective_code(found.rc) {
            0 if self.runs_again(&before).await => self.passed(check),
            0 => self.failed(
                Mistake::CrashUnnoticed,
                check,
                "a crashed service stays down, and the cluster shows it as running",
                answer("monitor", &found),
            ),
            7 => self.passed(check),
            _ => self.warn(
                Mistake::StoppedCode,
                check,
                "'not running' (7) would mean that nothing is left to stop; after any other result, a stop must succeed before \
                 it is restarted",
                answer("monitor", &found),
            ),
        }
        self.expect(
            Mistake::StopAfterFailure,
            "after a crash, a stop succeeds",
            "if the service crashes, the node is fenced",
            "stop",
            &[0],
        )
        .await;
        self.expect(
            Mistake::StartAfterCrash,
            "after a crash, it starts again",
            "after a crash or power loss, it does not start on this node until a person cleans up what is left",
            "start",
            &[0],
        )
        .await;
        self.clear(&before).await;
        processes.len()
    }

    /// Whether the killed service has been started again, as some monitors do with a helper. Their success is then true.
    pub(super) async fn runs_again(&self, before: &Snapshot) -> bool {
        sleep(DYING).await;
        let now = CommandLine::of_all(&self.snapshot().new_processes(before));
        self.usual.first().is_some_and(|main| now.contains(main))
    }

    /// The service crashes, but the processes that it has started go on.
    async fn orphaned(&mut self) {
        let check = "if only its first process is killed, a stop ends the others, or fails";
        let before = self.snapshot();
        if let Some(processes) = self.start_for(check, &before).await {
            signal(processes.get(..1).unwrap_or_default(), Signal::SIGKILL);
            sleep(NOTICING).await;
            let stop = self.run(&self.action("stop")).await;
            sleep(DYING).await;
            let after = self.snapshot();
            self.judge_stop(
                Mistake::LeftAfterCrash,
                check,
                "after the crash",
                &stop,
                (&after, &before),
            );
        }
        self.clear(&before).await;
    }

    /// Somebody emptied /run, or the agent's state was never written.
    async fn forgotten(&mut self) {
        let before = self.snapshot();
        if self.start_for(FORGOTTEN, &before).await.is_some() {
            let files = self.state_files.delete();
            let names: Vec<String> = files.iter().map(|f| f.display().to_string()).collect();
            if names.is_empty() {
                self.skipped(FORGOTTEN, "no such file was found");
            } else {
                let stop = self.run(&self.action("stop")).await;
                sleep(DYING).await;
                let after = self.snapshot();
                let situation = format!("without {}", names.join(", "));
                self.judge_stop(
                    Mistake::LeftWithoutPidFile,
                    FORGOTTEN,
                    &situation,
                    &stop,
                    (&after, &before),
                );
            }
        }
        self.clear(&before).await;
    }

    /// The service hangs, which is the usual reason for a stop. It answers no request, and only SIGKILL ends it.
    /// Returns whether the service has a port on which a monitor could ask it.
    async fn frozen(&mut self) -> bool {
        let (before, mut has_port) = (self.snapshot(), false);
        if let Some(processes) = self.start_for(FROZEN, &before).await {
            has_port = processes.iter().any(listens);
            match Freezer::freeze(&processes) {
                Ok(freezer) => self.stop_frozen(&freezer, &before).await,
                Err(error) => self.skipped(FROZEN, &format!("cannot run /bin/sh: {error}")),
            }
        }
        self.clear(&before).await;
        has_port
    }

    /// The server hangs while the cluster monitors it. A monitor may kill it, so this has a start of its own.
    async fn unanswering(&mut self) {
        let before = self.snapshot();
        if let Some(processes) = self.start_for(NOTICED, &before).await {
            match Freezer::freeze(&processes) {
                Ok(_freezer) => self.monitor_frozen().await,
                Err(error) => self.skipped(NOTICED, &format!("cannot run /bin/sh: {error}")),
            }
        }
        self.clear(&before).await;
    }

    async fn monitor_frozen(&mut self) {
        let began = Instant::now();
        loop {
            let is_last = began.elapsed() >= FORBEARANCE;
            let found = self.run(&self.action("monitor")).await;
            if found.status != Status::Done || !matches!(found.rc, 0 | 8) {
                return self.passed(NOTICED);
            }
            if is_last {
                let (waited_s, seen) = (FORBEARANCE.as_secs(), answer("monitor", &found));
                return self.warn(
                    Mistake::HangUnnoticed,
                    NOTICED,
                    "a server that hangs is shown as running, and nothing recovers it unless the service has a check",
                    format!("after {waited_s} s, {seen}"),
                );
            }
            sleep(NOTICING).await;
        }
    }

    async fn stop_frozen(&mut self, freezer: &Freezer, before: &Snapshot) {
        let stop = self.run(&self.action("stop")).await;
        if !is_success(&stop) {
            return self.warn(
                Mistake::StopOfFrozen,
                FROZEN,
                "if the service hangs, the node is fenced, where SIGKILL would have been enough",
                answer("stop", &stop),
            );
        }
        sleep(DYING).await;
        let after = self.snapshot().without(freezer.helper_pid());
        self.judge_stop(
            Mistake::LeftFrozen,
            FROZEN,
            "while it is frozen",
            &stop,
            (&after, before),
        );
    }

    /// Starts the resource, and returns its permanent processes, the oldest first. If there are none, the check is skipped.
    pub(super) async fn start_for(
        &mut self,
        check: &str,
        before: &Snapshot,
    ) -> Option<Vec<Process>> {
        let start = self.call("start").await;
        if !is_success(&start) {
            self.skipped(check, &answer("start", &start));
            return None;
        }
        let mut processes = self.lasting(before).await;
        self.usual = CommandLine::of_all(&processes);
        // Some agents run their server only once there is a primary.
        if processes.is_empty() && self.has("promote") {
            for name in ["monitor", "notify pre-promote", "promote"] {
                if self.has(name) {
                    self.run(&self.action(name)).await;
                }
            }
            processes = self.lasting(before).await;
        }
        if processes.is_empty() {
            let why = "its start leaves no process of its own running, and the test touches none that another daemon starts";
            self.skipped(check, why);
            return None;
        }
        self.find_state_files();
        Some(processes)
    }

    /// The resource's permanent processes.
    async fn lasting(&self, before: &Snapshot) -> Vec<Process> {
        if !self.snapshot().new_processes(before).is_empty() {
            sleep(SENT_OFF).await;
        }
        self.snapshot().new_processes(before)
    }

    /// A stop may fail, but must not succeed while something is left.
    fn judge_stop(
        &mut self,
        mistake: Mistake,
        check: &str,
        situation: &str,
        stop: &Outcome,
        (after, before): (&Snapshot, &Snapshot),
    ) {
        let left = after.more_than(before);
        if !is_success(stop) || left.is_empty() {
            return self.passed(check);
        }
        let left = left.join(", ");
        let seen = format!("{situation}, the stop succeeds but leaves {left}");
        self.failed(mistake, check, self.harm_of_stop(after, before), seen);
    }
}
