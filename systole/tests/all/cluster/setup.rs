//! Tests `systole cluster setup` with a stand-in for ssh, whose machines are directories.

use super::{Host, assert_error, json_of};
use serde_json::{Value, json};
use std::{fs, net::TcpListener, os::unix::fs::symlink, path::Path, process::Command};

/// Runs the command in the directory of the machine, after the machine's file `fault` if there is one.
const SSH: &str = r#"#!/bin/bash
while [ "$1" != -- ]; do shift; done
export SYSTOLE_ROOT=${0%/*}/$2 SYSTOLE_CONFIG=${0%/*}/$2/systole.toml
echo "Welcome to $2"
[ ! -e "$SYSTOLE_ROOT/fault" ] || . "$SYSTOLE_ROOT/fault"
exec sh -c "$3"
"#;

fn machines() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    symlink(env!("CARGO_BIN_EXE_systole"), dir.path().join("systole")).unwrap();
    // If this process wrote the script, a child of another test could inherit the open file and keep it from running.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" >ssh && chmod +x ssh"#, SSH]);
    assert!(write.current_dir(dir.path()).status().unwrap().success());
    dir
}

#[track_caller]
fn setup(dir: &Path, hosts: &[Host], more: &[&str], code: i32) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
    command.env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
    command
        .env("SYSTOLE_CONFIG", dir.join("own.toml"))
        .args(["cluster", "setup", "prod", "--json"])
        .args(more);
    for host in hosts {
        command.args([host.name, &format!("addr={}", host.address)]);
    }
    json_of(&command.output().unwrap(), code)
}

fn fault(host: &Host, commands: &str) {
    fs::create_dir_all(&host.dir).unwrap();
    fs::write(host.dir.join("fault"), commands).unwrap();
}

fn steps(printed: &Value) -> Value {
    let nodes = printed["nodes"].as_array().unwrap().iter();
    nodes.map(|node| node["steps"].clone()).collect()
}

#[test]
fn an_interrupted_setup_is_finished_by_the_same_command() {
    let dir = machines();
    let hosts = [
        ("n1", "127.77.12.1"),
        ("n2", "127.77.12.2"),
        ("n3", "127.77.12.3"),
    ];
    let hosts = hosts.map(|(name, address)| Host::new(dir.path(), name, address));
    let run = |code| setup(dir.path(), &hosts, &["--witness=n3"], code);
    let cut_before =
        |host, verb| fault(host, &format!(r#"exec < <(exec sed -u '/"{verb}"[],]/Q')"#));
    assert_eq!(
        setup(dir.path(), &hosts, &["--dry-run"], 0)["would_change"],
        true
    );
    assert!(!hosts[0].dir.exists());

    cut_before(&hosts[1], "join");
    let first = run(1);
    assert_error(&first, "n2: the connection was lost");
    assert_eq!(steps(&first), json!([["create", "start"], [], []]));
    assert!(!hosts[0].does(&["token", "--list"]).contains("valid until"));

    cut_before(&hosts[1], "start");
    assert_eq!(steps(&run(1)), json!([[], ["join"], []]));
    // The cluster has admitted the node, but the node has not stored the answer.
    fs::remove_dir_all(&hosts[1].dir).unwrap();
    cut_before(&hosts[2], "start");
    assert_eq!(steps(&run(1)), json!([[], ["join", "start"], ["join"]]));
    fault(&hosts[2], "");
    assert_eq!(steps(&run(0)), json!([[], [], ["start"]]));
    assert_eq!(hosts[1].does(&["status"]).matches(" online ").count(), 3);
    assert_eq!(run(0)["changed"], false);

    assert_error(&setup(dir.path(), &hosts, &[], 1), "n3: it is a witness");
    assert_error(
        &setup(dir.path(), &hosts[..2], &[], 1),
        "n3: it is a member too",
    );
    symlink(hosts[0].config(), dir.path().join("own.toml")).unwrap();
    let new = [Host::new(dir.path(), "n4", "127.77.12.4")];
    assert_error(
        &setup(dir.path(), &new, &[], 1),
        "n1: it is already a member",
    );
}

#[test]
fn all_problems_are_named_before_anything_changes() {
    let dir = machines();
    let hosts = [
        ("good", "127.77.13.1"),
        ("away", "127.77.13.2"),
        ("bare", "127.77.13.3"),
        ("old", "127.77.13.4"),
        ("busy", "127.77.13.5"),
        ("taken", "127.77.13.6"),
    ];
    let hosts = hosts.map(|(name, address)| Host::new(dir.path(), name, address));
    let [good, away, bare, old, busy, taken] = &hosts;
    fault(away, "echo No route to host >&2; exit 255");
    fault(bare, "exit 127");
    fault(old, "echo systole 0.1.0; exit 64");
    let _other_program = TcpListener::bind((busy.address, 5561)).unwrap();
    let root = taken.dir.to_str().unwrap();
    taken.does(&[
        "init",
        "--name=mail",
        "--node=taken",
        "--address",
        taken.address,
        "--root",
        root,
    ]);
    let printed = setup(dir.path(), &hosts, &[], 1);
    for problem in [
        "away: cannot log in (No route to host); check that 'ssh ",
        "bare: install Systole there",
        "old: it has version 0.1.0",
        "busy: another program listens on 127.77.13.5:5561",
        "taken: its cluster is 'mail', not 'prod'",
    ] {
        assert_error(&printed, problem);
    }
    assert!(printed["changed"] == false && !good.dir.exists());
}
