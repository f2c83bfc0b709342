//! Enters the control group of a resource, and then becomes its agent.
//!
//! The daemon cannot move an agent after starting it, because the agent may have children by then. A shell in this place would drop
//! the parameters whose names it does not allow.

use crate::call::Failure;
use ocf_runner::OcfCode;
use std::{
    ffi::OsString, fs, io, os::unix::process::CommandExt as _, path::Path, process::Command,
};

/// Another daemon on this kernel may remove the group while it is still empty.
const ATTEMPTS: usize = 3;

/// With this variable, `su` and `runuser` get no login session from `pam_systemd`, which would move their command out of the group.
/// systemd has this class from version 258 on, and earlier versions refuse a session of a class that they do not know.
const NO_SESSION: (&str, &str) = ("XDG_SESSION_CLASS", "none");

/// Returns only if the program cannot be run. Without its group, the program runs all the same, and the daemon searches for its processes.
pub(crate) fn enter(group: &Path, program: &Path, arguments: &[OsString]) -> Failure {
    let mut command = Command::new(program);
    if (0..ATTEMPTS).any(|_| join(group).is_ok()) {
        command.envs((!needs_session(program)).then_some(NO_SESSION));
    } else {
        // The daemon takes a group that exists for one that was entered.
        let _ = fs::remove_dir(group);
    }
    let error = process::SpawnError {
        source: command.args(arguments).exec(),
        program: program.to_owned(),
    };
    match error.is_not_installed() {
        true => Failure::new(OcfCode::ErrInstalled, error.to_string()),
        false => error.to_string().into(),
    }
}

/// Only a login session tells `systemctl --user` where the user's systemd is. What that systemd starts is in no group of ours anyway.
fn needs_session(agent: &Path) -> bool {
    let text = cib::store::read_text(agent).unwrap_or_default();
    ["systemctl --user", "systemd-run --user"]
        .iter()
        .any(|it| text.contains(it))
}

fn join(group: &Path) -> io::Result<()> {
    fs::create_dir_all(group)?;
    fs::write(group.join("cgroup.procs"), "0")
}
