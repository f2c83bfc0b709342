//! Tests that the cluster postpones fencing a running node if that fencing could leave every node switched off (safety.md, 48).

#![allow(clippy::unwrap_used, reason = "nothing here but tests")]

use crate::stage::{self, Stage, change};
use crmd_core::{
    entry::Entry,
    input::{FenceOutcome, Input},
};
use protocol::{fencing::Grade, request::Request, settings::Settings};

/// Sets up the test cluster: resource r runs on node a, the coordinator, and each other node gets a stopped resource named `on-NODE`. The
/// simulated fence device answers only when a test says so, and no other node ever takes over as coordinator.
fn serving(mut stage: Stage) -> Stage {
    stage.ask(stage::resource());
    stage.ask(stage::prefers("a"));
    for node in stage.heard.clone() {
        let xml = format!(
            r#"<primitive id="on-{node}" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m-{node}">
            <nvpair id="off-{node}" name="target-role" value="Stopped"/></meta_attributes></primitive>"#
        );
        stage.ask(change("create", "resources", &xml));
    }
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"a"));
    stage
}

fn three() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(stage::options());
    stage.ask(stage::device());
    serving(stage)
}

fn simulate_failed_stop_on(stage: &mut Stage, node: &str) {
    if node == "a" {
        stage.stuck.insert("r");
        let off = r#"<rsc_location id="off" rsc="r" node="a" score="-INFINITY"/>"#;
        return stage.ask(change("create", "constraints", off));
    }
    let history = format!(
        r#"<lrm_resource id="on-{node}" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="on-{node}_last_0" operation="stop"
        interval="0" call-id="9" rc-code="1" op-status="0" transition-key="1:1:0:x" transition-magic="0:1;1:1:0:x"/></lrm_resource>"#
    );
    let status = stage.statuses.entry(node.to_owned()).or_default();
    status.stamp.sequence += 1;
    status.resources.insert(format!("on-{node}"), history);
    stage.publish(node);
}

/// Simulates that the latest fence order has switched `node` off: its heartbeats stop, and the device reports success. The order to switch
/// the node on again is never answered.
fn simulate_successful_power_off(stage: &mut Stage, node: &str) {
    stage.heard.remove(node);
    let outcome = FenceOutcome::Confirmed {
        grade: Grade::VerifiedOff,
        device: "power".to_owned(),
        by: "a".into(),
        tried: String::new(),
    };
    let intent = stage.fenced_intent.clone();
    stage.tell(Input::FenceDone { intent, outcome });
}

fn fence(target: &str) -> Request {
    Request::Fence {
        target: target.into(),
        action: "reboot".to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    }
}

#[test]
fn two_nodes_do_not_fence_each_other_at_once() {
    for [first, second] in [["a", "b"], ["b", "a"]] {
        let mut stage = serving(Stage::pair());
        simulate_failed_stop_on(&mut stage, first);
        stage.pass(3_000);
        simulate_failed_stop_on(&mut stage, second);
        stage.pass(20_000);
        assert_eq!(stage.fenced, [first]);
        let concerns = stage.node.view(stage.moment()).concerns;
        let waits = format!("{second} must be fenced, but it may have to switch {first} on");
        let is_told = concerns.iter().any(|it| it.what.starts_with(&waits));
        assert!(is_told, "{concerns:?}");
    }
}

#[test]
fn a_node_is_fenced_only_after_it_has_switched_another_on_again() {
    let mut stage = three();
    simulate_failed_stop_on(&mut stage, "b");
    stage.pass(1_000);
    simulate_failed_stop_on(&mut stage, "a");
    simulate_successful_power_off(&mut stage, "b");
    stage.pass(20_000);
    assert_eq!([&stage.fenced, &stage.opened], [&["b"]; 2]);

    let outcome = FenceOutcome::Confirmed {
        grade: Grade::VerifiedOff,
        device: "power".to_owned(),
        by: "a".into(),
        tried: String::new(),
    };
    let intent = stage.fenced_intent.clone();
    stage.tell(Input::FenceDone { intent, outcome });
    stage.pass(5_000);
    assert_eq!(stage.fenced, ["b", "a"]);
}

#[test]
fn other_nodes_are_fenced_side_by_side_while_the_coordinator_stays_running() {
    let mut stage = three();
    simulate_failed_stop_on(&mut stage, "b");
    simulate_failed_stop_on(&mut stage, "c");
    stage.pass(1_000);
    simulate_failed_stop_on(&mut stage, "a");
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b", "c"]);
}

/// While a node had no quorum, it may have begun to fence another node. That order is not in the replicated log, but the node must not be
/// fenced until the order has finished.
#[test]
fn a_node_is_not_fenced_while_an_order_of_its_own_is_open() {
    const OPEN_ORDERS: &str = "private:systole-open-orders";
    let mut stage = three();
    let status = stage.statuses.entry("b".to_owned()).or_default();
    let orders = r#"{"b-1-1-absent-1:loss":["c",60000]}"#.to_owned();
    status.attributes.insert(OPEN_ORDERS.to_owned(), orders);
    simulate_failed_stop_on(&mut stage, "b");
    stage.pass(10_000);
    assert_eq!(stage.fenced, [""; 0]);

    let status = stage.statuses.entry("b".to_owned()).or_default();
    status.stamp.sequence += 1;
    status.attributes.remove(OPEN_ORDERS);
    stage.publish("b");
    stage.pass(5_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// Node a must not leave while node b is being fenced. If a left, b would have to switch itself off, and nobody could switch it on again.
#[test]
fn the_last_other_node_does_not_leave_during_a_fencing() {
    let has_left = |stage: &Stage| stage.node.replicated().members["a"].left;
    let mut stage = serving(Stage::pair());
    simulate_failed_stop_on(&mut stage, "b");
    stage.pass(1_000);
    assert_eq!(stage.fenced, ["b"]);
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: "shutdown".to_owned(),
        value: Some("1".to_owned()),
    });
    stage.pass(20_000);
    assert!(!has_left(&stage) && stage.node.coordinates());
}

#[test]
fn a_node_is_not_fenced_if_the_only_other_one_is_leaving() {
    let mut stage = serving(Stage::pair());
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: "shutdown".to_owned(),
        value: Some("1".to_owned()),
    });
    simulate_failed_stop_on(&mut stage, "b");
    stage.pass(5_000);
    assert_eq!(stage.fenced, [""; 0]);
}

#[test]
fn a_lost_node_and_a_request_are_not_postponed() {
    let mut stage = three();
    simulate_failed_stop_on(&mut stage, "a");
    stage.pass(3_000);
    stage.ask(fence("b"));
    stage.heard.remove("c");
    stage.pass(Settings::default().failure_timeout_ms + 3_000);
    assert_eq!(stage.fenced, ["a", "b", "c"]);
}

#[test]
fn an_order_that_has_waited_for_a_successor_yields_to_a_request() {
    let mut stage = serving(Stage::pair());
    simulate_failed_stop_on(&mut stage, "a");
    stage.pass(500);
    stage.ask(fence("b"));
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn the_order_of_an_earlier_coordinator_counts_although_it_is_called_off() {
    let mut stage = serving(Stage::pair());
    let (term, leader) = (stage.term + 1, None);
    stage.tell(Input::Leader { term, leader });
    stage.apply(Entry::FenceIntent {
        intent: "b-1-1:resources".to_owned(),
        target: "b".into(),
        life_number: 1,
        action: "reboot".to_owned(),
        deadline_s: stage.moment().wall_s + 60,
        origin: "the cluster: a stop has failed".to_owned(),
    });
    stage.lead(term + 1);
    stage.pass(1_000);
    assert!(stage.node.replicated().intents.is_empty());
    simulate_failed_stop_on(&mut stage, "a");
    stage.pass(50_000);
    assert!(stage.fenced.is_empty());
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["a"]);
}
