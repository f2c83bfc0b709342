//! Takes the lab down on Ctrl-C and similar signals before the program ends.

use crate::{
    error::{LabError, While},
    remote::Lab,
    up::TiedLab,
};
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};
use tokio::signal::unix::{SignalKind, signal};

static HAS_ARRIVED: AtomicBool = AtomicBool::new(false);

/// Prints the nodes' logs after a failure, unless a signal is ending this process: then it is no fault of the cluster.
pub(crate) fn print_logs_unless_interrupted(lab: &Lab) {
    if !HAS_ARRIVED.load(Ordering::Relaxed) {
        lab.print_logs();
    }
}

/// A lab that is also taken down if a signal ends this process.
#[derive(Clone, Default)]
pub(crate) struct Guard(Arc<Mutex<Option<TiedLab>>>);

impl Guard {
    /// Starts listening for signals.
    pub(crate) fn new() -> Result<Self, LabError> {
        let guard = Self::default();
        let watched = guard.clone();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.during(|| "start a runtime".into())?;
        let mut signals = {
            let _inside = runtime.enter();
            let listen = |kind| signal(kind).during(|| "listen for signals".into());
            [
                listen(SignalKind::interrupt())?,
                listen(SignalKind::terminate())?,
                listen(SignalKind::hangup())?,
            ]
        };
        thread::spawn(move || {
            let [a, b, c] = &mut signals;
            runtime.block_on(async {
                tokio::select! { _ = a.recv() => {}, _ = b.recv() => {}, _ = c.recv() => {} }
            });
            HAS_ARRIVED.store(true, Ordering::Relaxed);
            // Stays locked until the process ends, so that no other thread reports errors caused by the interruption.
            let mut held = watched.locked();
            eprintln!("\ninterrupted: taking the lab down");
            drop(held.take());
            std::process::exit(130);
        });
        Ok(guard)
    }

    fn locked(&self) -> MutexGuard<'_, Option<TiedLab>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Boots a lab. A signal that arrives meanwhile is handled once the lab can be taken down as a whole.
    pub(crate) fn boot(
        &self,
        up: impl FnOnce() -> Result<TiedLab, LabError>,
    ) -> Result<Lab, LabError> {
        let mut guarded = self.locked();
        let tied = up()?;
        let lab = tied.lab().clone();
        *guarded = Some(tied);
        Ok(lab)
    }

    /// Takes the lab down if it is still running.
    pub(crate) fn end(&self) {
        let lab = self.locked().take();
        drop(lab);
    }
}
