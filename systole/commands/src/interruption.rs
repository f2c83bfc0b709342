//! Puts off Ctrl-C, `kill` and the loss of the terminal while a command may still have to bring a service back.
//!
//! The signal is never swallowed: it ends the command afterwards, so that a script does not go on to its next step.

use client::output::print_error;
use signal_hook::{
    consts::{SIGHUP, SIGINT, SIGTERM},
    iterator::Signals,
    low_level,
};
use std::{
    sync::{OnceLock, mpsc},
    thread,
    time::{Duration, Instant},
};

/// How long a command goes on after SIGTERM, whose sender may be unable to insist. It is less than systemd waits.
const GRACE: Duration = Duration::from_secs(60);

/// Signals within this time count as one: `timeout` and `sudo` pass on a signal that the process group gets too.
const ECHO: Duration = Duration::from_millis(200);

/// The first signal that has arrived.
static ARRIVED: OnceLock<i32> = OnceLock::new();

/// What the user is told.
#[derive(Clone, Copy)]
pub(crate) struct Notices {
    /// What the command still does after a signal.
    pub(crate) finishing: &'static str,
    /// What is left undone if the user insists.
    pub(crate) abandoned: &'static str,
}

/// Puts signals off until [`take_effect`]. On a host that has no thread or file to spare, they end the command as usual.
pub(crate) fn put_off(notices: Notices) {
    let (preparing, prepared) = mpsc::channel::<()>();
    let _ = thread::Builder::new().spawn(move || {
        let signals = Signals::new(
            [SIGHUP, SIGINT, SIGTERM]
                .into_iter()
                .filter(|signal| !is_ignored(*signal)),
        );
        drop(preparing);
        signals.map(|signals| listen(signals, notices))
    });
    let _ = prepared.recv();
}

pub(crate) fn has_arrived() -> bool {
    ARRIVED.get().is_some()
}

/// Ends this process by the signal that was put off, if there is one.
pub(crate) fn take_effect() {
    if let Some(signal) = ARRIVED.get() {
        // It fails only for an unknown signal.
        let _ = low_level::emulate_default_handler(*signal);
    }
}

fn listen(mut signals: Signals, notices: Notices) {
    let abandon = move || {
        print_error(&format!(
            "\n{}\nTo see the state now: systole status",
            notices.abandoned
        ));
        take_effect();
    };
    let mut first = Instant::now();
    for signal in &mut signals {
        if ARRIVED.set(signal).is_ok() {
            first = Instant::now();
            print_error(&format!(
                "\nInterrupted. {} To leave at once, press Ctrl-C again.",
                notices.finishing
            ));
        } else if signal != SIGHUP && first.elapsed() > ECHO {
            abandon();
        }
        if signal == SIGTERM {
            // Without this thread, the command's own time limit applies.
            let _ = thread::Builder::new().spawn(move || {
                thread::sleep(GRACE);
                abandon();
            });
        }
    }
}

/// Whether the caller has shielded this process from a signal, as `nohup` does.
fn is_ignored(signal: i32) -> bool {
    let status = host::proc::Entry::own().status();
    status.is_some_and(|it| it.ignores(signal))
}
