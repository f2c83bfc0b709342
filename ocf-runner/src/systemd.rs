//! Starts the process that runs one operation on a systemd unit, `systole agent systemd …`. That process answers as an OCF agent does.
//!
//! One process runs the whole operation, so that one timeout covers the operation, and killing the process ends it.

use crate::{Config, action::Action, environment, programs::KnownProgram};
use process::Program;
use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The drop-in of a unit that is a resource.
pub const MANAGED: &str = "50-systole.conf";
/// The drop-in of a unit that an OCF agent needs to stop its resource.
pub const NEEDED: &str = "50-systole-needed.conf";
/// The file among the drop-ins of a guarded unit that the cluster leaves to the administrator.
pub const RELEASED: &str = "50-systole.released";
/// The private node attribute in which a node says why its guards are not as they should be.
pub const UNGUARDED: &str = "systole-unguarded";
/// All drop-ins that the cluster writes.
pub const DROP_INS: [&str; 2] = [MANAGED, NEEDED];

/// The timeout for an operation whose timeout is 0. An agent may take for ever then, but a unit that never becomes
/// ready really would.
pub(crate) const DEFAULT_LIMIT: Duration = Duration::from_millis(DEFAULT_LIMIT_MS);
const DEFAULT_LIMIT_MS: u64 = 20_000;

/// What is to be done with a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Start it.
    Start,
    /// Stop it.
    Stop,
    /// Have it reload its configuration.
    Reload,
    /// The monitor of a tool, which changes nothing.
    Monitor,
    /// The monitor of the daemon, which also puts a running unit under the cluster's control.
    Adopt,
    /// Have systemd stop it only after the cluster at shutdown.
    Keep,
    /// Have systemd read its drop-ins.
    LoadDropIns,
    /// Watch which files it opens, until the timeout.
    Learn,
}

const VERBS: [(Verb, &str); 8] = [
    (Verb::Start, "start"),
    (Verb::Stop, "stop"),
    (Verb::Reload, "reload"),
    (Verb::Monitor, "monitor"),
    (Verb::Adopt, "adopt"),
    (Verb::Keep, "keep"),
    (Verb::LoadDropIns, "load-drop-ins"),
    (Verb::Learn, "learn"),
];

/// The command line of one operation. Only the same executable reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// What is to be done.
    pub verb: Verb,
    /// The full name of the unit.
    pub unit: String,
    /// The time after which the process is killed.
    pub timeout_ms: u64,
    /// As [`Config::systemd_dir`].
    pub systemd_dir: PathBuf,
    /// The resource's [`hang_marker_path`].
    pub hang_marker: Option<PathBuf>,
}

impl Request {
    /// Returns the arguments for the executable.
    #[must_use]
    pub fn arguments(&self) -> Vec<OsString> {
        let verb = VERBS.iter().find(|it| it.0 == self.verb);
        let (verb, timeout_ms) = (verb.map_or("", |it| it.1), self.timeout_ms.to_string());
        let words = ["agent", "systemd", verb, &self.unit, &timeout_ms].map(OsString::from);
        let paths = [&self.systemd_dir].into_iter().chain(&self.hang_marker);
        words.into_iter().chain(paths.map(Into::into)).collect()
    }

    /// Reads the arguments that follow `agent systemd`.
    #[must_use]
    pub fn parse(words: &[&str]) -> Option<Self> {
        let [verb, unit, timeout_ms, systemd_dir, hang_marker @ ..] = words else {
            return None;
        };
        Some(Self {
            verb: VERBS.iter().find(|it| it.1 == *verb)?.0,
            unit: (*unit).to_owned(),
            timeout_ms: timeout_ms.parse().ok()?,
            systemd_dir: systemd_dir.into(),
            hang_marker: hang_marker.first().map(Into::into),
        })
    }

    fn new(config: &Config, verb: Verb, unit: &str) -> Self {
        Self {
            verb,
            unit: unit.to_owned(),
            timeout_ms: DEFAULT_LIMIT_MS,
            systemd_dir: config.systemd_dir.clone(),
            hang_marker: None,
        }
    }
}

/// Returns the folder of the unit settings that last until the next boot. It exists if systemd is the running init (`sd_booted`(3)).
#[must_use]
pub fn runtime_units(systemd_dir: &Path) -> PathBuf {
    systemd_dir.join("system")
}

/// Returns the path of a file among those drop-ins of a unit that last until the next boot.
#[must_use]
pub fn runtime_file(systemd_dir: &Path, unit: &str, name: &str) -> PathBuf {
    runtime_units(systemd_dir).join(format!("{unit}.d/{name}"))
}

/// Returns the units that have a file of this name among their drop-ins in a folder.
#[must_use]
pub fn units_with(folder: &Path, name: &str) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let having = entries.filter(|it| it.path().join(name).exists());
    having
        .filter_map(|it| Some(it.file_name().to_str()?.strip_suffix(".d")?.to_owned()))
        .collect()
}

/// Whether systemd is running on this machine.
pub(crate) fn runs(config: &Config) -> bool {
    runtime_units(&config.systemd_dir).exists()
}

/// Returns the path of the file that a failed health check writes to tell the next stop of a systemd resource that the server hangs. The
/// file holds a number of milliseconds. The stop kills the server once the server has been idle for that long.
#[must_use]
pub fn hang_marker_path(scratch_dir: &Path, resource: &str) -> PathBuf {
    let primitive = resource.split(':').next().unwrap_or(resource);
    scratch_dir.join(format!("{primitive}.hangs"))
}

/// The command for an operation; `None` if units have no such operation.
pub(crate) fn program(config: &Config, action: &Action, unit: &str) -> Option<Program> {
    let verb = match action.operation.as_str() {
        "start" => Verb::Start,
        "stop" => Verb::Stop,
        "reload" | "reload-agent" => Verb::Reload,
        // The daemon marks its operations. A tool that looks at a unit must not change it.
        "monitor" | "status" if !action.mark.is_empty() => Verb::Adopt,
        "monitor" | "status" => Verb::Monitor,
        _ => return None,
    };
    let scratch_dir = config.scratch_dir.as_deref();
    let mut request = Request::new(config, verb, unit);
    request.hang_marker = scratch_dir.map(|dir| hang_marker_path(dir, &action.resource));
    if action.timeout_ms > 0 {
        request.timeout_ms = action.timeout_ms;
    }
    Some(match runs(config) || config.systemctl.exists() {
        true => Program::new(&config.executable).args(request.arguments()),
        // systemd is not installed. Running its program fails like any agent that is not installed.
        false => Program::new(&config.systemctl),
    })
}

/// Returns a command that makes systemd, at shutdown, stop the cluster before the unit that the action's agent depends on (such as
/// `docker.service`). Returns `None` if the agent needs no unit, systemd is not running, or a drop-in already sets that order.
pub(crate) fn keeper(config: &Config, action: &Action) -> Option<Program> {
    let unit = KnownProgram::named(&action.kind).unit_needed_for_stop()?;
    let has = |drop_in| runtime_file(&config.systemd_dir, unit, drop_in).exists();
    (runs(config) && !DROP_INS.into_iter().any(has)).then(|| {
        let variables = environment::common(config).into_iter();
        let program = Program::new(&config.executable).clear_env();
        variables
            .fold(program, |program, (name, value)| program.env(name, value))
            .args(Request::new(config, Verb::Keep, unit).arguments())
            .deadline(DEFAULT_LIMIT)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_read_as_it_was_written() {
        for (verb, _) in VERBS {
            let mut request = Request::new(&Config::default(), verb, "web.service");
            request.hang_marker = (verb == Verb::Stop).then(|| "/run/web.hangs".into());
            let arguments = request.arguments();
            let words = Vec::from_iter(arguments.iter().map(|it| it.to_str().unwrap()));
            assert_eq!(Request::parse(&words[2..]), Some(request));
        }
    }
}
