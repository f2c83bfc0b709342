//! Records what an agent may have created on this machine: processes, mounts, addresses, routes.

use host::{
    proc::{self, Entry},
    sockets::Protocol,
};
use nix::{
    ifaddrs::getifaddrs,
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    collections::BTreeSet,
    ffi::OsString,
    path::{Path, PathBuf},
};

/// A process id with its start time, which tells the process from a later one with the same id.
pub(super) type Process = (i32, u64);

/// A snapshot of the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Snapshot {
    processes: BTreeSet<Process>,
    /// Mounts, addresses and routes, in readable form.
    things: BTreeSet<String>,
}

impl Snapshot {
    /// Takes a snapshot. `ancestor_pid` is the ancestor of all agents' processes. Those in `initial` are older than the test,
    /// so their children are left out.
    pub(super) fn now(ancestor_pid: i32, initial: &Self) -> Self {
        let me = i32::try_from(std::process::id()).unwrap_or_default();
        let mut processes: BTreeSet<Process> = proc::below(ancestor_pid).into_iter().collect();
        for (older, _) in initial.processes.iter().filter(|p| exists(p)) {
            for child in proc::below(*older) {
                processes.remove(&child);
            }
        }
        let all = Self {
            processes,
            things: mounts().chain(addresses()).chain(routes()).collect(),
        };
        all.without(me)
    }

    /// Leaves a process out.
    pub(super) fn without(mut self, pid: i32) -> Self {
        self.processes.retain(|(other, _)| *other != pid);
        self
    }

    /// Processes that were not there before, the oldest first.
    pub(super) fn new_processes(&self, before: &Self) -> Vec<Process> {
        let new = self.processes.difference(&before.processes);
        let mut new: Vec<Process> = new.copied().collect();
        new.sort_by_key(|(_, started)| *started);
        new
    }

    /// Whether there is a mount, an address or a route that was not there before.
    pub(super) fn has_new_things(&self, before: &Self) -> bool {
        !self.things.is_subset(&before.things)
    }

    /// Describes everything that was not there before.
    pub(super) fn more_than(&self, before: &Self) -> Vec<String> {
        let processes = self.new_processes(before);
        let things = self.things.difference(&before.things).cloned();
        let named = processes.into_iter();
        let named = named.map(|(pid, _)| format!("process {pid} ({})", name(pid)));
        named.chain(things).collect()
    }

    /// Describes the new processes that have the name of one of `first`, and run beside it without being its workers.
    pub(super) fn doubles(&self, first: &[Process], before: &Self) -> Vec<String> {
        let first = Vec::from_iter(first.iter().filter(|it| runs(it)).map(|(pid, _)| *pid));
        let workers = Vec::from_iter(first.iter().flat_map(|pid| proc::below(*pid)));
        let mut later = self.new_processes(before);
        later.retain(|it| !first.contains(&it.0) && !workers.contains(it));
        let doubles = later.into_iter().filter_map(|(pid, _)| {
            let own = name(pid);
            let twin = first.iter().find(|other| name(**other) == own)?;
            Some(format!("process {pid} ({own}) runs beside process {twin}"))
        });
        doubles.collect()
    }
}

/// What a process runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommandLine {
    executable: Option<PathBuf>,
    words: Vec<OsString>,
}

impl CommandLine {
    pub(super) fn of_all(processes: &[Process]) -> Vec<Self> {
        let all = processes.iter().map(|(pid, _)| Self {
            executable: Entry::of(*pid).executable(),
            words: Entry::of(*pid).arguments(),
        });
        all.collect()
    }

    /// Whether it runs this program, or gives it to an interpreter.
    pub(super) fn runs(&self, program: &Path) -> bool {
        let is_executable = |file| self.executable == Some(file);
        program.canonicalize().is_ok_and(is_executable)
            || self.words.iter().any(|word| Path::new(word) == program)
    }

    /// Whether this is one of its words.
    pub(super) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|own| own == word)
    }
}

/// Whether a process waits for TCP connections.
pub(super) fn listens((pid, _): &Process) -> bool {
    let process = Entry::of(*pid);
    let listeners = Protocol::Tcp
        .listeners_seen_by(&process)
        .unwrap_or_default();
    process
        .sockets()
        .any(|inode| listeners.iter().any(|it| it.inode == inode))
}

fn name(pid: i32) -> String {
    Entry::of(pid).name().unwrap_or_default()
}

/// Sends a signal to those of the processes that still exist.
pub(super) fn signal(processes: &[Process], signal: Signal) {
    for (pid, _) in processes.iter().filter(|p| exists(p)) {
        // It may have ended by itself.
        let _ = kill(Pid::from_raw(*pid), signal);
    }
}

/// Whether a process has not ended, even if its parent has yet to notice that.
pub(super) fn runs(process: &Process) -> bool {
    exists(process) && !Entry::of(process.0).arguments().is_empty()
}

fn exists((pid, started): &Process) -> bool {
    proc::start_time(*pid) == Some(*started)
}

/// Parses each line of one of the kernel's tables for this process.
fn table(file: &str, of_line: fn(&[&str]) -> Option<String>) -> impl Iterator<Item = String> {
    let text = Entry::own().text(file).unwrap_or_default();
    let lines: Vec<String> = text
        .lines()
        .filter_map(|line| of_line(&line.split_whitespace().collect::<Vec<_>>()))
        .collect();
    lines.into_iter()
}

fn mounts() -> impl Iterator<Item = String> {
    table("mountinfo", |words| {
        Some(format!("mount {}", words.get(4)?))
    })
}

/// The routes, with names and numbers as the kernel writes them: they are only compared.
fn routes() -> impl Iterator<Item = String> {
    table("net/route", |words| {
        let [device, to, gateway, _, _, _, _, mask, ..] = words else {
            return None;
        };
        Some(format!("route {to}/{mask} by {gateway} on {device}"))
    })
}

fn addresses() -> impl Iterator<Item = String> {
    let all = getifaddrs().into_iter().flatten();
    all.filter_map(|a| {
        let address = a.address?;
        let ip = match (address.as_sockaddr_in(), address.as_sockaddr_in6()) {
            (Some(v4), _) => v4.ip().to_string(),
            // The kernel assigns these by itself.
            (_, Some(v6)) if !v6.ip().is_unicast_link_local() => v6.ip().to_string(),
            _ => return None,
        };
        Some(format!("address {ip} on {}", a.interface_name))
    })
}
