//! Fencing pauses: no node is fenced, nothing starts twice, and fencing is enabled again automatically (safety.md, 26).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{Identity, Node, entry::Entry};
use protocol::{
    fencing::Grade,
    ids::Now,
    pause::{Held, PauseChange, PauseEventKind, Remaining},
    request::{Request, Response},
    settings::Settings,
};
use stage::{Stage, device, life, member, options, prefers, resource};

const MINUTE_MS: u64 = 60_000;

/// r runs on b, one of three nodes, and the fence devices work.
fn b_serves() -> Stage {
    let mut stage = Stage::serving();
    for request in [options(), device(), resource(), prefers("b")] {
        stage.ask(request);
    }
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"b"));
    stage
}

fn pause(stage: &mut Stage, node: Option<&str>, for_ms: u64, refuses: bool) {
    stage.ask(Request::PauseFencing {
        node: node.map(Into::into),
        for_ms,
        refuses,
        reason: "new switches".to_owned(),
        origin: "root".to_owned(),
    });
    assert_eq!(stage.answers.last(), Some(&Response::Done));
}

fn resume(stage: &mut Stage, node: Option<&str>) {
    let (node, origin) = (node.map(Into::into), "root".to_owned());
    stage.ask(Request::ResumeFencing { node, origin });
}

/// Requests to fence b, and returns the refusal.
fn fence_b(stage: &mut Stage) -> String {
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 10_000,
        origin: "dlm".to_owned(),
    });
    match stage.answers.last() {
        Some(Response::Refused(refusal)) => refusal.text.clone(),
        other => panic!("{other:?}"),
    }
}

fn left_ms(stage: &Stage) -> Vec<u64> {
    let view = stage.node.view(stage.moment());
    view.pauses.iter().map(|p| p.left_ms).collect()
}

#[test]
fn who_is_lost_meanwhile_waits_and_is_fenced_at_the_end() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    stage.heard.remove("b");
    stage.pass(MINUTE_MS - 1_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert_eq!(stage.starts().last(), Some(&"b"), "nothing is active twice");
    let states = stage.node.document();
    let states = states.child("status").unwrap().children();
    let b = states.into_iter().find(|s| s.attr("uname") == Some("b"));
    assert_eq!(b.unwrap().attr("crmd"), Some("offline"));
    stage.pass(2_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_ne!(stage.starts().last(), Some(&"b"));
    assert!(left_ms(&stage).is_empty());
    let events = &stage.node.replicated().pauses.events;
    let kinds: Vec<_> = events.iter().map(|e| e.kind).collect();
    let began = PauseEventKind::Began { for_ms: MINUTE_MS };
    assert_eq!(kinds, [began, PauseEventKind::Ended]);
}

#[test]
fn whoever_is_to_be_fenced_waits_for_the_end_of_every_pause() {
    let mut stage = b_serves();
    pause(&mut stage, Some("b"), MINUTE_MS, false);
    fence_b(&mut stage);
    pause(&mut stage, None, 3 * MINUTE_MS, false);
    stage.pass(2 * MINUTE_MS);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(2 * MINUTE_MS);
    assert_eq!(stage.fenced, ["b"]);
}

/// The pause ended while the request was being committed.
#[test]
fn what_comes_after_the_end_is_done_at_once() {
    let mut stage = b_serves();
    let held = Held {
        target: "b".into(),
        life_number: 1,
        action: "off".to_owned(),
        origin: "dlm".to_owned(),
    };
    stage.apply(Entry::FencingPause {
        pause: "over".to_owned(),
        change: PauseChange::Holds(held),
    });
    assert_eq!(stage.fenced, ["b"]);
}

/// The request is committed before the end of the pause, which was decided without it.
#[test]
fn what_comes_while_the_end_is_on_its_way_is_done() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    stage.stalls = true;
    resume(&mut stage, None);
    let end = std::mem::take(&mut stage.held);
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 10_000,
        origin: "dlm".to_owned(),
    });
    let request = std::mem::take(&mut stage.held);
    stage.stalls = false;
    for entry in request.into_iter().chain(end) {
        stage.apply(entry);
    }
    assert_eq!(stage.fenced, ["b"]);
}

/// Someone is working on b's network. If b continued alone, it would fence the node that serves.
#[test]
fn of_two_nodes_a_pause_of_one_holds_for_both() {
    let mut stage = Stage::pair();
    stage.fences_with = Some(Grade::VerifiedOff);
    pause(&mut stage, Some("a"), MINUTE_MS, false);
    stage.lose_b();
    stage.pass(MINUTE_MS - 2_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(40_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn who_booted_and_is_to_be_fenced_again_is() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    fence_b(&mut stage);
    stage.lives.insert("b", (2, "b2", 1));
    stage.pass(10_000);
    fence_b(&mut stage);
    stage.pass(MINUTE_MS);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn it_can_be_for_one_node_and_end_early() {
    let mut stage = b_serves();
    pause(&mut stage, Some("c"), 10 * MINUTE_MS, false);
    stage.heard.remove("b");
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"], "the pause applies only to c");

    let mut stage = b_serves();
    pause(&mut stage, Some("b"), 10 * MINUTE_MS, false);
    // The new end replaces the first one.
    pause(&mut stage, Some("b"), 20 * MINUTE_MS, false);
    stage.heard.remove("b");
    stage.pass(11 * MINUTE_MS);
    assert_eq!(stage.fenced, Vec::<String>::new());
    resume(&mut stage, Some("c"));
    assert!(matches!(stage.answers.last(), Some(Response::Refused(_))));
    resume(&mut stage, None);
    stage.pass(1_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn what_people_ask_for_is_held_or_refused() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    assert!(fence_b(&mut stage).contains("request queued"));
    stage.pass(MINUTE_MS - 1_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(2_000);
    assert_eq!(stage.fenced, ["b"], "once");

    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, true);
    assert!(fence_b(&mut stage).contains("systole fence enable"));
    stage.pass(2 * MINUTE_MS);
    assert_eq!(stage.fenced, Vec::<String>::new());
}

#[test]
fn who_has_booted_since_is_not_fenced_for_what_was_before() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    fence_b(&mut stage);
    stage.heard.remove("b");
    stage.pass(10_000);
    stage.lives.insert("b", (2, "b again", 1));
    stage.statuses.remove("b");
    stage.heard.insert("b");
    stage.pass(MINUTE_MS);
    assert_eq!(stage.fenced, Vec::<String>::new());
}

/// The remaining pause after this node restarts this many seconds later by the wall clock, which may have been set.
fn restarted(stage: &Stage, wall_after_s: i64) -> u64 {
    let identity = Identity {
        node: "a".into(),
        life: life(2, "later"),
        incarnation: 1,
        version: "test".to_owned(),
        member: member("a", 1),
        machine: None,
    };
    let now = Now {
        mono_ms: 5,
        wall_s: stage.moment().wall_s + wall_after_s,
    };
    let mut node = Node::create(identity, Settings::default(), now);
    node.install_snapshot(&stage.node.snapshot()).unwrap();
    node.view(now).pauses.first().map_or(0, |p| p.left_ms)
}

#[test]
fn no_restart_loses_or_prolongs_it() {
    let mut stage = b_serves();
    pause(&mut stage, None, 10 * MINUTE_MS, false);
    stage.pass(5 * MINUTE_MS);
    let left_ms = left_ms(&stage)[0];
    assert!((4 * MINUTE_MS..=5 * MINUTE_MS).contains(&left_ms));
    // The remaining time was last committed up to ten seconds ago.
    let about = |ms: u64| ms..=ms + 11_000;
    assert!(about(left_ms - MINUTE_MS).contains(&restarted(&stage, 60)));
    assert!(
        about(left_ms).contains(&restarted(&stage, -86_400)),
        "the calendar was set back"
    );
    assert_eq!(restarted(&stage, 3_600), 0);
}

#[test]
fn of_two_nodes_the_one_that_is_left_obeys_it_too() {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(2_000);
    stage.fences_with = Some(Grade::VerifiedOff);
    pause(&mut stage, None, MINUTE_MS, false);
    stage.lose_b();
    stage.pass(MINUTE_MS - 1_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert!(stage.took_over.is_empty());
    stage.pass(2_000 + 2 * Settings::default().takeover_delay_ms);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.took_over.len(), 1);
}

/// The previous coordinator's clock is half a minute behind, and its last entry is committed in the next term.
#[test]
fn clocks_that_differ_do_not_shorten_a_pause() {
    let mut stage = b_serves();
    pause(&mut stage, None, MINUTE_MS, false);
    stage.pass(5_000);
    let pause = stage
        .node
        .replicated()
        .pauses
        .current
        .keys()
        .next()
        .unwrap()
        .clone();
    let change = PauseChange::Remains(Remaining {
        ms: MINUTE_MS - 4_000,
        at_s: stage.moment().wall_s - 31,
        term: stage.term - 1,
    });
    stage.apply(Entry::FencingPause { pause, change });
    assert_eq!(left_ms(&stage), [MINUTE_MS - 5_000]);
}

/// The operator pulls the cable as soon as the command returns. By then b must know that the pause is committed.
#[test]
fn of_two_nodes_both_know_of_a_pause_before_the_operator_does() {
    let mut stage = Stage::pair();
    stage.answers.clear();
    stage.stalls = true;
    stage.ask(Request::PauseFencing {
        node: None,
        for_ms: MINUTE_MS,
        refuses: false,
        reason: "new cable".to_owned(),
        origin: "root".to_owned(),
    });
    stage.commit_held();
    assert_eq!(stage.answers, []);
    stage.commit_held();
    assert_eq!(stage.answers, [Response::Done]);
}

/// The alerts that announce what the end of a pause will do.
fn warnings(stage: &Stage) -> Vec<&String> {
    let all = stage.alerts.iter();
    all.filter(|a| a.contains("b will be fenced when the pause"))
        .collect()
}

#[test]
fn an_alert_comes_before_a_pause_ends_with_a_fence_pending() {
    for is_requested in [true, false] {
        let mut stage = b_serves();
        stage.ask(stage::pager());
        pause(&mut stage, Some("b"), 12 * MINUTE_MS, false);
        match is_requested {
            true => drop(fence_b(&mut stage)),
            false => drop(stage.heard.remove("b")),
        }
        stage.pass(MINUTE_MS);
        assert_eq!(warnings(&stage).len(), 0);
        stage.pass(10 * MINUTE_MS);
        assert_eq!(warnings(&stage).len(), 1, "{:?}", stage.alerts);
        assert_eq!(warnings(&stage)[0].contains("fence cancel b"), is_requested);
        assert!(stage.fenced.is_empty());
    }
}

#[test]
fn one_of_two_gives_that_alert_without_a_quorum() {
    let mut stage = Stage::pair();
    stage.ask(stage::pager());
    pause(&mut stage, None, 2 * MINUTE_MS, false);
    stage.lose_b();
    stage.pass(MINUTE_MS);
    assert_eq!(warnings(&stage).len(), 1, "{:?}", stage.alerts);
}

#[test]
fn alerts_name_a_device_that_is_out_of_service() {
    let mut stage = b_serves();
    stage.ask(stage::pager());
    let until = cib::dates::show(stage.moment().wall_s + 300);
    let resting = format!(
        r#"<primitive id="power" class="stonith" type="lab"><meta_attributes id="m">
        <nvpair id="u" name="out-of-service-until" value="{until}"/></meta_attributes></primitive>"#
    );
    stage.ask(stage::change("replace", "resources", &resting));
    stage.fails_to_fence = true;
    stage.heard.remove("b");
    stage.pass(MINUTE_MS);
    let names = |a: &String| a.contains("b must be fenced, but power is out of service");
    assert!(stage.alerts.iter().any(names), "{:?}", stage.alerts);
    assert_eq!(warnings(&stage).len(), 1, "{:?}", stage.alerts);
}

#[test]
fn a_queued_request_can_be_cancelled() {
    let cancel = || Request::CancelFencing { target: "b".into() };
    // The pause may end before the cancellation is committed.
    for is_late in [false, true] {
        let mut stage = b_serves();
        pause(&mut stage, None, MINUTE_MS, false);
        stage.ask(cancel());
        assert!(matches!(stage.answers.last(), Some(Response::Refused(_))));
        assert!(fence_b(&mut stage).contains("systole fence cancel b"));
        stage.stalls = is_late;
        stage.ask(cancel());
        resume(&mut stage, None);
        stage.stalls = false;
        stage.commit_held();
        stage.pass(2 * MINUTE_MS);
        assert!(stage.fenced.is_empty() && left_ms(&stage).is_empty());
    }
}
