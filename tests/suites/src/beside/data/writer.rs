//! The client that writes one number after the other, and notes those that were acknowledged.

use super::{Connection, Endpoint, on_guest, writes::Acknowledged};
use crate::beside::now_ms;
use std::{
    io,
    path::Path,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, sleep},
    time::Duration,
};

/// How long the client pauses.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    pub(crate) after_write: Duration,
    pub(crate) after_error: Duration,
}

/// What the client has noted so far.
#[derive(Default)]
pub(crate) struct Writer {
    /// In the order of their numbers.
    acknowledged: Mutex<Vec<Acknowledged>>,
    /// When a server has answered a write, whether or not it has promised to keep it.
    answered_ms: Mutex<Vec<u64>>,
    last_error: Mutex<String>,
    is_stopped: AtomicBool,
}

/// Stops the client when it is dropped, so that a panic does not leave the scope waiting for it.
struct Stop<'a>(&'a Writer);

impl Writer {
    /// Writes from the lab's guest for as long as `act` lasts.
    pub(crate) fn during<T>(
        &self,
        lab: &Path,
        endpoint: &dyn Endpoint,
        pace: Pace,
        act: impl FnOnce() -> T,
    ) -> T {
        thread::scope(|scope| {
            scope.spawn(|| {
                let written = on_guest(lab, || {
                    self.write_until_stopped(endpoint, pace);
                    Ok(())
                });
                if let Err(e) = written {
                    self.note(&e);
                }
            });
            let _stop = Stop(self);
            act()
        })
    }

    pub(crate) fn acknowledged(&self) -> Vec<Acknowledged> {
        locked(&self.acknowledged).clone()
    }

    /// Whether a write was acknowledged after this moment.
    pub(crate) fn has_written_since(&self, since_ms: u64) -> bool {
        locked(&self.acknowledged)
            .last()
            .is_some_and(|write| write.at_ms > since_ms)
    }

    pub(crate) fn answered_ms(&self) -> Vec<u64> {
        locked(&self.answered_ms).clone()
    }

    /// Whether a write was answered after this moment.
    pub(crate) fn is_served_since(&self, since_ms: u64) -> bool {
        locked(&self.answered_ms)
            .last()
            .is_some_and(|at_ms| *at_ms > since_ms)
    }

    /// How many writes were answered after this moment.
    pub(crate) fn answers_since(&self, since_ms: u64) -> usize {
        let all = locked(&self.answered_ms);
        all.len() - all.partition_point(|at_ms| *at_ms <= since_ms)
    }

    pub(crate) fn last_error(&self) -> String {
        locked(&self.last_error).clone()
    }

    fn write_until_stopped(&self, endpoint: &dyn Endpoint, pace: Pace) {
        let mut kept: Option<Box<dyn Connection>> = None;
        for number in (1..).take_while(|_| !self.is_stopped.load(Ordering::Relaxed)) {
            let connection = kept.take().map_or_else(|| endpoint.connect(), Ok);
            match connection.and_then(|mut open| Ok((open.write(number)?, open))) {
                Ok((is_promised, open)) => {
                    let at_ms = now_ms();
                    let write = is_promised.then_some(Acknowledged { number, at_ms });
                    locked(&self.acknowledged).extend(write);
                    locked(&self.answered_ms).push(at_ms);
                    kept = Some(open);
                    sleep(pace.after_write);
                }
                Err(e) => {
                    self.note(&e);
                    sleep(pace.after_error);
                }
            }
        }
    }

    fn note(&self, error: &io::Error) {
        *locked(&self.last_error) = error.to_string();
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
