//! What systemd knows of Systole's own unit.

use std::{path::Path, process::Command};
use transport::config;

/// The unit that `systole install` lays out.
pub(crate) const UNIT: &str = "systole.service";

/// The directories in which systemd looks for units.
const UNIT_DIRS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

pub(crate) fn unit_installed() -> bool {
    Path::new("/run/systemd/system").is_dir()
        && UNIT_DIRS
            .iter()
            .any(|dir| Path::new(dir).join(UNIT).exists())
}

pub(crate) fn unit_enabled() -> bool {
    let mut asked = Command::new("systemctl");
    asked.args(["is-enabled", "--quiet", UNIT]);
    // Do not complain if systemctl cannot be run.
    asked.status().map_or(true, |status| status.success())
}

/// Whether this node's cluster is left to systemd, which would not start it after a reboot.
pub(crate) fn stays_down_at_boot() -> bool {
    runs_this_node() && !unit_enabled()
}

/// Whether the unit is the one of this node, and not of another on the same machine.
pub(crate) fn runs_this_node() -> bool {
    config::path(None) == Path::new(config::DEFAULT_PATH) && unit_installed()
}
