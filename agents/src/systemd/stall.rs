//! Notices a server that keeps its clients waiting and cannot go on by itself. That needs no check, and sends the server nothing.
//!
//! It must never blame a server that is only slow. So a thread that computes, or that waits for a disk, a socket, a child or a timer, speaks
//! for its whole unit.

use super::{Operation, daemons::Machine as _, drop_ins, health, machine::Local, unit::Unit};
use crate::scratch::{self, now_ms};
use host::proc::Entry;
use ocf_runner::systemd::Verb;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::SocketAddr,
    path::PathBuf,
};

/// The name of the file among a unit's drop-ins that has the last [`Stall`].
const FILE: &str = "systole.stall";
/// How long a server may stand still while a client waits. Its stop then waits as long for a sign of life.
const PATIENCE_MS: u64 = 10_000;

/// A server whose threads are all stuck.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Stall {
    /// When a monitor first saw these counts, in milliseconds since the boot.
    since_ms: u64,
    /// How often each thread has given up a processor.
    switches: BTreeMap<i32, u64>,
}

/// Returns the reason if the server of an active unit has been stuck for too long. It then tells the coming stop that the server hangs.
pub(super) fn failure(operation: &Operation, unit: &Unit) -> Option<String> {
    let marker = operation.request.hang_marker.as_ref();
    let earlier: Option<Stall> = scratch::read(&file(operation));
    let may_write = operation.request.verb == Verb::Adopt;
    let Some((address, switches)) = stuck_server(operation, unit) else {
        if earlier.is_some() && may_write {
            forget(operation);
            // Without a marker, there is nothing to withdraw.
            let _ = marker.map(fs::remove_file);
        }
        return None;
    };
    let stall = Stall::after(earlier, switches, now_ms());
    let stuck_ms = now_ms().saturating_sub(stall.since_ms);
    if may_write {
        // Without the files, the hang goes unnoticed, or the stop takes its whole time.
        let text = serde_json::to_string(&stall).unwrap_or_default();
        let _ = drop_ins::write(&file(operation), &text);
        let marker = marker.filter(|_| stuck_ms >= PATIENCE_MS);
        let _ = marker.map(|it| fs::write(it, format!("{PATIENCE_MS}\n")));
    }
    (stuck_ms >= PATIENCE_MS).then(|| {
        let (port, seconds) = (address.port(), stuck_ms / 1_000);
        format!("the server hangs: a client waits at port {port}, and all its threads have been suspended or deadlocked for {seconds} s")
    })
}

pub(super) fn forget(operation: &Operation) {
    // Most units have none.
    let _ = fs::remove_file(file(operation));
}

fn file(operation: &Operation) -> PathBuf {
    operation.manager.file(operation.name(), FILE)
}

impl Stall {
    /// The time begins anew if any thread has run since the earlier look.
    fn after(earlier: Option<Self>, switches: BTreeMap<i32, u64>, now_ms: u64) -> Self {
        let same = earlier.filter(|it| it.switches == switches);
        same.unwrap_or(Self {
            since_ms: now_ms,
            switches,
        })
    }
}

/// If a client waits for the unit, and all its processes that listen are stuck, returns the address and the counts of their threads.
fn stuck_server(operation: &Operation, unit: &Unit) -> Option<(SocketAddr, BTreeMap<i32, u64>)> {
    let listeners = Local.listeners();
    if !listeners.iter().any(|it| it.has_queue) {
        return None;
    }
    let mut members = Local.members(unit);
    health::for_each_part(operation, unit, |part| members.extend(Local.members(part)));
    let inodes = BTreeSet::from_iter(listeners.iter().map(|it| it.inode));
    let (mut open, mut switches) = (BTreeSet::new(), BTreeMap::new());
    for pid in members.iter().map(|it| it.id.pid) {
        let own = &Local.sockets_of(pid) & &inodes;
        if !own.is_empty() {
            switches.extend(stuck_threads(pid)?);
            open.extend(own);
        }
    }
    let mut waiting = listeners.iter().filter(|it| it.has_queue);
    let waiting = waiting.find(|it| open.contains(&it.inode))?;
    Some((waiting.address, switches))
}

/// Returns the counts of a process's threads, unless one of them can go on.
fn stuck_threads(pid: i32) -> Option<BTreeMap<i32, u64>> {
    let threads = Entry::of(pid).threads().map(|thread| {
        let status = thread.status()?;
        let call = thread.text("syscall").unwrap_or_default();
        is_stuck(status.state, &call).then(|| (thread.pid(), status.switches))
    });
    threads.collect()
}

/// Whether a thread has been suspended by a signal, or waits for a lock without a time limit. `call` is its system call as the kernel shows
/// it: the number, and then the arguments. A debugger gives a thread another state, and is somebody's deliberate act.
fn is_stuck(state: char, call: &str) -> bool {
    let words = Vec::from_iter(call.split_whitespace());
    match (state, &words[..]) {
        ('T', _) => true,
        ('S', [number, _, _, _, "0x0", ..]) => number.parse() == Ok(nix::libc::SYS_futex),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::mpsc, thread, time::Duration};

    /// Whether a thread counts as stuck while it waits for a message in this way.
    fn counts_as_stuck(wait: fn(&mpsc::Receiver<()>)) -> bool {
        let ((tell_id, id), (end, ended)) = (mpsc::channel(), mpsc::channel());
        let waiter = thread::spawn(move || {
            tell_id.send(nix::unistd::gettid().as_raw()).unwrap();
            wait(&ended);
        });
        let entry = Entry::of(id.recv().unwrap());
        let verdict = loop {
            let (call, state) = (
                entry.text("syscall").unwrap(),
                entry.status().unwrap().state,
            );
            if state == 'S' && !call.starts_with("running") {
                break is_stuck(state, &call);
            }
            thread::yield_now();
        };
        end.send(()).unwrap();
        waiter.join().unwrap();
        verdict
    }

    #[test]
    fn only_a_thread_that_nothing_outside_will_wake_is_stuck() {
        assert!(counts_as_stuck(|it| it.recv().unwrap()));
        let futex = format!("{} 0x10 0x89 0x0 0x7ffc 0x0 0x0", nix::libc::SYS_futex);
        assert!(!is_stuck('S', &futex), "it has a time limit");
        assert!(!counts_as_stuck(|it| it
            .recv_timeout(Duration::from_secs(3_600))
            .unwrap()));
        assert!(is_stuck('T', ""));
        assert!(!['t', 'R', 'D', 'S'].iter().any(|it| is_stuck(*it, "")));
    }

    #[test]
    fn the_time_begins_anew_when_a_thread_has_run() {
        let at = |earlier, switches, now_ms| Stall::after(earlier, [(7, switches)].into(), now_ms);
        assert_eq!(at(Some(at(None, 1, 100)), 1, 200).since_ms, 100);
        assert_eq!(at(Some(at(None, 1, 100)), 2, 200).since_ms, 200);
    }
}
