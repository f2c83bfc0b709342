//! Who may drill: whoever may fence. The daemons enforce that at every request; this only refuses before anything has begun.

use super::plan::Fault;
use crate::access;
use client::{Failure, exit, source::Source};

pub(super) fn is_root() -> bool {
    nix::unistd::geteuid().is_root()
}

/// Checks that this user may cause the fault, or without one, end a drill.
pub(super) fn check(source: &mut Source, fault: Option<&Fault>) -> Result<(), Failure> {
    if is_root() {
        return Ok(());
    }
    let refused = |text: String| Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
    match access::check_is_free(source) {
        Err(Failure { code, text }) if code == exit::INSUFFICIENT_PRIVILEGE => {
            return refused(format!(
                "only those who may fence may drill the running cluster: {text}"
            ));
        }
        answer => answer?,
    }
    let deed = match fault {
        Some(Fault::DaemonCrash) => "kills a daemon",
        Some(Fault::CutLink { .. } | Fault::Isolate { .. }) => "changes a node's firewall",
        _ => return Ok(()),
    };
    refused(format!(
        "this fault needs root, because it {deed}; you may use --dry-run, or the faults move, fail, standby and fence"
    ))
}
