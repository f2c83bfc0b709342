//! Tests at which times the agent `job` runs its command, on a clock that only the agent's own sleep advances.

#![allow(clippy::unwrap_used)] // nothing here but tests

use std::{fs, process::Command};

/// Replaces `date` and `sleep`, then runs the agent. Each sleep also sets the clock by the next of the steps, until none is left.
const CLOCK: &str = r#"
echo 36010 >now
date() { cat now; }
sleep() {
    read -r step <&3 || return 1
    echo $(($(cat now) + $1 + step)) >now
}
. "$0" 3<steps
"#;

/// Returns the times at which a job ran that is due every minute.
fn runs(steps_s: &[i32]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let steps = Vec::from_iter(steps_s.iter().map(|step| format!("{step}\n")));
    fs::write(dir.path().join("steps"), steps.concat()).unwrap();
    let agent = concat!(env!("CARGO_MANIFEST_DIR"), "/../agents/ocf/systole/job");
    let ended = Command::new("sh")
        .args(["-c", CLOCK, agent, "repeat"])
        .current_dir(dir.path())
        .env("HA_RSCTMP", dir.path())
        .env("OCF_RESKEY_every_s", "60")
        .env("OCF_RESKEY_command", "cat now >>runs")
        .status();
    assert!(ended.unwrap().success());
    let runs = fs::read_to_string(dir.path().join("runs")).unwrap();
    runs.trim().replace('\n', " ")
}

#[test]
fn no_time_is_repeated_after_the_clock_was_set_back() {
    assert_eq!(runs(&[0, 0, 0]), "36060 36120 36180");
    assert_eq!(runs(&[0, -5, 0, 0]), "36060 36120 36180");
    assert_eq!(runs(&[0, -150, 0, 0, 0]), "36060 36120");
}

#[test]
fn a_clock_that_was_far_ahead_does_not_hold_the_job_up() {
    assert_eq!(runs(&[0, -36_000, 0]), "36060 120 180");
}
