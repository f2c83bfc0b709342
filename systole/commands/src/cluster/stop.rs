//! `stop`: moves or stops the resources of this node, then ends its daemons.

use super::{
    Failure,
    drain::{LeaveError, escalation_of, leave},
    majority,
    output::say,
};
use crate::{inspection::learned, rolling::full_stop};
use clap::Args;
use client::{daemon::Daemon, source::Source, time};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::Path,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};
use supervise::{STOPPING, SUPERVISOR};
use tokio::time::sleep;
use transport::{
    config::Config,
    in_cluster,
    lock::{self, Lock},
};

/// Stop the resources of this node, then its daemons.
#[derive(Debug, Args)]
pub(super) struct Stop {
    /// How many seconds the resources may take to stop [default: the cluster's `shutdown-escalation`].
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s)]
    timeout: Option<u64>,
    /// Stop the daemons without leaving the cluster: resources keep running unmonitored, and the other nodes treat this
    /// as a crash and fence this node.
    #[arg(long)]
    force: bool,
    /// Stop the whole cluster: every resource where it runs, then all nodes, this one last.
    #[arg(long, conflicts_with = "force")]
    all: bool,
}

impl Stop {
    /// Does what comes before the stop of this node. It blocks, so it must be called outside a runtime.
    pub(super) fn prepare(&self, path: &Path) -> Result<(), Failure> {
        if !self.all {
            if !self.force {
                warn_of_files(path);
            }
            return Ok(());
        }
        let mut source = Source::Live(Box::new(Daemon::connect_with(path)?));
        let limit = match self.timeout {
            Some(seconds) => Duration::from_secs(seconds),
            None => escalation_of(&source.document().map_err(|f| f.text)?, time::now_s()),
        };
        Ok(full_stop::others(&mut source, limit).map_err(|failure| failure.text)?)
    }

    pub(super) async fn run(&self, config: &Config, path: &Path) -> Result<(), Failure> {
        if self.force {
            end(config).await?;
            if in_cluster::is_recorded(&config.paths) {
                say("No resource was stopped (--force): whatever ran here is still running.");
            }
            return Ok(());
        }
        if let Some(why) = majority::ends_with_this_node(config).await {
            say(format_args!(
                "The cluster loses its quorum: {why}. The other nodes follow no-quorum-policy."
            ));
        }
        stop(config, path, self.timeout.map(Duration::from_secs)).await
    }
}

/// Names the files that the services of this node would miss on their next nodes. A daemon that does not answer delays the stop only briefly.
fn warn_of_files(path: &Path) {
    let ((sender, receiver), path) = (mpsc::channel(), path.to_owned());
    thread::spawn(move || {
        let mut source = Source::Live(Box::new(Daemon::connect_with(&path).ok()?));
        sender
            .send(learned::left_behind_here(&mut source).ok()?)
            .ok()
    });
    for warning in receiver
        .recv_timeout(Duration::from_secs(5))
        .unwrap_or_default()
    {
        say(format_args!("Warning: {warning}"));
    }
}

/// Leaves the cluster cleanly and ends the daemons.
pub(super) async fn stop(
    config: &Config,
    path: &Path,
    limit: Option<Duration>,
) -> Result<(), Failure> {
    if in_cluster::is_recorded(&config.paths)
        && lock::holder(&config.paths.lock_file("crmd"))?.is_none()
    {
        say("The daemons have ended without stopping the resources: starting them again for that.");
        super::start::restart_killed_daemons(config, path).await?;
    }
    let _held = hold(config)?;
    match leave(config, limit, |line| say(line)).await {
        Ok(()) => end(config).await,
        // crmd cannot start. End the supervisor before reporting the error, because it would otherwise keep trying to start crmd.
        Err(error @ LeaveError::CannotStart) => end(config).await.and(Err(error.into())),
        Err(error) => Err(error.with_advice()),
    }
}

/// Takes the lock that marks this node as being stopped.
fn hold(config: &Config) -> Result<Option<Lock>, Failure> {
    if !config.paths.run_dir.exists() {
        return Ok(None);
    }
    Ok(Some(lock::acquire(&config.paths.lock_file(STOPPING))?))
}

/// Waits until a daemon no longer holds its lock, or another process does.
pub(super) async fn ends_within(config: &Config, daemon: &str, pid: u32, limit: Duration) -> bool {
    let path = config.paths.lock_file(daemon);
    let until = Instant::now() + limit;
    while matches!(lock::holder(&path), Ok(Some(holder)) if holder == pid) {
        if Instant::now() >= until {
            return false;
        }
        sleep(Duration::from_millis(10)).await;
    }
    true
}

/// Ends the supervisor, and with it the daemons; without a supervisor, the daemons themselves.
pub(super) async fn end(config: &Config) -> Result<(), Failure> {
    // Enough for SIGTERM, then SIGKILL, and some margin.
    let limit = Duration::from_millis(config.timing.daemon_stop_timeout_ms).saturating_mul(4);
    let mut ended = 0;
    // SIGTERM would make the supervisor leave the cluster first, which is already done or not wanted.
    let daemons = [
        (SUPERVISOR, Signal::QUIT),
        ("crmd", Signal::TERM),
        ("stonithd", Signal::TERM),
    ];
    for (daemon, signal) in daemons {
        let Some(pid) = lock::holder(&config.paths.lock_file(daemon))? else {
            continue;
        };
        send(pid, signal)?;
        if !ends_within(config, daemon, pid, limit).await {
            return Err(format!("{daemon} (process {pid}) did not exit in time").into());
        }
        ended += 1;
    }
    let node = &config.node.name;
    match ended {
        0 => say(format_args!("Nothing was running on '{node}'.")),
        _ => say(format_args!("Stopped on '{node}'.")),
    }
    Ok(())
}

/// Sends a signal; a process that has already exited is not an error.
pub(super) fn send(pid: u32, signal: Signal) -> Result<(), Failure> {
    let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) else {
        return Ok(());
    };
    match kill_process(pid, signal) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
        Err(error) => Err(format!("process {}: {error}", pid.as_raw_nonzero()).into()),
    }
}
