//! Options that the scheduler only passes on: each story is played with two values and must end differently.
//! `scheduler/tests/all/options/` covers all other options, and lists these.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crate::stage;

use crmd_core::message::{Message, OrderKind};
use protocol::request::Request;
use stage::{Stage, change, option, options, prefers};
use std::collections::BTreeSet;

/// Members that execute their orders, with these resources and constraints and this value of an option.
fn serving(name: &str, value: &str, all: [Request; 2]) -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(option(name, value));
    stage.ask(option("node-action-limit", "10"));
    // Nothing may start before the location constraints are set.
    stage.ask(option("maintenance-mode", "true"));
    all.into_iter().for_each(|request| stage.ask(request));
    stage
}

fn begin(stage: &mut Stage) {
    stage.ask(option("maintenance-mode", "false"));
}

/// Replaces all resources with these and a fence device.
fn resources(all: &str) -> Request {
    let power = r#"<primitive id="power" class="stonith" type="lab"/>"#;
    change(
        "replace",
        "resources",
        &format!("<resources>{power}{all}</resources>"),
    )
}

/// Resource r with this content.
fn r(inside: &str) -> Request {
    let class = r#"class="ocf" provider="heartbeat" type="Dummy""#;
    resources(&format!(
        r#"<primitive id="r" {class}>{inside}</primitive>"#
    ))
}

/// How many orders for this operation were sent to other members.
fn ordered(stage: &Stage, operation: &str) -> usize {
    let orders = stage.said.iter().filter_map(|(_, message)| match message {
        Message::Order { order, .. } => Some(order),
        _ => None,
    });
    let meant = |kind: &OrderKind| matches!(kind, OrderKind::Run { action, .. } if action.operation == operation);
    let numbers = orders.filter(|o| meant(&o.kind)).map(|o| o.number);
    numbers.collect::<BTreeSet<u64>>().len()
}

/// Three resources that support live migration.
fn three() -> Request {
    let all = (1..=3).map(|n| {
        format!(
            r#"<primitive id="r{n}" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m{n}">
            <nvpair id="m{n}-m" name="allow-migrate" value="true"/></meta_attributes></primitive>"#
        )
    });
    resources(&all.collect::<String>())
}

fn all_prefer(node: &str) -> Request {
    let one = |n| format!(r#"<rsc_location id="l{n}" rsc="r{n}" node="{node}" score="200"/>"#);
    let all: String = (1..=3).map(one).collect();
    change(
        "replace",
        "constraints",
        &format!("<constraints>{all}</constraints>"),
    )
}

#[test]
fn batch_limit() {
    let starts_at_once = |limit: &str| {
        let mut stage = serving("batch-limit", limit, [three(), all_prefer("b")]);
        stage.slow.insert("start");
        begin(&mut stage);
        stage.pass(400);
        ordered(&stage, "start")
    };
    assert_eq!((starts_at_once("2"), starts_at_once("0")), (2, 3));
}

#[test]
fn migration_limit() {
    let moves_at_once = |limit: &str| {
        let mut stage = serving("migration-limit", limit, [three(), all_prefer("b")]);
        begin(&mut stage);
        stage.pass(2_000);
        stage.slow.insert("migrate_to");
        stage.ask(all_prefer("c"));
        stage.pass(400);
        ordered(&stage, "migrate_to")
    };
    assert_eq!((moves_at_once("1"), moves_at_once("-1")), (1, 3));
}

/// b never reports the result of a start with a time-out of 20 s.
#[test]
fn cluster_delay() {
    let is_given_up = |delay: &str| {
        let mut stage = serving("cluster-delay", delay, [r(""), prefers("b")]);
        stage.slow.insert("start");
        begin(&mut stage);
        stage.pass(40_000);
        ordered(&stage, "start") > 1
    };
    assert_eq!((is_given_up("10s"), is_given_up("30s")), (true, false));
}

/// c is lost, and its device never answers.
#[test]
fn fencing_timeout() {
    let attempts = |timeout: &str| {
        let mut stage = serving("fencing-timeout", timeout, [r(""), prefers("b")]);
        begin(&mut stage);
        stage.heard.remove("c");
        stage.pass(60_000);
        stage.fenced.len()
    };
    assert_eq!((attempts("30s"), attempts("2min")), (2, 1));
}

/// Levels and slow devices take longer than one time-out.
#[test]
fn fencing_timeout_does_not_end_what_the_fencing_daemon_still_works_on() {
    let mut stage = serving("fencing-timeout", "10s", [r(""), prefers("b")]);
    begin(&mut stage);
    stage.heard.remove("c");
    while stage.fenced.is_empty() {
        assert!(stage.now_ms < 600_000, "c is not fenced");
        stage.pass(500);
    }
    let intent = stage
        .node
        .view(stage.moment())
        .intents
        .into_keys()
        .next()
        .unwrap();
    for _ in 0..10 {
        let (intent, within_ms) = (intent.clone(), 10_000);
        stage.tell(crmd_core::input::Input::FenceGoesOn { intent, within_ms });
        stage.pass(5_000);
    }
    assert_eq!(stage.fenced.len(), 1);
    stage.pass(10_000);
    assert_eq!(stage.fenced.len(), 2, "a silent daemon is given up");
}

#[test]
fn a_request_to_fence_is_answered_only_when_no_device_is_tried_any_more() {
    let mut stage = serving("fencing-timeout", "10s", [r(""), prefers("b")]);
    begin(&mut stage);
    stage.answers.clear();
    stage.ask(protocol::request::Request::Fence {
        target: "c".into(),
        action: "off".to_owned(),
        timeout_ms: 10_000,
        origin: "root".to_owned(),
    });
    stage.pass(1_000);
    let intents = stage.node.view(stage.moment()).intents;
    let intent = intents.into_keys().next().unwrap();
    for _ in 0..30 {
        let (intent, within_ms) = (intent.clone(), 10_000);
        stage.tell(crmd_core::input::Input::FenceGoesOn { intent, within_ms });
        stage.pass(5_000);
    }
    assert_eq!(stage.answers, []);
    stage.pass(10_000);
    assert_eq!(stage.answers.len(), 1);
}

#[test]
fn start_failure_is_fatal() {
    let threshold = r#"<meta_attributes id="m"><nvpair id="m-t" name="migration-threshold" value="3"/></meta_attributes>"#;
    let tried = |fatal: &str| {
        let all = [r(threshold), prefers("a")];
        let mut stage = serving("start-failure-is-fatal", fatal, all);
        stage.failing.insert("r");
        begin(&mut stage);
        stage.pass(2_000);
        stage.starts().iter().filter(|node| **node == "a").count()
    };
    assert_eq!((tried("true"), tried("false")), (1, 3));
}

/// Whether a resource that is started at eight o'clock has been monitored by two minutes past.
fn is_watched_soon(begins: &str) -> bool {
    let monitor = format!(
        r#"<operations><op id="m" name="monitor" interval="10min" {begins}/></operations>"#
    );
    let mut stage = serving("cluster-name", "any", [r(&monitor), prefers("a")]);
    begin(&mut stage);
    stage.pass(120_000);
    assert_eq!(stage.starts(), ["a"]);
    stage.ran.contains(&("r".to_owned(), "monitor".to_owned()))
}

#[test]
fn start_delay() {
    let soon = |delay: &str| is_watched_soon(&format!(r#"start-delay="{delay}""#));
    assert_eq!((soon("1min"), soon("5min")), (true, false));
}

#[test]
fn interval_origin() {
    let soon = |time: &str| is_watched_soon(&format!(r#"interval-origin="2027-01-01 {time}Z""#));
    assert_eq!((soon("00:01:00"), soon("00:05:00")), (true, false));
}

/// Loses a node, so that inputs for decisions with and without fencing are kept, with this value of an option.
fn kept_with(name: &str, value: &str) -> Stage {
    let mut stage = serving(name, value, [r(""), prefers("b")]);
    begin(&mut stage);
    stage.pass(1_000);
    stage.heard.remove("b");
    stage.pass(5_000);
    stage
}

fn most(stage: &Stage, series: &str) -> Option<u32> {
    let kept = stage.kept.iter().find(|kept| kept.name == series);
    kept.unwrap().most
}

#[test]
fn pe_input_series_max() {
    assert_eq!(
        most(&kept_with("pe-input-series-max", "7"), "pe-input"),
        Some(7)
    );
    assert_eq!(
        most(&kept_with("pe-input-series-max", "-1"), "pe-input"),
        None
    );
}

#[test]
fn pe_warn_series_max() {
    assert_eq!(
        most(&kept_with("pe-warn-series-max", "7"), "pe-warn"),
        Some(7)
    );
    assert_eq!(
        most(&kept_with("pe-warn-series-max", "-1"), "pe-warn"),
        None
    );
}
