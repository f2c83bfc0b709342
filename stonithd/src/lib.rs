//! The fencing daemon: sockets around stonithd-core, which reaches devices through stonithd-plugins.
//!
//! This crate only translates: the core decides whether a node is fenced. It keeps working while crmd is away, with the last
//! known devices, for every caller that may order fencing.

mod check;
mod configuration;
mod daemon;
mod driver;
mod hardware;
mod leftovers;
pub mod machine;
mod peers;
mod pending_power_on;
mod relayed;
mod resumed;
mod secrets;
mod service;
mod turns;
mod unfinished;

use clap::Parser;
pub use daemon::{Daemon, StartError};
use std::{ffi::OsString, path::PathBuf, process::ExitCode, time::Duration};
pub use stonithd_plugins::{Declaration, declaration, declarations, heartbeat, understand};
use tokio::signal::unix::{SignalKind, signal};
use transport::config::{self, Config};

/// Exit code if the daemon cannot start with this configuration (`EX_CONFIG`).
const CANNOT_START: u8 = 78;

/// The fencing daemon: fences nodes and proves that they are down. Started by `systole supervise` or systemd.
#[derive(Debug, Parser)]
#[command(name = "stonithd", version)]
struct Arguments {
    /// Configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Exit code after a requested stop: the supervisor starts the daemon again (`EX_TEMPFAIL`).
const START_AGAIN: u8 = 75;

/// Runs the program `stonithd`. Exit code 75: stopped as requested, restart at once; 1: fatal error, restart;
/// 78: cannot start with this configuration.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let name = OsString::from("stonithd");
    let arguments = match Arguments::try_parse_from(std::iter::once(name).chain(args)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    transport::log::to_stderr();
    process::memory::protect();
    let runtime = match start_threads() {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "cannot start threads");
            return ExitCode::FAILURE;
        }
    };
    let code = runtime.block_on(run(arguments));
    runtime.shutdown_timeout(Duration::from_millis(200));
    code
}

/// Starts every thread that fencing needs. The runtime's blocking threads only look up the host names of devices.
fn start_threads() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).max_blocking_threads(64);
    let runtime = process::threads::runtime(builder.enable_all())?;
    stonithd_plugins::reserve_threads()?;
    transport::local::reserve_threads()?;
    pending_power_on::DISK.reserve(1)?;
    Ok(runtime)
}

async fn run(arguments: Arguments) -> ExitCode {
    let path = config::path(arguments.config.as_deref());
    let started = match Config::load(&path) {
        Ok(config) => Daemon::start(&config).await,
        Err(error) => Err(error.into()),
    };
    let daemon = match started {
        Ok(daemon) => daemon,
        Err(error) => {
            tracing::error!("cannot start: {error}");
            return ExitCode::from(CANNOT_START);
        }
    };
    notify(&[sd_notify::NotifyState::Ready]);
    process::spawn(feed_systemd());
    tokio::select! {
        // The other branch is dropped, and the daemon with it.
        () = asked_to_end() => {
            notify(&[sd_notify::NotifyState::Stopping]);
            tracing::info!("stonithd is stopping as requested; the result of any running fence action is unknown");
            ExitCode::from(START_AGAIN)
        }
        reason = daemon.broken() => {
            tracing::error!("stonithd hit a fatal error and will restart: {reason}");
            ExitCode::FAILURE
        }
    }
}

async fn asked_to_end() {
    let (Ok(mut term), Ok(mut int)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) else {
        tracing::warn!("cannot catch signals; only SIGKILL will stop this daemon");
        return std::future::pending().await;
    };
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
    }
}

/// Feeds the systemd watchdog as often as it requires.
async fn feed_systemd() {
    let Some(limit) = sd_notify::watchdog_enabled() else {
        return;
    };
    loop {
        tokio::time::sleep(limit / 3).await;
        notify(&[sd_notify::NotifyState::Watchdog]);
    }
}

/// Notifies systemd. Without systemd this does nothing; with it, a failure causes a restart by the watchdog at worst.
fn notify(state: &[sd_notify::NotifyState<'_>]) {
    let _ = sd_notify::notify(state);
}
