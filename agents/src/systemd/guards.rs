//! Keeps everybody but the cluster from starting a unit that must run on one node (safety.md, 54).
//!
//! A *guard* is a drop-in in `/etc` with one condition: the unit has a *permit* in `/run`. The drop-in that the cluster writes for a start
//! is such a permit, and so is the file that releases the unit in maintenance. So a boot ends every permit, and neither a crash nor an
//! upgrade of the daemons ends one.
//!
//! [`resources`] and [`decision`] are pure. This file asks systemd, and makes the files equal to the decision.

mod decision;
mod resources;

pub use decision::Packaged;
pub use resources::{Resource, Spread};

use super::{
    drop_ins,
    manager::{Job, Manager},
    unit::Unit,
};
use cib::Element;
use decision::{Decision, Guard, Machine};
use host::file::Options;
use ocf_runner::{
    Action, Agent, Runner,
    systemd::{MANAGED, RELEASED, units_with},
};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

/// The name of a guard. It sorts last, because a later drop-in can delete all conditions. The script `postrm` of the packages has it too.
pub const GUARD: &str = "zz-systole-guard.conf";
/// The folder of the administrator's unit settings.
const PERSISTENT_UNITS: &str = "/etc/systemd/system";

/// Returns the units with which packages would start the server of a resource that has an OCF agent.
pub type FindPackaged<'a> = &'a dyn Fn(&Resource) -> Vec<Packaged>;

/// The guards of this machine.
pub struct Guards<'a> {
    manager: Manager,
    runner: &'a Runner,
    find_packaged: FindPackaged<'a>,
}

/// What the guards mean for some resources, once the cluster manages those.
#[derive(Debug, Default)]
pub struct Forecast {
    /// The units that get a guard.
    pub guarded: BTreeSet<String>,
    /// The enabled units that get none, although they may start the same server.
    pub enabled_without_guard: BTreeSet<String>,
    /// The aliases that are restored.
    pub aliases: BTreeSet<String>,
}

impl<'a> Guards<'a> {
    /// Returns `None` if systemd is not running.
    pub fn of(runner: &'a Runner, find_packaged: FindPackaged<'a>) -> Option<Self> {
        let manager = Manager::at(&runner.config().systemd_dir);
        manager.runs().then_some(Self {
            manager,
            runner,
            find_packaged,
        })
    }

    /// Says what happens to the units of the resources that `is_meant` accepts, and changes nothing. `can_guard` is false on a node that
    /// installs no guards.
    #[must_use]
    pub fn forecast(
        &self,
        (document, node, now_s): (&Element, &str, i64),
        is_meant: &dyn Fn(&str) -> bool,
        can_guard: bool,
    ) -> Forecast {
        let mut all = resources::of(document, node, now_s);
        // A plain clone matters to every other resource, because it keeps its units from being guarded.
        all.retain(|it| is_meant(&it.id) || it.spread == Spread::PlainClone);
        all.iter_mut().for_each(|it| it.is_released = false);
        let decision = Decision::of(&all, &guarded_units(), self);
        let mut forecast = Forecast::default();
        let doubtful = decision.doubtful.iter().filter(|it| is_meant(&it.0));
        let mut unguarded = BTreeSet::from_iter(doubtful.map(|it| it.1.clone()));
        unguarded.retain(|it| !decision.guards.contains_key(it));
        if can_guard {
            forecast.guarded = decision.guards.into_keys().collect();
            all.retain(|it| is_meant(&it.id));
            forecast.aliases = decision::lost_aliases(&all, self).into_keys().collect();
        } else {
            unguarded.extend(decision.guards.into_keys());
        }
        unguarded.retain(|it| self.look(it).is_enabled);
        forecast.enabled_without_guard = unguarded;
        forecast
    }

    /// Makes the guards, the releases and the aliases of this machine fit the configuration. `tell` gets a line for each change.
    /// `started` gets each resource whose unit somebody else has started under a release, once for each such start.
    ///
    /// # Errors
    /// A file cannot be changed, or systemd refuses. Everything else has been done then.
    pub fn reconcile(
        &self,
        (document, node, now_s): (&Element, &str, i64),
        tell: &mut dyn FnMut(String),
        started: &mut dyn FnMut(&str) -> Result<(), String>,
    ) -> Result<(), String> {
        let _turn = take_turn(&self.manager)?;
        let resources = resources::of(document, node, now_s);
        let mut changes = Changes::new(&self.manager, tell);
        for (alias, file) in decision::lost_aliases(&resources, self) {
            let link = Path::new(PERSISTENT_UNITS).join(&alias);
            let made = symlink(file, &link).map_err(cannot("make", &link));
            changes.of_units(made, format!("restored the alias {alias}"));
        }
        // An alias can tie a socket to its unit.
        changes.load();
        let present = guarded_units();
        let decision = Decision::of(&resources, &present, self);
        let released = units_with(&self.manager.runtime_units(), RELEASED);
        for unit in decision.released.difference(&released) {
            let written = drop_ins::write(&self.manager.file(unit, RELEASED), "");
            changes.note(written, format!("the administrator may start {unit}"));
        }
        for (unit, guard) in &decision.guards {
            self.install(unit, guard, &mut changes);
        }
        changes.give_back(
            present
                .iter()
                .filter(|it| !decision.guards.contains_key(*it)),
        );
        changes.load();
        for unit in released.difference(&decision.released) {
            let removed = remove(&self.manager.file(unit, RELEASED));
            changes.note(removed, format!("the release of {unit} has ended"));
        }
        for unit in released.union(&decision.released) {
            if let Some(resource) = decision.resources.get(unit) {
                let told = self.tell_of_start(unit, &mut || started(resource));
                changes.failures.extend(told.err());
            }
        }
        for (unit, guard) in &decision.guards {
            self.close_if_forbidden(unit, guard, &mut changes);
        }
        changes.finish()
    }

    fn install(&self, unit: &str, guard: &Guard, changes: &mut Changes<'_>) {
        let (path, text) = (
            guard_file(unit),
            guard.text(unit, &self.manager.runtime_units()),
        );
        if fs::read_to_string(&path).is_ok_and(|old| old == text) {
            // The last run may have ended before its reload.
            let loaded = self.look(unit);
            let is_read = loaded.knows_drop_in(GUARD);
            changes.needs_reload |= loaded.load_state == "loaded" && !is_read;
            if is_read && loaded.load_state == "loaded" && !Guard::is_in_force(&loaded) {
                let text =
                    format!("a drop-in that sorts after {GUARD} deletes the conditions of {unit}");
                changes.failures.push(text);
            }
        } else {
            let written = drop_ins::write_as(&path, &text, Options::synced(0o644));
            changes.of_units(written, format!("only the cluster can start {unit}"));
        }
    }

    /// Nothing monitors a resource where the cluster has not started it, so a second server would stay for good. The file of a release
    /// holds the time of the last start that was told.
    fn tell_of_start(
        &self,
        name: &str,
        tell: &mut dyn FnMut() -> Result<(), String>,
    ) -> Result<(), String> {
        let (unit, release) = (self.look(name), self.manager.file(name, RELEASED));
        let start = unit.changed_us.to_string();
        let is_known = drop_ins::is_managed(&self.manager, name)
            || fs::read_to_string(&release).is_ok_and(|it| it == start);
        if unit.is_down() || is_known {
            return Ok(());
        }
        tell()?;
        match release.exists() {
            true => drop_ins::write(&release, &start),
            false => Ok(()),
        }
    }

    /// A socket that was open before its guard came would keep its port, and accept clients that nobody serves.
    fn close_if_forbidden(&self, unit: &str, guard: &Guard, changes: &mut Changes<'_>) {
        let has_permit = |owner: &String| {
            let mut permits = [MANAGED, RELEASED].into_iter();
            permits.any(|it| self.manager.file(owner, it).exists())
        };
        if guard.must_be_closed(unit, self) && !guard.owners.iter().any(has_permit) {
            let closed = self.manager.run(Job::Close, unit).map_err(|it| it.text);
            changes.note(closed, format!("closed {unit}"));
        }
    }
}

impl Machine for Guards<'_> {
    fn unit_of(&self, resource: &Resource) -> Option<String> {
        let (class @ ("systemd" | "service"), kind) = resource.agent.split_once(':')? else {
            return None;
        };
        let action = Action {
            class: class.to_owned(),
            kind: kind.to_owned(),
            ..Action::default()
        };
        match self.runner.locate(&action) {
            Ok(Agent::Systemd(unit)) => Some(unit),
            _ => None,
        }
    }

    fn packaged(&self, resource: &Resource) -> Vec<Packaged> {
        (self.find_packaged)(resource)
    }

    fn look(&self, name: &str) -> Unit {
        self.manager.look_or_guess(name)
    }

    fn text_of(&self, unit: &Unit) -> String {
        fs::read_to_string(&unit.fragment_path).unwrap_or_default()
    }
}

/// Removes every guard of this machine. `tell` gets a line for each.
///
/// # Errors
/// A file cannot be removed, or systemd refuses to reload its units.
pub fn give_all_back(tell: &mut dyn FnMut(String)) -> Result<(), String> {
    let manager = Manager::at(&ocf_runner::Config::default().systemd_dir);
    let _turn = manager.runs().then(|| take_turn(&manager)).transpose()?;
    let mut changes = Changes::new(&manager, tell);
    changes.give_back(guarded_units().iter());
    changes.load();
    changes.finish()
}

/// Returns whether guards can be written on this machine.
#[must_use]
pub fn can_be_written() -> bool {
    rustix::fs::access(PERSISTENT_UNITS, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Returns the units that have a guard on this machine.
#[must_use]
pub fn guarded_units() -> BTreeSet<String> {
    units_with(Path::new(PERSISTENT_UNITS), GUARD)
}

/// Collects what has been done. One unit's failure must not leave the other units unguarded.
struct Changes<'a> {
    manager: &'a Manager,
    tell: &'a mut dyn FnMut(String),
    needs_reload: bool,
    failures: Vec<String>,
}

impl<'a> Changes<'a> {
    fn new(manager: &'a Manager, tell: &'a mut dyn FnMut(String)) -> Self {
        Self {
            manager,
            tell,
            needs_reload: false,
            failures: Vec::new(),
        }
    }

    fn note(&mut self, result: Result<(), String>, line: String) {
        match result {
            Ok(()) => (self.tell)(line),
            Err(text) => self.failures.push(text),
        }
    }

    /// Notes a change that systemd has to read.
    fn of_units(&mut self, result: Result<(), String>, line: String) {
        self.needs_reload |= result.is_ok();
        self.note(result, line);
    }

    fn give_back<'u>(&mut self, units: impl Iterator<Item = &'u String>) {
        for unit in units {
            let path = guard_file(unit);
            self.of_units(
                remove(&path),
                format!("{unit} can be started without the cluster again"),
            );
            // The folder stays if it has other drop-ins.
            let _ = path.parent().map(fs::remove_dir);
        }
    }

    fn load(&mut self) {
        if std::mem::take(&mut self.needs_reload)
            && self.manager.runs()
            && let Err(failure) = self.manager.reload_units()
        {
            let text = format!("systemd does not reload its units: {}", failure.text);
            self.failures.push(text);
        }
    }

    fn finish(self) -> Result<(), String> {
        match self.failures.is_empty() {
            true => Ok(()),
            false => Err(self.failures.join("; ")),
        }
    }
}

/// A process that outlives its daemon must end before the next one begins.
fn take_turn(manager: &Manager) -> Result<File, String> {
    let folder = manager.runtime_units();
    let turn = File::open(&folder).and_then(|it| it.lock().map(|()| it));
    turn.map_err(cannot("lock", &folder))
}

fn guard_file(unit: &str) -> PathBuf {
    Path::new(PERSISTENT_UNITS).join(format!("{unit}.d/{GUARD}"))
}

fn remove(path: &Path) -> Result<(), String> {
    fs::remove_file(path).map_err(cannot("remove", path))
}

fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> String + use<> {
    let what = format!("cannot {verb} {}", path.display());
    move |error| format!("{what}: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_removal_of_the_package_finds_every_guard() {
        let script = include_str!("../../../packaging/debian/postrm");
        assert!(script.contains(&guard_file("*").display().to_string()));
    }
}
