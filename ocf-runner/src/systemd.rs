//! Runs operations on systemd units through `systemctl` (which talks to systemd over D-Bus and waits for the job).

use crate::codes::OcfCode;
use process::Program;
use std::{fs, io, os::unix::fs::PermissionsExt, path::Path, time::Duration};

/// Unit settings that last until the next boot. The directory exists if systemd is the running init (`sd_booted`(3)).
const RUNTIME_UNITS: &str = "/run/systemd/system";

/// Whether systemd is running on this machine.
pub(crate) fn runs() -> bool {
    Path::new(RUNTIME_UNITS).exists()
}

/// Settings for units managed by the cluster. systemd stops units in the reverse of the order in which it starts
/// them, so they are stopped after systole. Restarting them is up to the cluster, not systemd.
const DROP_IN: &str = "[Unit]\nBefore=systole.service\n[Service]\nRestart=no\n";

/// The name of the file with these settings in a unit's directory; `systemd.sh` looks for it.
const DROP_IN_FILE: &str = "50-systole.conf";

/// The script that runs a whole operation in one process, so that one timeout covers it and killing that process ends
/// it.
const OPERATE: &str = include_str!("systemd.sh");

/// The timeout for an operation whose timeout is 0. An agent may take for ever then, but a unit that never becomes
/// ready really would.
pub(crate) const DEFAULT_LIMIT: Duration = Duration::from_secs(20);

/// Keeps systemd from stopping a unit that the cluster has started, even when the host shuts down. From its `start`
/// on, systemd leaves the unit alone until the cluster has exited, or until the cluster itself is about to `stop` it.
/// The operation that follows makes systemd read the new settings: a start always, a stop if they would hold it up.
///
/// # Errors
/// The directory cannot be written.
pub(crate) fn protect_unit(operation: &str, unit: &str) -> io::Result<()> {
    if !runs() {
        // The directory would make programs think that it is.
        return Ok(());
    }
    let dir = Path::new(RUNTIME_UNITS).join(format!("{unit}.d"));
    let file = dir.join(DROP_IN_FILE);
    let kept = fs::read_to_string(&file).ok();
    match (operation, kept) {
        ("start", kept) if kept.as_deref() != Some(DROP_IN) => {
            fs::create_dir_all(&dir)?;
            write_drop_in(&file)
        }
        ("stop", Some(_)) => fs::remove_file(&file),
        _ => Ok(()),
    }
}

/// Under the daemon's umask, systemd would warn of the file's mode whenever it loads the unit.
fn write_drop_in(file: &Path) -> io::Result<()> {
    fs::write(file, DROP_IN)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o644))
}

/// The command for an operation; `None` if units have no such operation.
pub(crate) fn program(systemctl: &Path, operation: &str, unit: &str) -> Option<Program> {
    let verb = match operation {
        "start" | "stop" => operation,
        "reload" | "reload-agent" => "reload",
        "monitor" | "status" => "monitor",
        _ => return None,
    };
    Some(match systemctl.exists() {
        true => Program::new("/bin/sh")
            .args(["-c", OPERATE])
            .arg(systemctl)
            .args([verb, unit]),
        // Running it fails with an error that names the missing program.
        false => Program::new(systemctl),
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
        (_, "active" | "reloading" | "refreshing") => (OcfCode::Success, String::new()),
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
    fn everybody_can_read_the_drop_in() {
        let private = tempfile::NamedTempFile::new().unwrap();
        write_drop_in(private.path()).unwrap();
        let mode = fs::metadata(&private).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644);
    }

    #[test]
    fn a_unit_that_is_gone_is_stopped() {
        assert_eq!(job_code("stop", 5), OcfCode::Success);
        assert_eq!(job_code("start", 5), OcfCode::ErrInstalled);
    }
}
