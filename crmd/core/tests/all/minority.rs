//! Nodes a and b lose the majority. The resource app on b must stop before r on a.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage::{Stage, change, device, member, option, options, prefers, resource};
use crmd_core::{
    entry::Entry,
    message::{Message, OrderKind},
};
use protocol::{fencing::Grade, request::Request, settings::Settings};

/// The minority, some seconds after it has begun to follow `no-quorum-policy`.
fn parted(has_fencing: bool) -> Stage {
    parted_after(has_fencing, |_| {})
}

/// The same, if something has happened just after the cut.
fn parted_after(has_fencing: bool, event: fn(&mut Stage)) -> Stage {
    let mut stage = Stage::serving();
    stage.heard.insert("d");
    stage.apply(Entry::MemberAdded(member("d", 4)));
    stage.pass(2_000);
    let app = r#"<primitive id="app" class="ocf" provider="heartbeat" type="Dummy"><operations><op id="slow" name="stop" interval="0" timeout="60s"/></operations></primitive>"#;
    let fencing = format!(r#"<nvpair id="s" name="stonith-enabled" value="{has_fencing}"/>"#);
    for request in [
        options(),
        change("modify", "crm_config", &fencing),
        option("last-man-standing", "false"),
        device(),
        resource(),
        prefers("a"),
        change("create", "resources", app),
        change(
            "create",
            "constraints",
            r#"<rsc_location id="on-b" rsc="app" node="b" score="200"/>"#,
        ),
        change(
            "create",
            "constraints",
            r#"<rsc_order id="order" first="r" then="app"/>"#,
        ),
    ] {
        stage.ask(request);
        stage.pass(1_000);
    }
    stage.ran.clear();
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
    stage.pass(2_000);
    event(&mut stage);
    stage.pass(10_000);
    assert!(
        stage
            .logged
            .iter()
            .any(|line| line.contains("following no-quorum-policy"))
    );
    assert!(!has_stopped(&stage));
    stage
}

fn has_stopped(stage: &Stage) -> bool {
    stage.ran.contains(&("r".to_owned(), "stop".to_owned()))
}

/// Changes an attribute in the history of app on b.
fn b_reports(stage: &mut Stage, name: &str, values: [&str; 2]) {
    let [old, new] = values.map(|value| format!(r#"{name}="{value}""#));
    let status = stage.statuses.get_mut("b").unwrap();
    let history = status.resources.get_mut("app").unwrap();
    *history = history.replace(&old, &new);
    status.stamp.sequence += 1;
    stage.publish("b");
}

#[test]
fn a_stop_waits_for_one_that_the_other_node_has_begun_earlier() {
    let mut stage = parted_after(true, |stage| {
        b_reports(stage, "op-status", ["0", "-1"]);
        b_reports(stage, "operation", ["start", "stop"]);
    });
    b_reports(&mut stage, "op-status", ["-1", "0"]);
    assert!(has_stopped(&stage));
}

#[test]
fn a_stop_waits_for_the_one_on_the_other_node() {
    let mut stage = parted(true);
    stage.pass(40_000);
    assert!(!has_stopped(&stage));
    b_reports(&mut stage, "operation", ["start", "stop"]);
    assert!(has_stopped(&stage));
}

#[test]
fn the_wait_ends_when_the_other_node_is_lost() {
    let mut stage = parted(true);
    stage.heard.clear();
    stage.pass(8_000);
    assert!(has_stopped(&stage));
}

#[test]
fn the_wait_ends_after_the_time_outs_and_without_fencing_after_the_stop_budget() {
    for (has_fencing, limit_ms) in [(true, 90_000), (false, Settings::default().stop_budget_ms)] {
        let mut stage = parted(has_fencing);
        stage.pass(limit_ms);
        assert!(has_stopped(&stage));
    }
}

/// Without b, the others could not record the fencing, and the resources of d would wait for a person.
#[test]
fn a_leaving_node_lends_its_vote_until_a_node_that_has_just_failed_is_fenced() {
    let mut stage = Stage::serving();
    stage.heard.insert("d");
    stage.apply(Entry::MemberAdded(member("d", 4)));
    stage.pass(2_000);
    for request in [
        options(),
        option("last-man-standing", "false"),
        device(),
        resource(),
        prefers("d"),
    ] {
        stage.ask(request);
        stage.pass(1_000);
    }
    let is_dismissed = |stage: &Stage| {
        let mut said = stage.said.iter();
        said.any(|(_, message)| matches!(message, Message::Order { order, .. } if matches!(order.kind, OrderKind::Leave)))
    };
    stage.heard.remove("d");
    stage.pass(800);
    stage.wishes_to_leave("b", true);
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["d"]);
    assert!(!is_dismissed(&stage));

    let (target, origin) = ("d".into(), "root".to_owned());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(120_000);
    assert!(is_dismissed(&stage));
}
