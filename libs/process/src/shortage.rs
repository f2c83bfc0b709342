//! Finds out whether the host lacks what any program needs, so that a program's failure says nothing about its work.

use rustix::io::Errno;
use std::{fs::File, io, path::Path, sync::RwLock, thread, time::Duration};

/// Pause before a host that is short of something is tried again.
pub const RETRY: Duration = Duration::from_millis(200);

/// How many processes and descriptors a shell script with a few pipelines needs at a time.
const SPARE: usize = 8;

/// A file system with less room than this counts as full.
const SPARE_BYTES: u64 = 64 * 1024;

/// Returns the kernel's error if there are not enough processes, descriptors or memory for a small script.
#[must_use]
pub fn of_processes() -> Option<io::Error> {
    let files: io::Result<Vec<File>> = (0..SPARE).map(|_| File::open("/dev/null")).collect();
    let tried = files.and_then(|_| try_threads());
    tried.err().filter(is_shortage)
}

/// Returns whether the file system of a directory has no room for a few small files.
#[must_use]
pub fn is_full(directory: &Path) -> bool {
    // A file system without a limit reports a total of 0.
    rustix::fs::statvfs(directory).is_ok_and(|fs| {
        let lacks_bytes = fs.f_blocks > 0 && fs.f_bfree.saturating_mul(fs.f_frsize) < SPARE_BYTES;
        lacks_bytes || (fs.f_files > 0 && fs.f_ffree < SPARE as u64)
    })
}

pub(crate) fn is_shortage(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::AGAIN | Errno::NOMEM | Errno::MFILE | Errno::NFILE)
    )
}

/// Has a few threads exist at once. They count against the same limits as processes, and cost much less.
pub(crate) fn try_threads() -> io::Result<()> {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        let _closed = gate.write();
        (0..SPARE).try_for_each(|_| {
            let small = thread::Builder::new().stack_size(64 * 1024);
            small.spawn_scoped(scope, || drop(gate.read())).map(drop)
        })
    })
}
