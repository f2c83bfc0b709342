//! Writes the settings by which systemd leaves a unit to the cluster, and has systemd read them.

use super::{
    Operation, PAUSE,
    manager::{CLUSTER, Manager},
    timer,
    unit::Unit,
};
use host::file::{self, Options};
use ocf_runner::systemd::{DROP_INS, MANAGED, NEEDED, Request, Verb};
use rustix::{fs::Mode, process::umask};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::Path,
    process::{Command, Stdio},
    thread::sleep,
    time::Duration,
};

/// How long a reload in the background waits for those before it.
const TURN_PATIENCE: Duration = Duration::from_secs(60);

pub(super) fn is_managed(manager: &Manager, unit: &str) -> bool {
    manager.file(unit, MANAGED).exists()
}

/// Tells systemd neither to restart the unit, nor to stop it at shutdown while the cluster runs. Returns whether that has changed the file.
/// The file is also the permit that the unit's guard asks for.
///
/// Units stop in the reverse of their order. If that order would form a cycle, which systemd may break by not stopping the cluster, the
/// unit is taken out of the shutdown instead.
pub(super) fn protect(operation: &Operation) -> bool {
    let mut settings = match follows_cluster(operation) {
        true => "[Unit]\nDefaultDependencies=no\n".to_owned(),
        false => format!("[Unit]\nBefore={CLUSTER}\n"),
    };
    if operation.name().ends_with(".service") {
        settings.push_str("[Service]\nRestart=no\n");
    }
    if timer::is_job(operation) {
        settings.push_str(timer::SETTINGS);
    }
    let path = operation.manager.file(operation.name(), MANAGED);
    if fs::read_to_string(&path).is_ok_and(|old| old == settings) {
        return false;
    }
    // A unit without a guard runs without the file too, and the next monitor tries again.
    let written = write(&path, &settings);
    written.inspect_err(|text| eprintln!("{text}")).is_ok()
}

/// Protects a running unit that somebody else has started.
pub(super) fn adopt(operation: &Operation, unit: &Unit) {
    if unit.knows_drop_in(MANAGED) && operation.is_resource(&unit.name) {
        return;
    }
    protect(operation);
    if operation.is_resource(&unit.name) {
        load_in_background(operation).unwrap_or_else(|text| eprintln!("{text}"));
    }
}

/// Has systemd stop a unit only after the cluster at shutdown, because an OCF agent needs the unit to stop its resource.
///
/// An `After=` in the cluster's unit could deadlock: if the needed unit is itself a resource, systemd would delay its stop until the
/// cluster has stopped, while the cluster waits for that stop.
pub(super) fn keep(operation: &Operation) -> Result<(), String> {
    let settings = match follows_cluster(operation) {
        true => "\n".to_owned(),
        false => format!("[Unit]\nBefore={CLUSTER}\n"),
    };
    write(&operation.manager.file(operation.name(), NEEDED), &settings)?;
    load_in_background(operation)
}

pub(super) fn remove(operation: &Operation) {
    for name in DROP_INS {
        // It may be missing.
        let _ = fs::remove_file(operation.manager.file(operation.name(), name));
    }
}

pub(super) fn withdraw_permit(operation: &Operation) {
    // A unit that the cluster has not started has none.
    let _ = fs::remove_file(operation.manager.file(operation.name(), MANAGED));
}

/// Has systemd reload its units, unless it knows this unit's files as they are. Returns the unit as it was before.
pub(super) fn load(operation: &Operation) -> Unit {
    let (manager, name) = (&operation.manager, operation.name());
    let unit = manager.look_or_guess(name);
    let is_current = |file: &&str| unit.knows_drop_in(file) == manager.file(name, file).exists();
    if unit.needs_reload || !DROP_INS.iter().all(is_current) {
        eprintln!("waiting for systemd to reload its units");
        if let Err(failure) = manager.reload_units() {
            eprintln!("systemd does not reload its units: {}", failure.text);
        }
    }
    unit
}

/// As [`load`], but one process at a time, so that one reload serves all units that are found together.
pub(super) fn load_in_turn(operation: &Operation) -> Result<(), String> {
    let folder = operation.manager.runtime_units();
    let cannot = |error: io::Error| format!("cannot lock {}: {error}", folder.display());
    let lock = File::open(&folder).map_err(cannot)?;
    while let Err(error) = lock.try_lock() {
        if operation.began.elapsed() >= TURN_PATIENCE {
            return Err(cannot(error.into()));
        }
        sleep(PAUSE);
    }
    load(operation);
    Ok(())
}

/// Replaces a file among a unit's drop-ins in `/run`.
pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    write_as(path, text, Options::unsynced(0o644))
}

/// Replaces a file among a unit's drop-ins. With the daemon's umask, systemd would warn of the file's mode whenever it loads the unit.
pub(super) fn write_as(path: &Path, text: &str, options: Options<'_>) -> Result<(), String> {
    let inherited = umask(Mode::WGRP | Mode::WOTH);
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = folder.and_then(|()| file::replace(path, text.as_bytes(), options));
    umask(inherited);
    let cannot = |error| format!("cannot write {}: {error}", path.display());
    written.map(drop).map_err(cannot)
}

/// A reload can take longer than a monitor may, so another process waits for it.
fn load_in_background(operation: &Operation) -> Result<(), String> {
    let request = Request {
        verb: Verb::LoadDropIns,
        ..operation.request.clone()
    };
    let mut command = Command::new("/proc/self/exe");
    let command = command.args(request.arguments()).stdin(Stdio::null());
    let started = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let cannot = |error| format!("cannot have systemd reload its units: {error}");
    started.map(drop).map_err(cannot)
}

/// Whether the unit is ordered after the cluster, directly or through other units.
fn follows_cluster(operation: &Operation) -> bool {
    let related = |units: &[String], how| operation.manager.related(units, how).unwrap_or_default();
    let earlier = related(&[operation.name().to_owned()], "After");
    let mut seen = BTreeSet::from(["shutdown.target".to_owned()]);
    let mut found = vec![CLUSTER.to_owned()];
    while !found.iter().any(|it| earlier.contains(it)) {
        found.retain(|it| seen.insert(it.clone()));
        if found.is_empty() {
            return false;
        }
        found = related(&found, "Before");
    }
    true
}
