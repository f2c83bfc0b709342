//! A process that works for a resource between its monitors: `systole agent AGENT watch`, with the agent's environment.
//!
//! It lives only while the monitors go on, so it rests in maintenance and ends after the cluster. A monitor replaces one that has died
//! or hangs, so the resource never fails because of it.

use crate::{
    call::Call,
    programs::{self, in_seconds},
    scratch::{self, now_ms},
};
use rustix::process::Signal;
use std::{
    env, fs,
    io::Write as _,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

/// The action by which an agent becomes its watcher.
pub(crate) const ACTION: &str = "watch";

/// How long the first monitor may take to come.
const FIRST_MONITOR_MS: u64 = 15_000;
/// How late a watcher may be before it counts as hanging.
const LATE_MS: u64 = 30_000;

pub(crate) struct Watcher<'c> {
    call: &'c Call,
    agent: &'static str,
}

/// What the watcher itself holds.
pub(crate) struct Duty<'c> {
    watcher: Watcher<'c>,
    promised_ms: u64,
    _lock: fs::File,
}

impl<'c> Watcher<'c> {
    pub(crate) fn of(agent: &'static str, call: &'c Call) -> Self {
        Self { call, agent }
    }

    /// One of this resource's files.
    pub(crate) fn file(&self, ending: &str) -> PathBuf {
        let name = format!("{}-{}.{ending}", self.agent, self.call.id);
        self.call.scratch_dir.join(name)
    }

    /// Has it run until after the next monitor.
    pub(crate) fn keep(&self) -> Result<(), String> {
        let interval_ms = self.call.meta("interval").and_then(|ms| ms.parse().ok());
        let interval_ms = interval_ms.filter(|ms| *ms > 0).unwrap_or(FIRST_MONITOR_MS);
        let until_ms = now_ms() + interval_ms + interval_ms / 2 + 2_000;
        scratch::write(&self.file("wanted"), &until_ms)?;
        let is_late = || scratch::read::<u64>(&self.file("promised")) + LATE_MS < now_ms();
        match self.pid() {
            Some(_) if !is_late() => return Ok(()),
            Some(pid) => self.kill(pid),
            None => {}
        }
        scratch::write(&self.file("promised"), &now_ms())?;
        let started = env::current_exe().and_then(|program| {
            let mut command = Command::new(program);
            let command = command.args(["agent", self.agent, ACTION]).process_group(0);
            // With the mark, it would be taken for a part of the operation that has started it.
            let command = command.env_remove(process::MARK_VARIABLE);
            let quiet = command.stdin(Stdio::null()).stdout(Stdio::null());
            quiet.stderr(Stdio::null()).spawn()
        });
        let failed = |error| format!("cannot start its watcher: {error}");
        started.map(drop).map_err(failed)
    }

    /// Ends it. Returns the processes that it had started.
    pub(crate) fn end(&self) -> Vec<i32> {
        // A watcher that is only just starting finds that it is not wanted.
        let _ = fs::remove_file(self.file("wanted"));
        let pid = self.pid();
        let below = Vec::from_iter(pid.into_iter().flat_map(host::proc::below).map(|it| it.0));
        pid.into_iter().for_each(|pid| self.kill(pid));
        for ending in ["promised", "pid"] {
            let _ = fs::remove_file(self.file(ending));
        }
        below
    }

    /// Makes this process the watcher, unless there is one.
    pub(crate) fn begin(self) -> Option<Duty<'c>> {
        let mut options = fs::OpenOptions::new();
        let opened = options.append(true).create(true).open(self.file("pid"));
        let mut lock = opened.ok()?;
        // A monitor that looks for a watcher holds the lock for a moment.
        programs::wait(in_seconds(1), || lock.try_lock().is_ok()).then_some(())?;
        lock.set_len(0).ok()?;
        write!(lock, "{}", std::process::id()).ok()?;
        Some(Duty {
            watcher: self,
            promised_ms: 0,
            _lock: lock,
        })
    }

    /// The process that holds the lock. The number alone could be that of another process by now.
    fn pid(&self) -> Option<i32> {
        let file = fs::File::open(self.file("pid")).ok()?;
        let is_held = matches!(file.try_lock_shared(), Err(fs::TryLockError::WouldBlock));
        is_held.then(|| fs::read_to_string(self.file("pid")).ok()?.parse().ok())?
    }

    fn kill(&self, pid: i32) {
        programs::signal(pid, Signal::KILL);
        programs::wait(in_seconds(2), || self.pid() != Some(pid));
    }
}

impl Duty<'_> {
    /// Returns whether the watcher is to go on. It must ask again within this time.
    pub(crate) fn goes_on(&mut self, within: Duration) -> bool {
        let next_ms = now_ms() + u64::try_from(within.as_millis()).unwrap_or(0);
        if self.promised_ms + LATE_MS / 2 < next_ms {
            self.promised_ms = next_ms;
            // If this fails, a monitor replaces the watcher.
            let _ = scratch::write(&self.watcher.file("promised"), &next_ms);
        }
        now_ms() <= scratch::read(&self.watcher.file("wanted"))
    }
}
