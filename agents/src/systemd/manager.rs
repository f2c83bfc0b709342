//! Asks systemd about units, and has it run jobs, as org.freedesktop.systemd1(5) describes.
//!
//! Every request is repeated until systemd answers. systemd drops its connections whenever it re-executes itself, as on every upgrade
//! of its package, and that says nothing about a unit.

use super::{PAUSE, bus::Bus, unit::Unit};
use crate::call::Failure;
use ocf_runner::{OcfCode, systemd};
use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};
use zbus::{Error, Message, OwnedObjectPath, Variant};

/// The reason for a failure without systemd.
pub(super) const ABSENT: &str = "systemd is not running on this machine";
/// The unit of the cluster's daemons.
pub(super) const CLUSTER: &str = "systole.service";

const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const UNIT: &str = "org.freedesktop.systemd1.Unit";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
/// How long systemd may be silent while it reloads its units, before it is asked again.
const RELOAD_PATIENCE: Duration = Duration::from_secs(180);

/// The running systemd.
#[derive(Clone, Debug)]
pub(super) struct Manager {
    folder: PathBuf,
}

/// What systemd is to do with a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    Start,
    Stop,
    /// A stop that ignores the order of units. In that order, systemd would keep a socket or a path unit open for the unit that needs
    /// it, and during a shutdown for the cluster, which waits for this stop.
    Close,
    Reload,
}

impl Manager {
    /// Takes systemd's runtime directory.
    pub(super) fn at(folder: &Path) -> Self {
        let folder = folder.to_owned();
        Self { folder }
    }

    pub(super) fn runs(&self) -> bool {
        self.runtime_units().is_dir()
    }

    /// Returns the folder of the settings that last until the next boot.
    pub(super) fn runtime_units(&self) -> PathBuf {
        systemd::runtime_units(&self.folder)
    }

    /// Returns the path of one of a unit's files that last until the next boot.
    pub(super) fn file(&self, unit: &str, name: &str) -> PathBuf {
        systemd::runtime_file(&self.folder, unit, name)
    }

    /// Returns the properties that a unit has at one moment.
    pub(super) fn look(&self, name: &str) -> Result<Unit, String> {
        let unit = self.ask(|bus| {
            let path = load(bus, name)?;
            // Without an interface, the answer includes the properties of the unit's type.
            let body = bus.call(&path, (PROPERTIES, "GetAll"), &"")?.body();
            Ok(unit_from(name, &body.deserialize()?))
        });
        unit.map_err(|it| format!("systemd does not tell the state of {name}: {}", it.text))
    }

    /// As [`Self::look`], but a refusal gives a unit that is neither up nor down, and has no relations.
    pub(super) fn look_or_guess(&self, name: &str) -> Unit {
        self.look(name).unwrap_or_else(|text| {
            eprintln!("{text}");
            unit_from(name, &HashMap::new())
        })
    }

    /// Returns the units that these units name in a property such as `After`.
    pub(super) fn related(&self, units: &[String], property: &str) -> Result<Vec<String>, Failure> {
        self.ask(|bus| {
            let mut all = Vec::new();
            for name in units {
                let path = load(bus, name)?;
                let reply = bus.call(&path, (PROPERTIES, "Get"), &(UNIT, property))?;
                all.extend(strings(&reply.body().deserialize()?));
            }
            Ok(all)
        })
    }

    /// Runs a job, and waits for its end. A start or a stop is repeated if somebody else's job for the unit has cancelled it.
    pub(super) fn run(&self, job: Job, unit: &str) -> Result<(), Failure> {
        let (method, mode, verb) = match job {
            Job::Start => ("StartUnit", "replace", "start"),
            Job::Stop => ("StopUnit", "replace", "stop"),
            Job::Close => ("StopUnit", "ignore-dependencies", "stop"),
            Job::Reload => ("ReloadUnit", "replace", "reload"),
        };
        loop {
            eprintln!("waiting for systemd to {verb} {unit}");
            let result = self.ask(|bus| job_result(bus, method, unit, mode));
            let refused = |it: Failure| Failure {
                text: format!("cannot {verb} {unit}: {}", it.text),
                ..it
            };
            match &*result.map_err(refused)? {
                "done" | "skipped" => return Ok(()),
                "canceled" if matches!(job, Job::Start | Job::Stop) => {
                    eprintln!("another job has cancelled the {verb} of {unit}");
                    sleep(PAUSE);
                }
                other => return Err(self.look_or_guess(unit).job_failure(verb, other).into()),
            }
        }
    }

    /// Has systemd read the files of all units again.
    pub(super) fn reload_units(&self) -> Result<(), Failure> {
        self.ask(|bus| {
            bus.set_patience(Some(RELOAD_PATIENCE))?;
            bus.call(MANAGER_PATH, (MANAGER, "Reload"), &()).map(drop)
        })
    }

    fn ask<T>(&self, request: impl Fn(&mut Bus) -> zbus::Result<T>) -> Result<T, Failure> {
        loop {
            match Bus::connect(&self.folder).and_then(|mut bus| request(&mut bus)) {
                Ok(answer) => return Ok(answer),
                Err(error) if !is_silence(&error) => return Err(refusal(&error)),
                Err(_) if !self.runs() => return Err(ABSENT.to_owned().into()),
                Err(error) => eprintln!("systemd does not answer: {error}"),
            }
            sleep(PAUSE);
        }
    }
}

fn load(bus: &mut Bus, unit: &str) -> zbus::Result<OwnedObjectPath> {
    path_in(&bus.call(MANAGER_PATH, (MANAGER, "LoadUnit"), &unit)?)
}

fn path_in(reply: &Message) -> zbus::Result<OwnedObjectPath> {
    reply.body().deserialize()
}

/// Queues a job, and returns the word for its result.
fn job_result(bus: &mut Bus, method: &str, unit: &str, mode: &str) -> zbus::Result<String> {
    const END: &str = "JobRemoved";
    bus.listen_for(END)?;
    bus.call(MANAGER_PATH, (MANAGER, "Subscribe"), &())?;
    let job = path_in(&bus.call(MANAGER_PATH, (MANAGER, method), &(unit, mode))?)?;
    bus.set_patience(None)?;
    loop {
        let body = bus.next_signal(END)?.body();
        let (_, ended, _, result): (u32, OwnedObjectPath, &str, String) = body.deserialize()?;
        if ended == job {
            return Ok(result);
        }
    }
}

/// Whether the request or its answer got lost on the way.
fn is_silence(error: &Error) -> bool {
    match error {
        Error::InputOutput(_) => true,
        Error::MethodError(name, ..) => matches!(
            name.strip_prefix("org.freedesktop.DBus.Error."),
            Some("NoReply" | "Disconnected" | "Timeout" | "TimedOut" | "NameHasNoOwner")
        ),
        _ => false,
    }
}

fn refusal(error: &Error) -> Failure {
    let Error::MethodError(name, text, _) = error else {
        return error.to_string().into();
    };
    let code = match name.as_str() {
        "org.freedesktop.systemd1.NoSuchUnit" => OcfCode::ErrInstalled,
        "org.freedesktop.DBus.Error.AccessDenied"
        | "org.freedesktop.systemd1.OnlyByDependency"
        | "org.freedesktop.systemd1.TransactionIsDestructive" => OcfCode::ErrPerm,
        _ => OcfCode::ErrGeneric,
    };
    Failure::new(code, text.as_deref().unwrap_or(name))
}

/// A property that the unit's type lacks gets its empty value.
fn unit_from(name: &str, properties: &HashMap<&str, Variant<'_>>) -> Unit {
    let text = |name| {
        properties
            .get(name)
            .and_then(|it| String::try_from(it).ok())
    };
    let list = |names: &[&str]| {
        let values = names.iter().filter_map(|name| properties.get(name));
        Vec::from_iter(values.flat_map(strings))
    };
    let flag = |name| properties.get(name).and_then(|it| bool::try_from(it).ok());
    let pid = |name| Some(u32::try_from(properties.get(name)?).ok()?.cast_signed());
    let job_id = || match properties.get("Job")? {
        Variant::Structure(job) => u32::try_from(job.fields().first()?).ok(),
        _ => None,
    };
    let changed_us = properties.get("StateChangeTimestampMonotonic");
    let next_elapse_us = properties.get("NextElapseUSecRealtime");
    let exit_status = properties.get("ExecMainStatus");
    Unit {
        name: name.to_owned(),
        id: text("Id").unwrap_or_else(|| name.to_owned()),
        load_state: text("LoadState").unwrap_or_default(),
        active_state: text("ActiveState").unwrap_or_default(),
        changed_us: changed_us.and_then(|it| it.try_into().ok()).unwrap_or(0),
        has_job: job_id().is_some_and(|id| id != 0),
        kind: text("Type").unwrap_or_default(),
        result: text("Result").unwrap_or_default(),
        exit_status: exit_status.and_then(|it| it.try_into().ok()),
        main_pid: pid("MainPID").filter(|it| *it != 0),
        exec_main_pid: pid("ExecMainPID"),
        control_group: text("ControlGroup").unwrap_or_default(),
        kill_mode: text("KillMode").unwrap_or_default(),
        forbids_sigkill: flag("SendSIGKILL") == Some(false),
        remains_after_exit: flag("RemainAfterExit") == Some(true),
        source_path: text("SourcePath").unwrap_or_default(),
        fragment_path: text("FragmentPath").unwrap_or_default(),
        is_enabled: text("UnitFileState").is_some_and(|it| it == "enabled"),
        is_pulled_in: !list(&["WantedBy", "RequiredBy"]).is_empty(),
        drop_in_paths: list(&["DropInPaths"]),
        conditions: properties.get("Conditions").map_or_default(conditions),
        needs_reload: flag("NeedDaemonReload") == Some(true),
        pulled_in: list(&["Requires", "Wants", "BindsTo"]),
        required: list(&["Requires", "Requisite", "BindsTo"]),
        parts: list(&["ConsistsOf", "BoundBy"]),
        triggered_by: list(&["TriggeredBy"]),
        triggers: list(&["Triggers"]),
        next_elapse_us: next_elapse_us
            .and_then(|it| it.try_into().ok())
            .unwrap_or(0),
    }
}

/// Each entry has the kind of a condition, two flags, the argument and the last result.
fn conditions(value: &Variant<'_>) -> Vec<String> {
    let argument = |entry: &Variant<'_>| match entry {
        Variant::Structure(entry) => String::try_from(entry.fields().get(3)?).ok(),
        _ => None,
    };
    match value {
        Variant::Array(all) => all.iter().filter_map(argument).collect(),
        _ => Vec::new(),
    }
}

fn strings(value: &Variant<'_>) -> Vec<String> {
    match value {
        Variant::Array(all) => all.iter().flat_map(String::try_from).collect(),
        _ => Vec::new(),
    }
}
