//! The times of the agent `ocf:systole:job`. Its script runs the command, and calls `systole agent job wait` before each run.
//!
//! [`schedule`] is pure, and says when a run is due. [`record`] keeps the last run in the cluster, also for a systemd timer.

pub(crate) mod record;
mod schedule;

use crate::{
    call::{Call, Failure},
    scratch,
};
use client::time::now_s;
use jiff::tz::TimeZone;
use ocf_runner::OcfCode;
use record::{Memory, Run};
pub use schedule::Schedule;
use serde::{Deserialize, Serialize};
use std::{
    env, fs,
    path::PathBuf,
    thread::sleep,
    time::{Duration, SystemTime},
};

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:job";
/// The parameter with the seconds from one run to the next.
pub const EVERY: &str = "every_s";
/// The parameter with the times of the runs.
pub const AT: &str = "at";

/// How often a wait looks at the clock, which somebody may set, and tries again to record the last run.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// What one call leaves for the next, as long as the job is active on this node.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    memory: Option<Memory>,
    /// The time of the run that the script was last told to make, until the end of that run is in `memory`.
    due_s: Option<i64>,
}

struct Job<'c> {
    call: &'c Call,
    schedule: Schedule,
    state: State,
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let schedule = Schedule::of(
        call.parameter(EVERY),
        call.parameter(AT),
        TimeZone::system(),
    );
    let mut job = Job {
        call,
        schedule: schedule.map_err(|text| Failure::new(OcfCode::ErrConfigured, text))?,
        state: scratch::read(&file("times", call)),
    };
    match action {
        "validate-all" => {}
        "wait" => job.wait()?,
        "stopped" => job.conclude(),
        _ => {
            let text = format!("there is no action '{action}'");
            return Err(Failure::new(OcfCode::ErrUnimplemented, text));
        }
    }
    Ok(OcfCode::Success)
}

/// One of the files that the script and this module share.
fn file(ending: &str, call: &Call) -> PathBuf {
    let instance = env::var("OCF_RESOURCE_INSTANCE").unwrap_or_else(|_| "default".to_owned());
    call.scratch_dir.join(format!("job-{instance}.{ending}"))
}

impl Job<'_> {
    /// Returns when the next run is due.
    fn wait(&mut self) -> Result<(), String> {
        let mut memory = self.after_run().unwrap_or_else(|| self.take_over());
        let due_s = loop {
            memory.store(self.call);
            self.save(&memory, None)?;
            let due_s = self.schedule.next(&mut memory.last.until_s, now_s());
            let due = SystemTime::UNIX_EPOCH + Duration::from_secs(due_s.unsigned_abs());
            match due.duration_since(SystemTime::now()) {
                Ok(left) => sleep(left.min(LOOK_EVERY)),
                Err(_) => break due_s,
            }
        };
        // The script writes the exit code at the end of a run, so an interrupted run has none.
        let _ = fs::remove_file(file("rc", self.call));
        self.save(&memory, Some(due_s.max(now_s())))
    }

    fn take_over(&self) -> Memory {
        let memory = Memory::take_over(self.call, now_s());
        if let Some(text) = memory.last.failure() {
            // The script's monitor reports this file.
            let _ = fs::write(file("failed", self.call), text);
        }
        memory
    }

    /// Returns what is known, including a run that has just ended. Returns `None` if the job has only just started on this node.
    fn after_run(&mut self) -> Option<Memory> {
        let mut memory = self.state.memory.take()?;
        let code = fs::read_to_string(file("rc", self.call));
        if let (Some(due_s), Ok(code)) = (self.state.due_s, code) {
            let run = Run {
                // The times that have passed during the run are skipped.
                until_s: due_s.max(now_s()),
                next_s: self.schedule.after(due_s),
                began_s: due_s,
                has_failed: code.trim() != "0",
            };
            memory.note(self.call, &run);
        }
        Some(memory)
    }

    /// Brings the record up to date after the script has ended all processes.
    fn conclude(&mut self) {
        if let Some(memory) = self.after_run() {
            memory.hand_over(self.call);
        }
    }

    fn save(&self, memory: &Memory, due_s: Option<i64>) -> Result<(), String> {
        let memory = Some(memory.clone());
        scratch::write(&file("times", self.call), &State { memory, due_s })
    }
}
