//! Runs resource agents for the executor, and cleans up those that an earlier incarnation left running.

mod declared;

use crate::{
    events::{Event, Events},
    fence_devices::{self, FenceDevices},
    journal::{ExecGroup, Journal, Unfinished},
    machine::SimulatedAgents,
};
use crmd_core::{
    command::{AgentAction, ExecId},
    ids::Life,
    input::{AgentOutcome, ExecStatus, Input},
};
use declared::ReportedAgents;
use ocf_runner::{Action, OcfCode, Outcome, Runner, Status};
use process::{Canceller, leftover};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The core's name for the operation by which a running resource takes over new parameters.
const RELOAD: &str = "reload-agent";

/// Number of lines kept of a failed agent's error output.
const COMPLAINT_LINES: usize = 10;

/// Runs agents; the outcomes arrive as events.
#[derive(Clone, Debug)]
pub(crate) struct Agents {
    runner: Runner,
    devices: FenceDevices,
    events: Events,
    declared: ReportedAgents,
    life: Arc<str>,
    simulated: Option<Arc<dyn SimulatedAgents>>,
    running: Arc<Mutex<BTreeMap<ExecId, Handle>>>,
}

/// Lets a running execution be killed, even before its process exists.
#[derive(Debug, Default)]
struct Handle {
    canceller: Option<Canceller>,
    kill: bool,
}

impl Agents {
    /// Creates it with nothing running.
    pub(crate) fn new(
        runner: Runner,
        devices: FenceDevices,
        events: Events,
        life: &Life,
        simulated: Option<Arc<dyn SimulatedAgents>>,
    ) -> Self {
        Self {
            runner,
            devices,
            events,
            declared: ReportedAgents::default(),
            life: life.id.as_str().into(),
            simulated,
            running: Arc::default(),
        }
    }

    /// Runs an action. Its process group is recorded in the journal as soon as it exists.
    pub(crate) fn run(&self, exec: ExecId, action: AgentAction, journal: Journal) {
        self.running().insert(exec, Handle::default());
        let agents = self.clone();
        tokio::spawn(async move {
            let outcome = match (&agents.simulated, action.class.as_str()) {
                (_, fence_devices::CLASS) => agents.devices.run(&action).await,
                (Some(simulated), _) => simulated.run(exec, action).await,
                (None, _) => agents.run_agent(exec, action, &journal).await,
            };
            agents.running().remove(&exec);
            // A closed queue means that the daemon is stopping.
            let _ = agents
                .events
                .send(Event::Input(Input::AgentDone { exec, outcome }));
        });
    }

    async fn run_agent(
        &self,
        exec: ExecId,
        mut action: AgentAction,
        journal: &Journal,
    ) -> AgentOutcome {
        if action.operation == RELOAD {
            // Agents have different names for this operation.
            self.declared
                .tell(&self.runner, &self.events, &action)
                .await;
            if let Some(own) = self.declared.reload(&action) {
                own.clone_into(&mut action.operation);
            }
        }
        let declares = async {
            if action.interval_ms == 0 {
                self.declared
                    .tell(&self.runner, &self.events, &action)
                    .await;
            }
        };
        let ordered = to_runner(action.clone(), mark(&self.life, exec));
        let spawned = |group: &process::Group, canceller: Canceller| {
            self.spawned(exec, group.clone(), canceller, journal);
        };
        let (outcome, ()) = futures::join!(self.runner.run(&ordered, spawned), declares);
        let lines = complaint(&outcome);
        log_complaint(&ordered, &outcome, &lines);
        if !lines.is_empty() {
            // A closed queue means that the daemon is stopping.
            let _ = self.events.send(Event::Complaint { exec, lines });
        }
        to_core(&ordered, outcome)
    }

    /// Kills a running action with its whole process group; its outcome is reported as usual.
    pub(crate) fn kill(&self, exec: ExecId) {
        if let Some(simulated) = &self.simulated {
            return simulated.kill(exec);
        }
        if let Some(handle) = self.running().get_mut(&exec) {
            handle.kill = true;
            if let Some(canceller) = &handle.canceller {
                canceller.cancel();
            }
        }
    }

    fn spawned(
        &self,
        exec: ExecId,
        group: process::Group,
        canceller: Canceller,
        journal: &Journal,
    ) {
        if let Err(error) = journal.append_group(ExecGroup { exec, group }) {
            tracing::warn!(exec, %error, "cannot record an agent's process group; after a crash it will be found by its mark");
        }
        if let Some(handle) = self.running().get_mut(&exec) {
            if handle.kill {
                canceller.cancel();
            }
            handle.canceller = Some(canceller);
        }
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<ExecId, Handle>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits for or kills, all at once, every process of executions that an earlier incarnation left unfinished.
/// After that, none of them can change anything any more (safety.md, 12).
pub(crate) async fn settle(
    unfinished: &[Unfinished],
    life: &Life,
    patience: Duration,
    grace: Duration,
) {
    let each = unfinished
        .iter()
        .map(|left| settle_one(left, life, patience, grace));
    futures::future::join_all(each).await;
}

async fn settle_one(left: &Unfinished, life: &Life, patience: Duration, grace: Duration) {
    let groups = match &left.group {
        Some(group) => vec![group.clone()],
        None => leftover::find(&mark(&life.id, left.exec)),
    };
    for group in groups {
        let fate = leftover::settle(&group, patience, grace).await;
        tracing::info!(
            resource = left.resource,
            exec = left.exec,
            group = group.pgid,
            ?fate,
            "an agent was still running when the daemon last stopped; its resource will be checked"
        );
    }
}

fn mark(life: &str, exec: ExecId) -> String {
    format!("{life}/{exec}")
}

fn to_runner(action: AgentAction, mark: String) -> Action {
    Action {
        resource: action.resource,
        class: action.class,
        provider: action.provider,
        kind: action.kind,
        operation: action.operation,
        interval_ms: action.interval_ms,
        timeout_ms: action.timeout_ms,
        parameters: action.parameters,
        mark,
    }
}

/// The last lines of the error output of an agent that did not simply succeed.
fn complaint(outcome: &Outcome) -> Vec<String> {
    if outcome.status == Status::Done && outcome.rc == OcfCode::Success.number() {
        return Vec::new();
    }
    let said: Vec<&str> = outcome.stderr.lines().filter(|l| !l.is_empty()).collect();
    let last = said.iter().skip(said.len().saturating_sub(COMPLAINT_LINES));
    last.map(|line| (*line).to_owned()).collect()
}

/// Logs the error output of a failed agent.
fn log_complaint(action: &Action, outcome: &Outcome, lines: &[String]) {
    let finds = [
        OcfCode::Success,
        OcfCode::NotRunning,
        OcfCode::RunningPromoted,
    ];
    if finds.iter().any(|code| code.number() == outcome.rc) {
        return;
    }
    for line in lines {
        tracing::warn!("{}: {} says: {line}", action.resource, action.operation);
    }
}

fn to_core(action: &Action, outcome: Outcome) -> AgentOutcome {
    if !outcome.survivors.is_empty() {
        tracing::error!(
            resource = action.resource, operation = action.operation, processes = ?outcome.survivors,
            "cannot kill processes of the agent; the state of what they work on is unknown"
        );
    }
    AgentOutcome {
        rc: outcome.rc,
        status: match outcome.status {
            Status::Done => ExecStatus::Done,
            Status::Cancelled => ExecStatus::Cancelled,
            Status::TimedOut => ExecStatus::TimedOut,
            Status::NotSupported => ExecStatus::NotSupported,
            Status::Error => ExecStatus::Error,
            Status::NotInstalled => ExecStatus::NotInstalled,
        },
        reason: outcome.reason,
        started_wall_s: outcome.started_wall_s,
        exec_ms: outcome.exec_ms,
        queue_ms: 0,
    }
}
