//! Finds the processes of this machine by their names. Those of its containers are listed in `/proc` too, and do not count.

use crate::procfs;
use std::{fs, os::unix::fs::MetadataExt as _};

/// Returns the id and the name of each living process that has one of these names. The kernel keeps 15 bytes of a name.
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

/// Whether a process has another namespace of process ids or another root directory. What this user may not read shows no difference.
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
