//! What systemd knows of Systole's own unit.

use std::{path::Path, process::Command};
use transport::config;

/// The unit that `systole install` lays out.
pub const UNIT: &str = "systole.service";

/// The directories in which systemd looks for units.
const UNIT_DIRS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// Whether systemd runs, and has the unit.
#[must_use]
pub fn unit_installed() -> bool {
    Path::new("/run/systemd/system").is_dir()
        && UNIT_DIRS
            .iter()
            .any(|dir| Path::new(dir).join(UNIT).exists())
}

/// Whether systemd starts the unit at boot.
#[must_use]
pub fn unit_enabled() -> bool {
    let mut asked = Command::new("systemctl");
    // With a root, systemctl reads the files itself, and does not wait for a systemd that hangs.
    asked.args(["--root=/", "is-enabled", "--quiet", UNIT]);
    // Do not complain if systemctl cannot be run.
    asked.status().map_or(true, |status| status.success())
}

/// Whether this node's cluster is left to systemd, which would not start it after a reboot.
#[must_use]
pub fn stays_down_at_boot() -> bool {
    runs_this_node() && !unit_enabled()
}

/// Whether the unit is the one of this node, and not of another on the same machine.
#[must_use]
pub fn runs_this_node() -> bool {
    config::path(None) == Path::new(config::DEFAULT_PATH) && unit_installed()
}

/// Whether somebody has masked one of the unit's aliases, which stops nothing.
#[must_use]
pub fn has_masked_alias() -> bool {
    let is_masked = |file: &Path| {
        file.read_link()
            .is_ok_and(|to| to == Path::new("/dev/null"))
    };
    let aliases = [
        "pacemaker.service",
        "corosync.service",
        "pacemaker_remote.service",
    ];
    let is_in = |dir: &&str| {
        aliases
            .iter()
            .any(|name| is_masked(&Path::new(dir).join(name)))
    };
    runs_this_node() && UNIT_DIRS.iter().any(is_in)
}
