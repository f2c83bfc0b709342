//! Speeds up the stop of a unit whose server has failed its health check. If the server hangs, a stop command such as `rndc stop` would
//! otherwise wait for it until the unit's timeout.
//!
//! The check may have failed only because the server is overloaded. So the server is killed early only if it uses almost no processor
//! time and does no I/O. A busy server gets the whole timeout of the stop.

use super::{
    Operation,
    daemons::Machine as _,
    health,
    machine::{self, Local},
    record::Identity,
    stop,
    unit::Unit,
};
use host::proc::{self, Entry, TICKS_PER_SECOND};
use ocf_runner::KnownProgram;
use rustix::process::Signal;
use std::{collections::BTreeSet, fs, thread::sleep, time::Duration};

/// A server counts as busy once it has used this much processor time. An idle server's timers use less.
const WORKING_TICKS: u64 = TICKS_PER_SECOND / 10;
const INTERVAL: Duration = Duration::from_millis(500);

/// The processes of a unit's server, and of the servers in the units that it groups.
#[derive(Default)]
struct Server {
    /// Those whose activity is measured, together with that of their descendants.
    watched: Vec<i32>,
    /// Those whose units allow SIGKILL.
    killable: BTreeSet<Identity>,
}

/// The work that some processes have done so far.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    cpu_ticks: u64,
    moved_bytes: u64,
    /// A thread is runnable, or waits for a disk.
    is_busy: bool,
}

/// Measures for how long a server has done nothing.
#[derive(Debug, Default)]
struct Idleness {
    /// When it was last seen working, and what it had done until then.
    since: Option<(Duration, Work)>,
    has_had_term: bool,
}

/// If a failed check has left its marker, kills the server in the background once it has been idle for the time in that marker.
pub(super) fn watch(operation: &Operation, unit: &Unit) {
    let Some(patience) = take_marker(operation) else {
        return;
    };
    let mut server = Server::default();
    if unit.name.ends_with(".service") {
        server.add(operation, unit);
    }
    health::for_each_part(operation, unit, |part| server.add(operation, part));
    // A server that was only suspended can now shut down cleanly.
    machine::signal(&server.killable, Signal::CONT);
    if server.runs_elsewhere() {
        return;
    }
    let began = operation.began;
    stop::in_background(move || {
        let mut idleness = Idleness::default();
        while server.killable.iter().any(|it| Local.runs(*it)) {
            if let Some(signal) = idleness.note(server.work(), began.elapsed(), patience) {
                machine::signal(&server.killable, signal);
            }
            sleep(INTERVAL);
        }
    });
}

fn take_marker(operation: &Operation) -> Option<Duration> {
    let marker = operation.request.hang_marker.as_ref()?;
    let text = fs::read_to_string(marker).ok()?;
    // The next check that passes removes it too.
    let _ = fs::remove_file(marker);
    text.trim().parse().ok().map(Duration::from_millis)
}

impl Server {
    fn add(&mut self, operation: &Operation, unit: &Unit) {
        let own = match unit.leaves_children() {
            true => {
                let main = unit.main_pid.and_then(|pid| Local.process(pid));
                let mut servers = machine::read_record(operation, &unit.name).servers;
                servers.extend(main.map(|it| it.id));
                servers
            }
            false => Local.members(unit).iter().map(|it| it.id).collect(),
        };
        self.watched.extend(own.iter().map(|it| it.pid));
        if !unit.forbids_signals() && !unit.forbids_sigkill {
            self.killable.extend(own);
        }
    }

    /// Whether one of the processes is only a client of the real server, as `docker` is. Killing it would end the unit, and leave the
    /// server running.
    fn runs_elsewhere(&self) -> bool {
        let mut names = self.watched.iter().filter_map(|pid| Entry::of(*pid).name());
        names.any(|name| KnownProgram::named(&name).stands_in_for_server())
    }

    fn work(&self) -> Work {
        let below = proc::descendants(&self.watched).into_iter();
        let pids = self.watched.iter().copied().chain(below.map(|it| it.pid));
        let mut work = Work::default();
        for process in pids.map(Entry::of) {
            let Some(stat) = process.stat().filter(|it| !it.is_dead()) else {
                continue;
            };
            work.cpu_ticks += stat.cpu_ticks;
            work.moved_bytes += process.moved_bytes().unwrap_or(0);
            let mut threads = process.threads().filter_map(|it| it.stat());
            work.is_busy |= threads.any(|it| matches!(it.state, 'R' | 'D'));
        }
        work
    }
}

impl Idleness {
    /// Returns the signal that is due: SIGKILL after `patience`, and SIGTERM after half of it, because the unit's own stop command may be
    /// stuck before the point at which systemd would send SIGTERM.
    fn note(&mut self, work: Work, now: Duration, patience: Duration) -> Option<Signal> {
        let is_idle = |(_, then): &(Duration, Work)| {
            !work.is_busy
                && work.moved_bytes == then.moved_bytes
                && work.cpu_ticks < then.cpu_ticks + WORKING_TICKS
        };
        let Some((since, _)) = self.since.filter(is_idle) else {
            self.since = Some((now, work));
            return None;
        };
        let idle_for = now.saturating_sub(since);
        if !self.has_had_term && idle_for >= patience / 2 {
            self.has_had_term = true;
            return Some(Signal::TERM);
        }
        (idle_for >= patience).then_some(Signal::KILL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the signals for a server that does this much in each of 7 s, with a patience of 4 s.
    fn signals(cpu_ticks: u64, moved_bytes: u64, is_busy: bool) -> String {
        let mut idleness = Idleness::default();
        String::from_iter((0..7).map(|second| {
            let work = Work {
                cpu_ticks: cpu_ticks * second,
                moved_bytes: moved_bytes * second,
                is_busy,
            };
            match idleness.note(work, Duration::from_secs(second), Duration::from_secs(4)) {
                Some(Signal::TERM) => 'T',
                Some(_) => 'K',
                None => '.',
            }
        }))
    }

    #[test]
    fn only_an_idle_server_is_killed() {
        assert_eq!(signals(0, 0, false), "..T.KKK");
        assert_eq!(signals(1, 0, false), "..T.KKK");
        for working in [
            signals(5, 0, false),
            signals(0, 1, false),
            signals(0, 0, true),
        ] {
            assert_eq!(working, ".......");
        }
    }
}
