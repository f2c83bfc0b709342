//! Runs one operation of a resource agent.

use crate::{
    action::{Action, Outcome, Status},
    codes::OcfCode,
    environment,
    locate::{self, Agent, LocateError},
    lsb, metadata, reason, systemd,
};
use cib::store::{Revealed, reveal};
use process::{Canceller, End, Finished, Group, Program, SpawnError};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// The longest wait for the file of a secret parameter, and the pause between two looks for it.
const SECRETS_PATIENCE_MS: u64 = 5_000;
const SECRETS_AGAIN_MS: u64 = 50;

/// Where agents are found and how they are run.
#[derive(Clone, Debug)]
pub struct Config {
    /// `OCF_ROOT`; agents are in `resource.d/PROVIDER/TYPE` below it.
    pub ocf_root: PathBuf,
    /// More directories that contain `PROVIDER/TYPE`, searched after `ocf_root`.
    pub extra_dirs: Vec<PathBuf>,
    /// The directory of init scripts.
    pub init_dir: PathBuf,
    /// The path of `systemctl`.
    pub systemctl: PathBuf,
    /// systemd's runtime directory, with its private socket and the unit settings that last until the next boot.
    pub systemd_dir: PathBuf,
    /// The executable `systole`, which runs the operations on units, and enters control groups.
    pub executable: PathBuf,
    /// Where agents find `crm_attribute` and the other tools (`HA_SBIN_DIR`, and first in `PATH`). By default, the
    /// directory in our own `PATH` that has it.
    pub sbin_dir: Option<PathBuf>,
    /// Where agents keep their state (`HA_RSCTMP`); must be empty after a reboot. `None` is the agents' own default.
    pub scratch_dir: Option<PathBuf>,
    /// Where the files of secret parameters are (`cibsecret`). `None`: agents get the references.
    pub secrets_dir: Option<PathBuf>,
    /// The syslog facility of agents (`HA_LOGFACILITY`). With `none` they write to standard error, which is captured.
    pub log_facility: String,
    /// More variables for every agent. They override the others.
    pub environment: Vec<(String, String)>,
    /// The working directory of agents.
    pub directory: PathBuf,
    /// The time between SIGTERM and SIGKILL after a timeout.
    pub kill_grace_ms: u64,
    /// How much of each output stream is captured, in bytes.
    pub capture_bytes: usize,
    /// The timeout of `meta-data` in [`Runner::metadata`].
    pub metadata_timeout_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            ocf_root: PathBuf::from("/usr/lib/ocf"),
            extra_dirs: Vec::new(),
            init_dir: PathBuf::from("/etc/init.d"),
            systemctl: PathBuf::from("/usr/bin/systemctl"),
            systemd_dir: PathBuf::from("/run/systemd"),
            executable: PathBuf::from("/proc/self/exe"),
            sbin_dir: environment::tools_dir(),
            scratch_dir: None,
            secrets_dir: None,
            log_facility: "none".to_owned(),
            environment: Vec::new(),
            directory: PathBuf::from("/"),
            kill_grace_ms: 1_000,
            capture_bytes: process::DEFAULT_CAPTURE_BYTES,
            metadata_timeout_ms: 30_000,
        }
    }
}

/// An agent's metadata cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The agent did not answer `meta-data` with exit code 0.
    #[error("{agent}: meta-data failed ({status}, exit code {rc}): {reason}")]
    Action {
        /// `class:provider:kind`.
        agent: String,
        /// Execution status.
        status: &'static str,
        /// Exit code.
        rc: i32,
        /// The agent's reason, as far as known.
        reason: String,
    },
    /// The agent's output is not metadata.
    #[error("{agent}: {source}")]
    Parse {
        /// `class:provider:kind`.
        agent: String,
        /// Where and why parsing failed.
        source: metadata::ParseError,
    },
}

/// Runs agents. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Runner {
    config: std::sync::Arc<Config>,
}

impl Runner {
    /// Creates a runner with these settings.
    pub fn new(config: Config) -> Self {
        Self {
            config: std::sync::Arc::new(config),
        }
    }

    /// Its settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the variables of every program that it starts, such as `PATH`.
    pub fn common_environment(&self) -> Vec<(String, String)> {
        environment::common(&self.config)
    }

    /// Runs one operation until it ends or times out. As soon as the agent's process exists, `on_spawn` is called
    /// once, with the process group and a handle to cancel it. It is not called if nothing could be started.
    pub async fn run(&self, action: &Action, on_spawn: impl FnOnce(&Group, Canceller)) -> Outcome {
        let Some(revealed) = self.secrets(action).await else {
            return self.run_plain(action, on_spawn).await;
        };
        // A failed stop gets the node fenced, and a failed probe restarts the resource wherever it runs. Few agents need a password
        // for either.
        let is_probe = action.operation == "monitor" && action.interval_ms == 0;
        let is_tried = is_probe || action.operation == "stop";
        if let Some(reason) = revealed.missing.as_ref().filter(|_| !is_tried) {
            let failed = Outcome::not_run(Status::Error, OcfCode::ErrGeneric, reason);
            return Outcome {
                started_wall_s: wall_s(),
                ..failed
            };
        }
        let action = Action {
            parameters: revealed.parameters.clone(),
            ..action.clone()
        };
        let mut outcome = self.run_plain(&action, on_spawn).await;
        for text in [
            &mut outcome.reason,
            &mut outcome.stdout,
            &mut outcome.stderr,
        ] {
            revealed.hide_in(text);
        }
        outcome
    }

    /// Reads the secret parameters of an action, if it has any. A node that has just returned may still be fetching them.
    async fn secrets(&self, action: &Action) -> Option<Revealed> {
        let dir = self.config.secrets_dir.as_ref()?;
        let read = || reveal(dir, &action.resource, &action.parameters);
        let patience_ms = SECRETS_PATIENCE_MS.min(action.timeout_ms / 4);
        for _ in 0..patience_ms / SECRETS_AGAIN_MS {
            match read() {
                Some(Revealed {
                    missing: Some(_), ..
                }) => {}
                complete => return complete,
            }
            tokio::time::sleep(Duration::from_millis(SECRETS_AGAIN_MS)).await;
        }
        read()
    }

    async fn run_plain(
        &self,
        action: &Action,
        on_spawn: impl FnOnce(&Group, Canceller),
    ) -> Outcome {
        let started_wall_s = wall_s();
        let mut outcome = match self.program(action) {
            Ok((agent, program)) => self.execute(action, &agent, program, on_spawn).await,
            Err(outcome) => *outcome,
        };
        outcome.started_wall_s = started_wall_s;
        // Some agents need a systemd unit, such as Docker's, to stop their resource, so that unit is ordered to stop after the cluster. Only
        // the daemon may change the host like this, not a command-line tool. `action.mark` is set only in the daemon's operations.
        let is_running = outcome.rc == 0 && ["start", "monitor"].contains(&&*action.operation);
        if is_running
            && action.class == "ocf"
            && !action.mark.is_empty()
            && let Some(keeper) = systemd::keeper(&self.config, action)
        {
            // A failure to write the unit's shutdown order is ignored, because the resource's next monitor tries again.
            let _ = keeper.run().await;
        }
        outcome
    }

    /// Finds the agent that would run an action.
    ///
    /// # Errors
    /// There is no such agent.
    pub fn locate(&self, action: &Action) -> Result<Agent, LocateError> {
        locate::agent(&self.config, action)
    }

    /// The providers of OCF agents on this node, sorted.
    pub fn providers(&self) -> Vec<String> {
        let mut all: Vec<String> = locate::provider_dirs(&self.config)
            .iter()
            .flat_map(|dir| locate::names(dir, true))
            .collect();
        all.sort();
        all.dedup();
        all
    }

    /// The OCF agents of a provider on this node, sorted.
    pub fn agents(&self, provider: &str) -> Vec<String> {
        locate::agents(&self.config, provider)
    }

    /// Returns the metadata of an OCF agent, as text and parsed.
    ///
    /// # Errors
    /// The agent is not installed, fails, or prints something else.
    pub async fn metadata(
        &self,
        provider: &str,
        kind: &str,
    ) -> Result<(String, metadata::Metadata), MetadataError> {
        let agent = format!("ocf:{provider}:{kind}");
        let action = Action {
            resource: kind.to_owned(),
            class: "ocf".to_owned(),
            provider: Some(provider.to_owned()),
            kind: kind.to_owned(),
            operation: "meta-data".to_owned(),
            timeout_ms: self.config.metadata_timeout_ms,
            ..Action::default()
        };
        let outcome = self.run(&action, |_, _| {}).await;
        if outcome.status != Status::Done || outcome.rc != 0 {
            return Err(MetadataError::Action {
                agent,
                status: outcome.status.name(),
                rc: outcome.rc,
                reason: outcome.reason,
            });
        }
        match metadata::parse(&outcome.stdout) {
            Ok(parsed) => Ok((outcome.stdout, parsed)),
            Err(source) => Err(MetadataError::Parse { agent, source }),
        }
    }

    fn program(&self, action: &Action) -> Result<(Agent, Program), Box<Outcome>> {
        let agent = self.locate(action).map_err(|error| {
            Box::new(match error {
                // Nothing can ever have run under such a name.
                LocateError::BadName(_) if action.operation == "stop" => {
                    Outcome::not_run(Status::Done, OcfCode::Success, "")
                }
                _ => Outcome::not_run(
                    Status::NotInstalled,
                    OcfCode::ErrInstalled,
                    error.to_string(),
                ),
            })
        })?;
        let unsupported = || {
            let reason = format!("class {} has no '{}'", action.class, action.operation);
            let code = OcfCode::ErrUnimplemented;
            Box::new(Outcome::not_run(Status::NotSupported, code, reason))
        };
        let program = match &agent {
            Agent::Ocf(path) => self.script(action, path).arg(&action.operation),
            Agent::Lsb(path) => {
                let argument = lsb::argument(&action.operation).ok_or_else(unsupported)?;
                self.script(action, path).arg(argument)
            }
            Agent::Systemd(unit) => {
                systemd::program(&self.config, action, unit).ok_or_else(unsupported)?
            }
        };
        let mut program = self.prepare(action, program);
        if matches!(agent, Agent::Systemd(_)) && action.timeout_ms == 0 {
            program = program.deadline(systemd::DEFAULT_LIMIT);
        }
        Ok((agent, program))
    }

    /// Returns the program that runs an agent in the action's control group.
    fn script(&self, action: &Action, path: &Path) -> Program {
        match &action.control_group {
            Some(group) => Program::new(&self.config.executable)
                .args(["agent", "enter"])
                .args([group.as_path(), path]),
            None => Program::new(path),
        }
    }

    /// The complete environment of an action's agent, except for the mark.
    pub fn environment(&self, action: &Action) -> BTreeMap<String, String> {
        let own = match action.class.as_str() {
            "ocf" | "systemd" => environment::of(&self.config, action),
            _ => environment::common(&self.config),
        };
        let more = self.config.environment.iter().cloned();
        own.into_iter().chain(more).collect()
    }

    fn prepare(&self, action: &Action, program: Program) -> Program {
        let mut program = program
            .clear_env()
            .directory(&self.config.directory)
            .capture_bytes(self.capture_bytes(action))
            .grace(Duration::from_millis(self.config.kill_grace_ms))
            .mark(&action.mark);
        for (name, value) in self.environment(action) {
            program = program.env(name, value);
        }
        if action.timeout_ms > 0 {
            program = program.deadline(Duration::from_millis(action.timeout_ms));
        }
        program
    }

    /// Metadata must not be truncated.
    fn capture_bytes(&self, action: &Action) -> usize {
        match action.operation.as_str() {
            "meta-data" => self.config.capture_bytes.max(4 << 20),
            _ => self.config.capture_bytes,
        }
    }

    async fn execute(
        &self,
        action: &Action,
        agent: &Agent,
        program: Program,
        on_spawn: impl FnOnce(&Group, Canceller),
    ) -> Outcome {
        let running = match program.start().await {
            Ok(running) => running,
            Err(error) => return spawn_failed(&error),
        };
        on_spawn(running.group(), running.canceller());
        match running.wait().await {
            Ok(done) => outcome_of(action, agent, done),
            Err(e) => Outcome::not_run(Status::Error, OcfCode::ErrGeneric, e.to_string()),
        }
    }
}

fn spawn_failed(error: &SpawnError) -> Outcome {
    let reason = match script_mistake(error) {
        Some(mistake) => format!("{error}: {mistake}"),
        None => error.to_string(),
    };
    match error.is_not_installed() {
        true => Outcome::not_run(Status::NotInstalled, OcfCode::ErrInstalled, reason),
        false => Outcome::not_run(Status::Error, OcfCode::ErrGeneric, reason),
    }
}

/// Explains why the kernel does not run a script that exists. Its own error names the wrong thing, or nothing.
fn script_mistake(error: &SpawnError) -> Option<String> {
    if error.is_shortage() {
        return None;
    }
    let text = fs::read(&error.program).ok()?;
    let first = text.split(|byte| *byte == b'\n').next()?;
    let first = String::from_utf8_lossy(first);
    let Some(interpreter) = first.strip_prefix("#!") else {
        return Some("its first line must name an interpreter: #!/bin/sh".to_owned());
    };
    Some(match interpreter.strip_suffix('\r') {
        Some(_) => {
            "its lines end as on Windows (CR LF); to convert it: sed -i 's/\\r$//' FILE".to_owned()
        }
        None => format!(
            "check the interpreter in its first line: '{}'",
            interpreter.trim()
        ),
    })
}

fn outcome_of(action: &Action, agent: &Agent, done: Finished) -> Outcome {
    let stdout = match action.operation.as_str() {
        "meta-data" => done.stdout.text_by(cib::decode::text),
        _ => done.stdout.text(),
    };
    let stderr = done.stderr.text();
    let generic = OcfCode::ErrGeneric.number();
    let (status, rc, reason) = match done.end {
        End::Exited(exit) => {
            let (rc, reason) = interpret(action, agent, exit, &stderr);
            (Status::Done, rc, reason)
        }
        End::Signalled(signal) => {
            let reason = format!("{} was killed by signal {signal}", describe(action));
            (Status::Error, generic, reason)
        }
        End::TimedOut => {
            let said = reason::exit_reason(&stderr);
            let hint = match said.is_empty() {
                true => last_line(&stderr),
                false => said,
            };
            let mut reason = format!(
                "{} did not end within {} ms",
                describe(action),
                action.timeout_ms
            );
            if !hint.is_empty() {
                reason.push_str("; its last output: ");
                reason.push_str(&hint);
            }
            (Status::TimedOut, generic, reason)
        }
        End::Cancelled => {
            let reason = format!("{} was cancelled", describe(action));
            (Status::Cancelled, generic, reason)
        }
    };
    Outcome {
        status,
        rc,
        reason,
        stdout,
        stderr,
        started_wall_s: 0,
        exec_ms: done.elapsed.as_millis() as u64,
        survivors: done.survivors,
    }
}

fn interpret(action: &Action, agent: &Agent, exit: i32, stderr: &str) -> (i32, String) {
    match agent {
        Agent::Ocf(_) | Agent::Systemd(_) => (exit, last_words(exit, stderr)),
        Agent::Lsb(_) => (
            lsb::code(&action.operation, exit).number(),
            failure_line(exit, stderr),
        ),
    }
}

/// The reason given by an OCF agent. If it fails without one, the last line of its output.
fn last_words(exit: i32, stderr: &str) -> String {
    let reason = reason::exit_reason(stderr);
    let failed = (OcfCode::ErrGeneric.number()..=OcfCode::ErrConfigured.number()).contains(&exit);
    match reason.is_empty() && failed {
        true => last_line(stderr),
        false => reason,
    }
}

fn failure_line(exit: i32, stderr: &str) -> String {
    match exit {
        0 => String::new(),
        _ => last_line(stderr),
    }
}

fn last_line(text: &str) -> String {
    text.lines()
        .rev()
        .map(str::trim)
        .find(|line| !line.is_empty())
        .unwrap_or_default()
        .to_owned()
}

fn describe(action: &Action) -> String {
    format!("{} of {}", action.operation, action.resource)
}

fn wall_s() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_secs() as i64)
}
