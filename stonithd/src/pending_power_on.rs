//! Stores the nodes that a reboot has switched off and still has to switch on. A line has a node and its devices.
//!
//! The file in the run directory is written at once, and outlives the daemon. A copy in the state directory outlives the machine.
//! Fencing must never wait for that copy, because the disk may hang.

use host::file::{self, Options};
use process::threads::ThreadPool;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};
use transport::{checked, config::Paths};

const FILE: &str = "stonithd.owed";

/// Older entries are left to the operator, who may have a reason to keep the node off. A slow server boots in less time.
const FRESH: Duration = Duration::from_secs(60 * 60);

/// Writes the copies on disk, in order.
pub(crate) static DISK: ThreadPool = ThreadPool::new("disk", 1);

/// The two files.
#[derive(Clone, Debug)]
pub(crate) struct PendingPowerOn {
    in_memory: PathBuf,
    on_disk: PathBuf,
    /// `None` on a simulated machine, which has no threads.
    writer: Option<&'static ThreadPool>,
}

/// What an earlier run has written down, and when.
pub(crate) struct LeftOff {
    pub(crate) lines: Vec<String>,
    pub(crate) at: SystemTime,
}

impl PendingPowerOn {
    pub(crate) fn new(paths: &Paths, writer: Option<&'static ThreadPool>) -> Self {
        Self {
            in_memory: paths.run_dir.join(FILE),
            on_disk: paths.state_dir.join(FILE),
            writer,
        }
    }

    pub(crate) fn write(&self, lines: &BTreeSet<String>) {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        replace_at_once(&self.in_memory, &text);
        let path = self.on_disk.clone();
        match self.writer {
            Some(writer) => drop(writer.run(move || replace_durably(&path, &text))),
            None => replace_durably(&path, &text),
        }
    }

    /// Returns what is still to be switched on, if anything.
    pub(crate) fn read(&self) -> Option<LeftOff> {
        let left = read(&self.in_memory).or_else(|| read(&self.on_disk))?;
        // A time in the future means that the clock was set back since; the age then counts as 0.
        let age = left.at.elapsed().unwrap_or_default();
        if age <= FRESH {
            return Some(left);
        }
        tracing::warn!(
            "an earlier run switched {} off {} min ago and never on again: find out why, then run stonith_admin --unfence NODE",
            Vec::from_iter(left.nodes()).join(", "),
            age.as_secs() / 60
        );
        self.write(&BTreeSet::new());
        None
    }
}

impl LeftOff {
    pub(crate) fn lines_of(&self, node: &str) -> Vec<String> {
        let is_of_node = |line: &&String| line.split_whitespace().next() == Some(node);
        self.lines.iter().filter(is_of_node).cloned().collect()
    }

    pub(crate) fn nodes(&self) -> BTreeSet<&str> {
        let lines = self.lines.iter();
        lines.filter_map(|l| l.split_whitespace().next()).collect()
    }
}

fn read(path: &Path) -> Option<LeftOff> {
    let at = fs::metadata(path).ok()?.modified().ok()?;
    let text = String::from_utf8(checked::read(path).ok()?).ok()?;
    let lines = text.lines().map(str::to_owned).collect();
    Some(LeftOff { lines, at })
}

/// Does without an fsync, because the run directory may have been put on a disk too.
fn replace_at_once(path: &Path, text: &str) {
    let written = match text {
        "" if !path.exists() => Ok(()),
        "" => fs::remove_file(path),
        text => file::replace(path, text.as_bytes(), Options::unsynced(0o666)).map(drop),
    };
    written.unwrap_or_else(|error| discard(path, &error));
}

fn replace_durably(path: &Path, text: &str) {
    let written = match text {
        "" => checked::remove(path),
        text => checked::write(path, text.as_bytes(), 0o640),
    };
    written.unwrap_or_else(|error| discard(path, &error.source));
}

/// Removes a file that is outdated, so that the other one counts.
fn discard(path: &Path, error: &io::Error) {
    let _ = fs::remove_file(path);
    tracing::warn!(
        "cannot update {}: {error}; if this daemon or its host ends now, a node may stay off",
        path.display()
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_is_owed_outlives_the_daemon_and_the_machine_but_not_for_ever() {
        let [run, state] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let paths = Paths {
            run_dir: run.path().into(),
            state_dir: state.path().into(),
            ..Paths::default()
        };
        let pending = PendingPowerOn::new(&paths, Some(&DISK));
        assert!(pending.read().is_none());

        let (disk_hangs, hanging) = std::sync::mpsc::channel::<()>();
        DISK.run(move || hanging.recv());
        pending.write(&["n2 a b".to_owned(), "n3".to_owned()].into());
        assert_eq!(pending.read().unwrap().lines, ["n2 a b", "n3"]);
        drop(disk_hangs);
        DISK.run(|| ()).await.unwrap();

        fs::remove_file(&pending.in_memory).unwrap();
        assert_eq!(pending.read().unwrap().lines, ["n2 a b", "n3"]);

        let file = fs::File::open(&pending.on_disk).unwrap();
        file.set_modified(SystemTime::now() - FRESH * 2).unwrap();
        assert!(pending.read().is_none());
        DISK.run(|| ()).await.unwrap();
        assert!(!pending.on_disk.exists());
    }

    #[test]
    fn a_flipped_bit_switches_no_other_node_on() {
        let [run, state] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let paths = Paths {
            run_dir: run.path().into(),
            state_dir: state.path().into(),
            ..Paths::default()
        };
        let pending = PendingPowerOn::new(&paths, None);
        pending.write(&["n2".to_owned()].into());
        fs::remove_file(&pending.in_memory).unwrap();
        fs::write(&pending.on_disk, "n3\n").unwrap();
        assert_eq!(pending.read().unwrap().lines, ["n2"]);
        pending.write(&BTreeSet::new());
        assert_eq!(fs::read_dir(state.path()).unwrap().count(), 0);
    }
}
