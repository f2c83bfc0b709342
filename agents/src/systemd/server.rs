//! Judges whether the server of an active unit runs, where systemd's state is misleading. A unit that is generated from an init script,
//! for example, stays active when its server has died.
//!
//! Not every process is a server: a unit may leave a job in the background, whose end is no failure. So the server's processes are
//! recognised while they run, and kept in the unit's [`Record`].

use super::{
    daemons::{self, Machine, Process, SERVER_AGE_TICKS, Scan},
    record::{Evidence, Record, Sign},
    unit::Unit,
};
use host::proc::TICKS_PER_SECOND;

/// After a start or a reload of its unit, a server has this long to listen again. Monitors look for daemons for as long.
const STARTING_TICKS: u64 = 300 * TICKS_PER_SECOND;
/// When a server replaces itself without a reload of its unit, the new process has this long to begin listening.
const REPLACING_TICKS: u64 = 10 * TICKS_PER_SECOND;

/// Whether the server of a unit runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It runs, or a replacement may still come.
    Runs,
    /// It has no process. The record says whether the unit has ever had a server.
    Absent,
    /// One of several daemons has ended. It had this sign.
    Lacks(Sign),
}

/// Judges an active unit, and brings its record up to date.
pub(super) fn judge(record: &mut Record, unit: &Unit, machine: &impl Machine) -> Verdict {
    let now = machine.now();
    record.servers.retain(|it| machine.runs(*it));
    if record.change != Some(unit.changed_us) {
        note_change(record, unit, now, machine);
    }
    let scan = match needs_scan(record, now, machine) {
        true => daemons::scan(record, machine.members(unit), now, machine),
        false => Scan::default(),
    };
    if record.servers.is_empty() && !record.is_proven() {
        recognise_by_age(record, unit, &scan, now);
    }
    let missing = scan.missing.first().filter(|_| unit.hides_its_server());
    if !record.servers.is_empty() && missing.is_none() {
        (record.seen_at, record.missed_at) = (now, None);
        return Verdict::Runs;
    }
    if !record.is_proven() {
        return Verdict::Absent;
    }
    let missed_for = now.saturating_sub(*record.missed_at.get_or_insert(now));
    match missing.and_then(|it| it.sign.clone()) {
        _ if may_be_replaced(record, &scan, now, missed_for) => Verdict::Runs,
        _ if record.servers.is_empty() => Verdict::Absent,
        Some(sign) if missed_for >= SERVER_AGE_TICKS => Verdict::Lacks(sign),
        // Another daemon of the unit may be about to restart the missing one.
        _ => Verdict::Runs,
    }
}

/// A start or a reload may change the unit's daemons and their ports, so only the daemons that still run are kept, without their signs.
fn note_change(record: &mut Record, unit: &Unit, now: u64, machine: &impl Machine) {
    record.change = Some(unit.changed_us);
    (record.unchanged_at, record.changed_at) = (record.seen_at, now);
    record.missed_at = None;
    record.daemons.retain(|it| machine.runs(it.top));
    record.daemons.iter_mut().for_each(|it| it.sign = None);
}

/// Whether the list of daemons may be incomplete or out of date. A scan reads the sockets of every process of the unit, which is too
/// slow for every monitor.
fn needs_scan(record: &Record, now: u64, machine: &impl Machine) -> bool {
    let mut daemons = record.daemons.iter();
    !record.is_proven()
        || record.servers.is_empty()
        || now.saturating_sub(record.changed_at) < STARTING_TICKS
        || daemons.any(|it| it.sign.is_none() || !machine.runs(it.top))
}

/// Without a port or a PID file, the server is whatever has run for some time. If such a server has ended, it is whatever has replaced it.
fn recognise_by_age(record: &mut Record, unit: &Unit, scan: &Scan, now: u64) {
    let is_old = |it: &&Process| now.saturating_sub(it.id.born) >= SERVER_AGE_TICKS;
    if record.evidence == Some(Evidence::Lasting) {
        record.servers = newcomers(record.seen_at, scan).map(|it| it.id).collect();
    } else if unit.is_init_script() || unit.is_forking() && !unit.leaves_children() {
        record.servers = scan.members.iter().filter(is_old).map(|it| it.id).collect();
        if !record.servers.is_empty() {
            record.evidence = Some(Evidence::Lasting);
        }
    }
}

/// Whether one of the unit's processes may be a new server that does not listen yet, as after a reload, an upgrade or a restart.
fn may_be_replaced(record: &Record, scan: &Scan, now: u64, missed_for: u64) -> bool {
    let mut candidates = newcomers(record.seen_at, scan);
    candidates.any(|it| match record.changed_at > record.seen_at {
        _ if scan.sessions.contains(&it.id.pid) => false,
        true => now.saturating_sub(record.changed_at) < STARTING_TICKS,
        false => missed_for.max(now.saturating_sub(it.id.born)) < REPLACING_TICKS,
    })
}

/// Lists the processes that have no parent in the unit, and were started after the server was last seen running.
fn newcomers(seen_at: u64, scan: &Scan) -> impl Iterator<Item = &Process> {
    let all = scan.members.iter();
    all.filter(move |it| it.id.born >= seen_at && scan.member(it.parent).is_none())
}

#[cfg(test)]
mod tests;
