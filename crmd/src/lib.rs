//! The node daemon: connects the pure core in `crmd-core` to the network, Raft, the disk and signals.
//!
//! Code here only translates: an event becomes an [`crmd_core::input::Input`], and each
//! [`crmd_core::command::Command`] is carried out in order (`driver`). The core makes the decisions.

mod acl;
mod agents;
mod alerts;
mod audit_trail;
mod calls;
mod carried;
mod carriers;
mod cib_file;
mod connection_lists;
mod corosync_conf;
pub mod daemon;
mod driver;
mod events;
mod fence_devices;
mod fencing;
mod flight;
mod generations;
mod guard_updates;
mod guards;
mod histogram;
mod host_probe;
mod join;
mod journal;
mod link_status;
mod links;
mod local_server;
mod log_mark;
mod log_store;
pub mod machine;
mod metrics;
mod own_attribute;
mod peer_host;
mod peer_link;
mod peer_server;
mod properties;
mod raft_control;
mod raft_forms;
mod raft_net;
mod raft_timers;
mod raft_types;
mod realtime;
mod rechecks;
mod recovery;
mod rejection;
mod rejoin;
#[cfg(test)]
mod releases;
mod remains;
mod remote;
mod safeguards;
mod saved_inputs;
mod sbd;
mod schedule;
mod search;
mod secret_cleanup;
mod secret_status;
mod set_aside;
mod sides;
mod state_machine;
mod storage_watch;
mod stored;
mod takeover;
mod tasks;
mod threads;
mod voter_changes;
mod watchdog;
mod wire;

use clap::Parser;
use daemon::{Daemon, StartError};
pub use events::Ending;
use events::{Event, Events};
pub use local_server::Client;
use std::{ffi::OsString, path::PathBuf, process::ExitCode, time::Duration};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::oneshot,
    time::{sleep, timeout},
};
use transport::{
    config::{self, Config},
    failed_start, in_cluster,
};

/// The node daemon: keeps the configuration in sync, watches the members, decides where
/// resources run and runs them. Started by `systole supervise` or systemd.
#[derive(Debug, Parser)]
#[command(name = "crmd", version)]
struct Arguments {
    /// Configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Exit code of a daemon that was told to stop but has not left the cluster (`EX_TEMPFAIL`).
const START_AGAIN: u8 = 75;

/// Runs the program `crmd`. Exit code 0: left the cluster, do not restart; 75: stopped as requested, restart
/// at once; 1: fatal error, restart; 78: cannot start with this configuration or in this state.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let name = OsString::from("crmd");
    let arguments = match Arguments::try_parse_from(std::iter::once(name).chain(args)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    transport::log::to_stderr();
    process::memory::protect();
    // One thread runs all asynchronous tasks: passing work between CPU cores would cost more than the work
    // itself. Slow work (scheduling, writing) has its own threads.
    realtime::thread();
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.max_blocking_threads(4).enable_all();
    let runtime = process::threads::runtime(&mut builder);
    let runtime = match runtime.and_then(|runtime| threads::reserve().map(|()| runtime)) {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "cannot start threads");
            return ExitCode::FAILURE;
        }
    };
    let code = runtime.block_on(run(arguments));
    // Agents that are still running continue; the next start finds them in the journal.
    runtime.shutdown_timeout(Duration::from_millis(200));
    code
}

async fn run(arguments: Arguments) -> ExitCode {
    let path = config::path(arguments.config.as_deref());
    let started = match Config::load(&path) {
        Ok(config) => start(&config).await.map(|daemon| (daemon, config)),
        Err(error) => Err(error.into()),
    };
    match started {
        Ok((daemon, config)) => finish(daemon, &config).await,
        Err(error) => {
            tracing::error!("cannot start: {error}");
            ExitCode::from(78)
        }
    }
}

async fn start(config: &Config) -> Result<Daemon, StartError> {
    let (started, socket) = (Daemon::start(config).await, config.paths.crmd_socket());
    match &started {
        // Another crmd runs.
        Err(StartError::Lock(_)) => {}
        Err(error) => failed_start::record(&socket, &error.to_string()),
        Ok(_) => failed_start::clear(&socket),
    }
    let daemon = started?;
    if let Err(error) = in_cluster::record(&config.paths) {
        tracing::warn!("cannot note in the run directory that crmd has started: {error}");
    }
    sbd::hold(config);
    sbd::watch(config, daemon.events());
    carriers::watch(&config.node.addresses, daemon.events());
    ocf_runner::keep_files_private();
    process::spawn(end_on_signal(daemon.events()));
    process::spawn(feed_systemd(daemon.events()));
    tracing::info!(
        node = config.node.name,
        cluster = config.cluster.name,
        version = env!("CARGO_PKG_VERSION"),
        "crmd is ready"
    );
    Ok(daemon)
}

async fn finish(daemon: Daemon, config: &Config) -> ExitCode {
    let ending = daemon.run().await;
    notify(&[sd_notify::NotifyState::Stopping]);
    match ending {
        Ending::Asked => {
            tracing::info!(
                "crmd stopped as requested without leaving the cluster; resources keep running"
            );
            ExitCode::from(START_AGAIN)
        }
        Ending::Left(reason) => {
            in_cluster::clear(&config.paths);
            sbd::release(config);
            tracing::info!("crmd stopped: {reason}");
            ExitCode::SUCCESS
        }
        Ending::Broken(reason) => {
            tracing::error!(
                "crmd hit a fatal error and will restart; resources keep running: {reason}"
            );
            ExitCode::FAILURE
        }
    }
}

async fn end_on_signal(events: Events) {
    let (Ok(mut term), Ok(mut int)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) else {
        return tracing::warn!("cannot catch signals; only SIGKILL stops this daemon");
    };
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
    }
    let _ = events.send(Event::Stop(Ending::Asked));
}

/// Tells systemd that we are ready, then feeds its watchdog for as long as the driver responds.
async fn feed_systemd(events: Events) {
    notify(&[sd_notify::NotifyState::Ready]);
    let Some(limit) = sd_notify::watchdog_enabled() else {
        return;
    };
    loop {
        sleep(limit / 3).await;
        let (reply, answer) = oneshot::channel();
        let asked = events.send(Event::View { reply });
        if asked.is_ok() && matches!(timeout(limit / 3, answer).await, Ok(Ok(_))) {
            notify(&[sd_notify::NotifyState::Watchdog]);
        }
    }
}

/// Notifies systemd; does nothing without it. If this fails, the worst outcome is a restart by the watchdog.
fn notify(state: &[sd_notify::NotifyState<'_>]) {
    let _ = sd_notify::notify(state);
}
