//! Failures that expire, restarts that do not help, and copies of a service that could not start beside their primary (36).

use super::*;

const MARK: &str = r#"<nvpair id="mark" name="systole-service" value="db"/>"#;
const HOLD: &str = "systole-old-copies-failed-start-db-0";

fn has(stage: &Stage, text: &str) -> bool {
    stage.node.document().to_xml().contains(text)
}

fn ran(stage: &Stage, operation: &str) -> usize {
    stage.ran.iter().filter(|(_, o)| o == operation).count()
}

/// b is the primary of db, and the copy on a has failed to start. That is tried again after 30 s.
fn with_failed_copy(mark: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.failing.insert("r");
    let db = format!(
        r#"<clone id="db"><meta_attributes id="meta">{mark}<nvpair id="promotable" name="promotable" value="true"/>
        <nvpair id="failure-timeout" name="failure-timeout" value="30s"/></meta_attributes><primitive id="r" class="ocf" provider="own" type="Store">
        <operations><op id="monitor" name="monitor" interval="20s"/></operations></primitive></clone>"#
    );
    let score = |node: &str, value: &str| Request::Attribute {
        node: node.into(),
        name: "master-r".to_owned(),
        value: Some(value.to_owned()),
    };
    let not_on_c = r#"<rsc_location id="never" rsc="db" node="c" score="-INFINITY"/>"#;
    for request in [
        options(),
        option("stop-all-resources", "true"),
        device(),
        score("a", "5"),
        score("b", "10"),
        change("create", "resources", &db),
        change("create", "constraints", not_on_c),
        option("stop-all-resources", "false"),
    ] {
        stage.ask(request);
    }
    stage.pass(3_000);
    assert!(stage.was_ordered(0, "b", "promote") && has(&stage, "fail-count-r#start_0"));
    stage
}

#[test]
fn a_copy_that_could_not_start_is_not_promoted_when_the_primary_is_lost() {
    for (mark, promotions) in [(MARK, 0), ("", 1)] {
        let mut stage = with_failed_copy(mark);
        stage.heard.remove("b");
        stage.failing.clear();
        stage.pass(120_000);
        assert_eq!(stage.fenced, ["b"]);
        assert!(!has(&stage, "fail-count-r"), "it was started again");
        assert_eq!(ran(&stage, "promote"), promotions, "{mark}");
    }
}

#[test]
fn a_copy_counts_again_once_it_has_started_beside_the_primary() {
    let mut stage = with_failed_copy(MARK);
    let (starts, changes) = (ran(&stage, "start"), stage.changes);
    stage.pass(40_000);
    assert_eq!(ran(&stage, "start"), starts + 1);
    assert!(has(&stage, HOLD));
    assert_eq!(stage.changes, changes, "the hold stays through the retry");
    stage.failing.clear();
    stage.pass(25_000);
    assert!(!has(&stage, HOLD));
    stage.heard.remove("b");
    stage.pass(30_000);
    assert_eq!(ran(&stage, "promote"), 1);
}

#[test]
fn a_start_beside_a_primary_that_has_just_died_does_not_count() {
    let mut stage = with_failed_copy(MARK);
    let starts = ran(&stage, "start");
    stage.failing.clear();
    stage.heard.remove("b");
    stage.pass(700);
    let soon = r#"<nvpair id="failure-timeout" name="failure-timeout" value="1s"/>"#;
    stage.ask(change("modify", "resources", soon));
    stage.pass(200);
    assert_eq!((ran(&stage, "start"), stage.fenced.len()), (starts + 1, 0));
    stage.pass(60_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(ran(&stage, "promote"), 0);
}

#[test]
fn a_copy_that_started_before_the_primary_counts_after_its_next_monitor() {
    let mut stage = with_failed_copy(MARK);
    let ban = r#"<rsc_location id="ban" rsc="db" node="b" score="-INFINITY"/>"#;
    stage.ask(change("create", "constraints", ban));
    stage.failing.clear();
    stage.pass(60_000);
    assert!(has(&stage, HOLD) && !has(&stage, "fail-count-r"));
    let said = stage.said.len();
    stage.ask(change("delete", "constraints", ban));
    stage.pass(20_000);
    assert!(stage.was_ordered(said, "b", "promote") && has(&stage, HOLD));
    stage.pass(5_000);
    assert!(!has(&stage, HOLD));
}

/// r prefers a, and has a monitor every second.
fn with_monitored(meta: &str) -> Stage {
    let mut stage = Stage::serving();
    let r = format!(
        r#"<primitive id="r" class="ocf" provider="own" type="Server"><meta_attributes id="meta">{meta}</meta_attributes>
        <operations><op id="monitor" name="monitor" interval="1s"/></operations></primitive>"#
    );
    let stopped = |value| option("stop-all-resources", value);
    let r = change("create", "resources", &r);
    for request in [
        options(),
        stopped("true"),
        device(),
        r,
        prefers("a"),
        stopped("false"),
    ] {
        stage.ask(request);
    }
    stage.pass(40_000);
    stage
}

fn starts_of_r(stage: &Stage) -> usize {
    let all = stage.ran.iter();
    all.filter(|(id, what)| id == "r" && what == "start")
        .count()
}

/// Lets time pass, and returns how often r was started on a meanwhile.
fn restarts_within(stage: &mut Stage, ms: u64) -> usize {
    let before = starts_of_r(stage);
    stage.pass(ms);
    starts_of_r(stage) - before
}

#[test]
fn restarts_that_do_not_help_slow_down_until_a_clean_up() {
    let mut stage = with_monitored("");
    stage.sick.insert("r");
    // The first failure has followed a long run.
    assert_eq!(restarts_within(&mut stage, 4_000), 6);
    // The pauses last 5, 10, 20 and 40 s, and then 60 s each.
    assert_eq!(restarts_within(&mut stage, 80_000), 4);
    assert_eq!(restarts_within(&mut stage, 180_000), 3);
    stage.sick.clear();
    let before = starts_of_r(&stage);
    stage.ask(Request::Cleanup {
        resource: Some("r".into()),
        node: None,
        failed_only: true,
    });
    stage.pass(1_000);
    assert_eq!(starts_of_r(&stage), before + 1);
    assert!(!has(&stage, "early-failures"));
}

#[test]
fn failures_that_expire_allow_no_new_burst_of_restarts() {
    let mut stage = with_monitored(r#"<nvpair id="t" name="failure-timeout" value="30s"/>"#);
    stage.sick.insert("r");
    stage.pass(50_000);
    assert_eq!(restarts_within(&mut stage, 310_000), 10);
}

#[test]
fn a_resource_that_has_run_for_a_while_is_restarted_at_once() {
    let mut stage = with_monitored("");
    stage.sick.insert("r");
    stage.pass(30_000);
    stage.sick.clear();
    stage.pass(10_000);
    for _ in 0..10 {
        stage.pass(31_000);
        stage.crashed.insert("r");
        assert_eq!(restarts_within(&mut stage, 2_000), 1);
    }
}

#[test]
fn an_evacuation_does_not_wait_for_the_next_restart() {
    let mut stage = with_monitored("");
    stage.sick.insert("r");
    stage.pass(90_000);
    let said = stage.said.len();
    let away = r#"<rsc_location id="away" rsc="r" node="b" score="INFINITY"/>"#;
    stage.ask(change("create", "constraints", away));
    stage.pass(500);
    assert!(stage.was_ordered(said, "b", "start"));
}
