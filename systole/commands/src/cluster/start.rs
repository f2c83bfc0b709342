//! `start`: starts the supervisor in the background, through systemd if its unit is installed.

use super::{
    Failure,
    call::{self, call},
    pacemaker,
    status::DAEMONS,
};
use crate::report::Report;
use clap::Args;
use client::unit::{UNIT, unit_enabled, unit_installed};
use diagnosis::status::feature_level::too_low;
use protocol::{
    request::Request,
    view::{Concern, NodeView},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::{
    fs::{File, OpenOptions},
    io::{Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};
use supervise::{STOPPING, SUPERVISOR};
use tokio::time::sleep;
use transport::{
    config::{self, Config},
    durable, failed_start,
    local::REJECTED,
    lock,
};

/// How long a node that has started normally takes to be a member again.
const ADMISSION: Duration = Duration::from_secs(3);

/// How long to wait for crmd to answer after restarting daemons that had been killed.
const DAEMON_RESTART_TIMEOUT: Duration = Duration::from_secs(30);

/// How much of the end of the log is searched for an error.
const TAIL_BYTES: u64 = 64 * 1024;

/// Start the daemons on this node.
#[derive(Debug, Args)]
pub(super) struct Start {
    /// Stay in the foreground and show the daemons' logs; ^C stops them.
    #[arg(long, conflicts_with_all = ["json", "dry_run"])]
    pub(super) foreground: bool,
    /// How many seconds to wait until crmd answers.
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s, default_value_t = 20)]
    wait: u64,
    /// Only show whether anything would change.
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Start {
    pub(super) async fn run(
        &self,
        config: &Config,
        path: &Path,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let (name, was_running) = (&config.node.name, is_running(config)?);
        report.set("node", json!(name));
        pacemaker::refuse_first_start_if_pacemaker_runs(config)?;
        if self.dry_run {
            report.set("would_change", json!(!was_running));
            report.line(&match was_running {
                true => format!("crmd is running on '{name}': unchanged."),
                false => format!("The daemons would be started on '{name}' (--dry-run)."),
            });
            return Ok(());
        }
        let until = Instant::now() + Duration::from_secs(self.wait);
        call_off_stops(config, until).await?;
        let started = begin(config, path)?;
        // systemd may have waited long for sbd (`SBD_DELAY_START`).
        let until = Instant::now() + Duration::from_secs(self.wait);
        report.set("changed", json!(!was_running));
        loop {
            match call::state(config).await {
                Ok(_) => break,
                Err(error) if Instant::now() >= until => return Err(started.failed(&error)),
                Err(_) => sleep(Duration::from_millis(20)).await,
            }
        }
        let unchanged = if was_running { ": unchanged" } else { "" };
        report.line(&format!(
            "crmd is running on '{name}' ({started}){unchanged}."
        ));
        let is_online = is_admitted(config, until.min(Instant::now() + ADMISSION)).await;
        report.set("online", json!(is_online));
        if let Ok(view) = call::state(config).await
            && let Some(Concern { what, next, .. }) = rejection(&view)
        {
            return Err(format!("the cluster does not admit this node: {what}\n-> {next}").into());
        }
        if !is_online {
            let view = call::state(config).await;
            let is_level_low = view.is_ok_and(|view| too_low(&view, false).is_some());
            report.line(
                match is_level_low {
                    true => "The cluster has not admitted it yet, because the feature level is too low (see `systole status`).",
                    false => "The cluster has not admitted it yet: that requires quorum (see `systole status`).",
                },
            );
        }
        match started {
            Started::Unit if !unit_enabled() => report.line(&format!(
                "It will not start at boot; to enable that: `systemctl enable {UNIT}`."
            )),
            Started::Background(_) if unit_installed() => report.line(&format!(
                "To start at boot, it needs a unit of its own: {UNIT} uses {}.",
                config::DEFAULT_PATH
            )),
            _ => {}
        }
        Ok(())
    }
}

/// Starts the daemons again after they were killed. Then waits until crmd answers, crmd reports that it cannot start, or the timeout expires.
/// All three cases return `Ok`.
pub(super) async fn restart_killed_daemons(config: &Config, path: &Path) -> Result<(), Failure> {
    let (socket, until) = (
        config.paths.crmd_socket(),
        Instant::now() + DAEMON_RESTART_TIMEOUT,
    );
    begin(config, path)?;
    while call::state(config).await.is_err()
        && failed_start::reason(&socket).is_none()
        && Instant::now() < until
    {
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Returns whether all daemons are running, and nobody is stopping them.
pub(super) fn is_running(config: &Config) -> Result<bool, Failure> {
    let holder = |name| lock::holder(&config.paths.lock_file(name));
    for daemon in DAEMONS {
        if holder(daemon)?.is_none() {
            return Ok(false);
        }
    }
    Ok(holder(STOPPING)?.is_none())
}

/// Waits until the cluster counts this node as a member that can run resources.
async fn is_admitted(config: &Config, until: Instant) -> bool {
    loop {
        let view = call::state(config).await;
        let admitted = view.is_ok_and(|view| {
            let own = view.members.iter().find(|m| *m.node == *view.node);
            view.quorate && own.is_some_and(|m| m.state == "online")
        });
        if admitted || Instant::now() >= until {
            return admitted;
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Returns why waiting will not make this node a member: it has no quorum, and a running member refuses it.
fn rejection(view: &NodeView) -> Option<&Concern> {
    let mut concerns = view.concerns.iter().filter(|_| !view.quorate);
    concerns.find(|concern| concern.kind == REJECTED)
}

/// How the daemons were started.
enum Started {
    Already(u32),
    Unit,
    Background(PathBuf),
}

impl Started {
    fn failed(&self, error: &Failure) -> Failure {
        let place = match self {
            Self::Already(pid) => format!("the log of supervisor {pid}"),
            Self::Unit => format!("`journalctl -u {UNIT}`"),
            Self::Background(log) => log.display().to_string(),
        };
        let cause = match self {
            Self::Background(log) => last_error(log),
            _ => None,
        };
        let cause = cause.unwrap_or_else(|| error.to_string());
        format!(
            "crmd does not answer yet: {cause}\n(details in {place}; the supervisor keeps retrying)"
        )
        .into()
    }
}

impl std::fmt::Display for Started {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Already(pid) => write!(f, "already supervised by process {pid}"),
            Self::Unit => write!(f, "by systemd, unit {UNIT}"),
            Self::Background(log) => write!(f, "log: {}", log.display()),
        }
    }
}

/// Cancels a stop that is in progress, or waits for it if it is too late for that.
async fn call_off_stops(config: &Config, until: Instant) -> Result<(), Failure> {
    if lock::holder(&config.paths.lock_file("crmd"))?.is_some() {
        let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
        // A crmd that has left in the meantime cannot answer and need not.
        let _ = call(config, &Request::Stay, limit).await;
    }
    let stopping = config.paths.lock_file(STOPPING);
    while let Some(pid) = lock::holder(&stopping)? {
        if Instant::now() >= until {
            return Err(format!("process {pid} is still stopping this node").into());
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

fn begin(config: &Config, path: &Path) -> Result<Started, Failure> {
    if let Some(pid) = lock::holder(&config.paths.lock_file(SUPERVISOR))? {
        // The supervisor restarts a daemon that had ended cleanly.
        if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
            kill_process(pid, Signal::HUP)?;
        }
        return Ok(Started::Already(pid));
    }
    let usual = path == Path::new(config::DEFAULT_PATH);
    if usual && unit_installed() {
        systemctl_start()?;
        return Ok(Started::Unit);
    }
    let log = config.paths.log_dir.join("systole.log");
    background(config, path, &log)?;
    Ok(Started::Background(log))
}

/// Returns the last error a daemon wrote, from the end of the log.
fn last_error(log: &Path) -> Option<String> {
    let mut file = File::open(log).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))
        .ok()?;
    let mut tail = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut tail).ok()?;
    let tail = String::from_utf8_lossy(&tail);
    let of_daemon = |line: &&str| line.contains(" ERROR ") && !line.contains("supervise");
    let line = tail.lines().rev().find(of_daemon)?;
    line.split_once(" ERROR ")
        .map(|(_, message)| message.to_owned())
}

fn systemctl_start() -> Result<(), Failure> {
    let status = Command::new("systemctl").args(["start", UNIT]).status()?;
    if status.success() {
        return Ok(());
    }
    Err(format!("`systemctl start {UNIT}` failed ({status}): see `journalctl -u {UNIT}`").into())
}

/// Runs this program again as the supervisor, in its own session.
fn background(config: &Config, path: &Path, log: &Path) -> Result<(), Failure> {
    durable::create_dir(&config.paths.log_dir, 0o750)?;
    let output = open_log(log)?;
    Command::new("/proc/self/exe")
        .args(["supervise", "--detach", "--config"])
        .arg(path)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()?;
    Ok(())
}

fn open_log(path: &Path) -> Result<File, Failure> {
    let opened = OpenOptions::new().append(true).create(true).open(path);
    opened.map_err(|e| format!("{}: {e}", path.display()).into())
}
