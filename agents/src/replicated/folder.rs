//! The folder of a copy's resident process and its keeper. It has the socket, and a locked file for each of the two processes.
//!
//! Only the agent's user may enter it. The processes are wanted for as long as it exists.

use super::{KEEP, SERVE};
use crate::{
    call::{self, Call},
    programs::{self, in_seconds},
    replicated::Driver,
    scratch::{self, Remembered as _},
};
use nix::{
    fcntl::{FcntlArg, fcntl},
    libc,
};
use rustix::process::{Pid, Signal, kill_process_group};
use socket2::{Domain, SockAddr, Socket, Type};
use std::{
    env,
    fs::{self, File},
    io,
    os::{
        fd::AsRawFd as _,
        unix::{
            fs::{DirBuilderExt as _, MetadataExt as _},
            net::{UnixListener, UnixStream},
        },
    },
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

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
    agent: &'static str,
    /// Where the executable of this process was installed when the folder was opened.
    program: PathBuf,
}

impl Folder {
    pub(super) fn open<D: Driver>(call: &Call) -> io::Result<Self> {
        let path = scratch::file::<D::State>(call, SERVE);
        Ok(Self {
            handle: File::open(&path)?,
            path,
            agent: D::State::AGENT,
            program: env::current_exe()?,
        })
    }

    /// Creates the folder, and starts the keeper, which starts the resident process.
    pub(super) fn create<D: Driver>(call: &Call) -> io::Result<Self> {
        let path = scratch::file::<D::State>(call, SERVE);
        fs::DirBuilder::new().mode(0o700).create(path)?;
        let folder = Self::open::<D>(call)?;
        folder.spawn(KEEP).inspect_err(|_| folder.remove())?;
        Ok(folder)
    }

    /// Kills both processes, and removes the folder. A process that is only just starting then finds that it is not wanted.
    pub(super) fn remove(&self) {
        let is_removed = || {
            [KEEP, SERVE].into_iter().for_each(|role| self.kill(role));
            self.dissolve();
            !self.exists()
        };
        programs::wait(Instant::now() + 20 * programs::MOMENT, is_removed);
    }

    /// Removes the folder, so that both processes end by themselves.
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
        socket.set_write_timeout(Some(super::TICK))?;
        socket.connect(&SockAddr::unix(self.file(SOCKET))?)?;
        Ok(socket.into())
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

    fn file(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.handle.as_raw_fd()).into()
    }
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    file_id(one).is_some_and(|id| file_id(other) == Some(id))
}

fn file_id(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|it| (it.dev(), it.ino()))
}
