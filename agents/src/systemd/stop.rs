//! Stops a unit, and waits until nothing of it is left that could serve a client or start it again (safety.md, 38).

use super::{
    Operation, PAUSE,
    daemons::Machine as _,
    drop_ins,
    guards::GUARD,
    hang, health,
    machine::{self, Local},
    manager::{CLUSTER, Job},
    stall, timer,
    unit::{Unit, list},
};
use crate::call::Failure;
use ocf_runner::OcfCode;
use rustix::process::Signal;
use std::{
    thread::{self, sleep},
    time::{Duration, Instant},
};

/// How often a stop looks whether the host has begun to shut down.
const SHUTDOWN_INTERVAL: Duration = Duration::from_secs(1);
/// A server that still runs this long after systemd has stopped its unit gets SIGTERM.
const TERM_AFTER: Duration = Duration::from_secs(3);

pub(super) fn run(operation: &Operation) -> Result<(), Failure> {
    let (manager, name) = (&operation.manager, operation.name());
    drop_ins::remove(operation);
    let job = prepare_for_shutdown(operation);
    let unit = manager.look_or_guess(name);
    let (triggers, activated) = (triggers(operation, &unit), activated(operation, &unit));
    // This also brings the records up to date, by which a server is found that outlives the stop.
    let is_lost = health::loss(operation, &unit).is_some_and(|it| it.unit == name);
    let expects_server = is_lost && machine::read_record(operation, name).is_proven();
    hang::watch(operation, &unit);
    stall::forget(operation);
    loop {
        close(operation, &triggers);
        let stopped = manager.run(job, name);
        if timer::is_job(operation) {
            timer::hand_over(operation, &unit);
        }
        let unit = manager.look_or_guess(name);
        if unit.is_down() && drain_all(operation, &unit, &activated) {
            match expects_server {
                true => require_server_at_next_start(operation),
                false => machine::delete_record(operation, name),
            }
            return Ok(());
        }
        match stopped {
            // A unit that does not exist is not running.
            Err(failure) if failure.code == OcfCode::ErrInstalled => return Ok(()),
            Err(failure) => return Err(failure),
            Ok(()) => eprintln!("somebody has started {name} again"),
        }
        sleep(PAUSE);
    }
}

/// While systemd is stopping the cluster, it holds back the stop of a unit that it knows as the cluster's. Only then is a reload worth
/// its time, which is seconds on a small machine. Returns the job that stops the unit.
fn prepare_for_shutdown(operation: &Operation) -> Job {
    let cluster_ends = |it: &Operation| it.manager.look_or_guess(CLUSTER).has_job;
    // For these, an ordinary job would wait for ever.
    let must_be_closed = [".socket", ".path"]
        .iter()
        .any(|it| operation.name().ends_with(it));
    if cluster_ends(operation) {
        drop_ins::load(operation);
        return if must_be_closed {
            Job::Close
        } else {
            Job::Stop
        };
    }
    let operation = operation.clone();
    in_background(move || {
        sleep(SHUTDOWN_INTERVAL);
        while !cluster_ends(&operation) {
            sleep(SHUTDOWN_INTERVAL);
        }
        drop_ins::load(&operation);
        if must_be_closed {
            close(&operation, &[operation.name().to_owned()]);
        }
    });
    Job::Stop
}

/// Does some work until it is done or the operation ends.
pub(super) fn in_background(work: impl FnOnce() + Send + 'static) {
    if let Err(error) = thread::Builder::new().spawn(work) {
        eprintln!("cannot start a thread: {error}");
    }
}

/// Returns the units that can start this one and that its start opens, such as its socket. Left open, they would start it again after
/// it has moved.
fn triggers(operation: &Operation, unit: &Unit) -> Vec<String> {
    let mut all = unit.triggered_by.clone();
    let is_guarded_socket = |it: &str| {
        it.ends_with(".socket") && operation.manager.look_or_guess(it).knows_drop_in(GUARD)
    };
    all.retain(|it| {
        !operation.is_resource(it) && (unit.pulled_in.contains(it) || is_guarded_socket(it))
    });
    all
}

/// Returns the service that a socket or a job's timer has started. It would go on accepting connections, or run beside its repetition.
fn activated(operation: &Operation, unit: &Unit) -> Vec<String> {
    let mut all = unit.triggers.clone();
    let is_meant = unit.name.ends_with(".socket") || timer::is_job(operation);
    all.retain(|it| is_meant && !operation.is_resource(it));
    all
}

fn close(operation: &Operation, units: &[String]) {
    for unit in units {
        if let Err(failure) = operation.manager.run(Job::Close, unit) {
            eprintln!("{}", failure.text);
        }
    }
}

/// Waits for everything that ends with a unit. Returns whether the unit is still down then.
fn drain_all(operation: &Operation, unit: &Unit, activated: &[String]) -> bool {
    drain_parts(operation, unit, &mut vec![unit.name.clone()]);
    close(operation, activated);
    for service in activated {
        drain(operation, service);
    }
    drain(operation, &unit.name).is_down()
}

/// systemd stops the parts of a unit, and their parts in turn, but does not wait for them.
fn drain_parts(operation: &Operation, unit: &Unit, drained: &mut Vec<String>) {
    for name in &unit.parts {
        if !drained.contains(name) && !operation.is_resource(name) {
            drained.push(name.clone());
            let part = drain(operation, name);
            machine::delete_record(operation, name);
            drain_parts(operation, &part, drained);
        }
    }
}

/// Waits until nothing is left of a unit whose stop has been ordered, or until that order is void. Returns the unit's last state.
fn drain(operation: &Operation, name: &str) -> Unit {
    loop {
        let unit = operation.manager.look_or_guess(name);
        if unit.is_down() {
            end_leftover_server(operation, &unit);
            let left = list(machine::left_over(&unit));
            if left.is_empty() {
                return unit;
            }
            eprintln!("systemd has given up stopping {name}, but its processes still run: {left}");
        } else if unit.has_job {
            eprintln!("waiting for systemd to stop {name}");
        } else {
            return unit;
        }
        sleep(PAUSE);
    }
}

/// Ends a server that still runs after systemd has stopped its unit, and the workers that share its sockets. Other children are left.
///
/// The server may still be writing its data. So it gets SIGKILL only after 80% of the timeout, shortly before the failed stop would get
/// the node fenced.
fn end_leftover_server(operation: &Operation, unit: &Unit) {
    let mut record = machine::read_record(operation, &unit.name);
    let may_be_left = unit.is_forking() && unit.leaves_children() && unit.hides_its_server();
    if !may_be_left || !record.has_had_server() {
        return;
    }
    let kill_at = operation.began + Duration::from_millis(operation.request.timeout_ms) / 10 * 8;
    let (mut term_at, mut signal) = (Some(Instant::now() + TERM_AFTER), Some(Signal::CONT));
    loop {
        let members = Local.members(unit).into_iter().map(|it| it.id);
        let workers = members.filter(|it| !Local.sockets_of(it.pid).is_disjoint(&record.sockets));
        record.servers.extend(workers);
        record.servers.retain(|it| Local.runs(*it));
        if record.servers.is_empty() {
            return;
        }
        machine::write_record(operation, &unit.name, &record);
        let (name, left) = (&unit.name, list(record.servers.iter().map(|it| it.pid)));
        eprintln!("systemd has stopped {name}, but its server still runs: {left}");
        if term_at.take_if(|at| *at <= Instant::now()).is_some() {
            signal = Some(Signal::TERM);
        }
        if Instant::now() >= kill_at && !unit.forbids_sigkill {
            signal = Some(Signal::KILL);
        }
        if let Some(signal) = signal.take().filter(|_| !unit.forbids_signals()) {
            machine::signal(&record.servers, signal);
        }
        sleep(PAUSE);
    }
}

/// Keeps the record of a unit whose server has died, so that its next start fails unless it brings up a server. No process from before
/// the stop may then pass for a new server that is still starting.
fn require_server_at_next_start(operation: &Operation) {
    let mut record = machine::read_record(operation, operation.name());
    record.seen_at = Local.now();
    machine::write_record(operation, operation.name(), &record);
}
