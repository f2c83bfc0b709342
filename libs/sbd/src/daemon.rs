//! Finds the sbd daemon of this host by the titles that its processes give themselves.

use host::proc::{self, Entry};
use std::path::Path;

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
        Self::find_in(Path::new(proc::ROOT))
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

    pub(crate) fn find_in(root: &Path) -> Option<Self> {
        let own = Entry::own_in(root);
        let all = Vec::from_iter(proc::all_in(root).filter_map(|it| Process::of_sbd(it, &own)));
        // A watcher has the title of its parent until it has found its slot.
        let mains = || all.iter().filter(|process| process.title == MAIN_TITLE);
        let roots =
            mains().filter(|process| mains().all(|other| other.entry.pid() != process.parent));
        let main = roots.min_by_key(|process| process.start_time)?;
        let children = all
            .iter()
            .filter(|process| process.parent == main.entry.pid());
        let watched = children.filter_map(|process| process.title.strip_prefix(WATCHER_TITLE));
        Some(Self {
            pid: main.entry.pid(),
            start_time: main.start_time,
            has_watchdog: holds_watchdog(&main.entry),
            watches_pacemaker: watched
                .clone()
                .any(|what| matches!(what, "Pacemaker" | "Cluster")),
            slots: watched.filter_map(slot).collect(),
        })
    }
}

struct Process {
    entry: Entry,
    parent: i32,
    start_time: u64,
    title: String,
}

impl Process {
    /// Reads the title last, because that can block for a process that waits for a disk.
    fn of_sbd(entry: Entry, own: &Entry) -> Option<Self> {
        let owner = |it: &Entry| Some((it.owner()?, it.namespace("pid")));
        if entry.name()? != "sbd" || owner(&entry)? != owner(own)? {
            return None;
        }
        let stat = entry.stat()?;
        Some(Self {
            parent: stat.parent,
            start_time: stat.start_time,
            title: entry.arguments().first()?.to_str()?.trim_end().to_owned(),
            entry,
        })
    }
}

/// The kernel calls its watchdogs `watchdog`, `watchdog0` and so on.
fn holds_watchdog(process: &Entry) -> bool {
    process.open_files().any(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.trim_end_matches(|c: char| c.is_ascii_digit()) == "watchdog"
    })
}

/// Parses `/dev/sdb - slot: 1 - uuid: …`.
fn slot(watched: &str) -> Option<(String, usize)> {
    let (disk, rest) = watched.split_once(" - slot: ")?;
    Some((disk.to_owned(), rest.split(' ').next()?.parse().ok()?))
}
