//! Threads that are set aside for one kind of blocking work.
//!
//! Each kind has its own pool, so that a hanging disk or directory server holds up only the work that needs it. Threads never
//! end, so a daemon that reserves them at its start keeps working when the host can create no more.

use std::{
    io,
    sync::{Arc, OnceLock, RwLock},
    thread,
    time::Duration,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    task::JoinHandle,
};

/// As large as the main thread's stack. Only the pages that are used take memory.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// A pool of threads, to be kept in a `static`. Work begins in the order in which it is given.
#[derive(Debug)]
pub struct ThreadPool {
    name: &'static str,
    most: usize,
    runtime: OnceLock<io::Result<Runtime>>,
}

impl ThreadPool {
    /// Describes a pool that grows on demand to `most` threads with this name.
    #[must_use]
    pub const fn new(name: &'static str, most: usize) -> Self {
        Self {
            name,
            most,
            runtime: OnceLock::new(),
        }
    }

    /// Starts `count` of its threads now.
    ///
    /// # Errors
    /// The host cannot create a thread.
    pub fn reserve(&self, count: usize) -> io::Result<()> {
        reserve(self.handle()?, count)
    }

    /// Starts `work`. If all threads are busy and no other can be created, the work waits for one of them.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        // With a box, tokio's code for a task is compiled once for each output, and not for each closure.
        let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
        match self.handle() {
            Ok(handle) => handle.spawn_blocking(work),
            Err(_) => tokio::task::spawn_blocking(work),
        }
    }

    fn handle(&self) -> io::Result<&Handle> {
        let runtime = self.runtime.get_or_init(|| {
            Builder::new_current_thread()
                .thread_name(self.name)
                .thread_stack_size(STACK_BYTES)
                .max_blocking_threads(self.most)
                .thread_keep_alive(Duration::MAX)
                .build()
        });
        let handle = runtime.as_ref().map(Runtime::handle);
        handle.map_err(|error| error.kind().into())
    }
}

/// Builds a daemon's runtime, with one lasting thread for blocking work: tokio panics if it has none and cannot create one.
///
/// # Errors
/// The host is out of threads or descriptors.
pub fn runtime(builder: &mut Builder) -> io::Result<Runtime> {
    crate::shortage::try_threads()?;
    let runtime = builder.thread_keep_alive(Duration::MAX).build()?;
    reserve(runtime.handle(), 1)?;
    Ok(runtime)
}

fn reserve(runtime: &Handle, count: usize) -> io::Result<()> {
    // Unlike tokio, this reports a failure without a panic.
    let _ = thread::Builder::new().spawn(|| ())?.join();
    // Each task keeps its thread busy until all are given, so the next task needs a new thread.
    let gate = Arc::new(RwLock::new(()));
    let _closed = gate.write();
    for _ in 0..count {
        let gate = gate.clone();
        runtime.spawn_blocking(move || drop(gate.read()));
    }
    Ok(())
}
