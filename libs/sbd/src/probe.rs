//! Finds out whether the sbd daemon of this host would obey a message for this node.
//!
//! A daemon that has lost its disks resets its host, which is as good as obeying. So what was read from the disks once holds for
//! as long as that daemon runs with its watchdog.

use crate::{
    DISKS_FILE,
    daemon::Daemon,
    disk::{self, Content},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::mpsc::Receiver,
    time::{Duration, Instant},
};

/// An sbd daemon that obeys messages for this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The paths of its disks as they are configured, in alphabetical order.
    pub disks: Vec<String>,
    /// This long after a message was written to more than half of these disks, the node is down.
    pub message_wait_ms: u64,
}

/// Looks for a [`Listener`], any number of times.
#[derive(Debug)]
pub struct Probe {
    node: String,
    proc: PathBuf,
    disks_file: PathBuf,
    /// The run of the daemon that the following fields describe.
    run: (i32, u64),
    /// Every disk that it is known to have.
    disks: BTreeSet<String>,
    /// The message wait of each disk on which it was seen to watch this node's slot.
    waits_ms: BTreeMap<String, u64>,
    /// The reads that have not ended. There is at most one for each disk.
    reads: BTreeMap<String, Receiver<io::Result<Content>>>,
}

impl Probe {
    /// Takes the node's name in the cluster, and its run directory.
    #[must_use]
    pub fn new(node: &str, run_dir: &Path) -> Self {
        Self {
            node: node.to_owned(),
            proc: host::proc::ROOT.into(),
            disks_file: run_dir.join(DISKS_FILE),
            run: (0, 0),
            disks: BTreeSet::new(),
            waits_ms: BTreeMap::new(),
            reads: BTreeMap::new(),
        }
    }

    /// Returns the listener, or `None` if no daemon runs. A disk that takes longer than `limit` counts in a later call.
    ///
    /// # Errors
    /// Why the daemon that runs cannot be counted on.
    pub fn look(&mut self, limit: Duration) -> Result<Option<Listener>, String> {
        let Some(daemon) = Daemon::find_in(&self.proc) else {
            return Ok(None);
        };
        if !daemon.has_watchdog {
            return Err("sbd has no watchdog, so nothing resets this host if sbd hangs (see SBD_WATCHDOG_DEV)".to_owned());
        }
        if daemon.watches_pacemaker {
            return Err("sbd runs with its Pacemaker integration (set SBD_PACEMAKER=no and SBD_SYNC_RESOURCE_STARTUP=no)".to_owned());
        }
        if self.run != daemon.run() {
            self.begin_run(&daemon);
        }
        let deadline = Instant::now() + limit;
        let mut reason = "sbd watches no disk".to_owned();
        for (disk, slot) in &daemon.slots {
            self.disks.insert(disk.clone());
            reason = self.verify(disk, *slot, deadline).err().unwrap_or(reason);
        }
        // The daemon uses the same name on all disks, so one of them is proof enough.
        Ok(Some(Listener {
            message_wait_ms: *self.waits_ms.values().max().ok_or(reason)?,
            disks: self.disks.iter().cloned().collect(),
        }))
    }

    fn begin_run(&mut self, daemon: &Daemon) {
        let started_with = fs::read_to_string(&self.disks_file).unwrap_or_default();
        self.run = daemon.run();
        self.disks = started_with.lines().map(str::to_owned).collect();
        self.waits_ms.clear();
        self.reads.clear();
    }

    fn verify(&mut self, disk: &str, slot: usize, deadline: Instant) -> Result<(), String> {
        if self.waits_ms.contains_key(disk) {
            return Ok(());
        }
        let read = self.reads.entry(disk.to_owned());
        let read = read.or_insert_with(|| disk::read(disk));
        let answer = read.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        let answer = answer.map_err(|_| format!("{disk} has not answered yet"))?;
        self.reads.remove(disk);
        let node = &self.node;
        match answer.map_err(|error| format!("cannot read {disk}: {error}"))? {
            Content::Sbd(header) if header.slot_of(node) == Some(slot) => {
                self.waits_ms
                    .insert(disk.to_owned(), header.obeyed_within_ms());
                Ok(())
            }
            _ => Err(format!(
                "sbd watches slot {slot} of {disk}, which is not that of {node} (see -n in SBD_OPTS)"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::tests::image;
    use rustix::fs::{CWD, Mode, mkfifoat};
    use std::os::unix::fs::symlink;

    const PATIENT: Duration = Duration::from_secs(60);

    /// A directory that is `/proc`, `/dev` and `/run` at once. The daemon is process 10, and reads the slot of beta on disk `a`.
    struct Host(tempfile::TempDir);

    impl Host {
        fn new() -> Self {
            let host = Self(tempfile::tempdir().unwrap());
            fs::create_dir(host.path("self")).unwrap();
            fs::write(host.path("a"), image(20, &["alpha", "beta"])).unwrap();
            host.process(10, 1, "sbd: inquisitor");
            symlink("/dev/watchdog0", host.path("10/fd/4")).unwrap();
            let title = format!("sbd: watcher: {} - slot: 1 - uuid: 0", host.path("a"));
            host.process(11, 10, &title);
            host
        }

        fn path(&self, name: &str) -> String {
            self.0.path().join(name).display().to_string()
        }

        fn process(&self, pid: i32, parent: i32, title: &str) {
            fs::create_dir_all(self.path(&format!("{pid}/fd"))).unwrap();
            let stat = format!("{pid} (sbd) S {parent}{}", " 0".repeat(48));
            for (file, text) in [("comm", "sbd\n"), ("stat", &stat), ("cmdline", title)] {
                fs::write(self.path(&format!("{pid}/{file}")), text).unwrap();
            }
        }

        fn probe(&self, node: &str) -> Probe {
            let mut probe = Probe::new(node, self.0.path());
            probe.proc = self.0.path().to_owned();
            probe
        }
    }

    #[test]
    fn a_daemon_counts_until_it_ends_also_when_it_loses_its_disks() {
        let host = Host::new();
        let disks = vec![host.path("a"), host.path("dead")];
        fs::write(host.path(DISKS_FILE), disks.join("\n")).unwrap();
        let listener = Ok(Some(Listener {
            disks,
            message_wait_ms: 20_000,
        }));
        let mut probe = host.probe("Beta");
        assert_eq!(probe.look(PATIENT), listener);
        host.process(11, 10, "sbd: inquisitor");
        assert_eq!(probe.look(PATIENT), listener);
        fs::remove_dir_all(host.path("11")).unwrap();
        fs::rename(host.path("10"), host.path("20")).unwrap();
        assert_eq!(probe.look(PATIENT).unwrap_err(), "sbd watches no disk");
        fs::remove_dir_all(host.path("20")).unwrap();
        assert_eq!(probe.look(PATIENT), Ok(None));
    }

    #[test]
    fn a_daemon_that_might_not_obey_does_not_count() {
        let host = Host::new();
        let reason = |node| host.probe(node).look(PATIENT).unwrap_err();
        assert!(reason("alpha").contains("not that of alpha"));
        host.process(12, 10, "sbd: watcher: Pacemaker");
        assert!(reason("beta").contains("SBD_PACEMAKER=no"));
        fs::remove_file(host.path("10/fd/4")).unwrap();
        assert!(reason("beta").contains("no watchdog"));
    }

    #[test]
    fn the_daemon_of_a_container_is_not_ours() {
        let host = Host::new();
        fs::create_dir(host.path("10/ns")).unwrap();
        symlink("pid:[7]", host.path("10/ns/pid")).unwrap();
        assert_eq!(host.probe("beta").look(PATIENT), Ok(None));
    }

    #[test]
    fn the_wait_leaves_time_for_the_watchdog() {
        let host = Host::new();
        fs::write(host.path("a"), image(1, &["alpha", "beta"])).unwrap();
        let listener = host.probe("beta").look(PATIENT).unwrap().unwrap();
        assert_eq!(listener.message_wait_ms, 9_000);
    }

    #[test]
    fn a_disk_that_hangs_does_not_hold_up_the_answer() {
        let host = Host::new();
        fs::remove_file(host.path("a")).unwrap();
        mkfifoat(CWD, host.path("a"), Mode::RUSR).unwrap();
        let said = host.probe("beta").look(Duration::from_millis(10));
        assert!(said.unwrap_err().contains("has not answered"));
    }
}
