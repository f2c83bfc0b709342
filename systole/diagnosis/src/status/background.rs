//! Asks in other threads, so that whatever hangs cannot hold up the status. A thread that never ends is left behind.

use super::{Problem, problem};
use client::{
    Failure, agents, exit,
    source::{Source, of_daemon},
};
use std::{
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant},
};
use transport::{
    config::{self, Config},
    local::{self, LocalError},
};

/// How long `systole status` waits for devices, other nodes and files.
pub(super) const BRIEFLY: Duration = Duration::from_secs(2);

/// How long other commands wait for them.
pub(super) const PATIENTLY: Duration = Duration::from_secs(30);

/// The silence after which crmd counts as hanging, and the pause between two questions to it.
const SILENCE: Duration = Duration::from_millis(2_600);
const PAUSE: Duration = Duration::from_millis(200);

/// The stack of the main thread.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// Work in another thread.
pub(super) struct Background<T>(Receiver<T>);

impl<T: Send + 'static> Background<T> {
    pub(super) fn start(work: impl FnOnce() -> T + Send + 'static) -> Self {
        let (sender, receiver) = mpsc::channel();
        spawn(move || drop(sender.send(work())));
        Self(receiver)
    }

    /// Returns the result, or `None` if there is none by then.
    pub(super) fn wait(self, until: Instant) -> Option<T> {
        let left = until.saturating_duration_since(Instant::now());
        self.0.recv_timeout(left).ok()
    }
}

/// Does work that needs crmd, for as long as crmd shows that it does not hang. A large cluster may take its time.
///
/// # Errors
/// The work fails, or crmd hangs.
pub(super) fn while_crmd_answers<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let answers = || {
        // The work finds every other fault itself.
        if let Ok(Source::Live(mut daemon)) = Source::from_environment() {
            let _ = daemon.view();
        }
    };
    while_answered(work, answers, SILENCE).unwrap_or_else(|| {
        let absence = Background::start(absence_of_crmd).wait(Instant::now() + PAUSE);
        Err(absence.flatten().unwrap_or_else(|| {
            Failure::new(
                exit::TIMEOUT,
                "crmd on this node does not answer, so nothing is known about the cluster: run this on another node, and \
                 check the log, the disks and the load of this one",
            )
        }))
    })
}

/// Says why crmd is not running, if it is not. The work has then waited for its restart, and would say so only later.
fn absence_of_crmd() -> Option<Failure> {
    let config = Config::load(&config::path(None)).ok()?;
    let (socket, runtime) = (config.paths.crmd_socket(), agents::runtime().ok()?);
    let connecting = local::connect(&socket, config.timing.local_connect_timeout_ms);
    match runtime.block_on(connecting) {
        Err(error @ LocalError::NotRunning { .. }) => Some(of_daemon(error.into())),
        _ => None,
    }
}

/// Returns `None` once neither the work has ended nor `ask` has returned for the time of `silence`.
fn while_answered<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
    ask: impl Fn() + Send + 'static,
    silence: Duration,
) -> Option<T> {
    let (results, receiver) = mpsc::channel();
    let signs = results.clone();
    spawn(move || {
        // If the work panics, the questions end with it.
        let is_working = std::sync::Arc::new(());
        let worker = std::sync::Arc::downgrade(&is_working);
        spawn(move || {
            thread::sleep(PAUSE);
            while worker.strong_count() > 0 {
                ask();
                let _ = signs.send(None);
                thread::sleep(PAUSE);
            }
        });
        let _ = results.send(Some(work()));
    });
    loop {
        if let Some(result) = receiver.recv_timeout(silence).ok()? {
            return Some(result);
        }
    }
}

/// If the host can create no thread, the work is dropped, and counts as unanswered.
fn spawn(work: impl FnOnce() + Send + 'static) {
    let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn(work);
}

/// The note on something that did not answer in time.
pub(super) fn unknown(what: &str, next: &str) -> Problem {
    problem(format!("It could not be learnt in time {what}."), next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hangs() {
        loop {
            thread::park();
        }
    }

    #[test]
    fn what_hangs_is_left_behind() {
        assert_eq!(Background::start(hangs).wait(Instant::now() + PAUSE), None);
        assert_eq!(while_answered(hangs, hangs, PAUSE), None);
    }

    #[test]
    fn work_goes_on_while_the_daemon_answers() {
        let (asked, questions) = mpsc::channel();
        let work = move || questions.iter().take(3).count();
        let ask = move || _ = asked.send(());
        assert_eq!(while_answered(work, ask, PATIENTLY), Some(3));
    }
}
