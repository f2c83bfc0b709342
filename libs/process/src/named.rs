//! Finds this host's processes by name. Processes that run in containers are ignored, although `/proc` lists them too.

use crate::procfs;
use std::{fs, os::unix::fs::MetadataExt as _};

/// Returns the pid and the name of each live process, outside containers, that has one of these names. The kernel truncates process names
/// to 15 bytes, so a longer name never matches.
#[must_use]
pub fn named<'n>(names: &[&'n str]) -> Vec<(i32, &'n str)> {
    let living = procfs::all().into_iter().filter(|it| !it.is_dead());
    let found = living.filter_map(|it| {
        let own = fs::read_to_string(format!("/proc/{}/comm", it.pid)).ok()?;
        let name = names.iter().find(|name| **name == own.trim_end())?;
        (!is_in_container(&it.pid.to_string())).then_some((it.pid, *name))
    });
    found.collect()
}

/// Returns whether a process is in a different PID namespace than this process, or has a different root directory (as in a chroot). If this
/// user may not read one of those properties, that property is assumed to be the same.
fn is_in_container(pid: &str) -> bool {
    let depth = |pid: &str| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let ids = status
            .lines()
            .find_map(|line| line.strip_prefix("NSpid:"))?;
        Some(ids.split_whitespace().count())
    };
    let root = |pid: &str| {
        let directory = fs::metadata(format!("/proc/{pid}/root")).ok()?;
        Some((directory.dev(), directory.ino()))
    };
    depth(pid).zip(depth("self")).is_some_and(|(a, b)| a != b)
        || root(pid).zip(root("self")).is_some_and(|(a, b)| a != b)
}
