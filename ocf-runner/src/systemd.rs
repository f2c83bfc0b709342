//! Runs operations on systemd units through `systemctl` (which talks to systemd over D-Bus and waits for the job).

mod journal;

pub(crate) use journal::append_journal_errors;

use crate::{
    Config,
    action::Action,
    codes::OcfCode,
    environment,
    programs::{self, KnownProgram},
};
use process::Program;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Unit settings that last until the next boot. The directory exists if systemd is the running init (`sd_booted`(3)).
const RUNTIME_UNITS: &str = "/run/systemd/system";

/// Whether systemd is running on this machine.
pub(crate) fn runs() -> bool {
    Path::new(RUNTIME_UNITS).exists()
}

/// The script that runs a whole operation in one process, so that one timeout covers it and killing that process ends
/// it.
const OPERATE: [&str; 4] = [
    include_str!("systemd/servers.sh"),
    include_str!("systemd/daemons.sh"),
    include_str!("systemd/hang.sh"),
    include_str!("systemd.sh"),
];

/// The timeout for an operation whose timeout is 0. An agent may take for ever then, but a unit that never becomes
/// ready really would.
pub(crate) const DEFAULT_LIMIT: Duration = Duration::from_secs(20);

/// Returns the path of the file that a failed health check writes to tell the next stop of a systemd resource that the server hangs. The
/// file holds a number of milliseconds. The stop kills the server once the server has been idle for that long.
#[must_use]
pub fn hang_marker_path(scratch_dir: &Path, resource: &str) -> PathBuf {
    let primitive = resource.split(':').next().unwrap_or(resource);
    scratch_dir.join(format!("{primitive}.hangs"))
}

/// Returns the shell script without its comment lines. The script is passed on the shell's command line, so an init script that looks for
/// its server with `pgrep -f` could otherwise match a word in a comment and mistake this shell for the server.
fn script() -> String {
    let lines = OPERATE.iter().flat_map(|file| file.lines());
    Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with('#'))).join("\n")
}

/// The command for an operation; `None` if units have no such operation.
pub(crate) fn program(config: &Config, action: &Action, unit: &str) -> Option<Program> {
    let operation = action.operation.as_str();
    let verb = match operation {
        "start" | "stop" => operation,
        "reload" | "reload-agent" => "reload",
        // The daemon marks its operations. A tool that looks at a unit must not change it.
        "monitor" | "status" if !action.mark.is_empty() => "adopt",
        "monitor" | "status" => "monitor",
        _ => return None,
    };
    let timeout_ms = match action.timeout_ms {
        0 => DEFAULT_LIMIT.as_millis(),
        ms => ms.into(),
    };
    let (systemctl, scratch_dir) = (&config.systemctl, config.scratch_dir.as_deref());
    let note = scratch_dir.map(|dir| hang_marker_path(dir, &action.resource));
    Some(match systemctl.exists() {
        true => Program::new("/bin/sh")
            .args(["-c", &script()])
            .arg(systemctl)
            .args([verb, unit, &timeout_ms.to_string()])
            .arg(note.unwrap_or_default())
            .env("stand_in_names", programs::stand_in_names()),
        // Running it fails with an error that names the missing program.
        false => Program::new(systemctl),
    })
}

/// Returns a command that makes systemd, at shutdown, stop the cluster before the unit that the action's agent depends on (such as
/// `docker.service`). Returns `None` if the agent needs no unit, systemd is not running, or a drop-in already sets that order.
pub(crate) fn keeper(config: &Config, action: &Action) -> Option<Program> {
    let unit = KnownProgram::named(&action.kind).unit_needed_for_stop()?;
    let drop_ins = Path::new(RUNTIME_UNITS).join(format!("{unit}.d"));
    let is_settled =
        ["50-systole.conf", "50-systole-needed.conf"].map(|it| drop_ins.join(it).exists());
    (runs() && config.systemctl.exists() && !is_settled.contains(&true)).then(|| {
        let variables = environment::common(config).into_iter();
        let shell = Program::new("/bin/sh").clear_env();
        variables
            .fold(shell, |shell, (name, value)| shell.env(name, value))
            .args(["-c", &script()])
            .arg(&config.systemctl)
            .args(["keep", unit])
            .deadline(DEFAULT_LIMIT)
    })
}

/// The exit code for a unit's state according to `systemctl show`, with the reason.
pub(crate) fn monitor_code(output: &str) -> (OcfCode, String) {
    let value = |name: &str| {
        output
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .unwrap_or_default()
    };
    let (load, active) = (value("LoadState"), value("ActiveState"));
    match (load, active) {
        _ if !value("Lost").is_empty() => (
            OcfCode::ErrGeneric,
            "unit is active without its server".to_owned(),
        ),
        (_, "active" | "reloading" | "refreshing") => (OcfCode::Success, String::new()),
        _ if !value("Left").is_empty() => (OcfCode::ErrGeneric, format!("unit is {active}")),
        (_, "deactivating") => (
            OcfCode::ErrGeneric,
            format!("unit has ended with the result '{}'", value("Result")),
        ),
        ("not-found" | "bad-setting" | "error", _) => {
            (OcfCode::ErrInstalled, format!("unit is {load}"))
        }
        (_, "inactive" | "failed" | "maintenance") => {
            (OcfCode::NotRunning, format!("unit is {active}"))
        }
        _ => (
            OcfCode::ErrGeneric,
            format!(
                "systemctl did not report a known state (LoadState '{load}', ActiveState '{active}')"
            ),
        ),
    }
}

/// The meaning of the exit code of `systemctl start|stop|reload` (systemctl(1), "Exit status").
pub(crate) fn job_code(operation: &str, exit: i32) -> OcfCode {
    match exit {
        0 => OcfCode::Success,
        // A unit that does not exist (any more) is not running.
        5 if operation == "stop" => OcfCode::Success,
        4 => OcfCode::ErrPerm,
        5 => OcfCode::ErrInstalled,
        _ => OcfCode::ErrGeneric,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states() {
        let code = |text| monitor_code(text).0;
        assert_eq!(
            code("LoadState=loaded\nActiveState=active\n"),
            OcfCode::Success
        );
        assert_eq!(
            code("LoadState=loaded\nActiveState=failed\n"),
            OcfCode::NotRunning
        );
        assert_eq!(
            code("LoadState=not-found\nActiveState=inactive\n"),
            OcfCode::ErrInstalled
        );
        assert_eq!(code("nonsense"), OcfCode::ErrGeneric);
    }

    #[test]
    fn a_unit_that_is_gone_is_stopped() {
        assert_eq!(job_code("stop", 5), OcfCode::Success);
        assert_eq!(job_code("start", 5), OcfCode::ErrInstalled);
    }
}
