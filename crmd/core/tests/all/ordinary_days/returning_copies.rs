//! When a copy that was away may be promoted again (36).

use super::*;
use protocol::copies::{self, Report, State};

const HOLD: &str = r##"<rsc_location id="systole-old-copies-db-0" rsc="db"><rule id="rule" role="Promoted" score="-INFINITY">
    <expression id="a" attribute="#uname" operation="eq" value="a"/></rule></rsc_location>"##;

fn set(stage: &mut Stage, node: &str, name: &str, value: &str) {
    stage.ask(Request::Attribute {
        node: node.into(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
    });
}

fn report(stage: &mut Stage, state: State) {
    let value = Report::of(state).to_value();
    set(stage, "a", &copies::attribute("r"), &value);
    stage.pass(500);
}

fn is_held(stage: &Stage) -> bool {
    let constraint = "systole-old-copies-db-0";
    stage.node.configuration().find_id(constraint).is_some()
}

/// b is the primary of a database with this agent. The held copy on a has been probed, and is kept from starting.
fn with_held_copy(agent: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    let db = format!(
        r#"<clone id="db"><meta_attributes id="meta"><nvpair id="promotable" name="promotable" value="true"/></meta_attributes>
        <primitive id="r" class="ocf" provider="heartbeat" type="{agent}">
        <operations><op id="monitor" name="monitor" interval="20s" timeout="10min"/></operations></primitive></clone>"#
    );
    let ban = |node: &str| {
        let ban =
            format!(r#"<rsc_location id="not-{node}" rsc="db" node="{node}" score="-INFINITY"/>"#);
        change("create", "constraints", &ban)
    };
    set(&mut stage, "a", "master-r", "5");
    set(&mut stage, "b", "master-r", "10");
    for request in [
        options(),
        option("stop-all-resources", "true"),
        device(),
        change("create", "resources", &db),
        ban("a"),
        ban("c"),
        change("create", "constraints", HOLD),
        option("stop-all-resources", "false"),
    ] {
        stage.ask(request);
    }
    stage.pass(3_000);
    assert!(stage.was_ordered(0, "b", "promote") && is_held(&stage));
    stage
}

fn start_copy(stage: &mut Stage) {
    let ban = r#"<rsc_location id="not-a"/>"#;
    stage.ask(change("delete", "constraints", ban));
    stage.pass(1_000);
    assert!(stage.ran.contains(&("r".into(), "start".into())));
}

fn lose_primary(stage: &mut Stage) {
    stage.heard.remove("b");
    stage.pass(15_000);
    assert!(!stage.node.replicated().members["b"].is_active());
}

/// If the hold outlasted the primary, that would be promoted again after its boot, when a database in memory is empty.
#[test]
fn a_copy_that_follows_counts_at_once_although_the_cluster_is_busy() {
    let mut stage = with_held_copy("Store");
    stage.hangs.insert("monitor");
    start_copy(&mut stage);
    report(&mut stage, State::Copying);
    assert!(is_held(&stage));
    report(&mut stage, State::Asynchronous);
    assert!(!is_held(&stage));
}

/// The primary may be lost before a coordinator has acted on the report. Its own copy may then be empty.
#[test]
fn a_copy_that_has_followed_counts_although_the_primary_is_lost() {
    let mut stage = with_held_copy("Store");
    stage.hangs.insert("monitor");
    start_copy(&mut stage);
    report(&mut stage, State::Copying);
    lose_primary(&mut stage);
    // DRBD says this of any two copies that are connected.
    report(&mut stage, State::Synchronous);
    assert!(is_held(&stage));
    report(&mut stage, State::Asynchronous);
    assert!(!is_held(&stage));
}

/// The primary may even be lost before the copy has been seen to follow it.
#[test]
fn a_started_copy_that_says_that_it_has_followed_counts() {
    for (is_started, has_followed) in [(true, true), (true, false), (false, true)] {
        let mut stage = with_held_copy("redis");
        if is_started {
            start_copy(&mut stage);
        }
        lose_primary(&mut stage);
        let report = Report {
            has_followed,
            ..Report::of(State::Waiting)
        };
        set(&mut stage, "a", &copies::attribute("r"), &report.to_value());
        stage.pass(500);
        assert_eq!(is_held(&stage), !(is_started && has_followed));
    }
}

#[test]
fn a_synchronous_copy_counts_at_once_beside_a_primary() {
    let mut stage = with_held_copy("Store");
    stage.hangs.insert("monitor");
    start_copy(&mut stage);
    report(&mut stage, State::Synchronous);
    assert!(!is_held(&stage));
}

#[test]
fn a_report_from_before_the_start_ends_no_hold() {
    let mut stage = with_held_copy("Store");
    report(&mut stage, State::Asynchronous);
    lose_primary(&mut stage);
    start_copy(&mut stage);
    stage.pass(30_000);
    assert!(is_held(&stage));
}

#[test]
fn a_report_ends_no_hold_before_the_start_has_succeeded() {
    let mut stage = with_held_copy("Store");
    report(&mut stage, State::Asynchronous);
    assert!(is_held(&stage));
    stage.hangs.insert("start");
    start_copy(&mut stage);
    assert!(is_held(&stage));
}

#[test]
fn a_copy_whose_agent_never_reports_counts_after_its_first_monitor() {
    let mut stage = with_held_copy("Store");
    start_copy(&mut stage);
    assert!(!is_held(&stage));
}

#[test]
fn a_copy_of_redis_is_held_until_it_is_known_to_follow_and_the_status_says_so() {
    let concerns = |stage: &Stage| format!("{:?}", stage.node.view(stage.moment()).concerns);
    let mut stage = with_held_copy("redis");
    start_copy(&mut stage);
    stage.pass(120_000);
    assert!(is_held(&stage));
    assert!(concerns(&stage).contains("The copy of db on a cannot take over"));
    report(&mut stage, State::Copying);
    stage.pass(120_000);
    assert!(is_held(&stage));
    assert_eq!(
        concerns(&stage),
        "[]",
        "the state of the copy is shown instead"
    );
    report(&mut stage, State::Asynchronous);
    assert!(!is_held(&stage));
}

#[test]
fn a_primary_counts_although_an_earlier_promotion_of_it_has_failed() {
    let mut stage = with_held_copy("Store");
    let failure = r#"<lrm_rsc_op id="r_last_failure_0" operation="promote" call-id="0" rc-code="1" op-status="0" interval="0"
        transition-key="1:0:0:earlier" transition-magic="0:1;1:0:0:earlier"/>"#;
    let status = stage.statuses.get_mut("b").unwrap();
    let history = status.resources.get_mut("r").unwrap();
    *history = history.replace("</lrm_resource>", &format!("{failure}</lrm_resource>"));
    status.stamp.sequence += 1;
    stage.publish("b");
    start_copy(&mut stage);
    assert!(!is_held(&stage));
}

/// b's daemon restarts without its journal, and the primary there is gone. Returns where the orders since then begin.
fn forget_primary(stage: &mut Stage) -> usize {
    let since = stage.said.len();
    stage.statuses.get_mut("b").unwrap().resources.clear();
    stage.lives.insert("b", (1, "", 2));
    stage.pass(2_000);
    since
}

/// No failure is recorded, so the copy would be started and promoted again. A database in memory is empty then.
#[test]
fn a_primary_that_vanishes_with_its_journal_is_replaced_before_it_starts_again() {
    let mut stage = with_held_copy("Store");
    start_copy(&mut stage);
    stage.hangs.insert("promote");
    let since = forget_primary(&mut stage);
    assert!(stage.ran.contains(&("r".into(), "promote".into())));
    assert!(!stage.was_ordered(since, "b", "start"));
}

#[test]
fn a_vanished_primary_starts_again_if_no_other_copy_takes_over() {
    let mut stage = with_held_copy("Store");
    start_copy(&mut stage);
    set(&mut stage, "a", "master-r", "-INFINITY");
    let since = forget_primary(&mut stage);
    stage.pass(20_000);
    assert!(stage.was_ordered(since, "b", "promote"));
}
