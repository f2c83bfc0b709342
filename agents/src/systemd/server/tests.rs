//! Stories of a unit that is made from an init script, on a model of a machine.

use super::{Verdict::*, *};
use crate::systemd::{daemons::Listener, record::Identity};
use host::sockets::Protocol;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

const PID_FILE: &str = "/run/server.pid";

/// A listening socket has its port as its inode. A connection to port P has the inode 100,000 + P.
#[derive(Default)]
struct Model {
    now: u64,
    changed_us: u64,
    processes: BTreeMap<i32, (Process, BTreeSet<u64>)>,
    has_waiting_client: bool,
    pid_in_file: Option<i32>,
    stored: String,
}

const CLIENT_OF_80: u64 = 100_080;

impl Model {
    fn spawn(&mut self, pid: i32, parent: i32, sockets: &[u64]) {
        self.now += 1;
        let id = Identity {
            pid,
            born: self.now,
        };
        let sockets = sockets.iter().copied().collect();
        self.processes
            .insert(pid, (Process { id, parent }, sockets));
    }

    fn kill(&mut self, pid: i32) {
        self.processes.remove(&pid);
        let orphans = self.processes.values_mut().filter(|it| it.0.parent == pid);
        orphans.for_each(|it| it.0.parent = 1);
    }

    /// Runs a monitor after so many seconds.
    fn after(&mut self, seconds: u64) -> Verdict {
        self.now += 1 + seconds * TICKS_PER_SECOND;
        let unit = Unit {
            kind: "forking".to_owned(),
            source_path: "/etc/init.d/old".to_owned(),
            changed_us: self.changed_us,
            ..Unit::default()
        };
        let mut record = self.record();
        let verdict = judge(&mut record, &unit, self);
        self.stored = record.to_string();
        verdict
    }

    fn record(&self) -> Record {
        Record::parse(&self.stored)
    }

    /// Returns a machine on which these daemons have run for a minute, each with its port as its id.
    fn serving(ports: &[u16]) -> Self {
        let mut model = Self::default();
        for port in ports {
            model.spawn((*port).into(), 1, &[(*port).into()]);
        }
        assert_eq!([model.after(0), model.after(60)], [Runs, Runs]);
        model
    }
}

impl Machine for Model {
    fn now(&self) -> u64 {
        self.now
    }

    fn process(&self, pid: i32) -> Option<Process> {
        Some(self.processes.get(&pid)?.0)
    }

    fn members(&self, _: &Unit) -> Vec<Process> {
        self.processes.values().map(|it| it.0).collect()
    }

    fn sockets_of(&self, pid: i32) -> BTreeSet<u64> {
        self.processes[&pid].1.clone()
    }

    fn listeners(&self) -> Vec<Listener> {
        let inodes = BTreeSet::from_iter(self.processes.values().flat_map(|it| &it.1));
        let ports = inodes.into_iter().flat_map(|it| u16::try_from(*it));
        Vec::from_iter(ports.map(|port| Listener {
            protocol: Protocol::Tcp,
            address: ([0; 4], port).into(),
            inode: port.into(),
            has_queue: self.has_waiting_client,
        }))
    }

    fn connections(&self, ports: &BTreeSet<u16>) -> BTreeSet<u64> {
        ports.iter().map(|it| 100_000 + u64::from(*it)).collect()
    }

    fn pid_files(&self) -> Vec<PathBuf> {
        vec![PID_FILE.into()]
    }

    fn pid_in(&self, _: &Path) -> Option<i32> {
        self.pid_in_file
    }
}

#[test]
fn a_job_that_ends_early_was_no_server_but_one_that_lasts_is() {
    let mut model = Model::default();
    model.spawn(10, 1, &[]);
    assert_eq!(model.after(4), Absent);
    assert!(!model.record().has_had_server());
    assert_eq!(model.after(1), Runs);
    model.kill(10);
    assert_eq!(model.after(1), Absent);
    assert!(model.record().has_had_server());
}

#[test]
fn neither_a_session_nor_an_old_job_hides_a_dead_server() {
    let mut model = Model::serving(&[80]);
    model.spawn(10, 1, &[]);
    assert_eq!(model.after(1), Runs);
    model.spawn(11, 80, &[CLIENT_OF_80]);
    model.kill(80);
    assert_eq!(model.after(1), Absent);
}

#[test]
fn a_session_with_the_listening_socket_passes_for_the_server_until_a_client_waits() {
    let mut model = Model::serving(&[80]);
    model.spawn(11, 80, &[80, CLIENT_OF_80]);
    model.kill(80);
    assert_eq!(model.after(1), Runs);
    model.has_waiting_client = true;
    assert_eq!(model.after(1), Absent);
}

#[test]
fn a_stale_pid_file_unmasks_a_session_with_the_listening_socket() {
    let mut model = Model::serving(&[80]);
    model.pid_in_file = Some(80);
    assert_eq!(model.after(1), Runs);
    model.spawn(11, 80, &[80, CLIENT_OF_80]);
    model.kill(80);
    assert_eq!(model.after(1), Absent);
}

#[test]
fn a_replacement_has_ten_seconds_to_listen_or_five_minutes_after_a_reload() {
    for (changed_us, seconds) in [(0, 10), (7, 300)] {
        let mut model = Model::serving(&[80]);
        model.kill(80);
        model.spawn(10, 1, &[]);
        model.changed_us = changed_us;
        let verdicts = [0, seconds - 1, 1].map(|it| model.after(it));
        assert_eq!(verdicts, [Runs, Runs, Absent], "{seconds}");
    }
}

#[test]
fn one_of_two_daemons_is_missed_after_five_seconds_unless_it_is_replaced() {
    let mut model = Model::serving(&[80, 81]);
    model.kill(81);
    let lacks = Lacks(Sign::Port(Protocol::Tcp, ([0; 4], 81).into()));
    assert_eq!([1, 4, 1].map(|it| model.after(it)), [Runs, Runs, lacks]);
    model.spawn(10, 1, &[82]);
    assert_eq!([1, 60].map(|it| model.after(it)), [Runs, Runs]);
}

#[test]
fn a_closed_port_and_the_end_of_a_later_job_with_a_port_are_no_failure() {
    let mut model = Model::serving(&[80, 81]);
    model.spawn(10, 1, &[82]);
    assert_eq!(model.after(60), Runs);
    model.kill(10);
    model.processes.get_mut(&81).unwrap().1.clear();
    assert_eq!([1, 60].map(|it| model.after(it)), [Runs, Runs]);
}
