//! Finds the sbd daemon of this host by the titles that its processes give themselves.

use std::{fs, os::unix::fs::MetadataExt, path::Path};

const MAIN_TITLE: &str = "sbd: inquisitor";
const WATCHER_TITLE: &str = "sbd: watcher: ";

/// A running sbd daemon.
#[derive(Debug)]
pub struct Daemon {
    pid: i32,
    start_time: u64,
    pub(crate) has_watchdog: bool,
    /// It stays alive without its disks for as long as it believes Pacemaker or Corosync to be well.
    pub(crate) watches_pacemaker: bool,
    /// The disks that it reads now, each with the number of its slot there.
    pub(crate) slots: Vec<(String, usize)>,
}

impl Daemon {
    /// Returns the daemon of this host. Processes of other users and of containers are ignored.
    #[must_use]
    pub fn find() -> Option<Self> {
        Self::find_in(Path::new("/proc"))
    }

    /// The id of its main process.
    #[must_use]
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// The disks that it reads now.
    #[must_use]
    pub fn disks(&self) -> Vec<String> {
        self.slots.iter().map(|(disk, _)| disk.clone()).collect()
    }

    /// Tells this run of the daemon from every other.
    pub(crate) fn run(&self) -> (i32, u64) {
        (self.pid, self.start_time)
    }

    pub(crate) fn find_in(proc: &Path) -> Option<Self> {
        let entries = fs::read_dir(proc).ok()?.flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let all: Vec<Process> = pids.filter_map(|pid| Process::of_sbd(proc, pid)).collect();
        // A watcher has the title of its parent until it has found its slot.
        let mains = || all.iter().filter(|process| process.title == MAIN_TITLE);
        let roots = mains().filter(|process| mains().all(|other| other.pid != process.parent));
        let main = roots.min_by_key(|process| process.start_time)?;
        let children = all.iter().filter(|process| process.parent == main.pid);
        let watched = children.filter_map(|process| process.title.strip_prefix(WATCHER_TITLE));
        Some(Self {
            pid: main.pid,
            start_time: main.start_time,
            has_watchdog: holds_watchdog(&proc.join(main.pid.to_string())),
            watches_pacemaker: watched
                .clone()
                .any(|what| matches!(what, "Pacemaker" | "Cluster")),
            slots: watched.filter_map(slot).collect(),
        })
    }
}

struct Process {
    pid: i32,
    parent: i32,
    start_time: u64,
    title: String,
}

impl Process {
    /// Reads the title last, because that can block for a process that waits for a disk.
    fn of_sbd(proc: &Path, pid: i32) -> Option<Self> {
        let dir = proc.join(pid.to_string());
        let text = |file| fs::read_to_string(dir.join(file)).ok();
        let owner = |dir: &Path| {
            let namespace = fs::read_link(dir.join("ns/pid")).ok();
            Some((fs::metadata(dir).ok()?.uid(), namespace))
        };
        if text("comm")? != "sbd\n" || owner(&dir)? != owner(&proc.join("self"))? {
            return None;
        }
        let stat = text("stat")?;
        let field = |at| stat.rsplit_once(')')?.1.split_whitespace().nth(at);
        Some(Self {
            pid,
            parent: field(1)?.parse().ok()?,
            start_time: field(19)?.parse().ok()?,
            title: text("cmdline")?.split('\0').next()?.trim_end().to_owned(),
        })
    }
}

/// The kernel calls its watchdogs `watchdog`, `watchdog0` and so on.
fn holds_watchdog(process: &Path) -> bool {
    let descriptors = fs::read_dir(process.join("fd")).into_iter().flatten();
    let mut files = descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    files.any(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.trim_end_matches(|c: char| c.is_ascii_digit()) == "watchdog"
    })
}

/// Parses `/dev/sdb - slot: 1 - uuid: …`.
fn slot(watched: &str) -> Option<(String, usize)> {
    let (disk, rest) = watched.split_once(" - slot: ")?;
    Some((disk.to_owned(), rest.split(' ').next()?.parse().ok()?))
}
