//! Watchdogs (safety.md, 25), nodes that are fenced again and again, and how long a silent node is waited for (3).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::entry::Entry;
use protocol::{fencing::Grade, request::Request, settings::Settings, view::MemberView};
use stage::{Stage, TERM, device, life, option, options, prefers, resource};

/// What a node with the default settings promises.
const PROMISE_MS: u64 = 10_200;

/// Node a leads a, b and c, and has a watchdog. r runs on `home`, and no device works.
fn watched(home: &str) -> Stage {
    let settings = Settings {
        watchdog_timeout_ms: 5_000,
        ..Settings::default()
    };
    let mut stage = Stage::with(life(1, "a"), settings);
    stage.pass(1_000);
    assert_eq!(stage.fed_ms, None, "without a quorum it is not started");
    stage.lead(TERM);
    stage.pass(1_000);
    (stage.obey, stage.fails_to_fence) = (true, true);
    for request in [
        options(),
        option("stonith-watchdog-timeout", "1s"),
        resource(),
        prefers(home),
    ] {
        stage.ask(request);
    }
    let b = stage.statuses.entry("b".to_owned()).or_default();
    b.attributes.insert(
        "private:systole-watchdog".to_owned(),
        PROMISE_MS.to_string(),
    );
    b.stamp.sequence += 1;
    stage.publish("b");
    stage.pass(3_000);
    assert!(
        stage.starts().contains(&home),
        "a watchdog is enough to start something"
    );
    stage.said.clear();
    stage.ran.clear();
    stage
}

fn member(stage: &Stage, node: &str) -> MemberView {
    let mut members = stage.node.view(stage.moment()).members.into_iter();
    members.find(|m| &*m.node == node).unwrap()
}

fn starves(stage: &Stage) -> bool {
    stage.fed_ms.unwrap() + 1_000 < stage.now_ms
}

fn reboot(target: &str) -> Request {
    Request::Fence {
        target: target.into(),
        action: "reboot".to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    }
}

#[test]
fn a_lost_node_counts_as_reset_after_what_it_promised_not_after_the_shorter_option() {
    let mut stage = watched("b");
    assert_eq!(member(&stage, "a").watchdog_ms, Some(PROMISE_MS));
    stage.heard.remove("b");
    stage.pass(PROMISE_MS + 1_000);
    assert!(stage.starts().is_empty());
    stage.pass(1_000);
    assert_eq!(stage.starts().len(), 1);
    let last = stage.node.replicated().fencing.back().unwrap();
    assert_eq!(last.result, Some(Ok(Grade::WatchdogElapsed)));
}

#[test]
fn time_proves_nothing_without_a_promise_or_without_the_option() {
    let mut without_promise = watched("c");
    without_promise.heard.remove("c");
    let mut without_option = watched("b");
    without_option.ask(device());
    without_option.ask(option("stonith-watchdog-timeout", "0"));
    without_option.heard.remove("b");
    for mut stage in [without_promise, without_option] {
        stage.pass(60_000);
        assert!(stage.starts().is_empty());
    }
}

#[test]
fn a_node_that_is_still_heard_was_not_reset() {
    let mut stage = watched("b");
    stage.ask(reboot("b"));
    stage.pass(3 * PROMISE_MS);
    let last = stage.node.replicated().fencing.back().unwrap();
    let reason = last.result.clone().unwrap().unwrap_err();
    assert!(reason.contains("its watchdog has not reset it"), "{reason}");
}

#[test]
fn without_a_quorum_it_is_fed_only_once_everything_has_stopped() {
    for is_stuck in [true, false] {
        let mut stage = watched("a");
        stage.stuck.extend(is_stuck.then_some("r"));
        stage.heard.clear();
        let silent_ms = stage.now_ms;
        stage.pass(30_000);
        assert_eq!(starves(&stage), is_stuck);
        assert!(!is_stuck || stage.fed_ms.unwrap() + 5_500 < silent_ms + PROMISE_MS);
    }
}

#[test]
fn one_of_two_keeps_feeding_because_the_other_has_no_majority() {
    let mut stage = watched("a");
    stage.heard.remove("c");
    stage.apply(Entry::MemberRemoved { node: "c".into() });
    stage.pass(2_000);
    stage.lose_b();
    stage.pass(60_000);
    assert!(!starves(&stage));
}

#[test]
fn a_node_that_is_to_be_fenced_stops_feeding() {
    let mut stage = watched("a");
    stage.ask(reboot("a"));
    // Nobody takes the lead, for which it waits 2 s.
    stage.pass(5_000);
    assert!(starves(&stage));
}

/// The cluster fences b, which boots.
fn fence_b(stage: &mut Stage, life_number: u64, reason: &str) {
    let intent = format!("intent-{life_number}");
    stage.heard.remove("b");
    stage.stalls = true;
    stage.apply(Entry::FenceIntent {
        intent: intent.clone(),
        target: "b".into(),
        life_number,
        action: "reboot".to_owned(),
        deadline_s: stage.moment().wall_s + 60,
        origin: format!("the cluster: {reason}"),
    });
    stage.apply(Entry::FenceResult {
        intent,
        target: "b".into(),
        life_number,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: None,
        at_s: stage.moment().wall_s,
        proven: None,
        is_takeover: false,
    });
    stage.stalls = false;
    stage.pass(3_000);
    let boot = ["", "2nd", "3rd", "4th", "5th"][life_number as usize];
    stage.lives.insert("b", (life_number + 1, boot, 1));
    stage.heard.insert("b");
    stage.pass(3_000);
}

fn fenced_three_times(reason: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    for life_number in 1..=3 {
        assert_eq!(member(&stage, "b").state, "online");
        fence_b(&mut stage, life_number, reason);
    }
    assert_eq!(member(&stage, "b").fence_loop.map(|l| l.times), Some(3));
    stage
}

#[test]
fn a_node_that_is_fenced_again_and_again_is_named_and_slowed_down() {
    let mut stage = fenced_three_times("stop of r on b failed");
    stage.obey = true;
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(20_000);
    assert_eq!(member(&stage, "b").state, "online", "it could take over");
    assert!(!runs_on_b(&stage));
    stage.pass(12_000);
    assert!(runs_on_b(&stage));

    let mut stage = fenced_three_times("stop of r on b failed");
    stage.ask(Request::ForgetFencing { target: None });
    assert_eq!(
        member(&stage, "b").fence_loop,
        None,
        "an operator has seen it"
    );

    let stage = fenced_three_times("b is lost (silent)");
    let waits_ms = member(&stage, "b").fence_loop.map(|l| l.waits_ms);
    assert_eq!(waits_ms, Some(0), "it is only named");
}

#[test]
fn a_node_that_is_fenced_despite_standby_is_not_probed_while_it_waits() {
    let mut stage = fenced_three_times("stop of r on b failed");
    fence_b(&mut stage, 4, "stop of r on b failed");
    stage.obey = true;
    let probes = r#"<nvpair id="p" name="enable-startup-probes" value="true"/>"#;
    stage.ask(stage::change("modify", "crm_config", probes));
    stage.ask(resource());
    stage.pass(45_000);
    assert!(!stage.was_ordered(0, "b", "monitor"));
    assert_eq!(stage.starts().len(), 1, "the others do not wait for it");
    stage.pass(15_000);
    assert!(stage.was_ordered(0, "b", "monitor"));
}

fn runs_on_b(stage: &Stage) -> bool {
    stage.starts().contains(&"b")
}

#[test]
fn a_node_that_has_left_has_stopped_its_watchdog() {
    let mut stage = watched("b");
    let life = stage.node.replicated().members["b"]
        .admitted
        .clone()
        .unwrap();
    stage.heard.remove("b");
    stage.wishes_to_leave("b", true);
    stage.apply(Entry::Left {
        node: "b".into(),
        life,
        detached: Vec::new(),
    });
    stage.ask(reboot("b"));
    stage.pass(3 * PROMISE_MS);
    let last = stage.node.replicated().fencing.back().unwrap();
    assert!(matches!(last.result, Some(Err(_))), "{last:?}");
}

#[test]
fn one_of_two_can_end_a_pause_that_keeps_it_from_a_quorum() {
    let mut stage = Stage::pair();
    stage.ask(pause(3_600_000));
    stage.lose_b();
    stage.pass(30_000);
    assert!(stage.fenced.is_empty());
    let origin = "root".to_owned();
    stage.ask(Request::ResumeFencing { node: None, origin });
    stage.pass(30_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// Both nodes see the pause end at the same moment.
#[test]
fn the_node_that_is_not_preferred_waits_its_turn_after_a_pause() {
    let mut stage = Stage::pair();
    stage.obey = true;
    stage.ask(resource());
    stage.ask(prefers("b"));
    let b = stage.statuses.entry("b".to_owned()).or_default();
    let worth = ("private:systole-importance".to_owned(), "5".to_owned());
    b.attributes.extend([worth]);
    b.stamp.sequence += 1;
    stage.publish("b");
    stage.pass(30_000);
    stage.ask(pause(120_000));
    stage.lose_b();
    stage.pass(121_000);
    assert!(stage.fenced.is_empty());
    stage.pass(30_000);
    assert_eq!(stage.fenced, ["b"]);
}

fn pause(for_ms: u64) -> Request {
    Request::PauseFencing {
        node: None,
        for_ms,
        refuses: false,
        reason: "work".to_owned(),
        origin: "root".to_owned(),
    }
}

/// Returns after how long a silent b counts as lost.
fn patience_ms(stage: &mut Stage) -> u64 {
    stage.heard.remove("b");
    let silent_ms = stage.now_ms;
    while member(stage, "b").state == "online" {
        stage.pass(100);
    }
    stage.now_ms - silent_ms
}

/// Lets this many heartbeats of b go missing.
fn miss(stage: &mut Stage, beats: u64) {
    stage.heard.remove("b");
    stage.pass(200 * beats);
    stage.heard.insert("b");
    stage.pass(1_000);
}

#[test]
fn a_node_whose_heartbeats_were_late_gets_more_time_for_some_minutes() {
    for (missed, calm_ms, expected_ms) in [
        (0, 0, 1_500),
        (1, 0, 2_500),
        (5, 0, 6_000),
        (5, 400_000, 1_500),
    ] {
        let mut stage = Stage::serving();
        miss(&mut stage, missed);
        stage.pass(calm_ms);
        assert_eq!(patience_ms(&mut stage), expected_ms, "{missed} missed");
    }
}

#[test]
fn a_node_that_runs_late_itself_distrusts_its_own_view_first() {
    let mut stage = Stage::serving();
    stage.heard.remove("b");
    stage.pass(600);
    // Its own timer is late; b's heartbeats may be waiting unread.
    stage.now_ms += 1_000;
    stage.pass(200);
    assert_eq!(member(&stage, "b").state, "online");
}

#[test]
fn a_flapping_link_costs_a_member_once() {
    let mut stage = Stage::serving();
    stage.ask(option("stonith-enabled", "false"));
    let mut losses = 0;
    for _ in 0..10 {
        stage.heard.remove("b");
        stage.pass(3_000);
        losses += u32::from(member(&stage, "b").state == "lost");
        stage.heard.insert("b");
        stage.pass(3_000);
    }
    assert_eq!(losses, 1);
}

/// Seed 70066926: on waking, the coordinator took its own suspension for a sign of life from the fenced node.
#[test]
fn a_suspension_does_not_contradict_a_device() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.pass(1_000);
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(reboot("b"));
    stage.heard.remove("b");
    stage.now_ms += 10_000;
    // Too short for b to count as lost, and to be fenced for that.
    stage.pass(1_000);
    assert!(!stage.node.replicated().members["b"].is_active());
}
