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
/// `packaging/tmpfiles.d` has login shells set it again.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_shell_sets_the_variable_again_only_in_the_group_of_a_resource() {
        let rules = include_str!("../../packaging/tmpfiles.d/systole.conf");
        let rule = rules.lines().find(|it| it.starts_with("f+ ")).unwrap();
        let (_, script) = rule.split_once(" - ").unwrap();
        let value_in = |group: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, format!("0::/system.slice/{group}\n")).unwrap();
            let script = script.replace("/proc/self/cgroup", file.path().to_str().unwrap());
            let script = format!("{script}\nprintenv {}", NO_SESSION.0);
            let mut shell = Command::new("sh");
            let ended = shell
                .env_remove(NO_SESSION.0)
                .args(["-c", &script])
                .output();
            String::from_utf8(ended.unwrap().stdout).unwrap()
        };
        assert_eq!(
            value_in("systole.service/web@anything@1.resource").trim(),
            NO_SESSION.1
        );
        assert_eq!(value_in("cron.service"), "");
    }
}
