//! Ensures that only one daemon of each kind runs on a node. It holds a locked file, which the kernel unlocks
//! however the daemon ends. The file contains the daemon's process id, for the supervisor and for people.
//!
//! ```
//! # let dir = tempfile::tempdir().unwrap();
//! use transport::lock;
//! let path = dir.path().join("crmd.lock");
//! let held = lock::acquire(&path)?;
//! assert_eq!(lock::holder(&path)?, Some(std::process::id()));
//! drop(held);
//! assert_eq!(lock::holder(&path)?, None);
//! # Ok::<(), lock::LockError>(())
//! ```

use crate::{durable::FileError, local};
use nix::unistd::Gid;
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Seek, Write},
    os::unix::fs::{OpenOptionsExt, fchown},
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, Instant},
};

/// How long a new daemon waits for the lock: another process may just be checking who holds it, or a
/// predecessor that was killed may still be dying.
pub const PATIENCE: Duration = Duration::from_millis(500);

/// A held lock; released when dropped or when the process ends. Child processes do not inherit it.
#[derive(Debug)]
pub struct Lock {
    _file: File,
}

/// Why the lock was not acquired.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds it.
    #[error("{}: held by process {pid}: it is already running", path.display())]
    Held {
        /// The file.
        path: PathBuf,
        /// The process that holds it (0: it has not written its id yet).
        pid: u32,
    },
    /// The file could not be used.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Acquires the lock, waiting at most half a second.
///
/// # Errors
/// It is held by another process, or the file cannot be opened.
pub fn acquire(path: &Path) -> Result<Lock, LockError> {
    let mut file = open(path)?;
    let until = Instant::now() + PATIENCE;
    while !try_lock(&file, path, FlockOperation::NonBlockingLockExclusive)? {
        if Instant::now() >= until {
            let pid = written_pid(&mut file).unwrap_or(0);
            return Err(LockError::Held {
                path: path.to_owned(),
                pid,
            });
        }
        sleep(Duration::from_millis(5));
    }
    write_pid(&mut file).map_err(|e| FileError::new(path, "write", e))?;
    Ok(Lock { _file: file })
}

/// Returns the process that holds the lock, if any. Waits briefly for a holder that has not written its id
/// yet.
///
/// # Errors
/// The file cannot be used.
pub fn holder(path: &Path) -> Result<Option<u32>, LockError> {
    let mut file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(FileError::new(path, "open", error).into()),
    };
    let until = Instant::now() + PATIENCE;
    loop {
        if try_lock(&file, path, FlockOperation::NonBlockingLockShared)? {
            return Ok(None);
        }
        match written_pid(&mut file) {
            Some(pid) if host::proc::Entry::of(pid.cast_signed()).exists() => return Ok(Some(pid)),
            _ if Instant::now() >= until => return Ok(None),
            _ => sleep(Duration::from_millis(5)),
        }
    }
}

/// Opens the file for its owner and the group of administrators only: whoever can read it can lock it, and so keep a
/// daemon from starting.
fn open(path: &Path) -> Result<File, FileError> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o640)
        .open(path)
        .map_err(|e| FileError::new(path, "open", e))?;
    // Only root may do this. The sockets warn about the same.
    let _ = fchown(&file, None, local::group_id().map(Gid::as_raw));
    Ok(file)
}

fn try_lock(file: &File, path: &Path, how: FlockOperation) -> Result<bool, FileError> {
    match flock(file, how) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::WOULDBLOCK | rustix::io::Errno::INTR) => Ok(false),
        Err(error) => Err(FileError::new(path, "lock", error.into())),
    }
}

/// Overwrites the last holder's id, which needs no room on a full file system.
fn write_pid(file: &mut File) -> io::Result<()> {
    let line = format!("{}\n", std::process::id());
    file.rewind()?;
    file.write_all(line.as_bytes())?;
    file.set_len(line.len() as u64)
}

fn written_pid(file: &mut File) -> Option<u32> {
    let mut text = String::new();
    file.rewind().ok()?;
    file.read_to_string(&mut text).ok()?;
    text.strip_suffix('\n')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_one_is_refused_and_told_who_holds_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("crmd.lock");
        let _held = acquire(&path).unwrap();
        let error = acquire(&path).unwrap_err().to_string();
        assert!(error.contains(&std::process::id().to_string()), "{error}");
    }

    #[test]
    fn looking_does_not_hinder() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("crmd.lock");
        drop(acquire(&path).unwrap());
        assert_eq!(holder(&path).unwrap(), None);
        let _held = acquire(&path).unwrap();
        for _ in 0..100 {
            assert_eq!(holder(&path).unwrap(), Some(std::process::id()));
        }
    }

    #[test]
    fn other_users_cannot_open_and_so_cannot_hold_it() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("crmd.lock");
        drop(acquire(&path).unwrap());
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o007, 0);
    }
}
