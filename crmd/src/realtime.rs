//! Keeps heartbeats going when the host is overloaded: if permitted, the daemon's own threads run under
//! the round-robin real-time scheduler. Agents and new threads are ordinary, because
//! children do not inherit the scheduling class.

use nix::libc;

/// The lowest real-time priority: above all ordinary processes, below anything more urgent.
const PRIORITY: i32 = 1;

/// Makes the calling thread real-time. Without the privilege this does nothing, which is no error.
#[allow(unsafe_code)]
pub(crate) fn thread() {
    let policy = libc::SCHED_RR | libc::SCHED_RESET_ON_FORK;
    let parameters = libc::sched_param {
        sched_priority: PRIORITY,
    };
    // SAFETY: `parameters` outlives the call, which only reads it; 0 means the calling thread.
    unsafe {
        libc::sched_setscheduler(0, policy, &raw const parameters);
    }
}
