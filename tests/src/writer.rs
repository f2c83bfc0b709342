//! The client that writes one number after the other, and notes those that were acknowledged.

use crate::namespaces;
use std::{
    io,
    path::Path,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::{self, sleep},
    time::{Duration, UNIX_EPOCH},
};

/// The machine from which the client connects.
pub const GUEST: &str = "guest1";

/// A service as its client sees it. Every call must be made in the guest's network: see [`on_guest`].
pub trait Endpoint: Sync {
    /// Connects to the server, or to the primary.
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>>;
}

/// A connection to a primary. It is of no use after an error.
pub trait Connection {
    /// Writes a number, and returns whether the database has promised to keep it.
    fn write(&mut self, number: u64) -> io::Result<bool>;
}

/// Does something in the network of the lab's guest.
pub fn on_guest<T: Send>(lab: &Path, act: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let acting = scope.spawn(|| namespaces::enter_network(lab, GUEST).and_then(|()| act()));
        acting
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// A write that the database has promised to keep. No number is written twice, so a later write cannot hide a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// The number that was written.
    pub number: u64,
    /// Milliseconds since the epoch.
    pub at_ms: u64,
}

/// How long the client pauses.
#[derive(Clone, Copy)]
pub struct Pace {
    /// The pause after a write that was answered.
    pub after_write: Duration,
    /// The pause before the client connects again.
    pub after_error: Duration,
}

/// What the client has noted so far.
#[derive(Default)]
pub struct Writer {
    last_number: AtomicU64,
    /// In the order of their answers.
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
    pub fn during<T>(
        &self,
        lab: &Path,
        endpoint: &dyn Endpoint,
        pace: Pace,
        act: impl FnOnce() -> T,
    ) -> T {
        self.during_with(1, lab, endpoint, pace, act)
    }

    /// Like [`Self::during`], through so many connections at once.
    pub fn during_with<T>(
        &self,
        connections: usize,
        lab: &Path,
        endpoint: &dyn Endpoint,
        pace: Pace,
        act: impl FnOnce() -> T,
    ) -> T {
        self.is_stopped.store(false, Ordering::Relaxed);
        thread::scope(|scope| {
            let write = || {
                let written = on_guest(lab, || {
                    self.write_until_stopped(endpoint, pace);
                    Ok(())
                });
                if let Err(e) = written {
                    self.note(&e);
                }
            };
            for _ in 0..connections {
                scope.spawn(write);
            }
            let _stop = Stop(self);
            act()
        })
    }

    /// Returns the writes that the database has promised to keep.
    pub fn acknowledged(&self) -> Vec<Acknowledged> {
        locked(&self.acknowledged).clone()
    }

    /// Whether a write was acknowledged after this moment.
    pub fn has_written_since(&self, since_ms: u64) -> bool {
        locked(&self.acknowledged)
            .last()
            .is_some_and(|write| write.at_ms > since_ms)
    }

    /// Returns the times of all answers.
    pub fn answered_ms(&self) -> Vec<u64> {
        locked(&self.answered_ms).clone()
    }

    /// Whether a write was answered after this moment.
    pub fn is_served_since(&self, since_ms: u64) -> bool {
        locked(&self.answered_ms)
            .last()
            .is_some_and(|at_ms| *at_ms > since_ms)
    }

    /// How many writes were answered after this moment.
    pub fn answers_since(&self, since_ms: u64) -> usize {
        let all = locked(&self.answered_ms);
        all.len() - all.partition_point(|at_ms| *at_ms <= since_ms)
    }

    /// Returns why the last write that failed did so.
    pub fn last_error(&self) -> String {
        locked(&self.last_error).clone()
    }

    /// Writes the next number through this connection, and notes the answer.
    pub fn write(&self, connection: &mut dyn Connection) -> io::Result<()> {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        let is_promised = connection.write(number)?;
        // The clock is read under the lock, so that both lists stay in the order of time.
        let mut answered_ms = locked(&self.answered_ms);
        let at_ms = now_ms();
        answered_ms.push(at_ms);
        locked(&self.acknowledged).extend(is_promised.then_some(Acknowledged { number, at_ms }));
        Ok(())
    }

    fn write_until_stopped(&self, endpoint: &dyn Endpoint, pace: Pace) {
        let mut kept: Option<Box<dyn Connection>> = None;
        while !self.is_stopped.load(Ordering::Relaxed) {
            let connection = kept.take().map_or_else(|| endpoint.connect(), Ok);
            match connection.and_then(|mut open| self.write(&mut *open).map(|()| open)) {
                Ok(open) => {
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

/// Returns the milliseconds since the epoch.
pub fn now_ms() -> u64 {
    UNIX_EPOCH
        .elapsed()
        .map_or(0, |time| time.as_millis() as u64)
}

/// Locks a mutex, even if a thread has panicked while holding it.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
