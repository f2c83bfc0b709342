//! The processes `corosync` and `pacemakerd`, which monitors count and failover tests kill.
//!
//! They do no work. What is done to one of them is done to the daemon that it stands for, so that no test passes without its fault.

use crate::daemon;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use std::{
    ffi::{CString, OsString},
    io,
    os::unix::{ffi::OsStrExt as _, process::CommandExt as _},
    process::{Child, Command, Stdio},
    time::Duration,
};
use tokio::{
    signal::unix::{self, SignalKind},
    time::sleep,
};
use tracing::warn;
use transport::{config::Config, corosync::Files};

/// The only argument of a stand-in. It tells one from the real daemon in a list of processes.
const ARGUMENT: &str = "--stand-in-of-systole";

/// `pcs cluster kill` kills both within this time.
const TOGETHER: Duration = Duration::from_millis(500);

/// These ask the real daemons for diagnostics or a new log, and end neither.
const HARMLESS: [Signal; 4] = [Signal::HUP, Signal::USR1, Signal::USR2, Signal::TRAP];

/// If these are the name and the arguments of a stand-in, waits until its supervisor is gone, and returns `true`.
#[must_use]
pub fn run_as_stand_in(args: &[OsString]) -> bool {
    let [name, argument] = args else {
        return false;
    };
    if argument != ARGUMENT {
        return false;
    }
    // Without a link of that name, the kernel has named this process after the executable.
    if let Ok(name) = CString::new(name.as_bytes()) {
        let _ = rustix::thread::set_name(&name);
    }
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    true
}

/// What somebody has done by ending a stand-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deed {
    KilledCorosync,
    KilledPacemakerd,
    /// `pacemakerd` got SIGTERM or SIGINT.
    AskedToLeave,
}

/// Both stand-ins. They end when this is dropped.
pub(super) struct StandIns<'c> {
    config: &'c Config,
    corosync: StandIn,
    pacemakerd: StandIn,
    changes: unix::Signal,
}

impl<'c> StandIns<'c> {
    /// Starts none yet.
    pub(super) fn new(config: &'c Config) -> io::Result<Self> {
        Ok(Self {
            config,
            corosync: StandIn::named("corosync"),
            pacemakerd: StandIn::named("pacemakerd"),
            changes: unix::signal(SignalKind::child())?,
        })
    }

    /// Starts both, if people take this node for one of Corosync.
    pub(super) fn start(&mut self) {
        if Files::of(&self.config.paths).is_some_and(|files| files.replaces_corosync()) {
            self.corosync.start();
            self.pacemakerd.start();
        }
    }

    /// Ends both. The program that replaces this process would leave them as zombies, which monitors count.
    pub(super) fn end(&mut self) {
        self.corosync.end();
        self.pacemakerd.end();
    }

    /// Waits until one has been ended. While the node `is_leaving`, SIGTERM means nothing, because a shutdown may send it to every process.
    pub(super) async fn deed(&mut self, is_leaving: bool) -> Deed {
        let is_request = |signal| [Signal::TERM, Signal::INT].contains(&signal);
        let counts = |signal: &Signal| !(is_leaving && is_request(*signal));
        let mut has_waited = false;
        loop {
            if let Some(signal) = self.corosync.look() {
                daemon::signal_by_lock("crmd", self.config, signal);
            }
            self.pacemakerd.look();
            match [&self.corosync, &self.pacemakerd].map(|it| it.ended_by.filter(counts)) {
                [Some(_), _] => return Deed::KilledCorosync,
                [_, Some(signal)] if is_request(signal) => return Deed::AskedToLeave,
                [_, Some(_)] if has_waited => return Deed::KilledPacemakerd,
                [_, Some(_)] => {
                    sleep(TOGETHER).await;
                    has_waited = true;
                }
                [None, None] => drop(self.changes.recv().await),
            }
        }
    }
}

struct StandIn {
    name: &'static str,
    /// It has not been waited for, so its id is still its own.
    child: Option<Child>,
    ended_by: Option<Signal>,
}

impl StandIn {
    fn named(name: &'static str) -> Self {
        Self {
            name,
            child: None,
            ended_by: None,
        }
    }

    /// It inherits the protection from the OOM killer, whose choice must not pass for a test.
    fn start(&mut self) {
        self.end();
        let mut command = Command::new(daemon::program(self.name));
        command.arg0(self.name).arg(ARGUMENT);
        let started = command.stdin(Stdio::piped()).process_group(0).spawn();
        let cannot = |error| warn!("cannot start the process {}: {error}", self.name);
        self.child = started.map_err(cannot).ok();
    }

    fn end(&mut self) {
        self.ended_by = None;
        if let Some(mut child) = self.child.take() {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Notes its end. Returns SIGSTOP if it has been frozen since the last look, and SIGCONT if it has been thawed.
    fn look(&mut self) -> Option<Signal> {
        let pid = Pid::from_child(self.child.as_ref()?);
        let changes = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::CONTINUED;
        let change = waitid(WaitId::Pid(pid), changes | WaitIdOptions::NOHANG).ok()??;
        if change.stopped() || change.continued() {
            return Some(if change.stopped() {
                Signal::STOP
            } else {
                Signal::CONT
            });
        }
        self.child = None;
        match change.terminating_signal().and_then(Signal::from_named_raw) {
            Some(signal) if HARMLESS.contains(&signal) => self.start(),
            Some(signal) => self.ended_by = Some(signal),
            None => warn!(
                "the process {} has exited; the daemons go on without it",
                self.name
            ),
        }
        None
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        self.end();
    }
}
