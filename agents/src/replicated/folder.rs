//! The folder of a copy's resident process and its keeper, or that of its relay. It has the socket, and a locked file for each process.
//!
//! Only the agent's user may enter it. The processes are wanted for as long as it exists.

use super::{Driver, silence};
use crate::{
    call::{self, Call},
    hang::Activity,
    programs::{self, in_seconds},
    scratch::{self, Remembered as _},
};
use nix::{
    fcntl::{FcntlArg, fcntl},
    libc,
};
use replication::hang::Wait;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Serialize, de::DeserializeOwned};
use socket2::{Domain, SockAddr, SockRef, Socket, Type};
use std::{
    env,
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    os::{
        fd::AsRawFd as _,
        unix::{
            fs::{DirBuilderExt as _, MetadataExt as _},
            net::{UnixListener, UnixStream},
        },
    },
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

/// The actions by which an agent becomes the resident process, its keeper and the relay.
pub(super) const SERVE: &str = "resident";
pub(super) const KEEP: &str = "keeper";
pub(super) const RELAY: &str = "relay";

/// How often the processes look after each other.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// After this time, a process that neither answers nor does anything hangs. One that is short of a processor has longer.
const HANG_MS: u64 = 3_000;
const BUSY_MS: u64 = 20_000;
/// How long a new process may take to listen.
pub(super) const START_S: u64 = 6;

const SOCKET: &str = "socket";

/// The only variable of a parameter that the processes keep. Every monitor brings its own parameters, and some of those are secret.
const NODE_VARIABLE: &str = "OCF_RESKEY_CRM_meta_on_node";
/// The variables that a look takes from its process.
const VARIABLES: [&str; 4] = ["PATH", "TZ", "SYSTOLE_CONFIG", NODE_VARIABLE];

pub(super) struct Folder {
    /// All files are reached through this. So a process that was replaced cannot touch the folder of its successor, and the address of
    /// the socket is short whatever the resource is called.
    handle: File,
    path: PathBuf,
    /// The role of the process that listens on the socket.
    listener: &'static str,
    agent: &'static str,
    /// Where the executable of this process was installed when the folder was opened.
    program: PathBuf,
}

impl Folder {
    pub(super) fn open<D: Driver>(call: &Call, listener: &'static str) -> io::Result<Self> {
        let path = scratch::file::<D::State>(call, listener);
        Ok(Self {
            handle: File::open(&path)?,
            path,
            listener,
            agent: D::State::AGENT,
            program: env::current_exe()?,
        })
    }

    /// Creates the folder, and starts the process with the role `first`.
    pub(super) fn create<D: Driver>(
        call: &Call,
        listener: &'static str,
        first: &str,
    ) -> io::Result<Self> {
        let path = scratch::file::<D::State>(call, listener);
        fs::DirBuilder::new().mode(0o700).create(path)?;
        let folder = Self::open::<D>(call, listener)?;
        folder.spawn(first).inspect_err(|_| folder.remove())?;
        Ok(folder)
    }

    /// Kills the processes, and removes the folder. A process that is only just starting then finds that it is not wanted.
    pub(super) fn remove(&self) {
        let is_removed = || {
            [KEEP, self.listener]
                .into_iter()
                .for_each(|role| self.kill(role));
            self.dissolve();
            !self.exists()
        };
        programs::wait(Instant::now() + 20 * programs::MOMENT, is_removed);
    }

    /// Removes the folder, so that its processes end by themselves.
    pub(super) fn dissolve(&self) {
        if self.exists() {
            // The caller sees whether it is still there.
            let _ = fs::remove_dir_all(&self.path);
        }
    }

    pub(super) fn exists(&self) -> bool {
        is_same_file(&self.file(""), &self.path)
    }

    /// Whether the executable of this process is still the installed one.
    pub(super) fn has_installed_program(&self) -> bool {
        is_same_file(Path::new("/proc/self/exe"), &self.program)
    }

    /// Describes the executable and the environment of this process.
    pub(super) fn identity(&self) -> String {
        let program = file_id(Path::new("/proc/self/exe"));
        format!("{program:?} {:?}", VARIABLES.map(env::var_os))
    }

    /// Does not wait for a listener that has too many connections already.
    pub(super) fn connect(&self) -> io::Result<UnixStream> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_write_timeout(Some(TICK))?;
        socket.connect(&SockAddr::unix(self.file(SOCKET))?)?;
        Ok(socket.into())
    }

    /// Sends a request as one line of JSON, and returns all that the process answers. Fails with `TimedOut` if the process hangs.
    pub(super) fn exchange(&self, request: &impl Serialize) -> io::Result<Vec<u8>> {
        let mut stream = self.connect()?;
        stream.write_all(format!("{}\n", serde_json::to_string(request)?).as_bytes())?;
        let (mut bytes, mut answer) = ([0; 4_096], Vec::new());
        loop {
            let receive = |until: Instant| {
                let limit = until.duration_since(Instant::now()).max(programs::MOMENT);
                let read = stream
                    .set_read_timeout(Some(limit))
                    .and_then(|()| stream.read(&mut bytes));
                let is_late = |error: &io::Error| {
                    matches!(
                        error.kind(),
                        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                    )
                };
                (!read.as_ref().is_err_and(is_late)).then_some(read)
            };
            let activity = || Activity::of(self.holder(self.listener)?);
            let read = silence::ask(Wait::new(HANG_MS, BUSY_MS), receive, activity);
            match read
                .ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "it does not answer"))??
            {
                0 => return Ok(answer),
                length => answer.extend_from_slice(&bytes[..length]),
            }
        }
    }

    pub(super) fn listen(&self) -> io::Result<UnixListener> {
        // Only a predecessor has left one.
        let _ = fs::remove_file(self.file(SOCKET));
        UnixListener::bind(self.file(SOCKET))
    }

    /// Makes this process the one with this role, unless there is one. It must not ask for the [holder](Self::holder) of that role,
    /// because closing any descriptor of the file releases the lock.
    pub(super) fn lock(&self, role: &str) -> io::Result<File> {
        let file = File::create(self.file(role))?;
        fcntl(&file, FcntlArg::F_SETLK(&programs::whole_file_lock()))?;
        Ok(file)
    }

    /// The process with this role. The kernel names it, so the number cannot be that of another process by now.
    pub(super) fn holder(&self, role: &str) -> Option<libc::pid_t> {
        programs::lock_holder(&File::open(self.file(role)).ok()?)
    }

    /// Kills the process with this role, and the programs that it is waiting for.
    pub(super) fn kill(&self, role: &str) {
        let Some(pid) = self.holder(role) else {
            return;
        };
        // It may have ended just now.
        let _ = Pid::from_raw(pid).map(|group| kill_process_group(group, Signal::KILL));
        let has_ended = || self.holder(role) != Some(pid);
        programs::wait(in_seconds(1), || has_ended() || programs::is_doomed(pid));
        if !has_ended() {
            // It waits for a disk, and keeps its lock. But it runs none of its own code any more.
            let _ = fs::remove_file(self.file(role));
        }
    }

    pub(super) fn replace(&self, role: &str) -> io::Result<()> {
        self.kill(role);
        self.spawn(role)
    }

    pub(super) fn spawn(&self, role: &str) -> io::Result<()> {
        let mut command = Command::new(&self.program);
        for (name, _) in env::vars_os() {
            if name != NODE_VARIABLE && name.as_encoded_bytes().starts_with(call::PREFIX.as_bytes())
            {
                command.env_remove(name);
            }
        }
        // A mark makes its changes of the record count as an agent's. No operation has this one, so no daemon ends the process.
        command.env(process::MARK_VARIABLE, SERVE);
        programs::in_background(&mut command, self.agent, role)
            .spawn()
            .map(drop)
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.handle.as_raw_fd()).into()
    }
}

/// Waits for a request until the next tick.
pub(super) fn accept<Request: DeserializeOwned>(
    listener: &UnixListener,
) -> Option<(UnixStream, Request)> {
    SockRef::from(listener).set_read_timeout(Some(TICK)).ok()?;
    let ((stream, _), mut line) = (listener.accept().ok()?, String::new());
    stream.set_read_timeout(Some(TICK)).ok()?;
    BufReader::new(&stream).read_line(&mut line).ok()?;
    Some((stream, serde_json::from_str(&line).ok()?))
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    file_id(one).is_some_and(|id| file_id(other) == Some(id))
}

fn file_id(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|it| (it.dev(), it.ino()))
}
