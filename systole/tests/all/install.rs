//! Tests `systole install` in temporary directories. No test may leave out both `--root` and `--prefix`.
#![allow(clippy::unwrap_used)] // helpers of tests

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Command, Output},
};

/// Returns the exit code and all output. The umask would hide every file from other users.
fn install(option: &str, dir: &Path, more: &[&str]) -> (i32, String) {
    let mut command = Command::new("sh");
    command.args(["-c", r#"umask 077 && exec "$@""#, "sh"]);
    command.args([env!("CARGO_BIN_EXE_systole"), "install", option]);
    let Output {
        status,
        stdout,
        stderr,
    } = command.arg(dir).args(more).output().unwrap();
    let text = String::from_utf8([stdout, stderr].concat()).unwrap();
    (status.code().unwrap(), text)
}

#[track_caller]
fn assert_ends((code, text): (i32, String), expected: i32, part: &str) {
    assert!(code == expected && text.contains(part), "{code}: {text}");
}

fn count(dir: &Path) -> usize {
    fs::read_dir(dir).unwrap().count()
}

#[test]
fn a_prefix_gets_a_whole_installation_and_loses_it_again() {
    let dir = tempfile::tempdir().unwrap();
    let prefix = dir.path().join("opt");
    let run = |more: &[&str]| install("--prefix", &prefix, more);
    assert_ends(run(&["--dry-run"]), 0, "/opt/sbin/crm_mon to systole");
    assert_eq!(count(dir.path()), 0);
    assert_ends(run(&[]), 0, "No user was created");
    assert_ends(run(&["--json"]), 0, r#""changed": false"#);
    for (path, mode) in [
        ("sbin", 0o755),
        ("lib/pacemaker/pacemaker-fenced", 0o755),
        ("lib/ocf/resource.d/systole/vip", 0o755),
        ("lib/sysusers.d/systole.conf", 0o644),
        ("lib/tmpfiles.d/systole.conf", 0o644),
        ("lib/udev/rules.d/51-systole-dlm.rules", 0o644),
        ("share/systole/alerts/alert_file.sh", 0o755),
        ("share/pacemaker/pacemaker-3.9.rng", 0o644),
        ("share/man/man8/systole-install.8", 0o644),
        ("share/doc/systole/docs/fencing-levels.md", 0o644),
        ("share/doc/systole/docs/reference/settings.md", 0o644),
        ("share/doc/systole/examples/three-nodes/cib.xml", 0o644),
    ] {
        let found = fs::metadata(prefix.join(path)).map(|m| m.permissions().mode() & 0o777);
        assert_eq!(found.ok(), Some(mode), "{path}");
    }
    let unit = fs::read_to_string(prefix.join("lib/systemd/system/pacemaker.service")).unwrap();
    let start = format!("\nExecStart={}/sbin/systole supervise\n", prefix.display());
    assert!(unit.contains(&start) && !unit.contains("=/usr/"), "{unit}");
    let mut tool = Command::new(prefix.join("sbin/crm_error"));
    assert!(tool.arg("105").output().unwrap().status.success());

    assert_ends(run(&["--undo"]), 0, "Removed from");
    assert_eq!(count(dir.path()), 0);
    assert_ends(run(&["--undo"]), 105, "has installed nothing");
}

#[test]
fn pacemaker_is_replaced_only_by_force_and_comes_back() {
    let root = tempfile::tempdir().unwrap();
    let usr = root.path().join("usr");
    let theirs = usr.join("sbin/pacemakerd");
    fs::create_dir_all(usr.join("sbin")).unwrap();
    fs::write(&theirs, "theirs").unwrap();
    let run = |more: &[&str]| install("--root", root.path(), more);
    let is_untouched =
        || fs::read(&theirs).unwrap() == b"theirs" && count(&usr) + count(&usr.join("sbin")) == 2;

    assert_ends(run(&[]), 108, "/usr/sbin/pacemakerd\nNothing was changed");
    assert_ends(run(&["--prefix", "/usr/local"]), 108, "would hide");
    assert!(is_untouched());
    assert_ends(run(&["--force"]), 0, "pacemakerd.before-systole");
    assert!(fs::read(&theirs).unwrap().starts_with(b"#!/bin/sh\n"));
    let unit = fs::read_to_string(usr.join("lib/systemd/system/systole.service")).unwrap();
    assert!(unit.contains("\nExecStart=/usr/sbin/systole supervise\n"));
    assert_ends(run(&["--undo"]), 0, "Removed from");
    assert!(is_untouched());
}

/// SELinux gives a link the label of its target.
#[test]
fn pacemakerd_is_a_file_that_answers_queries_and_starts_the_supervisor() {
    let dir = tempfile::tempdir().unwrap();
    assert_ends(install("--export", dir.path(), &[]), 0, "Installed in");
    let (script, link) = (dir.path().join("sbin/pacemakerd"), dir.path().join("link"));
    assert!(!script.is_symlink());
    std::os::unix::fs::symlink(&script, &link).unwrap();
    for program in [&script, &link] {
        let ask = |words: &[&str]| {
            let ended = Command::new(program).args(words).output().unwrap();
            let text = String::from_utf8([ended.stdout, ended.stderr].concat());
            (ended.status.code().unwrap(), text.unwrap())
        };
        assert_ends(ask(&["--version"]), 0, "Pacemaker ");
        assert_ends(ask(&[]), 64, "only answers queries");
        assert_ends(ask(&["supervise", "--help"]), 0, "Usage: systole supervise");
    }
    let settings = fs::read_to_string(dir.path().join("share/systole/selinux/selinux.conf"));
    assert!(
        settings
            .unwrap()
            .contains("\nExecStart=/usr/sbin/pacemakerd supervise\n")
    );
}

#[test]
fn an_old_kernel_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("setarch");
    command.args([
        "--uname-2.6",
        env!("CARGO_BIN_EXE_systole"),
        "install",
        "--prefix",
    ]);
    let ended = command.arg(dir.path()).output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert_ends(
        (ended.status.code().unwrap(), said),
        1,
        "needs Linux 5.10 or later",
    );
    assert_eq!(count(dir.path()), 0);
}

#[test]
fn an_export_has_no_record() {
    let dir = tempfile::tempdir().unwrap();
    assert_ends(install("--export", dir.path(), &[]), 0, "Installed in");
    assert!(dir.path().join("sbin/cibadmin").exists());
    assert!(!dir.path().join("lib/systole").exists());
}

#[test]
fn a_prefix_that_the_unit_cannot_name_is_refused() {
    let root = tempfile::tempdir().unwrap();
    for prefix in ["usr", "/usr/../opt", "/opt/a b", "/opt/%h"] {
        let ended = install("--root", root.path(), &["--prefix", prefix]);
        assert_ends(ended, 64, "--prefix");
    }
    assert_eq!(count(root.path()), 0);
}

#[test]
fn an_installation_from_a_tarball_keeps_its_licences() {
    let dir = tempfile::tempdir().unwrap();
    let (unpacked, prefix) = (dir.path().join("tarball"), dir.path().join("opt"));
    assert_ends(install("--prefix", &unpacked, &[]), 0, "Installed");
    let notices = "share/doc/systole/third-party-licenses";
    fs::write(unpacked.join(notices), "MIT").unwrap();
    let mut command = Command::new(unpacked.join("sbin/systole"));
    let ended = command.args(["install", "--prefix"]).arg(&prefix).output();
    assert!(ended.as_ref().unwrap().status.success(), "{ended:?}");
    assert_eq!(fs::read_to_string(prefix.join(notices)).unwrap(), "MIT");
}
