//! Carries the last run of a timer from node to node, through the cluster's record of that job.
//!
//! With `Persistent=true`, systemd notes each run in a stamp file, and at the timer's start it makes up one run that was due since. So
//! the cluster sets that option, gives the stamp the time of the record, and records the stamp when a run has ended.

use super::{Operation, unit::Unit};
use crate::{
    job::record::{Memory, Run},
    scratch,
};
use client::time::now_s;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// What the cluster adds to the settings of a timer.
pub(super) const SETTINGS: &str = "[Timer]\nPersistent=true\n";

const STAMPS: &str = "/var/lib/systemd/timers";

/// Whether the operation is on a timer that runs on one node. In a clone, each node has its own runs.
pub(super) fn is_job(operation: &Operation) -> bool {
    operation.name().ends_with(".timer") && operation.call.meta("clone").is_none()
}

/// Prepares the start. With the stamp of this node, a run that another node has made would be repeated.
pub(super) fn take_over(operation: &Operation, timer: &Unit) -> Result<(), String> {
    let mut memory = Memory::take_over(&operation.call, now_s());
    let until = SystemTime::UNIX_EPOCH + Duration::from_secs(memory.last.until_s.unsigned_abs());
    let stamp = stamp(timer);
    let set = || -> io::Result<()> {
        fs::create_dir_all(STAMPS)?;
        File::create(&stamp)?.set_modified(until)?;
        fs::create_dir_all(&operation.call.scratch_dir)
    };
    set().map_err(|error| format!("cannot write {}: {error}", stamp.display()))?;
    memory.store(&operation.call);
    scratch::write(&file(operation), &memory)
}

/// Records a run that has ended. Returns why the last run has failed.
pub(super) fn follow(operation: &Operation, timer: &Unit) -> Option<String> {
    let mut memory = after_run(operation, timer)?;
    memory.store(&operation.call);
    // If this fails, the next monitor comes to the same result.
    let _ = scratch::write(&file(operation), &memory);
    let service = timer.triggers.first()?;
    let failure = memory.last.failure()?;
    Some(format!("{failure}: see 'journalctl -u {service}' there"))
}

/// Completes the record, once the timer has stopped and before its service is stopped. `timer` is from before the stop.
pub(super) fn hand_over(operation: &Operation, timer: &Unit) {
    if let Some(memory) = after_run(operation, timer) {
        memory.hand_over(&operation.call);
        let _ = fs::remove_file(file(operation));
    }
}

/// Returns what is known, including a run that has ended. Returns `None` for a timer that the cluster has not started.
fn after_run(operation: &Operation, timer: &Unit) -> Option<Memory> {
    let mut memory = scratch::read::<Option<Memory>>(&file(operation))?;
    // The stamp is read first. A run that begins afterwards is then not taken for one that has ended.
    let began_s = fs::metadata(stamp(timer)).map_or(0, |it| it.mtime());
    if began_s > memory.last.until_s
        && let Ok(service) = operation.manager.look(timer.triggers.first()?)
        && has_ended(&service)
    {
        let run = Run {
            began_s,
            until_s: began_s,
            next_s: (timer.next_elapse_us / 1_000_000).cast_signed(),
            has_failed: service.result != "success",
        };
        memory.note(&operation.call, &run);
    }
    Some(memory)
}

/// With `RemainAfterExit=yes`, a service stays active after its run.
fn has_ended(service: &Unit) -> bool {
    let remains = service.is("active") && service.remains_after_exit && service.main_pid.is_none();
    !service.has_job && (service.is_down() || remains)
}

fn stamp(timer: &Unit) -> PathBuf {
    Path::new(STAMPS).join(format!("stamp-{}", timer.id))
}

fn file(operation: &Operation) -> PathBuf {
    let name = format!("timer-{}.times", operation.call.id);
    operation.call.scratch_dir.join(name)
}
