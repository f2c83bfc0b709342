//! `systole fence sbd-unit`: the commands of `sbd.service`, which passes the settings of sbd in the environment.
//!
//! Must never end the daemon before the node has left the cluster.

use clap::{Args, ValueEnum};
use client::{Failure, exit};
use rustix::process::{Pid, Signal, kill_process};
use sbd::{DISKS_FILE, NEEDED_FILE, daemon::Daemon, settings::Settings};
use std::{
    env, fmt::Display, fs, os::unix::process::CommandExt as _, process::Command, thread,
    time::Duration,
};
use transport::{
    config::{self, Config},
    durable,
};

/// The exit code with which a condition makes systemd skip the unit.
const SKIP: u8 = 1;

#[derive(Debug, Args)]
pub(super) struct SbdUnit {
    /// What systemd is doing with the unit.
    step: Step,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Step {
    Condition,
    Start,
    Stop,
}

impl SbdUnit {
    pub(super) fn run(&self) -> Result<u8, Failure> {
        let path = config::path(None);
        // `systole cluster leave` may have removed the file before systemd stops the unit.
        if matches!(self.step, Step::Stop) && !path.exists() {
            return stop(&config::Paths::default());
        }
        let config = Config::load(&path).map_err(failed)?;
        let variables = env::vars_os();
        let settings = variables
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        match self.step {
            Step::Condition => Ok(condition(&config, &settings.collect())),
            Step::Start => start(&config, &settings.collect()),
            Step::Stop => stop(&config.paths),
        }
    }
}

/// Whether crmd may be feeding the watchdog that sbd needs. Otherwise sbd gets the device, because it starts first.
pub(super) fn crmd_has_the_watchdog(config: &Config, settings: &Settings) -> bool {
    let own = config.watchdog.as_ref();
    own.is_some_and(|own| settings.uses_watchdog(&own.device))
        && is_needed(&config.paths)
        && Daemon::find().is_none()
}

fn is_needed(paths: &config::Paths) -> bool {
    paths.run_dir.join(NEEDED_FILE).exists()
}

fn condition(config: &Config, settings: &Settings) -> u8 {
    let reason = if settings.disks().is_empty() && Daemon::find().is_none() {
        "SBD_DEVICE names no disk"
    } else if crmd_has_the_watchdog(config, settings) {
        "Systole uses its watchdog until the node has left the cluster"
    } else {
        return exit::OK;
    };
    println!("sbd is not started: {reason}");
    SKIP
}

fn start(config: &Config, settings: &Settings) -> Result<u8, Failure> {
    if Daemon::find().is_some() {
        println!("sbd is still running, with the settings that it was started with");
        return Ok(exit::OK);
    }
    let (run_dir, disks) = (&config.paths.run_dir, settings.disks().join("\n"));
    durable::create_dir(run_dir, 0o755).map_err(failed)?;
    durable::write(&run_dir.join(DISKS_FILE), disks.as_bytes(), 0o644).map_err(failed)?;
    let error = Command::new("sbd")
        // The integration needs the daemons of Pacemaker and Corosync themselves.
        .envs([("SBD_PACEMAKER", "no"), ("SBD_SYNC_RESOURCE_STARTUP", "no")])
        .args(["-n", &config.node.name])
        .args(settings.arguments_without_pacemaker())
        .args(["-p", sbd::PID_FILE, "watch"])
        .exec();
    Err(failed(format_args!("cannot run sbd: {error}")))
}

fn stop(paths: &config::Paths) -> Result<u8, Failure> {
    if is_needed(paths) {
        println!(
            "sbd keeps running: this node has not left the cluster, so the others may have to fence it",
        );
        return Ok(exit::OK);
    }
    if let Some(pid) = Daemon::find().and_then(|daemon| Pid::from_raw(daemon.pid())) {
        kill_process(pid, Signal::TERM)
            .map_err(|error| failed(format_args!("cannot stop sbd: {error}")))?;
    }
    // The unit's time-out limits this wait.
    while Daemon::find().is_some() {
        thread::sleep(Duration::from_millis(50));
    }
    // The next start replaces a file that stays.
    let _ = fs::remove_file(paths.run_dir.join(DISKS_FILE));
    Ok(exit::OK)
}

fn failed(error: impl Display) -> Failure {
    Failure::new(exit::ERROR, error.to_string())
}
