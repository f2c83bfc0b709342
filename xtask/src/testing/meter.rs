//! Measures the processor time of a test with a control group.
//!
//! The kernel's count for a child would miss most of it: the daemons of a lab are nobody's children, and those of a node that is
//! switched off are never waited for.

use crate::interrupt;
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{self, Command},
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Duration,
};

/// Where version 2 of the control groups is mounted: beside version 1, or alone.
const MOUNTS: [&str; 2] = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"];

/// Joins the group that is its first argument, and becomes the program that follows.
const JOIN: &str = r#"echo $$ >"$0/cgroup.procs"; exec "$@""#;

/// A control group without limits, below our own. It is removed when this value is dropped.
pub(super) struct Meter(PathBuf);

impl Meter {
    /// Returns `None` if no group can be created, as for most users but root.
    pub(super) fn new() -> Option<Self> {
        static GROUPS: AtomicU64 = AtomicU64::new(0);
        interrupt::finally(remove_all);
        let number = GROUPS.fetch_add(1, Ordering::Relaxed);
        let group = own_group()?.join(format!("{}{number}", prefix()));
        fs::create_dir(&group).ok().map(|()| Self(group))
    }

    /// Returns a command that runs its further arguments in the group.
    pub(super) fn launcher(&self) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", JOIN]).arg(&self.0);
        shell
    }

    pub(super) fn processor_s(&self) -> Option<f64> {
        let counters = fs::read_to_string(self.0.join("cpu.stat")).ok()?;
        let mut lines = counters.lines();
        let used = lines.find_map(|line| line.strip_prefix("usage_usec "))?;
        Some(used.parse::<f64>().ok()? / 1e6)
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        // A group is busy until its last process has ended, which may be just after the test.
        if !remove_within(2, &[&self.0]) {
            println!("processes are left in {}", self.0.display());
        }
    }
}

fn own_group() -> Option<PathBuf> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let own = groups.lines().find_map(|line| line.strip_prefix("0::"))?;
    let places = MOUNTS.map(|it| PathBuf::from(format!("{it}{own}")));
    let is_mounted = |place: &PathBuf| place.join("cgroup.controllers").exists();
    places.into_iter().find(is_mounted)
}

/// Returns how the names of this process's groups begin.
fn prefix() -> String {
    format!("systole-xtask-{}-", process::id())
}

/// Removes the groups of an interrupted run. Labs get time to remove themselves, and what is left then is killed.
fn remove_all() {
    let entries = own_group().into_iter().flat_map(fs::read_dir).flatten();
    let is_ours = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().starts_with(&prefix());
    let groups = Vec::from_iter(entries.flatten().filter(is_ours).map(|entry| entry.path()));
    if !remove_within(10, &groups) {
        for group in &groups {
            let _ = fs::write(group.join("cgroup.kill"), "1");
        }
        remove_within(2, &groups);
    }
}

/// Returns whether the groups are gone after at most so many seconds.
fn remove_within(seconds: u32, groups: &[impl AsRef<Path>]) -> bool {
    let is_gone = |group: &Path| remove(group).is_ok() || !group.exists();
    for _ in 0..seconds * 10 {
        if groups.iter().all(|group| is_gone(group.as_ref())) {
            return true;
        }
        thread::sleep(Duration::from_millis(100));
    }
    false
}

/// Removes a group together with those that the hosts of a test have made in it.
fn remove(group: &Path) -> io::Result<()> {
    for entry in fs::read_dir(group)? {
        let path = entry?.path();
        if path.is_dir() {
            remove(&path)?;
        }
    }
    fs::remove_dir(group)
}
