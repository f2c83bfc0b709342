//! Keeps `systole.log` from growing for ever.
//!
//! The daemons have the file open and may outlive this supervisor, so it is copied and emptied instead of renamed. Must never
//! hold up the supervisor, whatever the disk does.

use rustix::fs::{OFlags, fcntl_getfl};
use std::{
    fs::{self, OpenOptions},
    io,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::Path,
    thread,
    time::Duration,
};
use tracing::warn;

/// The size from which the log is rotated.
const LIMIT_BYTES: u64 = 16 * 1024 * 1024;

/// How often its size is checked.
const CHECK_EVERY: Duration = Duration::from_secs(60);

/// Rotates the log in this directory from now on, if standard error is appended to. Any other writer would keep its offset, and
/// systemd's journal looks after itself.
pub(crate) fn begin(log_dir: &Path) {
    if !fcntl_getfl(io::stderr()).is_ok_and(|flags| flags.contains(OFlags::APPEND)) {
        return;
    }
    let log = log_dir.join("systole.log");
    let thread = thread::Builder::new().name("rotation".to_owned());
    let started = thread.stack_size(128 * 1024).spawn(move || {
        loop {
            if let Err(error) = rotate(&log, LIMIT_BYTES) {
                warn!("cannot rotate {}: {error}", log.display());
            }
            thread::sleep(CHECK_EVERY);
        }
    });
    if let Err(error) = started {
        warn!("the log will not be rotated: {error}");
    }
}

/// Moves the lines of a log that has reached the limit to `NAME.1`, in place of earlier ones. A line that is written between
/// the last read and the truncation is lost.
fn rotate(log: &Path, limit_bytes: u64) -> io::Result<()> {
    let Some(found) = fs::metadata(log).ok().filter(|m| m.len() >= limit_bytes) else {
        return Ok(());
    };
    let mut lines = OpenOptions::new().read(true).write(true).open(log)?;
    let mut older = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(found.permissions().mode())
        .open(log.with_extension("log.1"))?;
    io::copy(&mut lines, &mut older)?;
    lines.set_len(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn a_full_log_begins_anew_for_a_daemon_that_has_it_open() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("systole.log");
        rotate(&log, 10).unwrap();
        let mut daemon = OpenOptions::new()
            .append(true)
            .create(true)
            .open(&log)
            .unwrap();
        for line in ["first\n", "second\n", "third\n", "4th\n", "5th\n"] {
            daemon.write_all(line.as_bytes()).unwrap();
            rotate(&log, 10).unwrap();
        }
        let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(read("systole.log.1"), "third\n4th\n");
        assert_eq!(read("systole.log"), "5th\n");
    }
}
