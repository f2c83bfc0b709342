//! Repeats an operation that has failed while the host was out of processes, or of room in the run directory.
//!
//! Such a failure says nothing about the resource. If it were reported, the stop that follows would fail for the same reason,
//! and the node would be fenced with all its healthy services.

use crate::threads;
use ocf_runner::{Action, OcfCode, Outcome, Status};
use process::shortage;
use std::{path::Path, time::Duration};
use tokio::time::{Instant, sleep};

/// How long after its beginning an operation may still be repeated. The coordinator waits for `cluster-delay` on top of the
/// operation's time-out, which is twice as long by default.
const PATIENCE: Duration = Duration::from_secs(30);

/// The operations that the OCF standard requires to be harmless when they are repeated.
const REPEATABLE: [&str; 5] = ["monitor", "start", "stop", "promote", "demote"];

/// Returns whether an operation that began at `began` is to run again, once the shortage that may have caused its failure is over.
pub(super) async fn wait_out(
    action: &Action,
    outcome: &Outcome,
    began: Instant,
    scratch_dir: Option<&Path>,
    is_killed: impl Fn() -> bool,
) -> bool {
    if !is_repeatable_failure(action, outcome) {
        return false;
    }
    // A script that cannot start its helpers may take a service for stopped. A full directory has no such effect.
    let scratch_dir = scratch_dir.filter(|_| outcome.rc != OcfCode::NotRunning.number());
    let Some(cause) = find(scratch_dir).await else {
        return false;
    };
    tracing::warn!(
        "{}: {} failed while {cause}; it is repeated if that ends within {} s",
        action.resource,
        action.operation,
        PATIENCE.saturating_sub(began.elapsed()).as_secs()
    );
    loop {
        sleep(shortage::RETRY).await;
        let is_over = find(scratch_dir).await.is_none();
        if is_killed() || began.elapsed() >= PATIENCE {
            return false;
        }
        if is_over {
            return true;
        }
    }
}

fn is_repeatable_failure(action: &Action, outcome: &Outcome) -> bool {
    let is = |code: OcfCode| outcome.rc == code.number();
    let is_probe = action.operation == "monitor" && action.interval_ms == 0;
    let finds_it_running = [
        OcfCode::Success,
        OcfCode::RunningPromoted,
        OcfCode::Degraded,
        OcfCode::DegradedPromoted,
    ];
    let is_expected = finds_it_running.into_iter().any(is) || (is_probe && is(OcfCode::NotRunning));
    let has_failed = match outcome.status {
        Status::Done => !is_expected,
        Status::Error | Status::TimedOut => outcome.survivors.is_empty(),
        Status::Cancelled | Status::NotSupported | Status::NotInstalled => false,
    };
    has_failed && REPEATABLE.contains(&action.operation.as_str())
}

/// Describes what the host is short of.
async fn find(scratch_dir: Option<&Path>) -> Option<String> {
    if let Some(dir) = scratch_dir.filter(|dir| shortage::is_full(dir)) {
        return Some(format!("there is no room in {}", dir.display()));
    }
    let error = threads::SHORTAGE.run(shortage::of_processes).await.ok()??;
    Some(format!("this host cannot start processes ({error})"))
}
