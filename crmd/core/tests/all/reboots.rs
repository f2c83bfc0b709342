//! A reboot happens once, and ends with the power on (safety.md, 23).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::{DeviceSays, FenceOutcome, Input},
    state::Replicated,
};
use protocol::{fencing::Grade, request::Request, settings::Settings};
use stage::{Stage, device, options};

const REBOOT: &str = "b-1-1:loss";

fn three() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(2_000);
    stage
}

fn intent(id: &str, action: &str, stage: &Stage) -> Entry {
    Entry::FenceIntent {
        intent: id.to_owned(),
        target: "c".into(),
        life_number: 1,
        action: action.to_owned(),
        deadline_s: stage.moment().wall_s + 60,
        origin: "the cluster: c is lost".to_owned(),
    }
}

fn result(id: &str, at_s: i64) -> Entry {
    Entry::FenceResult {
        intent: id.to_owned(),
        target: "c".into(),
        life_number: 1,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: Some("b".into()),
        at_s,
        proven: None,
        is_takeover: false,
    }
}

/// As the coordinator, b has switched c off for a reboot, and has not switched it on again.
fn c_is_left_off() -> Stage {
    c_has_been_off_for(0)
}

fn c_has_been_off_for(age_s: i64) -> Stage {
    let mut stage = three();
    stage.heard.remove("c");
    (stage.term, stage.leader) = (3, "b");
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.apply(intent(REBOOT, "reboot", &stage));
    stage.apply(intent(&format!("{REBOOT}-on"), "on", &stage));
    stage.apply(result(REBOOT, stage.moment().wall_s - age_s));
    stage.pass(2_000);
    assert!(stage.opened.is_empty(), "that is up to the coordinator");
    stage
}

fn is_open(state: &Replicated) -> bool {
    let snapshot = String::from_utf8(state.snapshot()).unwrap();
    snapshot.contains("\"reboots\"")
}

fn fence(target: &str, action: &str) -> Request {
    Request::Fence {
        target: target.into(),
        action: action.to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    }
}

#[test]
fn the_log_keeps_a_reboot_open_until_its_target_is_on_and_shows_one_operation() {
    let mut stage = three();
    stage.heard.remove("c");
    stage.pass(Settings::default().failure_timeout_ms + 3_000);
    assert_eq!(stage.fenced, ["c"]);
    assert_eq!(stage.opened, ["c"]);
    let state = stage.node.replicated();
    assert!(!is_open(state) && state.intents.is_empty());
    let actions: Vec<&str> = state.fencing.iter().map(|r| &*r.action).collect();
    assert_eq!(actions, ["reboot"]);
}

#[test]
fn the_next_coordinator_switches_on_what_the_last_one_has_left_off() {
    let mut stage = c_is_left_off();
    let snapshot = stage.node.replicated().snapshot();
    assert!(is_open(&Replicated::restore(&snapshot).unwrap()));
    stage.lead(4);
    stage.pass(20_000);
    assert_eq!(stage.opened, ["c"]);
    assert!(stage.fenced.is_empty() && !is_open(stage.node.replicated()));
}

#[test]
fn the_last_node_of_three_switches_it_on_without_a_quorum() {
    let mut stage = c_is_left_off();
    stage.lose_b();
    stage.pass(20_000);
    assert_eq!(stage.opened, ["c"]);
    assert!(stage.fenced.is_empty());
}

/// Its log may be old: the others may have switched the target on, and gone on with it.
#[test]
fn without_a_quorum_nothing_is_switched_on_that_has_had_power_since() {
    for (has_power, orders) in [(true, 0), (false, 1)] {
        let mut stage = c_is_left_off();
        stage.power = Some(("power", has_power));
        stage.lose_b();
        stage.pass(20_000);
        stage.power = Some(("power", false));
        stage.pass(60_000);
        assert_eq!(stage.opened.len(), orders, "{has_power}");
    }
}

#[test]
fn a_late_answer_from_before_the_off_does_not_leave_the_target_off() {
    let mut stage = c_is_left_off();
    stage.power_hangs = 100;
    stage.asked_power.clear();
    stage.lose_b();
    for _ in 0..100 {
        if !stage.asked_power.iter().any(|(node, _)| node == "c") {
            stage.pass(200);
        }
    }
    for is_on in [true, false] {
        assert!(stage.opened.is_empty());
        let says = DeviceSays {
            device: "power".to_owned(),
            config_hash: 1,
            is_on,
        };
        let (peer, said) = ("c".into(), vec![says]);
        stage.tell(Input::PowerSaid { peer, said });
        stage.pass(500);
    }
    assert_eq!(stage.opened, ["c"]);
}

#[test]
fn an_on_is_given_again_only_if_the_fencing_daemon_has_not_got_it_and_lapses_after_an_hour() {
    let mut stage = c_has_been_off_for(3_570);
    stage.fences_with = None;
    stage.lead(4);
    stage.pass(1_000);
    stage.fails_to_fence = true;
    let reason = "stonithd is not running".to_owned();
    let (intent, outcome) = (format!("{REBOOT}-on"), FenceOutcome::Unreachable { reason });
    stage.tell(Input::FenceDone { intent, outcome });
    stage.pass(20_000);
    assert_eq!(stage.opened, ["c"; 2]);
    assert!(is_open(stage.node.replicated()));
    stage.pass(15_000);
    assert!(!is_open(stage.node.replicated()));
}

#[test]
fn nothing_is_switched_on_while_another_order_is_open_or_after_an_off() {
    for (action, reopens) in [("reboot", true), ("off", false)] {
        let mut stage = c_is_left_off();
        stage.apply(intent("asked-1", action, &stage));
        stage.fences_with = None;
        stage.lead(4);
        stage.pass(5_000);
        assert!(stage.opened.is_empty(), "{action}");
        let reason = "it does not answer".to_owned();
        let (intent, outcome) = ("asked-1".to_owned(), FenceOutcome::Failed { reason });
        stage.tell(Input::FenceDone { intent, outcome });
        stage.pass(1_000);
        assert_eq!(!stage.opened.is_empty(), reopens, "{action}");
    }
}

#[test]
fn a_node_that_a_person_had_switched_off_without_a_quorum_stays_off() {
    let mut stage = Stage::pair();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(stage::option("stonith-action", "reboot"));
    stage.fails_to_fence = true;
    stage.lose_b();
    stage.pass(15_000);
    stage.fails_to_fence = false;
    stage.ask(fence("b", "off"));
    stage.pass(30_000);
    assert_eq!(stage.took_over, [[2].into()]);
    assert!(stage.opened.is_empty(), "{:?}", stage.opened);
}

#[test]
fn a_coordinator_hands_over_before_it_is_fenced_and_goes_on_if_nobody_takes_the_lead() {
    let mut stage = three();
    stage.fences_with = None;
    stage.ask(fence("a", "reboot"));
    stage.pass(1_500);
    assert_eq!(stage.handed_to, [2]);
    assert!(stage.node.replicated().intents.is_empty() && stage.fenced.is_empty());
    stage.pass(1_000);
    assert_eq!(stage.fenced, ["a"]);
}

#[test]
fn only_the_order_of_an_earlier_coordinator_is_marked_as_resumed() {
    let mut stage = three();
    stage.fences_with = None;
    stage.ask(fence("c", "reboot"));
    assert!(stage.fenced == ["c"] && !stage.was_resumed);

    let mut stage = three();
    stage.fences_with = None;
    stage.tell(Input::Leader {
        term: 3,
        leader: None,
    });
    stage.apply(Entry::FenceIntent {
        intent: "asked-b-1".to_owned(),
        target: "c".into(),
        life_number: 1,
        action: "reboot".to_owned(),
        deadline_s: stage.moment().wall_s + 60,
        origin: "root".to_owned(),
    });
    stage.lead(4);
    stage.pass(1_000);
    assert!(stage.fenced == ["c"] && stage.was_resumed);
}
