//! Runs resource agents for the executor, and cleans up those that an earlier incarnation left running.

mod copies;
mod declared;
mod learning;
mod servers;
mod shortage;
mod tracking;
mod units;
mod verify;

use crate::{
    connection_lists::HeldAddresses,
    events::{Event, Events},
    fence_devices::{self, FenceDevices},
    guards::Guards,
    journal::{ExecGroup, Journal, Unfinished},
    machine::SimulatedAgents,
    remains::{self, Remains},
    safeguards::Safeguards,
    tasks::TaskRunner,
};
use crmd_core::{
    command::ExecId,
    input::{AgentOutcome, ExecStatus, Input},
    journal::JournalRecord,
};
use declared::ReportedAgents;
use ocf_runner::{Action, OcfCode, Outcome, Runner, Status};
use process::{Canceller, leftover};
use protocol::{action::AgentAction, ids::Life};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};
use transport::config::Paths;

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
    observers: copies::Observers,
    learners: learning::Learners,
    units: units::UnitWatcher,
    guards: Guards,
    safeguards: Safeguards,
    servers: servers::ServerWatcher,
    tracker: tracking::Tracker,
    held: HeldAddresses,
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

/// One execution, for which the agent may run several times.
struct Execution<'a> {
    exec: ExecId,
    /// How its beginning is journalled.
    record: &'a JournalRecord,
    journal: &'a Journal,
    may_write: bool,
    first_group: OnceLock<process::Group>,
}

impl Agents {
    /// Creates it with nothing running.
    pub(crate) fn new(
        runner: Runner,
        devices: FenceDevices,
        guards: Guards,
        events: Events,
        life: &Life,
        paths: &Paths,
        simulated: Option<Arc<dyn SimulatedAgents>>,
    ) -> Self {
        let records_dir = paths.run_dir.join("found-servers");
        Self {
            tracker: tracking::Tracker::new(paths.agents_state_dir(), records_dir, &life.id),
            safeguards: Safeguards::new(TaskRunner::new(&runner)),
            runner,
            devices,
            units: units::UnitWatcher::start(events.clone()),
            guards,
            servers: servers::ServerWatcher::default(),
            held: HeldAddresses::default(),
            events,
            declared: ReportedAgents::default(),
            observers: copies::Observers::default(),
            learners: learning::Learners::default(),
            life: life.id.as_str().into(),
            simulated,
            running: Arc::default(),
        }
    }

    /// The addresses that have been started here, as far as their connections are to be listed.
    pub(crate) fn held_addresses(&self) -> HeldAddresses {
        self.held.clone()
    }

    /// What corrects the settings of servers around their starts and stops.
    pub(crate) fn safeguards(&self) -> Safeguards {
        self.safeguards.clone()
    }

    /// Searches for the servers of the resources that ran before this daemon did. An earlier release has started them in no control group.
    pub(crate) fn find_servers(&self, started: &[AgentAction]) {
        for action in started.iter().filter(|_| self.simulated.is_none()) {
            let probe = to_runner(action.with_operation("monitor", 0), String::new());
            if let Some(tracked) = self.tracker.resource(&self.runner, &probe) {
                tracked.search_in_background(&probe);
            }
        }
    }

    /// Runs an action whose beginning is journalled as `record`. Its process group is recorded in the journal as soon as it exists.
    pub(crate) fn run(
        &self,
        exec: ExecId,
        action: AgentAction,
        record: JournalRecord,
        journal: Journal,
    ) {
        self.running().insert(exec, Handle::default());
        let agents = self.clone();
        process::spawn(async move {
            let outcome = match (&agents.simulated, action.class.as_str()) {
                (_, fence_devices::CLASS) => agents.devices.run(&action).await,
                (Some(simulated), _) => simulated.run(exec, action).await,
                (None, _) => agents.run_agent(exec, action, &record, &journal).await,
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
        record: &JournalRecord,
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
        let mut ordered = to_runner(action.clone(), mark(&self.life, exec));
        self.guards.before(&ordered).await;
        self.safeguards.before(&mut ordered).await;
        let tracked = self.tracker.resource(&self.runner, &ordered);
        if let Some(tracked) = &tracked {
            tracked.before(&mut ordered).await;
            if let Some(group) = tracked.group_folder() {
                self.learners.before(&self.runner, &ordered, &group).await;
            }
        }
        self.units.follow(&self.runner, &ordered);
        let execution = Execution {
            exec,
            record,
            journal,
            may_write: remains::may_write(&action),
            first_group: OnceLock::new(),
        };
        let grace = Duration::from_millis(self.runner.config().kill_grace_ms);
        let runs = verify::run(&ordered, journal, grace, |action| {
            self.attempt(&execution, action)
        });
        let (mut outcome, ()) = futures::join!(runs, declares);
        if let Some(tracked) = &tracked {
            let processes = tracked.after(&ordered, &mut outcome).await;
            if !processes.is_empty() {
                // A closed queue means that the daemon is stopping.
                let _ = self.events.send(Event::ProcessesEnded { exec, processes });
            }
        }
        self.safeguards.after(&ordered, &outcome).await;
        hide_secrets(&ordered, &mut outcome);
        self.observers.after(&self.runner, &action, outcome.rc);
        self.servers.after(&self.runner, &action, &self.events);
        self.held.after(&action, outcome.rc);
        let lines = complaint(&outcome);
        log_complaint(&ordered, &outcome, &lines);
        if !lines.is_empty() {
            // A closed queue means that the daemon is stopping.
            let _ = self.events.send(Event::Complaint { exec, lines });
        }
        to_core(&ordered, outcome)
    }

    /// Runs the agent, again after a shortage, and records what a failure leaves behind.
    async fn attempt(&self, execution: &Execution<'_>, action: Action) -> Outcome {
        let Execution { exec, journal, .. } = *execution;
        let spawned = |group: &process::Group, canceller: Canceller| {
            execution.first_group.get_or_init(|| group.clone());
            self.spawned(exec, group.clone(), canceller, journal);
        };
        let began = tokio::time::Instant::now();
        let scratch_dir = self.runner.config().scratch_dir.as_deref();
        let is_killed = || self.running().get(&exec).is_some_and(|handle| handle.kill);
        let outcome = loop {
            // The journal must not name the old process group while a new one starts (safety.md, 12).
            if execution.first_group.get().is_some()
                && let Err(error) = journal.append(execution.record)
            {
                break Outcome::not_run(Status::Error, OcfCode::ErrGeneric, error.to_string());
            }
            let outcome = self.runner.run(&action, spawned).await;
            if !shortage::wait_out(&action, &outcome, began, scratch_dir, is_killed).await {
                break outcome;
            }
        };
        if execution.may_write
            && verify::is_incomplete(&action, &outcome)
            && let Some(group) = execution.first_group.get().cloned()
        {
            let remains = Remains::new(
                &action.resource,
                &action.operation,
                group,
                &outcome.survivors,
            );
            verify::record(remains, journal).await;
        }
        outcome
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
/// What is left of them after that is recorded in the journal (safety.md, 12 and 38).
pub(crate) async fn settle(
    unfinished: &[Unfinished],
    life: &Life,
    journal: &Journal,
    patience: Duration,
    grace: Duration,
) {
    let each = unfinished
        .iter()
        .map(|left| settle_one(left, life, journal, patience, grace));
    futures::future::join_all(each).await;
}

async fn settle_one(
    left: &Unfinished,
    life: &Life,
    journal: &Journal,
    patience: Duration,
    grace: Duration,
) {
    let groups = match &left.group {
        Some(group) => vec![group.clone()],
        None => leftover::find(&mark(&life.id, left.exec)),
    };
    let mut survivors = Vec::new();
    for group in groups {
        let fate = leftover::settle(&group, patience, grace).await;
        tracing::info!(
            resource = left.resource,
            exec = left.exec,
            group = group.pgid,
            ?fate,
            "an agent was still running when the daemon last stopped; its resource will be checked"
        );
        if let leftover::Fate::Survives(processes) = fate {
            survivors.extend(processes);
        }
    }
    if left.may_write {
        let group = left.group.clone().unwrap_or_else(|| process::Group {
            mark: mark(&life.id, left.exec),
            ..process::Group::default()
        });
        let remains = Remains::new(&left.resource, &left.operation, group, &survivors);
        verify::record(remains, journal).await;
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
        control_group: None,
    }
}

/// More people read the status and the log than the configuration.
fn hide_secrets(action: &Action, outcome: &mut Outcome) {
    let own = action.parameters.iter();
    let own = own.filter(|(name, _)| !scheduler::digest::is_meta(name));
    let own = own.map(|(name, value)| (name.as_str(), value.as_str()));
    for text in [&mut outcome.reason, &mut outcome.stderr] {
        if !text.is_empty() {
            *text = cib::secrets::hidden_in(text.trim_end_matches('\n'), own.clone());
        }
    }
}

/// The last lines of the error output of an agent that did not simply succeed. Of one that did, only the line that tells of a restart.
fn complaint(outcome: &Outcome) -> Vec<String> {
    if outcome.status == Status::Done && outcome.rc == OcfCode::Success.number() {
        let restart = outcome
            .stderr
            .lines()
            .find(|it| it.starts_with(ocf_runner::RESTARTED));
        return Vec::from_iter(restart.map(str::to_owned));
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
