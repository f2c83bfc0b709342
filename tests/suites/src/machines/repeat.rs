//! Does something again and again: until it succeeds, or in the background.

use super::Result;
use std::{
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// Time limit for anything in a guest. Emulated on a busy machine, a boot alone takes minutes.
pub(super) const PATIENCE: Duration = Duration::from_secs(10 * 60);

/// Tries until it succeeds. The error says what was expected, and what the last try found.
pub(super) fn until<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Ok(found) => return Ok(found),
            Err(last) if began.elapsed() > PATIENCE => {
                return Err(format!("waited in vain until {what}: {last}").into());
            }
            Err(_) => thread::sleep(Duration::from_secs(1)),
        }
    }
}

/// Fails with what was found instead, unless the condition holds.
pub(super) fn ensure(holds: bool, found: impl Into<String>) -> Result {
    let found: String = found.into();
    holds.then_some(()).ok_or_else(|| found.into())
}

/// A step that is repeated in the background until this is dropped, and the state that it keeps.
pub(super) struct Repeated<S> {
    goes_on: mpsc::Sender<()>,
    thread: thread::JoinHandle<S>,
}

impl<S: Send + 'static> Repeated<S> {
    pub(super) fn start(
        pause: Duration,
        mut state: S,
        mut step: impl FnMut(&mut S) + Send + 'static,
    ) -> Self {
        let (goes_on, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            while ended.recv_timeout(pause) == Err(mpsc::RecvTimeoutError::Timeout) {
                step(&mut state);
            }
            state
        });
        Self { goes_on, thread }
    }

    /// Waits for the step in progress, and returns the state.
    pub(super) fn stop(self) -> Result<S> {
        drop(self.goes_on);
        self.thread.join().or(Err("a thread has panicked".into()))
    }
}
