//! Measures one run of a program: processor time, wall-clock time, memory.
//!
//! The kernel adds up the usage of all children of a process. So each run gets its own process (this executable, called with
//! `measure`), whose only child is the program. There is no shell in between.

use nix::{
    sys::{
        resource::{UsageWho, getrusage},
        signal::{Signal, kill},
        time::TimeVal,
    },
    unistd::Pid,
};
use serde_json::{Value, json};
use std::{
    ffi::OsString,
    io,
    path::Path,
    process::{Command, ExitCode, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// Resource usage of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// Processor time of user and kernel, in seconds.
    pub(crate) cpu_s: f64,
    /// Wall-clock time, in seconds.
    pub(crate) wall_s: f64,
    /// Highest memory usage, in MiB.
    pub(crate) peak_mib: f64,
    /// Whether it ended by itself with exit code 0.
    pub(crate) ended: bool,
    /// Its exit code, unless it was killed.
    pub(crate) code: Option<i32>,
}

/// Runs a program until it ends or `limit_s` seconds have passed.
pub(crate) fn of(program: &Path, args: &[OsString], limit_s: u64) -> Option<Usage> {
    let output = Command::new(std::env::current_exe().ok()?)
        .args(["measure", "--limit-s", &limit_s.to_string(), "--"])
        .arg(program)
        .args(args)
        .stderr(Stdio::inherit())
        .output()
        .ok()?;
    let report: Value = serde_json::from_slice(&output.stdout).ok()?;
    let number = |name: &str| report.get(name).and_then(Value::as_f64);
    Some(Usage {
        cpu_s: number("cpu_s")?,
        wall_s: number("wall_s")?,
        peak_mib: number("peak_mib")?,
        ended: report.get("ended")?.as_bool()?,
        code: report
            .get("code")?
            .as_i64()
            .and_then(|code| code.try_into().ok()),
    })
}

/// Returns the run in the middle by processor time, or the slower of the two there.
pub(crate) fn median(mut runs: Vec<Usage>) -> Option<Usage> {
    runs.sort_by(|a, b| a.cpu_s.total_cmp(&b.cpu_s));
    runs.get(runs.len() / 2).copied()
}

/// Runs the program as the only child of this process, and prints its usage.
pub(crate) fn measure(limit_s: u64, words: &[OsString]) -> ExitCode {
    match measured(limit_s, words) {
        Ok(report) => {
            println!("{report}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("measure: {words:?}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measured(limit_s: u64, words: &[OsString]) -> io::Result<Value> {
    let (program, args) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let began = Instant::now();
    let mut child = Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let pid = Pid::from_raw(i32::try_from(child.id()).map_err(io::Error::other)?);
    let (done, waits) = mpsc::channel::<()>();
    let watch = thread::spawn(move || {
        let late = waits.recv_timeout(Duration::from_secs(limit_s));
        if late == Err(mpsc::RecvTimeoutError::Timeout) {
            // It may just have ended by itself.
            let _ = kill(pid, Signal::SIGKILL);
        }
    });
    let status = child.wait()?;
    let wall_s = began.elapsed().as_secs_f64();
    drop(done);
    let _ = watch.join();
    let used = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok(json!({
        "cpu_s": seconds(used.user_time()) + seconds(used.system_time()),
        "wall_s": wall_s,
        // The kernel reports KiB.
        "peak_mib": used.max_rss() as f64 / 1024.0,
        "ended": status.success(),
        "code": status.code(),
    }))
}

fn seconds(time: TimeVal) -> f64 {
    time.tv_sec() as f64 + time.tv_usec() as f64 / 1e6
}
