//! Finds out whether a unit that systemd calls active has lost its server. The server may run in the unit itself, or in one of the
//! units that it groups: systemd keeps the grouping unit active when those have failed.

use super::{
    Operation, PAUSE,
    daemons::Machine as _,
    init_script,
    machine::{self, Local},
    record::{Evidence, Record},
    server::{self, Verdict},
    unit::{Unit, is_service_or_target},
};
use ocf_runner::systemd::Verb;
use std::thread::sleep;

/// A server that has ended.
#[derive(Debug)]
pub(super) struct Loss {
    /// The name of the unit in which the server ran.
    pub(super) unit: String,
    pub(super) reason: String,
}

/// How a unit is doing that another unit groups.
enum Part {
    Runs,
    /// It has ended as it may, or is not meant to run.
    Rests,
    /// It has failed before it was ever seen running.
    Unstarted,
    Lost(String),
}

/// Returns a loss only if three looks in a row find it, together with the unit's latest state. One look can be wrong, because somebody
/// may restart the unit between the question to systemd and the look at the processes.
pub(super) fn confirmed_loss(
    operation: &Operation,
    mut unit: Unit,
) -> Result<(Unit, Option<Loss>), String> {
    for _ in 0..2 {
        if loss(operation, &unit).is_none() {
            return Ok((unit, None));
        }
        sleep(PAUSE);
        unit = operation.settled()?;
    }
    let loss = loss(operation, &unit);
    Ok((unit, loss))
}

/// Looks once, and brings the records of the unit and of the units that it groups up to date.
pub(super) fn loss(operation: &Operation, unit: &Unit) -> Option<Loss> {
    if !is_service_or_target(&unit.name) || !unit.is("active") || unit.has_job {
        return None;
    }
    if unit.hides_its_server() {
        let mut record = machine::read_record(operation, &unit.name);
        let reason = match judge(operation, unit, &mut record) {
            Verdict::Runs => return None,
            Verdict::Lacks(sign) => Some(sign.loss()),
            Verdict::Absent if record.has_had_server() && unit.main_pid.is_none() => {
                Some("no process of the server is left".to_owned())
            }
            Verdict::Absent => ask_init_script(operation, unit),
        };
        if let Some(reason) = reason {
            let unit = unit.name.clone();
            return Some(Loss { unit, reason });
        }
    }
    match unit.main_pid {
        Some(_) => None,
        None => loss_among_parts(operation, unit),
    }
}

/// Calls `visit` for each unit that starts and stops with `unit`, directly or through others. Resources are left out.
pub(super) fn for_each_part(operation: &Operation, unit: &Unit, mut visit: impl FnMut(&Unit)) {
    let (mut names, mut next) = (vec![unit.name.clone()], Some(unit.clone()));
    let mut visited = 0;
    while let Some(current) = next {
        for name in current.grouped() {
            if !names.contains(name) && !operation.is_resource(name) {
                names.push(name.clone());
            }
        }
        visited += 1;
        let name = names.get(visited);
        next = name.map(|it| operation.manager.look_or_guess(it));
        next.iter().for_each(&mut visit);
    }
}

fn judge(operation: &Operation, unit: &Unit, record: &mut Record) -> Verdict {
    let verdict = server::judge(record, unit, &Local);
    if verdict == Verdict::Runs || record.is_proven() {
        machine::write_record(operation, &unit.name, record);
    }
    verdict
}

/// Only the script itself can tell about a server that has ended before anybody saw it.
fn ask_init_script(operation: &Operation, unit: &Unit) -> Option<String> {
    let is_asked = operation.request.verb != Verb::Stop
        && unit.is_init_script()
        && Local.members(unit).is_empty();
    is_asked.then(|| init_script::loss(&unit.source_path))?
}

fn loss_among_parts(operation: &Operation, unit: &Unit) -> Option<Loss> {
    let (mut lost, mut unstarted, mut has_running_part) = (None, None, false);
    for_each_part(operation, unit, |part| {
        let unit = part.name.clone();
        match examine(operation, part) {
            Part::Runs => has_running_part = true,
            Part::Rests => {}
            Part::Unstarted => unstarted = Some(unit),
            Part::Lost(reason) => lost = Some(Loss { unit, reason }),
        }
    });
    lost.or_else(|| {
        let unit = unstarted.filter(|_| !has_running_part)?;
        let reason = format!("{unit} has failed to start");
        Some(Loss { unit, reason })
    })
}

/// A part has failed if it ran earlier and then crashed, or if its server has ended, even cleanly. A unit that systemd starts on demand
/// may stop cleanly.
fn examine(operation: &Operation, part: &Unit) -> Part {
    let (name, has_failed) = (&part.name, part.result != "success");
    if name.ends_with(".target") || part.active_state.is_empty() {
        return Part::Rests;
    }
    let mut record = machine::read_record(operation, name);
    if part.has_job || part.is("reloading") || part.is("activating") && !has_failed {
        return Part::Runs;
    }
    if !part.is("active") {
        return match has_failed {
            true if record.evidence.is_some() => Part::Lost(format!(
                "{name} has ended with the result '{}'{}",
                part.result,
                part.killing()
            )),
            true if part.kind != "oneshot" => Part::Unstarted,
            false if record.has_had_server() && part.triggered_by.is_empty() => {
                Part::Lost(format!("{name} has stopped"))
            }
            _ => Part::Rests,
        };
    }
    match judge(operation, part, &mut record) {
        Verdict::Runs => Part::Runs,
        Verdict::Lacks(sign) => Part::Lost(format!("in {name}, {}", sign.loss())),
        Verdict::Absent if part.main_pid.is_some() => {
            if record.evidence.is_none() {
                record.evidence = Some(Evidence::Main);
                machine::write_record(operation, name, &record);
            }
            Part::Runs
        }
        Verdict::Absent if record.has_had_server() => {
            Part::Lost(format!("the server of {name} has ended"))
        }
        Verdict::Absent => Part::Rests,
    }
}
