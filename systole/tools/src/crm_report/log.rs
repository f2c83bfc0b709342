//! Finds and reads this node's log.

use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
    process::Command,
};

use transport::{config::Config, lock};

use supervise::SUPERVISOR;

/// How much of a file is read, from its end.
const TAIL_BYTES: u64 = 16 * 1024 * 1024;

/// Where the log is.
#[derive(Debug)]
pub(super) enum Log {
    File(PathBuf),
    Journal,
}

impl Log {
    /// Finds the log: the standard error of the running supervisor, or where it would go if none runs.
    pub(super) fn of(config: &Config) -> Self {
        let pid = lock::holder(&config.paths.lock_file(SUPERVISOR));
        let open = |pid: u32| host::proc::Entry::of(pid.cast_signed()).open_file(2);
        let target = pid.ok().flatten().and_then(open);
        let usual = || Some(config.paths.log_dir.join("systole.log"));
        match target.or_else(usual) {
            Some(file) if file.is_file() => Self::File(file),
            _ => Self::Journal,
        }
    }

    /// Returns the text of the log, or an empty string if it cannot be read.
    pub(super) fn text(&self, since_s: i64) -> String {
        match self {
            Self::File(file) => tail(file).unwrap_or_default(),
            Self::Journal => journal(since_s).unwrap_or_default(),
        }
    }
}

fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn journal(since_s: i64) -> std::io::Result<String> {
    let output = Command::new("journalctl")
        .args(["--unit=systole", "--quiet", "--no-pager"])
        .arg("--output=short-unix")
        .arg(format!("--since=@{since_s}"))
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
