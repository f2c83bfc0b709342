//! Runs programs, and work on files, as the user who owns a service's data.
//!
//! That user can put links anywhere among those files, so root must never follow one.

mod places;

use host::proc::Entry;
use nix::{
    fcntl::{FcntlArg, fcntl},
    libc,
    unistd::{User, geteuid, getgrouplist, setsid},
};
use rustix::{
    process::{Gid, Pid, Signal, Uid, kill_process},
    thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid},
};
use std::{
    ffi::CString,
    fs,
    io::{self, Read},
    os::unix::{fs::OpenOptionsExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// The pause between two looks at something that is about to happen.
pub(crate) const MOMENT: Duration = Duration::from_millis(10);

/// A user of this machine.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) name: String,
    groups: Vec<Gid>,
    pub(crate) home: PathBuf,
}

/// Why a program has no result.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// It was killed at its deadline.
    Late,
    /// It could not be run, or has failed with these words.
    Failed(String),
}

impl From<Mishap> for String {
    fn from(mishap: Mishap) -> Self {
        match mishap {
            Mishap::Late => "there was no answer in time".to_owned(),
            Mishap::Failed(text) => text,
        }
    }
}

impl Owner {
    pub(crate) fn named(name: &str) -> Result<Self, String> {
        let user = User::from_name(name).ok().flatten();
        let user = user.ok_or_else(|| format!("this node has no user '{name}'"))?;
        let groups = CString::new(name).ok();
        let groups = groups.and_then(|name| getgrouplist(&name, user.gid).ok());
        let groups = groups.into_iter().flatten();
        Ok(Self {
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
            name: user.name,
            groups: groups.map(|gid| Gid::from_raw(gid.as_raw())).collect(),
            home: user.dir,
        })
    }

    /// Does some work in a thread that has only this user's rights.
    pub(crate) fn run<T: Send>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        if geteuid().as_raw() == self.uid {
            return work();
        }
        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        thread::scope(|scope| {
            let worker = thread::Builder::new().spawn_scoped(scope, || {
                set_thread_groups(&self.groups)?;
                set_thread_res_gid(gid, gid, gid)?;
                set_thread_res_uid(uid, uid, uid)?;
                work()
            })?;
            let ended = worker.join();
            ended.unwrap_or_else(|_| Err(io::Error::other("a thread has panicked")))
        })
    }

    /// Reads a file with this user's rights. A pipe in its place makes nobody wait.
    pub(crate) fn read(&self, file: &Path) -> io::Result<Vec<u8>> {
        self.run(|| {
            let (mut options, mut bytes) = (fs::OpenOptions::new(), Vec::new());
            let options = options.read(true).custom_flags(libc::O_NONBLOCK);
            let mut open = options.open(file)?.take(cib::store::MAX_FILE_BYTES);
            open.read_to_end(&mut bytes).map(|_| bytes)
        })
    }

    /// Returns a command with this user's environment, for [`Self::spawn`] or [`Self::output`].
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        let inherited = ["PATH", "TZ", process::MARK_VARIABLE].into_iter();
        command
            .env_clear()
            .envs(inherited.filter_map(|name| Some((name, std::env::var_os(name)?))))
            .env("HOME", &self.home)
            .env("USER", &self.name)
            .env("LC_ALL", "C")
            .current_dir("/")
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn spawn(&self, command: &mut Command) -> Result<Child, String> {
        let program = command.get_program().display().to_string();
        self.run(|| command.spawn())
            .map_err(|error| format!("cannot run {program} as {}: {error}", self.name))
    }

    /// Runs a program as this user, and returns what it prints.
    pub(crate) fn output(&self, command: &mut Command, until: Instant) -> Result<String, Mishap> {
        let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        finish(self.spawn(command).map_err(Mishap::Failed)?, until)
    }
}

/// Returns the name of a signal, such as `SIGKILL`.
pub(crate) fn signal_name(number: i32) -> String {
    let known = nix::sys::signal::Signal::try_from(number);
    known.map_or_else(|_| format!("signal {number}"), |it| it.to_string())
}

/// Runs a program as the caller, and returns what it prints.
pub(crate) fn output(command: &mut Command, until: Instant) -> Result<String, Mishap> {
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.stdin(Stdio::null()).spawn();
    finish(child.map_err(|e| Mishap::Failed(e.to_string()))?, until)
}

/// Runs the program that the first word names. The error names it too.
pub(crate) fn run(words: &[&str], limit_s: u64) -> Result<String, String> {
    let (program, arguments) = words.split_first().ok_or("there is no program")?;
    output(Command::new(program).args(arguments), in_seconds(limit_s)).map_err(|mishap| {
        match *program {
            // The programs of a script name themselves.
            "sh" => mishap.into(),
            _ => format!("{program}: {}", String::from(mishap)),
        }
    })
}

fn finish(mut child: Child, until: Instant) -> Result<String, Mishap> {
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let readers = [
        thread::spawn(|| text_of(stdout)),
        thread::spawn(|| text_of(stderr)),
    ];
    while !readers.iter().all(thread::JoinHandle::is_finished) {
        if Instant::now() >= until {
            // It may have ended just now.
            let _ = child.kill();
            return Err(Mishap::Late);
        }
        thread::sleep(Duration::from_millis(2));
    }
    let [stdout, stderr] = readers.map(|reader| reader.join().unwrap_or_default());
    match child.wait() {
        Ok(status) if status.success() => Ok(stdout),
        Ok(status) if stderr.trim().is_empty() => Err(Mishap::Failed(match stdout.trim() {
            "" => status.to_string(),
            text => format!("{status}: {}", in_one_line(text)),
        })),
        Ok(_) => Err(Mishap::Failed(in_one_line(&stderr))),
        Err(error) => Err(Mishap::Failed(error.to_string())),
    }
}

fn text_of(pipe: Option<impl Read>) -> String {
    let mut bytes = Vec::new();
    // What has arrived before an error is still worth showing.
    let _ = pipe.map(|mut pipe| pipe.read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

pub(crate) fn signal(pid: i32, kind: Signal) {
    // It may have ended just now.
    let _ = Pid::from_raw(pid).map(|pid| kill_process(pid, kind));
}

/// Whether a process has been sent SIGKILL, and is held up in the kernel. It will run none of its own code any more.
pub(crate) fn is_doomed(pid: i32) -> bool {
    Entry::of(pid).is_doomed()
}

/// Has a command for this executable run an action of an agent in the background, as the leader of a process group.
pub(crate) fn in_background<'c>(
    command: &'c mut Command,
    agent: &str,
    action: &str,
) -> &'c mut Command {
    let command = command.arg0("systole").args(["agent", agent, action]);
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null());
    quiet.stderr(Stdio::null()).process_group(0)
}

/// Has a command start a server in a session of its own. In its parent's session, a suspended server would get SIGHUP and SIGCONT when
/// that parent ends.
pub(crate) fn in_own_session(command: &mut Command) -> &mut Command {
    // SAFETY: setsid(2) is async-signal-safe, and the closure allocates nothing.
    #[allow(unsafe_code)]
    unsafe {
        command.pre_exec(|| Ok(setsid().map(drop)?))
    }
}

/// An exclusive lock of fcntl(2) on a whole file.
pub(crate) fn whole_file_lock() -> libc::flock {
    libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

/// The other process that has a lock of fcntl(2) on a file.
pub(crate) fn lock_holder(file: &fs::File) -> Option<i32> {
    let mut lock = whole_file_lock();
    fcntl(file, FcntlArg::F_GETLK(&mut lock)).ok()?;
    (lock.l_pid > 0).then_some(lock.l_pid)
}

/// Joins the lines of a message.
pub(crate) fn in_one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Waits until something holds. Returns false if it does not in time.
pub(crate) fn wait(until: Instant, mut holds: impl FnMut() -> bool) -> bool {
    while !holds() {
        if Instant::now() >= until {
            return false;
        }
        thread::sleep(MOMENT);
    }
    true
}

/// The moment so many seconds from now.
pub(crate) fn in_seconds(seconds: u64) -> Instant {
    Instant::now() + Duration::from_secs(seconds)
}
