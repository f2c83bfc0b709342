//! Runs alert agents in a thread of its own, a few at a time, each with a deadline.
//!
//! Must never make the driver wait, or let an agent's result affect the cluster. Calls that cannot be queued are
//! dropped, counted and logged. An agent on a hanging file system holds up only alerts.

mod queue;
mod timestamp;
mod user;

use crate::threads;
use cib::store::{Revealed, reveal};
use crmd_core::alerts::Call;
use jiff::ZonedDateTime;
use process::{Canceller, End, Finished, Group, Program, SpawnError, leftover};
use queue::Queue;
pub(crate) use queue::{Count, Limits};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, Once, OnceLock, PoisonError},
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};
use user::RunAs;

/// Bytes kept of an agent's output, for the log.
const CAPTURE_BYTES: usize = 2048;

/// How long an agent left running by an earlier run of the daemon may still take.
const LEFTOVER_PATIENCE: Duration = Duration::from_millis(crmd_core::alerts::DEFAULT_TIMEOUT_MS);

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = process::DEFAULT_GRACE;

/// Runs alert agents; clones share the queue.
#[derive(Clone, Debug)]
pub(crate) struct Alerts(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Set in the environment of every agent; stays the same when the daemon restarts within a boot.
    mark: String,
    /// Agents left running by an earlier run; looked up before any agent is called.
    leftovers: OnceLock<Vec<Group>>,
    /// Name of the user that agents run as.
    user: String,
    run_as: OnceLock<RunAs>,
    /// Where the files of secret parameters are.
    secrets_dir: PathBuf,
    state: Mutex<State>,
    /// There is something to start, or the daemon is stopping.
    wake: Notify,
    /// An agent has ended.
    ended: Notify,
    thread: Once,
}

#[derive(Debug)]
struct State {
    queue: Queue,
    running: BTreeMap<u64, Canceller>,
    next: u64,
    /// Alerts whose last call failed or could not be made; logged once.
    failing: BTreeSet<String>,
    /// Calls dropped since this was last logged.
    dropped: u64,
}

impl Alerts {
    /// Creates the queue. `user`: the user that agents run as; `life`: this boot; `again`: an earlier run of the daemon
    /// in this boot may have left agents running, which get their usual time-out from now on.
    pub(crate) fn new(
        limits: Limits,
        user: &str,
        secrets_dir: PathBuf,
        life: &str,
        again: bool,
    ) -> Self {
        let alerts = Self(Arc::new(Inner {
            mark: format!("{life}/alert"),
            leftovers: OnceLock::new(),
            user: user.to_owned(),
            run_as: OnceLock::new(),
            secrets_dir,
            state: Mutex::new(State {
                queue: Queue::new(limits),
                running: BTreeMap::new(),
                next: 0,
                failing: BTreeSet::new(),
                dropped: 0,
            }),
            wake: Notify::new(),
            ended: Notify::new(),
            thread: Once::new(),
        }));
        if again {
            alerts.look_for_leftovers();
        } else {
            alerts.0.leftovers.get_or_init(Vec::new);
        }
        alerts
    }

    /// Looks for them in a thread, so that the daemon's start is not held up. The thread ends if there are none.
    fn look_for_leftovers(&self) {
        let alerts = self.clone();
        let thread = std::thread::Builder::new().name("alerts-before".to_owned());
        let started = thread.spawn(move || {
            if !alerts.leftovers().is_empty() {
                alerts.start_thread();
            }
        });
        if let Err(error) = started {
            tracing::warn!(%error, "cannot look for alert agents left by an earlier run; will check before the first alert");
        }
    }

    fn leftovers(&self) -> &[Group] {
        let mark = &self.0.mark;
        self.0.leftovers.get_or_init(|| leftover::find(mark))
    }

    /// Queues calls of agents and returns at once.
    pub(crate) fn tell(&self, calls: Vec<Call>) {
        self.start_thread();
        let now = ZonedDateTime::now();
        let mut state = self.state();
        for mut call in calls {
            timestamp::stamp(&mut call, &now);
            let alert = call.alert.clone();
            if !state.queue.push(call) {
                state.dropped += 1;
                if state.dropped == 1 {
                    tracing::warn!(
                        alert,
                        "the agent cannot keep up and its queue is full: events are dropped"
                    );
                }
            }
        }
        drop(state);
        self.0.wake.notify_one();
    }

    /// Returns the number of calls so far, by alert.
    pub(crate) fn counts(&self) -> BTreeMap<String, Count> {
        self.state().queue.counts().clone()
    }

    /// Gives running and waiting calls `limit` to finish, then kills them.
    pub(crate) async fn finish(&self, limit: Duration) {
        if timeout(limit, self.all_ended()).await.is_ok() {
            return;
        }
        self.end_all();
        // SIGKILL follows after the grace period; nothing more can be done.
        let _ = timeout(2 * GRACE, self.all_ended()).await;
    }

    fn end_all(&self) {
        let mut state = self.state();
        let left = state.queue.clear();
        tracing::warn!(
            running = state.running.len(),
            waiting = left,
            "the daemon is stopping: killing running alert agents and dropping waiting calls"
        );
        state.running.values().for_each(Canceller::cancel);
    }

    async fn all_ended(&self) {
        loop {
            let ended = self.0.ended.notified();
            if self.state().queue.is_idle() {
                return;
            }
            ended.await;
        }
    }

    fn start_thread(&self) {
        self.0.thread.call_once(|| {
            let alerts = self.clone();
            threads::ALERTS.run(move || alerts.work());
        });
    }

    fn work(&self) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        match runtime {
            Ok(runtime) => runtime.block_on(self.start_all()),
            Err(error) => {
                tracing::error!(%error, "cannot start the runtime for alerts; no alerts will be sent");
            }
        }
    }

    async fn start_all(&self) {
        for group in self.leftovers().to_vec() {
            process::spawn(async move {
                let fate = leftover::settle(&group, LEFTOVER_PATIENCE, GRACE).await;
                tracing::info!(
                    group = group.pgid,
                    ?fate,
                    "an alert agent was still running when the daemon last stopped"
                );
            });
        }
        loop {
            self.0.wake.notified().await;
            loop {
                let Some(call) = self.state().queue.next() else {
                    break;
                };
                self.start(call).await;
            }
            self.say_dropped();
        }
    }

    async fn start(&self, call: Call) {
        let run_as = self.0.run_as.get_or_init(|| RunAs::find(&self.0.user));
        // A missing secret keeps its reference, and the status names it. The agent may reach somebody without it.
        let revealed = reveal(&self.0.secrets_dir, &call.alert, &call.environment);
        let environment = revealed
            .as_ref()
            .map_or(&call.environment, |it| &it.parameters);
        let running = match run_as.program(&call.path, environment) {
            Ok(program) => self.equipped(program, &call).start().await,
            Err(error) => Err(error),
        };
        let running = match running {
            Ok(running) => running,
            Err(error) => return self.not_started(&call, &error),
        };
        let mut state = self.state();
        let number = state.next;
        state.next += 1;
        state.running.insert(number, running.canceller());
        drop(state);
        let alerts = self.clone();
        process::spawn(async move {
            let finished = running.wait().await;
            alerts.state().running.remove(&number);
            if let Ok(finished) = finished {
                alerts.finished(&call, revealed.as_ref(), &finished);
            }
        });
    }

    fn equipped(&self, program: Program, call: &Call) -> Program {
        program
            .capture_bytes(CAPTURE_BYTES)
            .deadline(Duration::from_millis(call.timeout_ms))
            .grace(GRACE)
            .mark(&self.0.mark)
    }

    fn not_started(&self, call: &Call, error: &SpawnError) {
        let advice = if error.is_not_installed() {
            "its path must be an executable file on this node"
        } else {
            "this host may be out of processes or file descriptors"
        };
        if self.done(call, |count| count.failed += 1, true) {
            let alert = &call.alert;
            tracing::error!("alert {alert}: {error}; {advice}; logged once until a call succeeds");
        }
    }

    fn finished(&self, call: &Call, revealed: Option<&Revealed>, finished: &Finished) {
        let alert = &call.alert;
        let mut output = [finished.stderr.text(), finished.stdout.text()].join(" ");
        revealed.iter().for_each(|it| it.hide_in(&mut output));
        let given = call
            .environment
            .iter()
            .map(|it| (it.0.as_str(), it.1.as_str()));
        let output = cib::secrets::hidden_in(output.trim(), given).replace('\n', " | ");
        match finished.end {
            End::Exited(0) => {
                self.done(call, |_| {}, false);
            }
            End::TimedOut => {
                self.done(call, |count| count.timed_out += 1, true);
                let left = match finished.survivors.as_slice() {
                    [] => String::new(),
                    pids => format!("; processes {pids:?} survived even SIGKILL"),
                };
                tracing::warn!(
                    "alert {alert}: {} did not end within {} ms and was killed with everything it started{left}; last \
                     output: {output}",
                    call.path,
                    call.timeout_ms
                );
            }
            // The daemon is stopping, and has logged that.
            End::Cancelled => {
                self.done(call, |count| count.failed += 1, false);
            }
            End::Exited(_) | End::Signalled(_) => {
                if self.done(call, |count| count.failed += 1, true) {
                    let end = finished.end;
                    tracing::warn!(
                        "alert {alert}: {} failed ({end:?}): {output}; logged once until a call succeeds",
                        call.path
                    );
                }
            }
        }
    }

    /// Records the end of a call. Returns whether it is the first failure after a success.
    fn done(&self, call: &Call, count: impl FnOnce(&mut Count), failed: bool) -> bool {
        let mut state = self.state();
        state.queue.done(&call.alert, count);
        let news = if failed {
            state.failing.insert(call.alert.clone())
        } else {
            state.failing.remove(&call.alert);
            false
        };
        drop(state);
        self.0.wake.notify_one();
        self.0.ended.notify_waiters();
        news
    }

    fn say_dropped(&self) {
        let mut state = self.state();
        if state.dropped > 0 && state.queue.has_room() {
            let dropped = std::mem::take(&mut state.dropped);
            tracing::warn!("{dropped} alert agent calls were dropped; alerts are being sent again");
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
