//! How a process gets its memory. Above all, it keeps a daemon running when its host is out of memory.
//!
//! The programs that it starts must never inherit that protection: a service that leaks has to be the one that is killed.

use nix::libc;
use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    sync::{Mutex, MutexGuard, PoisonError},
};

const ADJUSTMENT: &str = "/proc/self/oom_score_adj";

/// The lowest adjustment at which the kernel can still kill a daemon that has itself used up the memory.
const LAST_CHOICE: i32 = -999;

/// Set once the process is protected.
static PROTECTION: Mutex<Option<Protection>> = Mutex::new(None);

struct Protection {
    /// Stays open, because the host may run out of descriptors.
    file: File,
    own: i32,
    of_children: i32,
    /// How many threads are starting a program. They do not wait for each other, because one may hang on a file system.
    starting: usize,
}

/// Keeps this process's pages in RAM once they are used, and makes it the OOM killer's last choice. Without the privileges,
/// it does as much of that as it may.
pub fn protect() {
    // SAFETY: takes no pointer and does not change the content of memory.
    #[allow(unsafe_code)]
    unsafe {
        libc::mlockall(libc::MCL_CURRENT | libc::MCL_FUTURE | libc::MCL_ONFAULT);
    }
    *protection() = lower_adjustment();
}

/// Lifts the protection from the OOM killer while `start` starts a program. A child cannot be corrected afterwards, because it
/// may have children of its own by then.
pub fn unprotected<T>(start: impl FnOnce() -> T) -> T {
    if let Some(protection) = &mut *protection() {
        protection.starting += 1;
        adjust(&protection.file, protection.of_children);
    }
    let started = start();
    if let Some(protection) = &mut *protection() {
        protection.starting = protection.starting.saturating_sub(1);
        if protection.starting == 0 {
            adjust(&protection.file, protection.own);
        }
    }
    started
}

/// Lets all threads allocate from one heap. That suits a short program that does its work in a second thread, whose own heap
/// would grow by one system call for each page.
pub fn share_one_heap() {
    // SAFETY: takes no pointer, and only affects where later allocations are made.
    #[cfg(target_env = "gnu")]
    #[allow(unsafe_code)]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

fn protection() -> MutexGuard<'static, Option<Protection>> {
    PROTECTION.lock().unwrap_or_else(PoisonError::into_inner)
}

fn lower_adjustment() -> Option<Protection> {
    let inherited: i32 = fs::read_to_string(ADJUSTMENT).ok()?.trim().parse().ok()?;
    let file = File::options().write(true).open(ADJUSTMENT).ok()?;
    let wanted = [LAST_CHOICE, 0].map(|value| value.min(inherited));
    let own = wanted.into_iter().find(|value| adjust(&file, *value))?;
    Some(Protection {
        file,
        own,
        of_children: inherited.max(0),
        starting: 0,
    })
}

/// Returns whether the kernel has accepted the value.
fn adjust(file: &File, value: i32) -> bool {
    file.write_at(value.to_string().as_bytes(), 0).is_ok()
}
