//! Ends the programs that we have started when a signal ends us. They have their own process groups, which Ctrl-C does not reach.
//!
//! After the signal, a thread that starts a program or sees one end waits for ever. So nothing new starts, and what was only
//! interrupted is not reported as failed.

use signal_hook::{
    consts::{SIGHUP, SIGINT, SIGTERM},
    iterator::Signals,
    low_level,
};
use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write},
    os::unix::process::CommandExt,
    process::{self, Child, Command, Stdio},
    sync::{Condvar, Mutex, MutexGuard, Once, OnceLock, PoisonError},
    thread,
    time::Duration,
};

/// How long a program has to end before it is killed.
const GRACE: Duration = Duration::from_secs(5);

static GROUPS: Groups = Groups::new();
static LAST_STEP: OnceLock<fn()> = OnceLock::new();

/// The process group of a program. It is ended by an interruption for as long as this value exists.
pub(crate) struct Group(u32);

impl Group {
    /// Starts a program in a group of its own.
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        static LISTENER: Once = Once::new();
        LISTENER.call_once(listen);
        let child = GROUPS.spawn(command).unwrap_or_else(|| wait_for_ever())?;
        let group = Self(child.id());
        Ok((child, group))
    }

    pub(crate) fn kill(&self) {
        send("KILL", self.0);
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        GROUPS.remove(self.0);
        if GROUPS.is_interrupted() {
            wait_for_ever();
        }
    }
}

/// Names what is done after the programs of an interrupted run have ended.
pub(crate) fn finally(step: fn()) {
    LAST_STEP.get_or_init(|| step);
}

/// Returns a name such as `SIGABRT`.
pub(crate) fn signal_name(signal: i32) -> String {
    low_level::signal_name(signal).map_or_else(|| format!("signal {signal}"), str::to_owned)
}

struct Groups {
    state: Mutex<State>,
    has_shrunk: Condvar,
}

struct State {
    running: BTreeSet<u32>,
    is_interrupted: bool,
}

impl Groups {
    const fn new() -> Self {
        Self {
            state: Mutex::new(State {
                running: BTreeSet::new(),
                is_interrupted: false,
            }),
            has_shrunk: Condvar::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` after an interruption.
    fn spawn(&self, command: &mut Command) -> Option<io::Result<Child>> {
        let mut state = self.state();
        let child = (!state.is_interrupted).then(|| command.process_group(0).spawn())?;
        state.running.extend(child.iter().map(Child::id));
        Some(child)
    }

    fn remove(&self, group: u32) {
        self.state().running.remove(&group);
        self.has_shrunk.notify_all();
    }

    fn is_interrupted(&self) -> bool {
        self.state().is_interrupted
    }

    /// Asks all groups to end, and kills those that outlast the grace.
    fn end(&self, grace: Duration) {
        let mut state = self.state();
        state.is_interrupted = true;
        state.running.iter().for_each(|group| send("TERM", *group));
        let waited = self
            .has_shrunk
            .wait_timeout_while(state, grace, |state| !state.running.is_empty());
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.running.iter().for_each(|group| send("KILL", *group));
    }
}

fn listen() {
    // `nohup` and shells ignore some signals for us on purpose.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let wanted = [SIGINT, SIGTERM, SIGHUP].into_iter();
    let mut signals = match Signals::new(wanted.filter(|signal| !is_ignored(*signal, &status))) {
        Ok(signals) => signals,
        Err(error) => return eprintln!("xtask: Ctrl-C will leave programs running: {error}"),
    };
    thread::spawn(move || {
        let Some(signal) = signals.forever().next() else {
            return;
        };
        GROUPS.end(GRACE);
        // The signal may have ended the reader of our output too, and `eprintln!` would then panic.
        let name = signal_name(signal);
        let _ = writeln!(io::stderr(), "\nxtask: the run was interrupted by {name}");
        if let Some(step) = LAST_STEP.get() {
            step();
        }
        // A shell stops its script only if it sees that the signal has ended us.
        let _ = low_level::emulate_default_handler(signal);
        process::exit(128 + signal);
    });
}

/// Reads the mask of ignored signals in the text of `/proc/self/status`.
fn is_ignored(signal: i32, status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal - 1)) != 0)
}

/// Signals a process group. The shell does it, because a fresh system has no program `kill`.
fn send(signal: &str, group: u32) {
    let mut kill = Command::new("sh");
    kill.args(["-c", &format!("kill -s {signal} -- -{group}")]);
    let _ = kill.stderr(Stdio::null()).process_group(0).status();
}

fn wait_for_ever() -> ! {
    loop {
        thread::park();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use signal_hook::consts::SIGKILL;
    use std::{io::Read, os::unix::process::ExitStatusExt};

    #[test]
    fn an_interruption_ends_programs_with_their_children_and_starts_no_more() {
        let groups = Groups::new();
        let start = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", script]).stdout(Stdio::piped());
            let mut child = groups.spawn(&mut shell)?.unwrap();
            let output = child.stdout.as_mut().unwrap();
            output.read_exact(&mut [0]).unwrap();
            Some(child)
        };
        let willing = start("sleep 600 & echo; wait").unwrap();
        let stubborn = start("trap '' TERM; sleep 600 & echo; wait").unwrap();
        groups.end(Duration::ZERO);
        // The output ends only when `sleep` has ended, too.
        let signal = |child: Child| child.wait_with_output().unwrap().status.signal();
        assert_eq!(signal(willing), Some(SIGTERM));
        assert_eq!(signal(stubborn), Some(SIGKILL));
        assert!(start("echo").is_none());
    }

    #[test]
    fn a_signal_that_nohup_ignores_stays_ignored() {
        let status = "SigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n";
        let ignored = [SIGHUP, SIGINT, SIGTERM].map(|signal| is_ignored(signal, status));
        assert_eq!(ignored, [true, false, false]);
    }
}
