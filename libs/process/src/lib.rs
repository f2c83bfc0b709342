//! Runs other programs, each in its own process group, with a deadline and bounded output capture.
//!
//! A [`Program`] is started by `posix_spawn` (no copy of a large daemon, no code between fork and
//! exec) and watched through a pidfd, so nothing here polls. It never waits for grandchildren that
//! keep the output open, never keeps more output than asked for, and never signals a process group
//! whose id may have been reused.
//!
//! [`leftover`] finds and ends what an earlier run of the same daemon left running. [`threads`], [`memory`] and [`shortage`]
//! keep a daemon working on a host that has run out of something.

mod capture;
mod inheritance;
pub mod leftover;
pub mod memory;
pub mod remains;
mod running_time;
pub mod shell;
pub mod shortage;
mod supervise;
mod tasks;
pub mod threads;

pub use capture::Captured;
pub use inheritance::close_files_on_exec;
pub use tasks::spawn;

use serde::{Deserialize, Serialize};
use std::{
    ffi::{OsStr, OsString},
    io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};
use supervise::{PidFd, Supervisor};
use tokio::{sync::Notify, task::JoinHandle};

/// Environment variable that carries [`Program::mark`] to the program and everything it starts.
pub const MARK_VARIABLE: &str = "SYSTOLE_MARK";

/// Bytes kept of each output stream by default.
pub const DEFAULT_CAPTURE_BYTES: usize = 64 * 1024;

/// Default time between SIGTERM and SIGKILL.
pub const DEFAULT_GRACE: Duration = Duration::from_millis(500);

/// A program to run, with its arguments, environment and limits.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
    args: Vec<OsString>,
    env: Vec<(OsString, OsString)>,
    inherit_env: bool,
    directory: Option<PathBuf>,
    stdin: Option<Vec<u8>>,
    capture_bytes: usize,
    deadline: Option<Duration>,
    grace: Duration,
    mark: String,
}

/// The program could not be started.
#[derive(Debug, thiserror::Error)]
#[error("cannot run {}: {source}", program.display())]
pub struct SpawnError {
    /// Which program.
    pub program: PathBuf,
    /// The error from the kernel.
    pub source: io::Error,
}

impl SpawnError {
    /// Returns whether the host is out of processes, descriptors or memory.
    pub fn is_shortage(&self) -> bool {
        shortage::is_shortage(&self.source)
    }

    /// Returns whether the program (or the interpreter in its first line) does not exist or may not be executed.
    pub fn is_not_installed(&self) -> bool {
        matches!(
            self.source.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
        )
    }
}

/// Identifies a process group across a restart of the daemon that started it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Process id of the leader and id of the group.
    pub pgid: i32,
    /// When the leader started, in clock ticks since boot (field 22 of `/proc/PID/stat`).
    pub start_time: u64,
    /// The value of [`Program::mark`]; empty if none was set.
    pub mark: String,
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It exited with this code.
    Exited(i32),
    /// It was killed by a signal that we did not send.
    Signalled(i32),
    /// Its deadline passed, and its process group was killed.
    TimedOut,
    /// It was cancelled, and its process group was killed.
    Cancelled,
}

/// The result of a program that has ended.
#[derive(Clone, Debug)]
pub struct Finished {
    /// How it ended.
    pub end: End,
    /// Its standard output.
    pub stdout: Captured,
    /// Its standard error.
    pub stderr: Captured,
    /// Time from start to end.
    pub elapsed: Duration,
    /// Processes of the group that SIGKILL did not end in time (uninterruptible sleep); only after
    /// `TimedOut` and `Cancelled`. While any are left, the work may still be going on.
    pub survivors: Vec<i32>,
}

impl Program {
    /// Creates a program from an absolute `path`, without arguments or deadline and with empty standard input.
    pub fn new(path: impl AsRef<Path>) -> Self {
        Self {
            path: path.as_ref().to_owned(),
            args: Vec::new(),
            env: Vec::new(),
            inherit_env: true,
            directory: None,
            stdin: None,
            capture_bytes: DEFAULT_CAPTURE_BYTES,
            deadline: None,
            grace: DEFAULT_GRACE,
            mark: String::new(),
        }
    }

    /// Adds one argument.
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Self {
        self.args.push(arg.as_ref().to_owned());
        self
    }

    /// Adds several arguments.
    pub fn args<A: AsRef<OsStr>>(mut self, args: impl IntoIterator<Item = A>) -> Self {
        self.args
            .extend(args.into_iter().map(|a| a.as_ref().to_owned()));
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Self {
        self.env
            .push((name.as_ref().to_owned(), value.as_ref().to_owned()));
        self
    }

    /// Starts from an empty environment instead of inheriting ours.
    pub fn clear_env(mut self) -> Self {
        self.inherit_env = false;
        self
    }

    /// Sets the working directory.
    pub fn directory(mut self, directory: impl AsRef<Path>) -> Self {
        self.directory = Some(directory.as_ref().to_owned());
        self
    }

    /// Writes these bytes to its standard input, then closes it.
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = Some(bytes.into());
        self
    }

    /// Keeps at most this much of each output stream: its beginning and its end.
    pub fn capture_bytes(mut self, bytes: usize) -> Self {
        self.capture_bytes = bytes;
        self
    }

    /// Kills the whole process group if the program has not ended after this time.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Sets the time between SIGTERM and SIGKILL.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Sets a text that identifies this run in the environment ([`MARK_VARIABLE`]), so that it can be found
    /// even if the daemon dies before it has recorded the process id.
    pub fn mark(mut self, mark: impl Into<String>) -> Self {
        self.mark = mark.into();
        self
    }

    /// Starts the program. Needs a tokio runtime with I/O and time, which supervises the program until it ends
    /// even if the [`Running`] is dropped.
    ///
    /// # Errors
    /// The program cannot be executed, or the system is out of processes or descriptors.
    pub fn spawn(self) -> Result<Running, SpawnError> {
        let program = self.path.clone();
        let started = Instant::now();
        self.child()
            .and_then(|child| self.supervise(child, started))
            .map_err(|source| SpawnError { program, source })
    }

    /// As [`Program::spawn`], but waits for up to half of the deadline while the host is out of processes, descriptors or
    /// memory. The wait counts against the deadline.
    ///
    /// # Errors
    /// As [`Program::spawn`].
    pub async fn start(mut self) -> Result<Running, SpawnError> {
        let (program, started) = (self.path.clone(), Instant::now());
        let patience = self.deadline.unwrap_or_default() / 2;
        let mut child = self.child();
        while child.as_ref().is_err_and(shortage::is_shortage) {
            tokio::time::sleep(shortage::RETRY.min(patience)).await;
            if started.elapsed() >= patience {
                break;
            }
            self.deadline = Some((2 * patience).saturating_sub(started.elapsed()));
            child = self.child();
        }
        child
            .and_then(|child| self.supervise(child, started))
            .map_err(|source| SpawnError { program, source })
    }

    /// Runs the program until it ends.
    ///
    /// # Errors
    /// As [`Program::spawn`].
    pub async fn run(self) -> Result<Finished, SpawnError> {
        let program = self.path.clone();
        self.start()
            .await?
            .wait()
            .await
            .map_err(|source| SpawnError { program, source })
    }

    fn child(&self) -> io::Result<Child> {
        let mut command = self.command();
        memory::unprotected(|| command.spawn())
    }

    fn supervise(self, mut child: Child, started: Instant) -> io::Result<Running> {
        let pgid = child.id() as i32;
        let group = Group {
            pgid,
            start_time: host::proc::start_time(pgid).unwrap_or_default(),
            mark: self.mark,
        };
        let cancel = Arc::new(Notify::new());
        let supervisor = Supervisor {
            leader: PidFd::open(pgid)?,
            pgid,
            stdin: child.stdin.take().zip(self.stdin),
            stdout: capture::Stream::new(child.stdout.take(), self.capture_bytes)?,
            stderr: capture::Stream::new(child.stderr.take(), self.capture_bytes)?,
            deadline: self.deadline,
            grace: self.grace,
            cancel: Arc::clone(&cancel),
            started,
        };
        Ok(Running {
            group,
            cancel,
            task: spawn(supervisor.run()),
        })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        if !self.inherit_env {
            command.env_clear();
        }
        if !self.mark.is_empty() {
            command.env(MARK_VARIABLE, &self.mark);
        }
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        let stdin = match self.stdin {
            Some(_) => Stdio::piped(),
            None => Stdio::null(),
        };
        command
            .args(&self.args)
            .envs(self.env.iter().map(|(n, v)| (n, v)))
            .stdin(stdin)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        command
    }
}

/// A running program. Dropping this neither ends the program nor cancels its deadline.
#[derive(Debug)]
pub struct Running {
    group: Group,
    cancel: Arc<Notify>,
    task: JoinHandle<Finished>,
}

impl Running {
    /// Returns its process group.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// Returns a handle that can end it from elsewhere.
    pub fn canceller(&self) -> Canceller {
        Canceller(Arc::clone(&self.cancel))
    }

    /// Waits until it ends.
    ///
    /// # Errors
    /// The runtime is shutting down.
    pub async fn wait(self) -> io::Result<Finished> {
        self.task.await.map_err(io::Error::other)
    }
}

/// Ends a program and its whole process group.
#[derive(Clone, Debug)]
pub struct Canceller(Arc<Notify>);

impl Canceller {
    /// Sends SIGTERM now and SIGKILL after the grace period. Does nothing if the program has ended.
    pub fn cancel(&self) {
        self.0.notify_one();
    }
}
