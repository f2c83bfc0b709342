//! What an installation in `/usr` needs besides its files: users, directories, labels and an enabled unit. The package's scripts do the same.

use super::{
    Outcome,
    contents::{self, UNIT},
    tree::cannot,
};
use client::{Failure, exit};
use ocf_agents::guards;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use transport::{
    config::{self, Config},
    lock,
};

/// Takes every step, also after one has failed. An upgrade leaves the unit enabled or disabled.
pub(super) fn set_up(
    files: &[PathBuf],
    is_first: bool,
    is_dry: bool,
    outcome: &mut Outcome,
) -> Result<(), Failure> {
    let mut results = vec![
        run(&["systemd-sysusers", "systole.conf"], is_dry, outcome),
        run(
            &["systemd-tmpfiles", "--create", "systole.conf"],
            is_dry,
            outcome,
        ),
        reload(is_dry, outcome),
    ];
    if is_first {
        results.push(run(
            &["systemctl", "--quiet", "enable", UNIT],
            is_dry,
            outcome,
        ));
    }
    if commands::selinux::is_active() {
        results.push(restore_labels(files, is_dry, outcome));
        if is_first {
            let enable = ["/usr/sbin/systole", "selinux", "enable", "--new-node"];
            results.push(run(&enable, is_dry, outcome));
        }
    }
    let failures = results.into_iter().filter_map(Result::err);
    let failures: String = failures.map(|f| format!("\n  {}", f.text)).collect();
    if failures.is_empty() {
        return Ok(());
    }
    let text = format!("the files are installed, but these steps are left to you:{failures}");
    Err(Failure::new(exit::ERROR, text))
}

/// A new file inherits the label of its directory, which is not always the label that SELinux's policy has for its path.
fn restore_labels(files: &[PathBuf], is_dry: bool, outcome: &mut Outcome) -> Result<(), Failure> {
    let paths = files.iter().flat_map(|file| file.ancestors());
    let paths = BTreeSet::from_iter(paths.filter(|path| path.starts_with(super::USR)));
    let mut restorecon = Command::new("restorecon");
    run_as(
        "restorecon on the installed files",
        restorecon.args(paths),
        is_dry,
        outcome,
    )
}

/// Undoes [`set_up`], except for users and directories, which may own and hold data. It also gives the guarded units back.
pub(super) fn take_down(is_dry: bool, outcome: &mut Outcome) -> Result<(), Failure> {
    if is_running() {
        let text =
            "this node is running: first run `systole cluster leave` or `systole cluster stop`";
        return Err(Failure::new(exit::UNSAFE, text));
    }
    // Without systemd, it was never enabled.
    if let Err(failure) = run(&["systemctl", "--quiet", "disable", UNIT], is_dry, outcome) {
        outcome.say(failure.text);
    }
    if is_dry {
        for unit in guards::guarded_units() {
            outcome.say(format_args!("remove the guard of {unit}"));
        }
    } else {
        let given_back = guards::give_all_back(&mut |line| outcome.say(line));
        given_back.map_err(|text| Failure::new(exit::ERROR, text))?;
    }
    for (link, target) in contents::links_of_tmpfiles() {
        match fs::read_link(link).is_ok_and(|to| to == Path::new(target)) {
            true if is_dry => outcome.say(format_args!("remove {link}")),
            true => fs::remove_file(link).map_err(cannot("remove", link.as_ref()))?,
            false => {}
        }
    }
    Ok(())
}

/// Has a running systemd read its units again.
pub(super) fn reload(is_dry: bool, outcome: &mut Outcome) -> Result<(), Failure> {
    match Path::new("/run/systemd/system").is_dir() {
        true => run(&["systemctl", "daemon-reload"], is_dry, outcome),
        false => Ok(()),
    }
}

fn is_running() -> bool {
    let paths = Config::load(&config::path(None)).map(|config| config.paths);
    let paths = paths.unwrap_or_default();
    let runs = |name| matches!(lock::holder(&paths.lock_file(name)), Ok(Some(_)));
    ["supervise", "crmd", "stonithd"].into_iter().any(runs)
}

fn run(words: &[&str], is_dry: bool, outcome: &mut Outcome) -> Result<(), Failure> {
    run_as(
        &words.join(" "),
        Command::new(words[0]).args(&words[1..]),
        is_dry,
        outcome,
    )
}

/// `line` stands for the command in messages.
fn run_as(
    line: &str,
    command: &mut Command,
    is_dry: bool,
    outcome: &mut Outcome,
) -> Result<(), Failure> {
    if is_dry {
        outcome.say(format_args!("run {line}"));
        return Ok(());
    }
    let reason = match command.status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(
        exit::ERROR,
        format!("`{line}` failed: {reason}"),
    ))
}
