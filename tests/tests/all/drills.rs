//! Runs every drill once in one lab, and proves that their audit can fail.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, process::Command, time::Duration};
use tests::{CommandLab, Ended, executable, run};

fn last_report(text: &str) -> &str {
    text.split("Report:").last().unwrap_or_default()
}

#[test]
#[ignore = "needs a lab"]
fn every_drill_finds_what_it_expects() {
    let Some(program) = executable("drills") else {
        return;
    };
    let lab = CommandLab::up(&program, &[]);
    for drill in [
        "planned-move",
        "resource-crash",
        "daemon-crash",
        "node-crash",
        "node-silent",
        "power-loss",
        "partition",
        "full-restart",
    ] {
        let ended = lab.drill(drill, &[]);
        as_expected(drill, &ended);
        if ["node-crash", "node-silent", "power-loss"].contains(&drill) {
            let (_, after) = ended.text.split_once("boots: life").unwrap();
            let why = "a node that is back early can take its own resources";
            assert!(!after.contains("has started"), "{why}:\n{}", ended.text);
        }
    }
}

/// Drills that need a different lab create it themselves.
#[test]
#[ignore = "slow: needs a lab"]
fn drills_make_the_lab_they_need() {
    let Some(program) = executable("drills with a lab of their own") else {
        return;
    };
    let place = tempfile::tempdir().unwrap();
    for drill in [
        "double-crash",
        "link-loss",
        "disk-full",
        "partition --half",
        "old-disk --nodes 2 --runs 2",
    ] {
        let mut command = Command::new(&program);
        command
            .env("XDG_RUNTIME_DIR", place.path())
            .arg("drill")
            .args(drill.split(' '));
        as_expected(drill, &run(&mut command, Duration::from_secs(240)));
        let left: Vec<_> = fs::read_dir(place.path()).unwrap().collect();
        assert!(left.is_empty(), "{drill} left behind {left:?}");
    }
}

fn as_expected(drill: &str, ended: &Ended) {
    assert_eq!(ended.code, Some(0), "{drill}:\n{}", ended.text);
    let expected = ended.text.find("Expected:").unwrap_or(usize::MAX);
    let happened = ended.text.find("Run 1").unwrap_or(0);
    assert!(
        expected < happened,
        "{drill} must say first what it expects:\n{}",
        ended.text
    );
    assert!(
        last_report(&ended.text).contains("every expectation held"),
        "{drill}:\n{}",
        ended.text
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_double_start_on_purpose_fails_the_drill() {
    let Some(program) = executable("a double start") else {
        return;
    };
    let lab = CommandLab::up(&program, &[]);
    let audit = lab.audit();
    assert_eq!(audit.code, Some(0), "{}", audit.text);
    let line = audit
        .text
        .lines()
        .find(|l| l.starts_with("web is active on "))
        .unwrap_or_default();
    let home = line.rsplit(' ').next().unwrap_or_default().to_owned();
    let other = ["alpha", "beta", "gamma"]
        .into_iter()
        .find(|n| *n != home)
        .unwrap();
    assert_eq!(lab.agent(other, "web", "start").code, Some(0));
    lab.drill("planned-move", &[])
        .ends(1, &["ACTIVE TWICE", &format!("web started on {other}")]);
}
