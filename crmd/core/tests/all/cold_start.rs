//! Everything was off, and the nodes do not boot at the same moment (safety.md, 21).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    message::{Message, NodeStatus},
};
use protocol::{fencing::Grade, settings::Settings};
use stage::{Stage, device, life, option, options};

/// The default of `dc-deadtime`.
const DEADTIME_MS: u64 = 20_000;

/// Nodes a and b have booted; c, which was a member before the outage, is not heard yet. The log ends with `before`.
fn two_of_three_have_booted(before: Vec<Entry>) -> Stage {
    booted_without_c(Stage::in_life(life(2, "a2")), before)
}

fn booted_without_c(mut stage: Stage, before: Vec<Entry>) -> Stage {
    stage.obey = true;
    stage.heard.remove("c");
    let first = [admitted("a", 1), admitted("c", 1)];
    for entry in first.into_iter().chain(before) {
        stage.apply(entry);
    }
    stage
}

fn coordinate(stage: &mut Stage, term: u64) {
    stage.lead(term);
    stage.pass(1_000);
    stage.ask(options());
    stage.ask(device());
}

fn admitted(node: &str, number: u64) -> Entry {
    let (node, life) = (node.into(), life(number, node));
    Entry::Admitted { node, life }
}

fn fencing_of_c(result: Result<Grade, String>) -> Entry {
    Entry::FenceResult {
        intent: "long ago".to_owned(),
        target: "c".into(),
        life_number: 1,
        result,
        device: "power".to_owned(),
        by: None,
        at_s: 0,
        proven: None,
        is_takeover: false,
    }
}

fn c_was_fenced_once() -> Vec<Entry> {
    vec![fencing_of_c(Ok(Grade::VerifiedOff)), admitted("c", 2)]
}

fn c_boots_in_time(mut stage: Stage) {
    stage.pass(DEADTIME_MS - 4_000);
    stage.lives.insert("c", (3, "c3", 1));
    stage.heard.insert("c");
    stage.pass(20_000);
    assert!(stage.fenced.is_empty(), "{:?}", stage.fenced);
    assert!(stage.node.replicated().members["c"].is_active());
}

fn c_is_fenced_after(stage: &mut Stage, wait_ms: u64) {
    stage.pass(wait_ms - 3_000);
    assert!(stage.fenced.is_empty(), "{:?}", stage.fenced);
    stage.pass(5_000);
    assert_eq!(stage.fenced, ["c"]);
}

#[test]
fn a_node_that_boots_late_is_not_fenced_whatever_its_past() {
    let failed = vec![fencing_of_c(Err("no answer".to_owned()))];
    for before in [Vec::new(), c_was_fenced_once(), failed] {
        let mut stage = two_of_three_have_booted(before);
        coordinate(&mut stage, 2);
        c_boots_in_time(stage);
    }
}

#[test]
fn a_host_that_refused_a_probe_before_the_election_gets_its_grace() {
    let mut stage = two_of_three_have_booted(Vec::new());
    stage.finding = Some(HostFinding::AllRefused);
    stage.pass(12_000);
    coordinate(&mut stage, 2);
    c_boots_in_time(stage);
}

#[test]
fn the_grace_outlasts_a_change_of_the_coordinator() {
    let mut stage = two_of_three_have_booted(Vec::new());
    stage.finding = Some(HostFinding::AllRefused);
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 2, leader });
    let (node, life) = ("a".into(), life(2, "a2"));
    stage.apply(Entry::Admitted { node, life });
    stage.pass(2_000);
    coordinate(&mut stage, 3);
    c_boots_in_time(stage);
}

#[test]
fn a_node_that_stays_away_is_fenced_after_the_grace() {
    let mut stage = two_of_three_have_booted(c_was_fenced_once());
    coordinate(&mut stage, 2);
    c_is_fenced_after(&mut stage, DEADTIME_MS);
    let state = format!("{:?}", stage.node.replicated());
    assert!(state.contains("not heard since this node started"));
}

#[test]
fn the_default_of_dc_deadtime_counts_in_a_cluster_of_any_age_unless_the_grace_is_shortened() {
    let usual_ms = Settings::default().startup_grace_ms;
    for (level, startup_grace_ms, is_written, waits_ms) in [
        (5, usual_ms, false, 20_000),
        (5, 8_000, false, 8_000),
        (5, 8_000, true, 20_000),
        (4, usual_ms, false, 20_000),
        (4, usual_ms, true, 20_000),
    ] {
        let settings = Settings {
            startup_grace_ms,
            ..Settings::default()
        };
        let stage = Stage::founded(life(2, "a2"), settings, level);
        let mut stage = booted_without_c(stage, Vec::new());
        coordinate(&mut stage, 2);
        if is_written {
            stage.ask(option("dc-deadtime", "20s"));
        }
        stage.pass(waits_ms - 2_000);
        assert!(stage.fenced.is_empty(), "{level}, {waits_ms} ms");
        stage.pass(3_000);
        assert_eq!(stage.fenced, ["c"], "{level}, {waits_ms} ms");
    }
}

#[test]
fn a_node_with_power_gets_a_minute_also_if_its_fencing_was_decided_before_the_outage() {
    for before in [Vec::new(), c_was_about_to_be_fenced()] {
        let mut stage = two_of_three_have_booted(before);
        stage.power = Some(("power", true));
        coordinate(&mut stage, 2);
        stage.pass(40_000);
        let concerns = format!("{:?}", stage.node.view(stage.moment()).concerns);
        assert!(concerns.contains("c may still be booting"), "{concerns}");
        c_boots_in_time(stage);
    }
}

#[test]
fn the_services_wait_longer_only_for_a_node_with_power_and_unless_a_wait_was_chosen() {
    for (is_on, deadtime, waits_ms) in [
        (true, "20s", 60_000),
        (false, "20s", DEADTIME_MS),
        (true, "30s", 30_000),
    ] {
        let mut stage = two_of_three_have_booted(Vec::new());
        stage.power = Some(("power", is_on));
        coordinate(&mut stage, 2);
        stage.ask(option("dc-deadtime", deadtime));
        c_is_fenced_after(&mut stage, waits_ms);
    }
}

#[test]
fn a_node_whose_kernel_begins_to_answer_gets_one_more_minute() {
    let mut stage = two_of_three_have_booted(Vec::new());
    (stage.power, stage.finding) = (Some(("power", true)), Some(HostFinding::Silent));
    coordinate(&mut stage, 2);
    stage.pass(50_000);
    stage.finding = Some(HostFinding::AllRefused);
    c_is_fenced_after(&mut stage, 61_000);
}

#[test]
fn a_node_that_another_member_has_heard_fall_silent_is_not_taken_for_late() {
    let mut stage = two_of_three_have_booted(Vec::new());
    stage.power = Some(("power", true));
    coordinate(&mut stage, 2);
    let mut status = NodeStatus::default();
    (status.member, status.stamp.life) = (Some(3), life(1, "c"));
    let node = "c".into();
    stage.hear("b", Message::StatusOf { node, status });
    c_is_fenced_after(&mut stage, DEADTIME_MS);
}

#[test]
fn the_wait_outlasts_a_short_loss_of_the_quorum() {
    let mut stage = two_of_three_have_booted(Vec::new());
    coordinate(&mut stage, 2);
    stage.pass(6_000);
    stage.deaf.insert("b");
    stage.pass(4_000);
    assert!(!stage.node.view(stage.moment()).quorate);
    stage.deaf.clear();
    c_is_fenced_after(&mut stage, DEADTIME_MS - 10_000);
}

/// c lost its power first, and the others lost theirs before they could fence it.
fn c_was_about_to_be_fenced() -> Vec<Entry> {
    vec![Entry::FenceIntent {
        intent: "before the outage".to_owned(),
        target: "c".into(),
        life_number: 1,
        action: "reboot".to_owned(),
        deadline_s: 1_800_000_120,
        origin: "the cluster: c is lost".to_owned(),
    }]
}

#[test]
fn fencing_from_before_the_outage_waits_for_a_node_that_boots_late() {
    let mut stage = two_of_three_have_booted(c_was_about_to_be_fenced());
    coordinate(&mut stage, 2);
    c_boots_in_time(stage);
}

#[test]
fn fencing_from_before_the_outage_goes_ahead_after_the_grace() {
    let mut stage = two_of_three_have_booted(c_was_about_to_be_fenced());
    coordinate(&mut stage, 2);
    stage.pass(DEADTIME_MS + 1_000);
    assert_eq!(stage.fenced, ["c"]);
}
