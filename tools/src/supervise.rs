//! `systole supervise`: starts crmd and stonithd, restarts them when they crash, and answers the witness
//! port (safety.md, 3), which shows that the host is alive.
//!
//! It is small and knows nothing of the cluster, so that it runs as long as its host does. If it is
//! killed anyway, the daemons keep running. The next supervisor adopts them by their lock files
//! (`transport::lock`) and never starts a second instance.

mod daemon;
mod witness;

use crate::cluster::{self, LeaveError};
use clap::Parser;
use daemon::{Context, keep};
use sd_notify::NotifyState;
use std::{
    ffi::{OsStr, OsString},
    os::unix::{ffi::OsStrExt, process::CommandExt},
    path::{Path, PathBuf},
    process::ExitCode,
    rc::Rc,
    time::Duration,
};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::watch,
    task::LocalSet,
};
use tracing::{error, info, warn};
use transport::{
    config::{self, Config},
    durable, lock,
};

/// The lock held by the process that is stopping this node, until it is done or gives up.
pub(crate) const STOPPING: &str = "stopping";

/// The supervisor's own lock file, which is also its pid file.
pub(crate) const SUPERVISOR: &str = "supervise";

/// The time by which each progress message of a stop extends systemd's timeout.
const PATIENCE_US: u32 = 60_000_000;

/// Keep crmd and stonithd running, and answer the witness port.
#[derive(Debug, Parser)]
#[command(name = "systole supervise", version)]
pub(crate) struct Arguments {
    /// Configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Detach from the terminal and its session (used by `systole cluster start`).
    #[arg(long)]
    detach: bool,
}

/// The program `supervise`. It ends only on request:
///
/// | signal | effect |
/// |---|---|
/// | SIGTERM, SIGINT | the node leaves: its resources are moved or stopped, then the daemons end |
/// | SIGQUIT | the daemons end at once, without leaving |
/// | SIGUSR1 | the currently installed program replaces this process; the daemons keep running |
/// | SIGHUP | a daemon that exited cleanly is started again |
pub(crate) fn main(args: Vec<OsString>) -> ExitCode {
    let name = OsString::from("systole supervise");
    let arguments = match Arguments::try_parse_from(std::iter::once(name).chain(args)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    if arguments.detach {
        // Fails only if this process already leads a session or group. Then it needs no new one.
        let _ = rustix::process::setsid();
    }
    transport::log::to_stderr();
    let path = config::path(arguments.config.as_deref());
    match run(&path) {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            error!("supervise cannot start: {reason}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the supervisor. It reads the configuration once; later changes of the file affect only the daemons.
pub(crate) fn run(path: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let path = std::path::absolute(path)?;
    let config = Config::load(&path)?;
    durable::create_dir(&config.paths.run_dir, 0o755)?;
    let _alone = lock::acquire(&config.paths.lock_file(SUPERVISOR))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    LocalSet::new().block_on(&runtime, supervise(config, path))?;
    Ok(())
}

async fn supervise(config: Config, path: PathBuf) -> std::io::Result<()> {
    let mut signals = Signals::new()?;
    witness::answer(&config);
    let node = config.node.name.clone();
    let context = Rc::new(Context { config, path });
    let (wake, woken) = watch::channel(());
    let crmd = Keeper::start("crmd", &context, &woken);
    let stonithd = Keeper::start("stonithd", &context, &woken);
    let web = context
        .config
        .web
        .as_ref()
        .map(|_| Keeper::start(crate::web::NAME, &context, &woken));
    info!("supervising crmd and stonithd of node '{node}'");
    notify(&[
        NotifyState::Ready,
        NotifyState::Status("supervising crmd and stonithd"),
    ]);
    tokio::task::spawn_local(feed_systemd());
    loop {
        match signals.next().await {
            SignalRequest::Again => wake.send_replace(()),
            SignalRequest::Renew => error!(
                "cannot switch to the installed program: {}; continuing with this one",
                renew()
            ),
            SignalRequest::End => break,
            SignalRequest::Leave(signal) => {
                info!("{signal}: leaving the cluster");
                let done = tokio::select! {
                    done = leave(&context.config) => done,
                    () = signals.end() => true,
                };
                if done {
                    break;
                }
                info!(
                    "the node stays in the cluster: crmd and stonithd keep running, and another supervisor will take over"
                );
                return Ok(());
            }
        }
    }
    notify(&[NotifyState::Stopping]);
    if let Some(web) = web {
        web.end().await;
    }
    info!("stopping crmd, then stonithd");
    // stonithd may be needed until crmd has stopped.
    crmd.end().await;
    stonithd.end().await;
    info!("crmd and stonithd have stopped; supervise exits");
    Ok(())
}

/// Moves or stops the resources of this node. Returns whether the daemons should stop: not if the node was told to stay.
async fn leave(config: &Config) -> bool {
    // Another process may be stopping this node, too. It must leave only once.
    let held = lock::acquire(&config.paths.lock_file(STOPPING));
    let tell = |line: &str| {
        info!("{line}");
        // Extend systemd's timeout as long as the cluster makes progress.
        notify(&[
            NotifyState::Status(line),
            NotifyState::ExtendTimeoutUsec(PATIENCE_US),
        ]);
    };
    match cluster::leave(config, None, tell).await {
        Ok(()) => true,
        Err(LeaveError::Stays) => {
            // Keep the lock until this process has exited. Then the next supervisor may start.
            std::mem::forget(held);
            false
        }
        Err(error) => {
            error!("{error}; stopping the daemons anyway, so the other nodes will fence this one");
            true
        }
    }
}

/// Replaces this process with the program now installed at its path. Returns only on failure.
fn renew() -> std::io::Error {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let program = match std::fs::read_link("/proc/self/exe") {
        Ok(path) => path,
        Err(error) => return error,
    };
    // The kernel appends this to the path of a replaced file.
    let path = program.as_os_str().as_bytes();
    let path = path.strip_suffix(b" (deleted)").unwrap_or(path);
    std::process::Command::new(OsStr::from_bytes(path))
        .arg0(name)
        .args(args)
        .exec()
}

/// A request by signal.
enum SignalRequest {
    Again,
    Renew,
    Leave(&'static str),
    End,
}

struct Signals {
    term: Signal,
    int: Signal,
    hup: Signal,
    quit: Signal,
    usr1: Signal,
}

impl Signals {
    fn new() -> std::io::Result<Self> {
        Ok(Self {
            term: signal(SignalKind::terminate())?,
            int: signal(SignalKind::interrupt())?,
            hup: signal(SignalKind::hangup())?,
            quit: signal(SignalKind::quit())?,
            usr1: signal(SignalKind::user_defined1())?,
        })
    }

    async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.term.recv() => SignalRequest::Leave("SIGTERM"),
            _ = self.int.recv() => SignalRequest::Leave("SIGINT"),
            _ = self.hup.recv() => SignalRequest::Again,
            _ = self.quit.recv() => SignalRequest::End,
            _ = self.usr1.recv() => SignalRequest::Renew,
        }
    }

    /// Waits for the request to end at once.
    async fn end(&mut self) {
        self.quit.recv().await;
    }
}

/// The task that supervises one daemon.
struct Keeper {
    end: watch::Sender<bool>,
    task: tokio::task::JoinHandle<()>,
}

impl Keeper {
    fn start(name: &'static str, context: &Rc<Context>, woken: &watch::Receiver<()>) -> Self {
        let (end, ended) = watch::channel(false);
        let task = keep(name, context.clone(), ended, woken.clone());
        Self {
            end,
            task: tokio::task::spawn_local(task),
        }
    }

    async fn end(self) {
        self.end.send_replace(true);
        if let Err(error) = self.task.await {
            warn!("the supervision of a daemon failed: {error}");
        }
    }
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        warn!("cannot notify systemd: {error}");
    }
}

/// Feeds the systemd watchdog, twice as often as required.
async fn feed_systemd() {
    let Some(limit) = sd_notify::watchdog_enabled() else {
        return;
    };
    loop {
        // Notify at once: the program that this one replaced may have been silent for a while.
        notify(&[NotifyState::Watchdog]);
        tokio::time::sleep((limit / 2).max(Duration::from_millis(10))).await;
    }
}
