//! Keeps labs in memory, so that their daemons do not wait for a disk that compilers and other labs keep busy.
//!
//! A test of a disk makes its own file system, for example on a loop device.

use rustix::fs::{StatVfsMountFlags, statvfs};
use std::{env, io};
use tempfile::{Builder, TempDir};

const MEMORY: &str = "/dev/shm";

/// What must be free there. A lab with three copies of a database takes several hundred megabytes, and others run beside it.
const ROOM_BYTES: u64 = 2 << 30;

/// Creates a temporary directory for a lab. It is in the usual place if `TMPDIR` is set, or if the memory cannot hold a lab.
pub(crate) fn folder_in_memory() -> io::Result<TempDir> {
    let fits = statvfs(MEMORY).is_ok_and(|memory| {
        memory.f_bavail * memory.f_frsize >= ROOM_BYTES
            && !memory.f_flag.contains(StatVfsMountFlags::NOEXEC)
    });
    let place = match fits && env::var_os("TMPDIR").is_none() {
        true => MEMORY.into(),
        false => env::temp_dir(),
    };
    Builder::new().prefix("lab").tempdir_in(place)
}
