//! Overlaps: an earlier coordinator, life or daemon run had started something that is still in progress when the next
//! one decides. The numbers are those of the rules in docs/safety.md.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::{FenceOutcome, HostFinding, Input},
    journal::JournalRecord,
    message::{Message, NodeStatus, OrderKind},
};
use protocol::{
    fencing::Grade,
    ids::RequestId,
    request::{Request, Response},
    settings::Settings,
};
use stage::{Stage, TERM, change, device, life, option, order, prefers};

fn machine(migrates: bool) -> Request {
    let xml = format!(
        r#"<primitive id="r" class="ocf" provider="heartbeat" type="VM"><meta_attributes id="m">
          <nvpair id="m-m" name="allow-migrate" value="{migrates}"/></meta_attributes></primitive>"#
    );
    change("create", "resources", &xml)
}

fn prefers_now(node: &str) -> Request {
    let location = format!(r#"<rsc_location id="l" rsc="r" node="{node}" score="200"/>"#);
    change("modify", "constraints", &location)
}

/// r runs on b, and supports live migration if `migrates`.
fn serving_on_b(migrates: bool) -> Stage {
    let mut stage = Stage::serving();
    stage.ask(option("stonith-enabled", "true"));
    stage.ask(device());
    stage.ask(machine(migrates));
    stage.ask(prefers("b"));
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"b"));
    stage
}

/// 8: r takes long to stop on b, and the leadership changes in the meantime.
#[test]
fn what_another_coordinator_has_begun_is_waited_for() {
    for (migrates, operation) in [(false, "stop"), (true, "migrate_to")] {
        let mut stage = serving_on_b(migrates);
        stage.slow.insert(operation);
        stage.ask(prefers_now("c"));
        stage.pass(100);
        stage.begins("b", operation, "c");
        let since = stage.said.len();
        stage.lead(3);
        stage.pass(5_000);
        let orders = ["start", "stop", "migrate_to"];
        let some = orders.map(|o| ["b", "c"].map(|n| stage.was_ordered(since, n, o)));
        assert_eq!(some, [[false; 2]; 3], "while the {operation} goes on");
    }
}

/// 2: b fails while it migrates r to c, and reboots before its fence device answers.
#[test]
fn where_something_was_moved_is_known_after_a_boot() {
    let mut stage = serving_on_b(true);
    stage.slow.insert("migrate_to");
    stage.ask(prefers_now("c"));
    stage.pass(100);
    stage.begins("b", "migrate_to", "c");
    stage.slow.insert("stop");
    stage.heard.remove("b");
    stage.pass(4_000);
    stage.slow.clear();
    let since = stage.said.len();
    stage.statuses.insert("b".to_owned(), NodeStatus::default());
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(100_000);
    assert!(stage.was_ordered(since, "c", "monitor"));
}

/// 27: fencing is disabled. b was ordered to start r, and is cut off before it reports the result.
#[test]
fn without_fencing_what_was_ordered_stays_doubted() {
    let cases = [
        ("freeze", HostFinding::Silent),
        ("stop", HostFinding::HostLives),
    ];
    for (policy, finding) in cases {
        let mut stage = Stage::serving();
        stage.ask(option("stonith-enabled", "false"));
        stage.ask(option("no-quorum-policy", policy));
        stage.slow.extend(["monitor", "start"]);
        stage.ask(machine(false));
        stage.ask(prefers("b"));
        stage.slow.remove("monitor");
        stage.pass(1_000);
        assert_eq!(stage.starts().last(), Some(&"b"));
        stage.heard.remove("b");
        stage.finding = Some(finding);
        stage.pass(120_000);
        assert!(stage.starts().iter().all(|n| *n == "b"), "{policy}");
    }
}

/// 23: the log is slow, so the coordinator proposes a result twice, and both are committed.
#[test]
fn a_result_counts_once() {
    let mut stage = Stage::coordinating();
    stage.apply(Entry::FenceIntent {
        intent: "i".to_owned(),
        target: "b".into(),
        life_number: 1,
        action: "on".to_owned(),
        deadline_s: 1_800_000_060,
        origin: "root".to_owned(),
    });
    for _ in 0..2 {
        stage.apply(Entry::FenceResult {
            intent: "i".to_owned(),
            target: "b".into(),
            life_number: 1,
            result: Ok(Grade::AcknowledgedTrusted),
            device: "power".to_owned(),
            by: None,
            at_s: 1_800_000_001,
            proven: None,
            is_takeover: false,
        });
    }
    let b = &stage.node.replicated().members["b"];
    assert!(b.is_active_in(&life(1, "b")), "switching on ends no life");
}

fn fence(action: &str) -> Request {
    Request::Fence {
        target: "b".into(),
        action: action.to_owned(),
        timeout_ms: 10_000,
        origin: "root".to_owned(),
    }
}

/// 23: a coordinator fenced b but failed before it could answer: c repeats the request to the next one.
#[test]
fn a_request_to_fence_is_carried_out_once() {
    let mut stage = serving_on_b(false);
    stage.fences_with = Some(Grade::VerifiedOff);
    let asked = || Message::Forward {
        id: 7,
        request_id: RequestId {
            node: "c".to_owned(),
            unique: "3.1.1.7".to_owned(),
        },
        request: fence("reboot"),
    };
    stage.hear("c", asked());
    stage.heard.remove("b");
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"]);
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(3_000);
    stage.lead(3);
    stage.hear("c", asked());
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"], "its new life is healthy");
}

/// 23: b was rebooting anyway when a device queued the command against it. If its new life were admitted and then hit,
/// it would be fenced for that, and so on for ever (seed 70087819).
#[test]
fn a_node_is_not_admitted_while_a_queued_command_may_hit_it() {
    for grade in [Grade::AcknowledgedTrusted, Grade::Acknowledged] {
        let mut stage = serving_on_b(false);
        stage.fences_with = Some(grade);
        stage.heard.remove("b");
        let fenced = (0..100).any(|_| {
            stage.pass(100);
            !stage.fenced.is_empty()
        });
        assert!(fenced);
        stage.lives.insert("b", (2, "b2", 1));
        stage.heard.insert("b");
        let member = |stage: &Stage| stage.node.replicated().members["b"].clone();
        stage.pass(500);
        stage.answers.clear();
        stage.ask(Request::WaitIdle);
        stage.pass(Settings::default().acknowledged_silence_ms - 1_000);
        assert_eq!(
            stage.answers,
            [],
            "the cluster is not idle while a node waits"
        );
        assert_eq!(member(&stage).ended, 1, "its resources do not wait");
        assert!(!member(&stage).is_active(), "{grade:?}");
        stage.pass(1_000);
        assert!(member(&stage).is_active_in(&life(2, "b2")), "{grade:?}");
        assert_eq!(stage.answers, [Response::Done]);
    }
}

/// b is lost, and a device accepts a reset without proving anything.
fn b_is_being_reset() -> Stage {
    let mut stage = serving_on_b(false);
    stage.fences_with = Some(Grade::Acknowledged);
    stage.heard.remove("b");
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b"]);
    stage
}

/// 21: a server takes minutes to boot, and every reset begins that anew.
#[test]
fn a_node_that_was_reset_gets_time_to_boot() {
    let mut stage = b_is_being_reset();
    stage.pass(90_000);
    assert_eq!(stage.fenced, ["b"]);
    stage.lead(3);
    stage.pass(90_000);
    assert_eq!(stage.fenced, ["b"], "the next coordinator waits, too");
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(40_000);
    assert!(stage.node.replicated().members["b"].is_active_in(&life(2, "b2")));
    stage.heard.remove("b");
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b", "b"], "its next life does not wait");
}

#[test]
fn a_node_that_does_not_boot_is_reset_ever_more_rarely() {
    let mut stage = b_is_being_reset();
    for (minutes, resets) in [(9, 1), (2, 2), (11, 2)] {
        stage.pass(minutes * 60_000);
        assert_eq!(stage.fenced.len(), resets);
    }
}

/// 24: b sends heartbeats but receives nothing, so it counts as lost. Its device controls another machine's outlet.
#[test]
fn a_lost_node_that_is_still_heard_is_not_believed_to_be_off() {
    let mut stage = serving_on_b(false);
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.deaf.insert("b");
    stage.lead(3);
    stage.pass(Settings::default().answer_timeout_ms + 20_000);
    assert_eq!(stage.fenced.first().map(String::as_str), Some("b"));
    assert_eq!(stage.starts().last(), Some(&"b"), "r still runs there");
    let result = &stage.node.replicated().fencing[0].result;
    assert!(
        format!("{result:?}").contains("b is still up"),
        "{result:?}"
    );
    stage.heard.remove("b");
    stage.pass(60_000);
    assert_eq!(stage.fenced, ["b"], "it would hit the other machine again");
    assert_eq!(stage.starts().last(), Some(&"b"), "b may only be cut off");
}

/// 24: the same device, and b's heartbeats go on after its report, but one of them is late.
#[test]
fn a_late_heartbeat_does_not_prove_a_device_right() {
    let mut stage = serving_on_b(false);
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(fence("off"));
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.pass(800);
    stage.heard.insert("b");
    stage.pass(10_000);
    assert_eq!(stage.starts().last(), Some(&"b"), "r still runs there");
    let result = &stage.node.replicated().fencing[0].result;
    assert!(
        format!("{result:?}").contains("b is still up"),
        "{result:?}"
    );
}

/// 23: the device answers while another node leads for a moment, or for longer than the fencing may take.
#[test]
fn what_a_device_confirmed_is_not_done_again() {
    confirmed_while_another_leads(0);
    confirmed_while_another_leads(120_000);
}

fn confirmed_while_another_leads(for_ms: u64) {
    let mut stage = serving_on_b(false);
    stage.heard.remove("b");
    stage.pass(3_000);
    let intent = stage.node.replicated().intents.keys().next().cloned();
    stage.tell(Input::Leader {
        term: 3,
        leader: Some("c".into()),
    });
    stage.tell(Input::FenceDone {
        intent: intent.unwrap(),
        outcome: FenceOutcome::Confirmed {
            grade: Grade::VerifiedOff,
            device: "power".to_owned(),
            by: "a".into(),
            tried: String::new(),
        },
    });
    stage.pass(for_ms);
    stage.lead(4);
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"]);
    let fencings = stage.node.replicated().fencing.iter();
    let results: Vec<_> = fencings.map(|f| f.result.clone()).collect();
    assert_eq!(results, [Some(Ok(Grade::VerifiedOff))]);
    assert_eq!(stage.node.replicated().members["b"].ended, 1);
}

/// 23: an operator wants b off, for work on the machine, while the cluster is rebooting it.
#[test]
fn who_is_being_rebooted_is_not_said_to_be_off() {
    let mut stage = serving_on_b(false);
    stage.heard.remove("b");
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"]);
    stage.ask(fence("off"));
    let answer = format!("{:?}", stage.answers.last());
    assert!(
        answer.contains("is already being fenced (reboot)"),
        "{answer}"
    );
}

/// 23: b was lost for a moment, and is back before its device answers. Then the leadership changes.
#[test]
fn who_is_back_is_not_fenced_by_the_next_coordinator() {
    let mut stage = serving_on_b(false);
    stage.heard.remove("b");
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"]);
    stage.heard.insert("b");
    stage.pass(3_000);
    stage.lead(3);
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// 14: r was unmanaged when c's fencing was decided. It is managed again while the device is at work, and b is stopped
/// before r is.
#[test]
fn nobody_leaves_by_a_decision_of_before() {
    let managed = |value: bool| {
        let xml = format!(r#"<nvpair id="m-i" name="is-managed" value="{value}"/>"#);
        let set = format!(r#"<meta_attributes id="m">{xml}</meta_attributes>"#);
        change(
            "modify",
            "resources",
            &format!(r#"<primitive id="r">{set}</primitive>"#),
        )
    };
    let mut stage = serving_on_b(false);
    stage.ask(managed(false));
    stage.pass(1_000);
    stage.heard.remove("c");
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["c"]);
    stage.ask(managed(true));
    stage.pass(1_000);
    stage.slow.insert("stop");
    stage.wishes_to_leave("b", true);
    stage.pass(5_000);
    let b = &stage.node.replicated().members["b"];
    assert!(!b.left, "r runs there: {b:?}");
}

/// 14: the request to stop b is withdrawn while the log stalls, when the entry for its leaving is already out of date.
#[test]
fn who_was_let_go_starts_nothing_before_the_log_has_said_so() {
    let mut stage = serving_on_b(false);
    stage.stalls = true;
    stage.wishes_to_leave("b", true);
    stage.pass(500);
    let left = stage.held.first().cloned().unwrap();
    assert!(matches!(left, Entry::Left { .. }), "{left:?}");
    let since = stage.said.len();
    stage.wishes_to_leave("b", false);
    stage.pass(1_000);
    assert!(!stage.was_ordered(since, "b", "start"));
}

fn on_its_way(address: &str) -> Message {
    let Message::Order { order, .. } = order(1, "r") else {
        panic!("no order")
    };
    let OrderKind::Run { mut action, .. } = order.kind else {
        panic!("no operation")
    };
    "migrate_to".clone_into(&mut action.operation);
    let parameters = [("address", address), ("CRM_meta_migrate_target", "a")];
    action.parameters = parameters.map(|(n, v)| (n.to_owned(), v.to_owned())).into();
    let mut status = NodeStatus::default();
    (status.stamp.life, status.stamp.incarnation) = (life(1, "b"), 1);
    status.stamp.sequence = 5;
    status.moves.insert("r".to_owned(), action);
    Message::StatusFull(status)
}

fn ordered(number: u64, operation: &str, address: &str) -> Message {
    let mut message = order(number, "r");
    if let Message::Order { order, .. } = &mut message
        && let OrderKind::Run {
            action, target_rc, ..
        } = &mut order.kind
    {
        operation.clone_into(&mut action.operation);
        let address = ("address".to_owned(), address.to_owned());
        action.parameters.extend([address]);
        *target_rc = if operation == "monitor" { 7 } else { 0 };
    }
    message
}

/// 13a: the address was changed, and the probe arrives before the resource does.
#[test]
fn an_early_probe_does_not_forget_with_what_something_comes() {
    let mut stage = Stage::new();
    (stage.leader, stage.obey) = ("b", true);
    stage.pass(500);
    stage.hear("b", on_its_way("old"));
    stage.hear("b", ordered(1, "monitor", "new"));
    stage.hear("b", ordered(2, "migrate_from", "new"));
    stage.hear("b", ordered(3, "stop", "new"));
    let stops = stage.journal.iter().filter_map(|r| match r {
        JournalRecord::Began { action, .. } if action.operation == "stop" => Some(action),
        _ => None,
    });
    let addresses: Vec<&str> = stops.map(|a| &*a.parameters["address"]).collect();
    assert_eq!(addresses, ["old"]);
}

/// 20: a is cut off while r is being migrated to it. A resource that the configuration leaves alone must be left alone
/// here too.
#[test]
fn what_arrives_is_as_managed_as_everything_else() {
    for (maintenance, stops) in [("true", false), ("false", true)] {
        let mut lead = Stage::serving();
        lead.ask(option("stonith-enabled", "false"));
        lead.ask(option("maintenance-mode", maintenance));
        lead.ask(machine(true));
        let snapshot = lead.node.snapshot();
        let mut stage = Stage::new();
        (stage.leader, stage.obey) = ("b", true);
        let index = 500;
        stage.tell(Input::SnapshotInstalled { snapshot, index });
        stage.pass(500);
        stage.hear("b", ordered(1, "monitor", "x"));
        stage.hear("b", on_its_way("x"));
        stage.pass(10_000);
        stage.heard.clear();
        stage.pass(20_000);
        let stopped = stage.ran.iter().any(|(_, o)| o == "stop");
        assert_eq!(stopped, stops, "maintenance {maintenance}: {:?}", stage.ran);
    }
}

/// 12: the daemon ends between the record that a stop is pending and the record that it starts.
#[test]
fn a_journal_that_ends_between_two_records_loses_nothing() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(500);
    stage.hear("b", order(1, "r"));
    let before = stage.journal.len();
    stage.hear("b", ordered(2, "stop", "x"));
    let began = |r: &JournalRecord| matches!(r, JournalRecord::Began { .. });
    let cut = before + stage.journal[before..].iter().position(began).unwrap();
    let mut records = vec![JournalRecord::Life(life(1, "a"))];
    records.extend(stage.journal.drain(..cut));
    let mut next = Stage::new();
    next.node.recover(records);
    next.lead(TERM);
    next.pass(1_000);
    assert_eq!(next.ran, [("r".to_owned(), "monitor".to_owned())]);
    let status = next
        .node
        .document()
        .child("status")
        .unwrap()
        .to_xml_compact();
    assert!(!status.contains(r#"op-status="-1""#), "{status}");
}

/// 14: the other nodes are already off when the last one is stopped.
#[test]
fn who_is_alone_may_leave_after_a_while() {
    let mut stage = Stage::coordinating();
    stage.heard.clear();
    stage.pass(10_000);
    stage.ask(Request::Leave);
    stage.pass(30_000);
    assert!(!stage.has_left, "a coordinator may yet be elected");
    stage.pass(60_000);
    assert!(stage.has_left);
}

/// 4: the path between a and c is broken. b coordinates and hears both.
#[test]
fn a_broken_path_is_no_lost_member() {
    let mut stage = Stage::coordinating();
    (stage.leader, stage.term) = ("b", 3);
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.hear(
        "b",
        Message::Ask {
            term: 3,
            next_order: 1,
        },
    );
    stage.pass(1_000);
    stage.heard.remove("c");
    stage.elsewhere.insert("c");
    stage.pass(20_000);
    let document = stage.node.document();
    let mut states = document.child("status").unwrap().children();
    let c = states.find(|s| s.attr("uname") == Some("c")).unwrap();
    assert_eq!(c.attr("crmd"), Some("online"), "others hear it");
    stage.ask(Request::PrivateAttributes);
    let answer = format!("{:?}", stage.answers.last());
    assert!(
        answer.contains(r#"("a", "systole-unheard", "c")"#),
        "{answer}"
    );
    stage.elsewhere.clear();
    stage.pass(2_000);
    stage.ask(Request::PrivateAttributes);
    let answer = format!("{:?}", stage.answers.last());
    assert!(
        !answer.contains("systole-unheard"),
        "now it is lost to all: {answer}"
    );
}

/// 9: b was in maintenance mode when it was lost, so the decision that fenced it contained nothing else.
#[test]
fn what_a_fenced_node_ran_is_decided_anew() {
    let mut stage = serving_on_b(false);
    let kept = r#"<node id="2"><instance_attributes id="n"><nvpair id="n-m" name="maintenance" value="true"/>
        </instance_attributes></node>"#;
    stage.ask(change("modify", "nodes", kept));
    stage.pass(1_000);
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("b");
    stage.pass(5_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_ne!(stage.starts().last(), Some(&"b"));
}

/// The disks are slow, and b is lost only for a moment.
#[test]
fn who_is_back_before_the_log_takes_the_intent_is_not_shot() {
    let mut stage = Stage::serving();
    for request in [stage::options(), stage::device()] {
        stage.ask(request);
    }
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.stalls = true;
    stage.pass(4_000);
    let is_intent = |e: &Entry| matches!(e, Entry::FenceIntent { .. });
    assert!(stage.held.iter().any(is_intent));
    stage.heard.insert("b");
    stage.pass(1_000);
    stage.stalls = false;
    for entry in std::mem::take(&mut stage.held) {
        stage.apply(entry);
    }
    stage.pass(5_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert!(stage.node.replicated().members["b"].is_active());
}

/// 8, seed 50044000: a migration to b was given up, and its parameters have changed since. A start on b would run beside
/// what may have arrived there. The same holds for what runs there without a history.
#[test]
fn nothing_starts_beside_what_may_run_on_the_same_node() {
    for attribute in ["private:systole-arriving", "private:systole-unseen"] {
        let mut stage = Stage::serving();
        stage.ask(option("stonith-enabled", "false"));
        let tell = |stage: &mut Stage, names: &str| {
            let status = stage.statuses.entry("b".to_owned()).or_default();
            status.stamp.sequence += 1;
            status.attributes.insert(attribute.into(), names.into());
            stage.publish("b");
            stage.pass(1_000);
        };
        tell(&mut stage, "r");
        stage.ask(machine(true));
        stage.ask(prefers("b"));
        stage.pass(2_000);
        assert_eq!(stage.starts(), [""; 0], "{attribute}");
        tell(&mut stage, "other");
        assert_eq!(stage.starts(), ["b"], "{attribute}");
    }
}

/// 14: the daemon was restarted after it had asked to leave, and the order for its earlier run arrives now.
#[test]
fn an_order_to_leave_ends_only_a_daemon_that_wants_to() {
    for wants in [false, true] {
        let mut stage = Stage::new();
        stage.leader = "b";
        stage.pass(500);
        if wants {
            stage.ask(Request::Leave);
        }
        let mut message = order(1, "r");
        if let Message::Order { order, .. } = &mut message {
            order.kind = OrderKind::Leave;
        }
        stage.hear("b", message);
        stage.pass(1_000);
        assert_eq!(stage.has_left, wants);
    }
}

fn start_on_b(stage: &mut Stage, id: &str) {
    let resource = format!(r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="VM"/>"#);
    let location = format!(r#"<rsc_location id="{id}-on-b" rsc="{id}" node="b" score="200"/>"#);
    stage.slow.insert("monitor");
    stage.ask(change("create", "resources", &resource));
    stage.ask(change("create", "constraints", &location));
    stage.slow.remove("monitor");
    stage.pass(1_000);
}

/// How long r waits, with fencing disabled, after its node b is lost.
fn waits_ms(is_starting_another: bool) -> u64 {
    let mut stage = Stage::serving();
    stage.ask(option("stonith-enabled", "false"));
    start_on_b(&mut stage, "r");
    if is_starting_another {
        stage.slow.insert("start");
        start_on_b(&mut stage, "s");
    }
    assert!(stage.starts().iter().all(|node| *node == "b"));
    stage.heard.remove("b");
    stage.finding = Some(HostFinding::Silent);
    let lost_ms = stage.now_ms;
    while stage.starts().iter().all(|node| *node == "b") && stage.now_ms < lost_ms + 300_000 {
        stage.pass(1_000);
    }
    stage.now_ms - lost_ms
}

/// 27, seed 70076711: what a node starts as it is cut off may have to stop before the rest can.
#[test]
fn without_fencing_an_unseen_start_lengthens_the_wait() {
    let budget_ms = Settings::default().stop_budget_ms;
    assert_eq!(waits_ms(true), waits_ms(false) + budget_ms);
}
