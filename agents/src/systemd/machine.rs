//! Reads the processes, sockets and PID files of this machine for the judgements, and stores the records of servers.

use super::{
    Operation,
    daemons::{Listener, Machine, Process},
    drop_ins,
    record::{Identity, Record},
    unit::Unit,
};
use host::{
    proc::{self, Entry},
    sockets::{FIRST_EPHEMERAL_PORT, Protocol},
};
use ocf_runner::systemd::Verb;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// The name of a unit's record among its drop-ins.
const RECORD: &str = "systole.server";
const PID_FILES: [&str; 2] = ["/run/[!.]*.pid", "/run/[!.]*/[!.]*.pid"];
/// How much of a PID file is read.
const PID_FILE_BYTES: u64 = 64;

/// The machine on which this process runs.
pub(super) struct Local;

impl Machine for Local {
    fn now(&self) -> u64 {
        proc::now_ticks()
    }

    fn process(&self, pid: i32) -> Option<Process> {
        let stat = Entry::of(pid).stat().filter(|it| !it.is_dead())?;
        let (born, parent) = (stat.start_time, stat.parent);
        let id = Identity { pid, born };
        Some(Process { id, parent })
    }

    fn members(&self, unit: &Unit) -> Vec<Process> {
        let pids = proc::in_control_group(&unit.control_group).into_iter();
        pids.filter_map(|pid| self.process(pid)).collect()
    }

    fn sockets_of(&self, pid: i32) -> BTreeSet<u64> {
        Entry::of(pid).sockets().collect()
    }

    fn listeners(&self) -> Vec<Listener> {
        let all = [Protocol::Tcp, Protocol::Udp].map(|protocol| {
            let sockets = protocol.listeners().into_iter().flatten();
            sockets.map(move |it| Listener {
                protocol,
                address: it.local,
                inode: it.inode,
                has_queue: it.queue > 0,
            })
        });
        let is_of_server = |it: &Listener| {
            it.protocol == Protocol::Tcp || it.address.port() < FIRST_EPHEMERAL_PORT
        };
        all.into_iter().flatten().filter(is_of_server).collect()
    }

    fn connections(&self, ports: &BTreeSet<u16>) -> BTreeSet<u64> {
        let all = Protocol::Tcp.sockets();
        let own = all.filter(|it| !it.listens() && ports.contains(&it.local.port()));
        own.map(|it| it.inode).collect()
    }

    fn pid_files(&self) -> Vec<PathBuf> {
        let all = PID_FILES.into_iter().flat_map(glob::glob).flatten();
        let fits_record = |it: &str| !it.contains(char::is_whitespace);
        all.flatten()
            .filter(|it| it.to_str().is_some_and(fits_record))
            .collect()
    }

    /// Other users own some of these files, so a pipe or a device in the place of one is not read.
    fn pid_in(&self, file: &Path) -> Option<i32> {
        let mut options = File::options();
        let options = options.read(true).custom_flags(nix::libc::O_NONBLOCK);
        let open = options.open(Some(file).filter(|it| it.is_file())?).ok()?;
        let mut bytes = Vec::new();
        open.take(PID_FILE_BYTES).read_to_end(&mut bytes).ok()?;
        let text = String::from_utf8_lossy_owned(bytes);
        let word = text.lines().next()?.split_whitespace().next()?;
        word.parse().ok().filter(|pid| *pid >= 0)
    }
}

/// Returns the processes of a stopped unit that its stop should have ended.
pub(super) fn left_over(unit: &Unit) -> Vec<i32> {
    let mut pids = proc::in_control_group(&unit.control_group);
    pids.retain(|pid| unit.should_have_ended(*pid));
    pids
}

/// Sends a signal to those of the processes that still run.
pub(super) fn signal(processes: &BTreeSet<Identity>, signal: Signal) {
    let running = processes.iter().filter(|it| Local.runs(**it));
    for pid in running.filter_map(|it| Pid::from_raw(it.pid)) {
        // It may have ended just now.
        let _ = kill_process(pid, signal);
    }
}

/// Returns the record of a unit, without the server's processes that have ended. A unit without a record has an empty one.
pub(super) fn read_record(operation: &Operation, unit: &str) -> Record {
    let text = fs::read(operation.manager.file(unit, RECORD)).unwrap_or_default();
    let mut record = Record::parse(&String::from_utf8_lossy(&text));
    record.servers.retain(|it| Local.runs(*it));
    record
}

/// Stores the record of a unit, unless this is the monitor of a tool, which must not change the host.
pub(super) fn write_record(operation: &Operation, unit: &str, record: &Record) {
    if operation.request.verb != Verb::Monitor {
        // Without a record, only systemd's state counts, and the next monitor tries again.
        let _ = drop_ins::write(&operation.manager.file(unit, RECORD), &record.to_string());
    }
}

pub(super) fn delete_record(operation: &Operation, unit: &str) {
    // Most units have none.
    let _ = fs::remove_file(operation.manager.file(unit, RECORD));
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{CWD, Mode, mkfifoat};

    #[test]
    fn a_pid_file_begins_with_a_number() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.pid");
        for (text, pid) in [
            ("   42\n/srv/data\n", Some(42)),
            ("42", Some(42)),
            ("-1\n", None),
            ("\n42\n", None),
        ] {
            fs::write(&file, text).unwrap();
            assert_eq!(Local.pid_in(&file), pid, "{text:?}");
        }
        fs::remove_file(&file).unwrap();
        mkfifoat(CWD, &file, Mode::RUSR).unwrap();
        assert_eq!(Local.pid_in(&file), None);
    }
}
