//! Runs the demo as a new user would, both as root and as an ordinary user, and checks that it leaves nothing behind.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use tests::{executable, executable_anywhere, is_root, leftovers, run};

const LIMIT: Duration = Duration::from_secs(180);
/// An unprivileged user that exists on every Linux.
const NOBODY: &str = "65534";

fn check(json: &Path, text: &str) {
    let report: serde_json::Value = serde_json::from_slice(&fs::read(json).unwrap()).unwrap();
    for key in ["detection_ms", "fencing_ms", "start_ms", "failover_ms"] {
        let value = report[key]
            .as_f64()
            .unwrap_or_else(|| panic!("{key} is missing in {report}"));
        assert!((0.0..30_000.0).contains(&value), "{key} is {value}");
    }
    let sum: f64 = ["detection_ms", "fencing_ms", "start_ms"]
        .iter()
        .filter_map(|k| report[k].as_f64())
        .sum();
    let failover = report["failover_ms"].as_f64().unwrap();
    assert!(
        (sum - failover).abs() < 1.0,
        "the parts make {sum}, the whole is {failover}"
    );
    assert_eq!(report["double_active"], 0);
    assert_eq!(report["ok"], true);
    assert_eq!(report["label"], "kernel survives");
    for line in [
        "fencing requested",
        "is off: no process is left",
        "has started",
        "boots: life 2",
    ] {
        assert!(text.contains(line), "'{line}' is missing in:\n{text}");
    }
    assert!(
        !text.contains('\u{1b}'),
        "colour belongs on a terminal only"
    );
}

#[test]
#[ignore = "needs a lab"]
fn as_we_are() {
    let program = executable_anywhere();
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().join("run");
    fs::create_dir(&place).unwrap();
    let json = dir.path().join("demo.json");
    let mut demo = Command::new(program);
    demo.env("XDG_RUNTIME_DIR", &place)
        .args(["demo", "--json"])
        .arg(&json);
    let ended = run(&mut demo, LIMIT);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    check(&json, &ended.text);
    assert_eq!(
        leftovers(&place.display().to_string(), &place),
        Vec::<String>::new()
    );
}

#[test]
#[ignore = "needs a lab"]
fn copied_out_as_an_ordinary_user() {
    let Some(program) = executable("demo as an ordinary user") else {
        return;
    };
    if !is_root() {
        println!("skipped: demo as an ordinary user: only root can become one; we are one already");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
    let copy = dir.path().join("systole");
    fs::copy(program, &copy).unwrap();
    let place = dir.path().join("run");
    fs::create_dir(&place).unwrap();
    fs::set_permissions(&place, fs::Permissions::from_mode(0o777)).unwrap();
    let json = dir.path().join("demo.json");
    let mut demo = Command::new("setpriv");
    demo.args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"])
        .arg(&copy)
        .args(["demo", "--json"])
        .arg(&json);
    let ended = run(demo.env("XDG_RUNTIME_DIR", &place).current_dir("/"), LIMIT);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    check(&json, &ended.text);
    assert_eq!(
        leftovers(&place.display().to_string(), &place),
        Vec::<String>::new()
    );
}

/// Forbids further namespaces in a user namespace, and gives up all capabilities.
const DENY_NAMESPACES: &str = r#"
    for kind in user net mnt pid; do echo 0 >/proc/sys/user/max_${kind}_namespaces; done
    exec setpriv --bounding-set -all --inh-caps -all "$0" "$@""#;

/// Returns the command that runs our program in namespaces of its own, after a script has changed them.
fn changed_by(script: &str) -> Option<Command> {
    let program = executable("demo on a changed machine")?;
    let mut command = Command::new("unshare");
    command
        .args(["--map-root-user", "--mount", "sh", "-ec"])
        .arg(format!("{script}\nexec \"$0\" \"$@\""))
        .arg(program);
    Some(command)
}

/// Runs the demo after such a script. Returns its exit code and output.
fn after(script: &str) -> Option<(Option<i32>, String)> {
    run_after(script, &["demo"])
}

fn run_after(script: &str, words: &[&str]) -> Option<(Option<i32>, String)> {
    let dir = tempfile::tempdir().unwrap();
    let mut demo = changed_by(script)?;
    demo.args(words);
    let ended = run(demo.env("XDG_RUNTIME_DIR", dir.path()), LIMIT);
    assert_eq!(
        leftovers(&dir.path().display().to_string(), dir.path()),
        Vec::<String>::new()
    );
    Some((ended.code, ended.text))
}

#[test]
#[ignore = "needs a lab"]
fn needs_no_program_but_a_shell_and_uname() {
    let hide_the_others = r#"
        few=$XDG_RUNTIME_DIR
        mount -t tmpfs none "$few"
        mkdir "$few/bin"
        cp /bin/sh /bin/uname /bin/mount "$few"
        cp /bin/sh /bin/uname "$few/bin"
        for folder in /usr/local/sbin /usr/sbin /usr/bin /sbin /bin; do
            "$few/mount" --bind "$few/bin" $folder
        done"#;
    if let Some((code, text)) = after(hide_the_others) {
        assert_eq!(code, Some(0), "{text}");
    }
}

#[test]
#[ignore = "needs a lab"]
fn without_namespaces_it_runs_on_loopback() {
    let dir = tempfile::tempdir().unwrap();
    let json = dir.path().join("demo.json");
    let words = ["demo", "--json", json.to_str().unwrap()];
    if let Some((code, text)) = run_after(DENY_NAMESPACES, &words) {
        assert_eq!(code, Some(0), "{text}");
        assert!(text.contains("Left out:"), "{text}");
        check(&json, &text);
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_lab_that_cannot_start_says_why() {
    for (script, reason) in [
        (
            "echo 0 >/proc/sys/user/max_net_namespaces",
            "namespaces are not allowed here",
        ),
        (
            "echo 2 >/proc/sys/user/max_net_namespaces",
            "namespaces of node beta",
        ),
        (
            "mount -t tmpfs -o noexec none $XDG_RUNTIME_DIR",
            "mounted with noexec",
        ),
        (
            "mount -t tmpfs -o size=1m none $XDG_RUNTIME_DIR",
            "No space left",
        ),
    ] {
        let Some((code, text)) = run_after(script, &["drill", "node-crash"]) else {
            return;
        };
        assert_eq!(code, Some(1), "{text}");
        assert!(text.contains(reason), "after '{script}':\n{text}");
    }
}

/// Sends a signal to the demo once it has printed `words`, and returns what is left behind.
fn interrupted(signal: &str, words: &str) -> Option<Vec<String>> {
    let program = executable("an interrupted demo")?;
    Some(interrupt(Command::new(program), signal, words))
}

fn interrupt(mut demo: Command, signal: &str, words: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let demo = demo
        .env("XDG_RUNTIME_DIR", dir.path())
        .arg("demo")
        .stdout(Stdio::piped());
    let mut demo = demo.stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
    let said = lines.any(|line| line.unwrap().contains(words));
    assert!(said, "the demo ended before it said '{words}'");
    Command::new("kill")
        .args(["-s", signal, &demo.id().to_string()])
        .status()
        .unwrap();
    // Read on, so that processes that still write to the pipe are not blocked.
    for _ in lines {}
    let code = demo.wait().unwrap().code();
    assert_ne!(code, Some(0));
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let left = leftovers(&dir.path().display().to_string(), dir.path());
        if left.is_empty() || Instant::now() > deadline {
            return left;
        }
        thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "needs a lab"]
fn ctrl_c_leaves_nothing_behind() {
    for words in ["booting", "joins", "Expected:"] {
        let Some(left) = interrupted("INT", words) else {
            return;
        };
        assert_eq!(left, Vec::<String>::new(), "after '{words}'");
    }
}

#[test]
#[ignore = "needs a lab"]
fn even_sigkill_leaves_nothing_behind() {
    let Some(left) = interrupted("KILL", "resources are starting") else {
        return;
    };
    assert_eq!(left, Vec::<String>::new());
}

#[test]
#[ignore = "needs a lab"]
fn on_loopback_no_signal_leaves_anything_behind() {
    for signal in ["INT", "KILL"] {
        let Some(demo) = changed_by(DENY_NAMESPACES) else {
            return;
        };
        let left = interrupt(demo, signal, "Expected:");
        assert_eq!(left, Vec::<String>::new(), "after SIG{signal}");
    }
}
