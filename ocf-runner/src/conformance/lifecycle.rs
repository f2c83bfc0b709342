//! Checks the normal life cycle: probe, start, monitor, stop.

use super::{
    Mistake, NOT_SEEN_STOPPED, SENT_OFF, Snapshot, Trial,
    snapshot::{self, Process},
};
use crate::effective_code;
use futures::future::join_all;
use std::time::Duration;
use tokio::time::sleep;

/// How long after its start a service must still be running. One with a bad configuration often ends within a second.
const SETTLED: Duration = Duration::from_secs(2);

/// The number of monitors run at the same time.
const AT_ONCE: usize = 5;

impl Trial<'_> {
    /// Runs the life cycle. Returns whether the resource can be started and stopped at all.
    pub(super) async fn lifecycle(&mut self) -> bool {
        let before = self.snapshot();
        self.never_started().await;
        let starts = self
            .expect(
                Mistake::StartFails,
                "it starts",
                "the resource does not start anywhere; the other checks cannot be run",
                "start",
                &[0],
            )
            .await;
        if !starts {
            self.clear(&before).await;
            return false;
        }
        self.running(&before).await;
        let own = self.snapshot().new_processes(&before);
        let mut others = self.state_files.servers();
        others.retain(|server| !own.contains(server));
        let stops = self.stopping(&before).await;
        let after = self.snapshot();
        let mut left = after.more_than(&before);
        let others = others.into_iter().filter(snapshot::runs);
        left.extend(others.map(|(pid, _)| {
            format!("process {pid} of its pid file (another daemon has started it, so the test leaves it running)")
        }));
        if !left.is_empty() {
            self.failed(
                Mistake::RunningAfterStop,
                "a stop leaves no process, address, mount or route behind",
                self.harm_of_stop(&after, &before),
                left.join(", "),
            );
        }
        self.clear(&before).await;
        stops
    }

    async fn never_started(&mut self) {
        self.expect(
            Mistake::StoppedCode,
            "a probe of the stopped resource returns 'not running' (7)",
            NOT_SEEN_STOPPED,
            "probe",
            &[7],
        )
        .await;
        self.expect(
            Mistake::StopOfStopped,
            "a stop succeeds if there is nothing to stop",
            "if a stop fails, the node is fenced, with everything that runs on it",
            "stop",
            &[0],
        )
        .await;
        self.at_once("several probes at the same time agree", 7)
            .await;
    }

    async fn running(&mut self, before: &Snapshot) {
        self.expect(
            Mistake::NotRunningAfterStart,
            "it is running as soon as 'start' has returned",
            "resources ordered after it start too early, and the first monitor reports a failure, so that it is restarted",
            "probe",
            &[0],
        )
        .await;
        self.expect(
            Mistake::RecurringMonitor,
            "the recurring monitor finds it running",
            "it is restarted after every monitor",
            "monitor",
            &[0],
        )
        .await;
        let first = self.snapshot().new_processes(before);
        self.expect(
            Mistake::SecondStart,
            "a start succeeds if it is already running",
            "a repeated start, for example after a lost result, counts as a failure, and the resource moves",
            "start",
            &[0],
        )
        .await;
        let mistake = match self.report.has(Mistake::NotRunningAfterStart) {
            true => Mistake::NotRunningAfterStart,
            false => Mistake::SecondStart,
        };
        self.expect(
            mistake,
            "after the second start, it is still running",
            "a repeated start interrupts the service",
            "probe",
            &[0],
        )
        .await;
        self.at_once("several monitors at the same time agree", 0)
            .await;
        sleep(SETTLED).await;
        self.expect(
            Mistake::EndsAfterStart,
            "two seconds later, it is still running",
            "its start succeeds although the service cannot run: the cluster restarts it over and over, here and elsewhere",
            "probe",
            &[0],
        )
        .await;
        self.one_server(&first, before).await;
    }

    /// `first` are the processes of the first start.
    async fn one_server(&mut self, first: &[Process], before: &Snapshot) {
        if first.is_empty() {
            return;
        }
        if !self.snapshot().doubles(first, before).is_empty() {
            sleep(SENT_OFF).await;
        }
        self.wrong(
            Mistake::SecondStart,
            "a second start runs no second server",
            "after a repeated start, two servers work on the same data, and a stop may end only one of them",
            self.snapshot().doubles(first, before),
        );
    }

    async fn stopping(&mut self, before: &Snapshot) -> bool {
        let stops = self
            .expect(
                Mistake::StopFails,
                "it stops",
                "if a stop fails, the node is fenced, with everything that runs on it",
                "stop",
                &[0],
            )
            .await;
        self.expect_stopped(
            Mistake::RunningAfterStop,
            "it is stopped as soon as 'stop' has returned",
            self.harm_of_stop(&self.snapshot(), before),
        )
        .await;
        self.expect(
            Mistake::StopOfStopped,
            "a second stop succeeds",
            "a repeated stop fails, and the node is fenced",
            "stop",
            &[0],
        )
        .await;
        stops
    }

    /// Runs several monitors at once: those of several depths, probes and manual commands can coincide.
    async fn at_once(&mut self, check: &str, right: i32) {
        let (name, alone) = match right {
            0 => ("monitor", Mistake::RecurringMonitor),
            _ => ("probe", Mistake::StoppedCode),
        };
        let action = self.action(name);
        let runner = self.runner.clone();
        let runs = (0..AT_ONCE).map(|_| runner.run(&action, |_, _| {}));
        let outcomes = join_all(runs).await;
        // If all give the same wrong answer, and a single call was wrong too, they have not disturbed each other.
        let agree = outcomes
            .iter()
            .zip(outcomes.iter().skip(1))
            .all(|(a, b)| a.rc == b.rc);
        let mistake = match agree && self.report.has(alone) {
            true => alone,
            false => Mistake::SimultaneousMonitors,
        };
        match outcomes.iter().find(|o| effective_code(o.rc) != right) {
            None => self.passed(check),
            Some(wrong) => self.failed(
                mistake,
                check,
                "monitors of several depths, probes and manual commands can coincide: the resource is restarted although \
                 nothing is wrong with it",
                super::answer(name, wrong),
            ),
        }
    }
}
