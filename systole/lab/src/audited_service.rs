//! The service behind `ocf:systole:Audited`: a process that holds an exclusive lock outside the nodes from start to stop. It
//! detects what a cluster must never do: if a second instance starts, it finds the lock held, logs a `double` event, and keeps
//! running as a real service would.

use crate::{
    error::{LabError, While, said},
    events::Event,
    layout::IN_NODE_OWN,
};
use host::proc::{self, Entry};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FlockOperation, flock},
    process::{Pid, PidfdFlags, Signal, pidfd_open},
};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// How long a stop waits for the holder to end before it kills it.
const STOP_LIMIT: Timespec = Timespec {
    tv_sec: 5,
    tv_nsec: 0,
};

/// One audited resource on one node.
pub(crate) struct Hold {
    /// Resource instance.
    pub(crate) resource: String,
    /// Folder with locks and events.
    pub(crate) dir: PathBuf,
    /// File inside the node with the holder's process id.
    pub(crate) pid_file: PathBuf,
}

impl Hold {
    fn lock_file(&self) -> PathBuf {
        self.dir.join(format!("{}.lock", self.resource))
    }

    fn event(&self, what: &str, pid: u32) -> Event {
        let (node, life) = node_and_life();
        let mut event = Event::now(what).node(&node, life);
        event.resource.clone_from(&self.resource);
        event.pid = pid;
        event
    }

    /// Logs an event.
    pub(crate) fn note(&self, event: &Event) -> Result<(), LabError> {
        let log = self.dir.join("events");
        event
            .append(&log)
            .during(|| format!("write {}", log.display()))
    }

    /// Returns the process id of the holder if it is running. Another process may have got the id in the file.
    fn running(&self) -> Option<Pid> {
        let text = fs::read_to_string(&self.pid_file).ok()?;
        let pid = Pid::from_raw(text.trim().parse().ok()?)?;
        self.is_holder(pid).then_some(pid)
    }

    /// Finds a holder whose pid file is lost. The host also sees the holders on a lab's nodes, where the same path is another file.
    fn forgotten(&self) -> Option<Pid> {
        let mounts = Entry::own().namespace("mnt")?;
        proc::all().find_map(|process| {
            let pid = Pid::from_raw(process.pid())?;
            (self.is_holder(pid) && process.namespace("mnt")? == mounts).then_some(pid)
        })
    }

    fn is_holder(&self, pid: Pid) -> bool {
        let arguments = Entry::of(pid.as_raw_nonzero().get()).arguments();
        let words = Vec::from_iter(arguments.iter().map(|it| it.as_encoded_bytes()));
        let file = self.pid_file.as_os_str().as_encoded_bytes();
        matches!(words[..], [_, b"lab", b"hold", b"run", .., last] if last == file)
    }

    /// The agent's start action. When it returns, the holder is running.
    pub(crate) fn start(&self) -> Result<(), LabError> {
        if self.running().is_some() {
            return Ok(());
        }
        let program = std::env::current_exe().during(|| "find our own program".into())?;
        let mut child = Command::new(program)
            .args(["lab", "hold", "run", "--resource", &self.resource, "--dir"])
            .arg(&self.dir)
            .arg("--pid-file")
            .arg(&self.pid_file)
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .during(|| format!("start the holder of {}", self.resource))?;
        let mut line = String::new();
        if let Some(out) = child.stdout.take() {
            BufReader::new(out)
                .read_line(&mut line)
                .during(|| format!("wait for the holder of {}", self.resource))?;
        }
        if line.trim() != "ready" {
            return said(format!("the holder of {} ended at once", self.resource));
        }
        self.note(&self.event("started", child.id()))
    }

    /// The holder process: runs until it is told to end.
    pub(crate) fn run(&self) -> Result<(), LabError> {
        // Leave the agent's session and process group, which end with the agent.
        rustix::process::setsid().during(|| "begin a session".into())?;
        let pid = std::process::id();
        let path = self.lock_file();
        let what = || format!("lock {}", path.display());
        let mut lock = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .during(what)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                let me = self.event("start", pid);
                write_owner(&mut lock, &me).during(what)?;
                self.note(&me)?;
            }
            Err(rustix::io::Errno::WOULDBLOCK) => {
                let mut owner = String::new();
                lock.read_to_string(&mut owner).during(what)?;
                self.note(
                    &self
                        .event("double", pid)
                        .detail(format!("already active: {}", owner.trim())),
                )?;
            }
            Err(e) => return Err(e).during(what),
        }
        fs::write(&self.pid_file, pid.to_string())
            .during(|| format!("write {}", self.pid_file.display()))?;
        let mut signals = nix::sys::signal::SigSet::empty();
        signals.add(nix::sys::signal::Signal::SIGTERM);
        signals
            .thread_block()
            .map_err(io::Error::from)
            .during(|| "wait for signals".into())?;
        let mut out = io::stdout().lock();
        writeln!(out, "ready")
            .and_then(|()| out.flush())
            .during(|| "report the start".into())?;
        drop(out);
        signals
            .wait()
            .map_err(io::Error::from)
            .during(|| "wait for signals".into())?;
        self.note(&self.event("stop", pid))?;
        drop(lock);
        Ok(())
    }

    /// The agent's stop action. When it returns, the holder has ended.
    pub(crate) fn stop(&self) -> Result<(), LabError> {
        if let Some(pid) = self.running().or_else(|| self.forgotten()) {
            let what = || format!("end the holder of {}", self.resource);
            let handle = match pidfd_open(pid, PidfdFlags::empty()) {
                Err(rustix::io::Errno::SRCH) => return Ok(()),
                other => other.during(what)?,
            };
            let _ = rustix::process::pidfd_send_signal(&handle, Signal::TERM);
            let mut ended = [PollFd::new(&handle, PollFlags::IN)];
            if poll(&mut ended, Some(&STOP_LIMIT)).during(what)? == 0 {
                let _ = rustix::process::pidfd_send_signal(&handle, Signal::KILL);
                poll(&mut ended, Some(&STOP_LIMIT)).during(what)?;
            }
            self.note(&self.event("stopped", pid.as_raw_nonzero().get().unsigned_abs()))?;
        }
        match fs::remove_file(&self.pid_file) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(e).during(|| format!("remove {}", self.pid_file.display()))
            }
            _ => Ok(()),
        }
    }

    /// Logs that a monitor found the service dead.
    pub(crate) fn failed(&self) -> Result<(), LabError> {
        self.note(&self.event("monitor-failed", 0))
    }
}

fn write_owner(lock: &mut File, event: &Event) -> io::Result<()> {
    lock.set_len(0)?;
    writeln!(
        lock,
        "{} life {} process {}",
        event.node, event.life, event.pid
    )
}

/// Returns the name of this node, and the number of its current boot as counted by the lab.
fn node_and_life() -> (String, u64) {
    let life_in = |own: &Path| {
        fs::read_to_string(own.join("life"))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    // A node on loopback has no host name of its own, but its settings are in the folder that is named after it.
    let on_loopback = || {
        let config = PathBuf::from(std::env::var_os("SYSTOLE_CONFIG")?);
        let own = config
            .ancestors()
            .nth(2)
            .filter(|own| *own != Path::new(IN_NODE_OWN))?;
        Some((
            own.file_name()?.to_string_lossy().into_owned(),
            life_in(own)?,
        ))
    };
    on_loopback().unwrap_or_else(|| {
        let host = rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned();
        (host, life_in(Path::new(IN_NODE_OWN)).unwrap_or(0))
    })
}
