//! Asks an init script whether its server runs.

use super::{daemons::names_living_process, machine::Local, record::Sign};
use regex_lite::Regex;
use std::{
    fs,
    path::PathBuf,
    process::{Command, Stdio},
};

/// How long the action `status` may take, in seconds.
const STATUS_LIMIT_S: &str = "3";
/// Without these variables, the distributions' libraries for init scripts would pass the question on to systemd.
const UNREDIRECTED: [&str; 3] = [
    "SYSTEMCTL_SKIP_REDIRECT",
    "_SYSTEMCTL_SKIP_REDIRECT",
    "SYSTEMD_NO_WRAP",
];

/// Returns why the script's action `status`, or else its PID file, shows that its server does not run.
pub(super) fn loss(script: &str) -> Option<String> {
    let text = String::from_utf8_lossy_owned(fs::read(script).ok()?);
    // The status of other scripts, such as a firewall's, means something else.
    if !manages_process(&text) {
        return None;
    }
    match has_status(&text).then(|| status(script)).flatten() {
        Some(true) => None,
        Some(false) => Some(format!(
            "'{script} status' says that the server is not running"
        )),
        None => {
            let file = pid_file(&text)?;
            (!names_living_process(&file, &Local)?).then(|| Sign::PidFile(file).loss())
        }
    }
}

/// Returns whether the action `status` says that the server runs; `None` if it does not tell.
fn status(script: &str) -> Option<bool> {
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", STATUS_LIMIT_S, script, "status"]);
    command.envs(UNREDIRECTED.map(|name| (name, "1")));
    let command = command.env("LC_ALL", "C").current_dir("/");
    let output = command.stdin(Stdio::null()).output().ok()?;
    let said = String::from_utf8_lossy_owned([output.stdout, output.stderr].concat());
    match output.status.code()? {
        0 => Some(true),
        // A script without that action prints its usage, and exits with one of the same codes.
        1..=3 if !said.contains("Usage") && !said.contains("usage") => Some(false),
        _ => None,
    }
}

fn manages_process(text: &str) -> bool {
    let signs = r"(?i)^DAEMON=|pid_?file|\.pid|pidof|pgrep|start.stop.daemon|status_of_proc|(start|check|kill)proc";
    let (Ok(signs), Ok(void)) = (Regex::new(signs), Regex::new(r"^\s*#|^DAEMON=.?none")) else {
        return false;
    };
    text.lines()
        .any(|it| signs.is_match(it) && !void.is_match(it))
}

fn has_status(text: &str) -> bool {
    let signs = Regex::new(r"^[^#]*(\bstatus\b[^#]*\)|init-d-script)");
    signs.is_ok_and(|signs| text.lines().any(|line| signs.is_match(line)))
}

/// Returns the PID file that a script declares, without running the script.
fn pid_file(text: &str) -> Option<PathBuf> {
    let declared = |variable: &str| {
        let mut assignments = text.lines().rev().filter_map(|line| line.split_once('='));
        let (_, rest) = assignments.find(|it| it.0.eq_ignore_ascii_case(variable))?;
        Some(rest.split([' ', ';', '|']).next()?.replace(['"', '\''], ""))
    };
    let (path, name) = (declared("PIDFILE")?, declared("NAME").unwrap_or_default());
    Some(
        path.replace("${NAME}", &name)
            .replace("$NAME", &name)
            .into(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_read_without_its_comments() {
        assert!(manages_process("start-stop-daemon --start") && manages_process("DAEMON=/bin/a"));
        assert!(!manages_process(
            "  # no PIDFILE\nDAEMON=\"none\"\nnft -f rules"
        ));
        assert!(
            has_status("  reload|status)") && has_status("#!/bin/sh\n. /lib/init/init-d-script")
        );
        assert!(!has_status("# status)\nstatus_of_proc\nstart)"));
        let text = "NAME=old\nNAME='died' # now\npidfile=\"/run/${NAME}/$NAME.pid\"; true";
        assert_eq!(pid_file(text), Some("/run/died/died.pid".into()));
    }
}
