//! Everyday operations and repairs, played to one core: nothing may run twice, no healthy node may be fenced, and
//! nothing may block for ever. The numbers are those of the rules in docs/safety.md.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

mod addresses;
mod clocks;
mod concerns;
mod host_events;
mod left_running;
mod losses;
mod meddling;
mod odd_text;
mod renaming;
mod retries;
mod returning_copies;
mod second_devices;
mod sizes;
use crate::stage;
mod stalls;
mod upgrades;
mod wiring;

use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    journal::JournalRecord,
    message::{Message, NodeStatus, Order, OrderKind},
};
use protocol::{
    fencing::Grade,
    ids::{Life, NodeName, RequestId, Stamp},
    request::Request,
};
use stage::{Stage, TERM, change, device, life, member, option, options, order, prefers, resource};
use std::collections::BTreeSet;

/// Tests `node-action-limit`, and the default limit if it is not set.
#[test]
fn a_node_is_ordered_only_so_much_at_once() {
    let given = |limit: &str| {
        let mut stage = Stage::coordinating();
        stage.ask(option("node-action-limit", limit));
        let four = (1..=4).map(|n| {
            format!(r#"<primitive id="r{n}" class="ocf" provider="heartbeat" type="Dummy"/>"#)
        });
        let four = format!("<resources>{}</resources>", four.collect::<String>());
        stage.ask(change("replace", "resources", &four));
        stage.pass(400);
        let (orders, _) = stage.orders("b");
        orders.into_iter().collect::<BTreeSet<u64>>().len()
    };
    assert_eq!((given("0"), given("3")), (2, 3), "unanswered probes on b");
}

/// r runs on b, and there is a fence device.
fn serving_on_b() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"b"));
    stage
}

fn fencing_off() -> Request {
    let off = r#"<nvpair id="s" name="stonith-enabled" value="false"/>"#;
    change("modify", "crm_config", off)
}

/// 1: /run was emptied, or the life number comes from a copied state directory.
#[test]
fn a_greater_number_without_a_boot_ends_no_life() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    stage.lives.insert("b", (2, "b", 1));
    stage.pass(1_000);
    assert_eq!(stage.starts().len(), starts);
    let b = &stage.node.replicated().members["b"];
    assert!(b.is_active_in(&life(1, "b")), "{b:?}");
}

/// 1: a clone of b ran beside it for a while, and both were heard. If b falls silent later, that proves nothing.
#[test]
fn a_copied_machine_does_not_end_the_life_of_the_first() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    for _ in 0..5 {
        stage.pass(500);
        stage.lives.insert("b", (2, "copy", 1));
        stage.beat("b");
        stage.lives.remove("b");
    }
    let warnings = stage.logged.iter().filter(|line| line.contains("clone"));
    assert_eq!(warnings.count(), 1);
    let b = || NodeName::from("b");
    stage.hear("b", Message::Restarting { back_in_ms: 10_000 });
    stage.heard.remove("b");
    stage.tell(Input::LinkClosed { peer: b() });
    stage.tell(Input::HostProbed {
        peer: b(),
        finding: HostFinding::HostLives,
    });
    stage.lives.insert("b", (2, "copy", 1));
    stage.heard.insert("b");
    stage.pass(3_000);
    assert_eq!(stage.starts().len(), starts);
    assert_eq!(stage.node.replicated().members["b"].ended, 0);
}

/// 4: the path from a to b is permanently broken. c led, heard both, and hands over to a, which has never heard b.
#[test]
fn who_never_heard_a_node_lets_another_lead() {
    let mut stage = serving_on_b();
    stage.heard.remove("b");
    stage.elsewhere.insert("b");
    stage.pass(1_000);
    stage.lead(4);
    stage.pass(3_000);
    assert!(stage.fenced.is_empty(), "{:?}", stage.fenced);
    assert_eq!(stage.handed_to.first(), Some(&3));
}

/// 2: c was fenced, and its replacement joins under the same name. The new machine counts its lives from 1 again.
#[test]
fn a_replaced_machine_is_heard_under_its_old_name() {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(options());
    stage.ask(device());
    stage.lives.insert("c", (7, "old", 1));
    stage.pass(10_000);
    stage.heard.remove("c");
    stage.pass(5_000);
    assert_eq!(stage.fenced, ["c"]);
    stage.apply(Entry::MemberAdded(member("c", 4)));
    stage.lives.insert("c", (1, "new", 1));
    stage.heard.insert("c");
    stage.pass(2_000);
    let c = &stage.node.replicated().members["c"];
    assert!(c.is_active_in(&life(1, "new")), "{c:?}");
}

/// 4: a firewall drops everything sent to c, but c's own messages arrive.
#[test]
fn who_is_heard_and_never_answers_counts_as_lost() {
    let mut stage = Stage::new();
    stage.obey = true;
    for name in ["a", "b", "c"] {
        stage.apply(Entry::Admitted {
            node: name.into(),
            life: life(1, name),
        });
    }
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.deaf.insert("c");
    stage.lead(3);
    stage.pass(500);
    stage.ask(options());
    stage.ask(device());
    stage.ask(resource());
    stage.pass(5_000);
    assert_eq!(stage.fenced, [""; 0], "it still has time to answer");
    stage.pass(6_000);
    assert_eq!(stage.fenced, ["c"]);
    assert_eq!(stage.starts(), [""; 0], "it is still heard");
    stage.heard.remove("c");
    stage.pass(6_000);
    assert_eq!(stage.starts().len(), 1, "the others run the resource");
}

/// 8: b was ordered to start r. Its daemon restarts before it reports the result, and it cannot be queried.
#[test]
fn what_an_unanswered_order_may_have_started_is_started_nowhere_else() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(1_000);
    stage.deaf.insert("b");
    stage.ask(device());
    stage.pass(200);
    assert_eq!(stage.starts(), ["b"], "ordered, result unknown");
    stage.ask(change(
        "modify",
        "constraints",
        r#"<rsc_location id="l" rsc="r" node="c" score="200"/>"#,
    ));
    stage.lives.insert("b", (1, "b", 2));
    stage.pass(1_000);
    assert!(stage.starts().iter().all(|node| *node == "b"));
    // A status from its earlier run, sent before it got the order, arrives only now.
    let before = NodeStatus {
        stamp: Stamp {
            life: life(1, "b"),
            incarnation: 1,
            sequence: 0,
        },
        ..NodeStatus::default()
    };
    let (term, status) = (stage.term, before);
    stage.hear("b", Message::Answer { term, status });
    let asked = stage.orders("b").1.len();
    stage.pass(2_000);
    assert!(stage.starts().iter().all(|node| *node == "b"));
    assert!(
        stage.orders("b").1.len() > asked,
        "its present run still owes an answer"
    );
    // The new run has started, but answers a query from before the order.
    let early = NodeStatus {
        stamp: Stamp {
            life: life(1, "b"),
            incarnation: 2,
            sequence: 0,
        },
        void_below: Some(1),
        ..NodeStatus::default()
    };
    let asked = stage.orders("b").1.len();
    stage.hear(
        "b",
        Message::Answer {
            term,
            status: early,
        },
    );
    stage.pass(2_000);
    assert!(
        stage.orders("b").1.len() > asked,
        "an answer to an earlier query does not count"
    );
}

/// 10: the first input after a long pause is an order that was sent before it.
#[test]
fn nothing_begins_after_a_pause_before_a_quorum_was_asked() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(1_000);
    stage.now_ms += 600_000;
    stage.hear("b", order(1, "r"));
    assert_eq!(stage.ran, []);
}

fn other_patch() -> Entry {
    let unique = "x".to_owned();
    Entry::Cib {
        requests: vec![RequestId {
            node: "b".to_owned(),
            unique,
        }],
        patch: "<diff/>".to_owned(),
        digest: "another".to_owned(),
        records: Vec::new(),
        origin: "test".to_owned(),
    }
}

/// 11: the coordinator's copy of the configuration differs from everybody else's.
#[test]
fn a_quarantined_coordinator_decides_nothing_more() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.apply(other_patch());
    let changes = stage.changes;
    stage.ask(resource());
    stage.pass(5_000);
    assert!(!stage.node.coordinates());
    assert_eq!(stage.changes, changes);
}

/// A service address is mistyped and belongs to a node: that node would be cut off and fenced again and again.
#[test]
fn no_resource_brings_up_a_members_own_address() {
    let mut stage = Stage::serving();
    stage.ask(options());
    let changes = stage.changes;
    let with = |ip: &str| {
        let ip = format!(r#"<nvpair id="web-ip" name="ip" value="{ip}"/>"#);
        let address = format!(
            r#"<primitive id="web" class="ocf" provider="heartbeat" type="IPaddr2">
            <instance_attributes id="web-params">{ip}</instance_attributes></primitive>"#
        );
        change("create", "resources", &address)
    };
    stage.ask(with("192.0.2.1"));
    let refused = format!("{:?}", stage.answers.last());
    assert!(refused.contains("own address"), "{refused}");
    assert_eq!(stage.changes, changes);
    stage.ask(with("192.0.2.100"));
    assert_eq!(stage.changes, changes + 1);
}

/// 11: the member keeps its resources running, and recovers with the coordinator's state.
#[test]
fn a_quarantined_member_takes_over_the_state_of_its_coordinator() {
    let mut healthy = Stage::serving();
    healthy.ask(options());
    healthy.ask(resource());
    let mut stage = Stage::new();
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 2, leader });
    stage.pass(1_000);
    stage.apply(other_patch());
    assert!(stage.node.replicated().quarantined.is_some());
    stage.pass(1_500);
    let asks = |message: &_| matches!(message, Message::StatePull);
    assert!(stage.said.iter().any(|(to, m)| &**to == "b" && asks(m)));
    let snapshot = String::from_utf8(healthy.node.snapshot()).unwrap();
    stage.hear("b", Message::State { snapshot });
    let state = stage.node.replicated();
    assert_eq!(state.quarantined, None);
    assert_eq!(state.digest, healthy.node.replicated().digest);
}

/// 11: an entry has quarantined every member, so there is no coordinator whose state they could take.
#[test]
fn a_whole_document_ends_the_quarantine_of_all_members_and_of_no_fewer() {
    let mut stage = Stage::serving();
    stage.ask(options());
    let backup = stage.node.replicated().cib.to_xml();
    stage.ask(resource());
    let epoch = |stage: &Stage| cib::Version::of(&stage.node.replicated().cib).epoch;
    let before = epoch(&stage);
    stage.apply(other_patch());
    stage.lead(TERM + 1);
    let pass_while = |stage: &mut Stage, quarantined: &[&str]| {
        for _ in 0..3 {
            quarantined
                .iter()
                .for_each(|n| stage.hear(n, Message::StatePull));
            stage.pass(1_000);
        }
        stage.node.replicated().quarantined.is_some()
    };
    let Request::Cib(mut whole) = change("replace", "", &backup) else {
        panic!("not a change");
    };
    whole.section = None;
    stage.ask(option("cluster-delay", "1s"));
    assert!(
        pass_while(&mut stage, &["b", "c"]),
        "a part repairs nothing"
    );
    stage.pass(3_000);
    stage.ask(Request::Cib(whole));
    assert!(pass_while(&mut stage, &["b"]), "c has a sound copy");
    assert!(!pass_while(&mut stage, &["b", "c"]));
    assert!(stage.node.replicated().cib.find_id("r").is_none());
    assert!(stage.node.coordinates());

    let is_whole =
        |entry: &&Entry| matches!(entry, Entry::Cib { patch, .. } if patch.starts_with("<cib"));
    let repair = stage.applied.iter().find(is_whole).unwrap().clone();
    let mut member = Stage::new();
    member.apply(other_patch());
    member.apply(repair.clone());
    assert_eq!(member.node.replicated().quarantined, None);
    assert!(member.node.replicated().cib.find_id("r").is_none());
    assert_eq!(epoch(&member), before + 1);
    let mut diverged = Stage::new();
    diverged.tell(Input::LogIsDistrusted);
    diverged.apply(other_patch());
    diverged.apply(repair);
    assert!(diverged.node.replicated().quarantined.is_some());
}

/// 14: b left in maintenance mode while r kept running there; then maintenance ends.
#[test]
fn what_a_node_left_running_is_started_nowhere_else() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    stage.ask(option("maintenance-mode", "true"));
    stage.pass(1_000);
    let status = stage.statuses.get_mut("b").unwrap();
    status.stamp.sequence += 1;
    let since = "1800000001".to_owned();
    status.attributes.insert("shutdown".to_owned(), since);
    stage.publish("b");
    stage.pass(1_000);
    assert!(stage.node.replicated().members["b"].left);
    stage.heard.remove("b");
    stage.ask(option("maintenance-mode", "false"));
    stage.pass(5_000);
    assert_eq!(stage.starts().len(), starts);
    let node = "b".into();
    stage.ask(Request::RemoveMember { node });
    assert!(stage.node.replicated().members.contains_key("b"));
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(1_000);
    assert_eq!(
        stage.starts().len(),
        starts + 1,
        "an operator has confirmed it"
    );
}

/// Three nodes, of which b was fenced this long ago.
fn without_b(length_ms: u64) -> Stage {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(options());
    stage.ask(device());
    stage.heard.remove("b");
    stage.pass(length_ms);
    assert_eq!(stage.fenced, ["b"]);
    stage
}

/// 17: one of three nodes is fenced and boots; then another one fails for good.
#[test]
fn a_fenced_node_keeps_its_vote_while_it_may_boot() {
    let mut stage = without_b(5_000);
    assert!(stage.voters.iter().all(|v| v.contains(&2)));
    stage.heard.remove("c");
    stage.pass(1_000);
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(5_000);
    assert!(stage.node.view(stage.moment()).quorate);
}

/// The same, but the first one does not boot: the third continues alone.
#[test]
fn of_three_nodes_two_may_be_lost_one_after_the_other() {
    let mut stage = without_b(310_000);
    assert_eq!(stage.voters.last(), Some(&[1, 3].into()), "two are enough");
    stage.heard.remove("c");
    stage.pass(25_000);
    assert_eq!(stage.took_over, [[3].into()]);
}

/// 24: a trusted device only acknowledged the command, and its target is still heard.
#[test]
fn a_claim_counts_only_once_its_target_is_silent() {
    let mut stage = serving_on_b();
    stage.fences_with = Some(Grade::AcknowledgedTrusted);
    let starts = stage.starts().len();
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 10_000,
        origin: "root".to_owned(),
    });
    stage.pass(4_000);
    assert_eq!(stage.starts().len(), starts);
    stage.heard.remove("b");
    stage.pass(4_900);
    assert_eq!(stage.starts().len(), starts, "not silent for long enough");
    stage.pass(1_000);
    assert_eq!(stage.starts().len(), starts + 1);
    assert_eq!(stage.fenced, ["b"], "it is off: fenced only once");
}

/// r is promoted on c, which loses power and is back at once with an empty instance. Nothing that c does may delay the
/// promotion on b.
#[test]
fn who_comes_back_waits_for_the_promotion_that_its_loss_made_necessary() {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(options());
    stage.ask(device());
    for (name, score) in [("b", "100"), ("c", "200")] {
        let status = stage.statuses.entry(name.to_owned()).or_default();
        let score = ("master-r".to_owned(), score.to_owned());
        status.attributes.extend([score]);
        status.stamp.sequence += 1;
        stage.publish(name);
    }
    let database = r#"<clone id="db"><meta_attributes id="m"><nvpair id="n" name="promotable" value="true"/></meta_attributes>
        <primitive id="r" class="ocf" provider="heartbeat" type="Dummy"/></clone>"#;
    stage.ask(change("create", "resources", database));
    stage.pass(2_000);
    assert!(stage.was_ordered(0, "c", "promote"));
    stage.slow.insert("promote");
    stage.heard.remove("c");
    stage.statuses.remove("c");
    stage.pass(3_000);
    assert!(stage.was_ordered(0, "b", "promote"));
    stage.lives.insert("c", (2, "c2", 1));
    stage.heard.insert("c");
    stage.pass(3_000);
    let is_back = |stage: &Stage| stage.node.replicated().members["c"].is_active();
    assert!(!is_back(&stage));
    stage.slow.clear();
    stage.pass(2_000);
    assert!(is_back(&stage), "b is promoted");
}

/// 24: the same for a node that receives nothing but keeps sending.
#[test]
fn who_hears_nothing_and_speaks_is_not_silent() {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::AcknowledgedTrusted);
    stage.ask(options());
    stage.ask(device());
    stage.deaf.insert("c");
    stage.lead(3);
    stage.pass(25_000);
    assert_eq!(stage.fenced.first().map(String::as_str), Some("c"));
    let c = &stage.node.replicated().members["c"];
    assert!(c.is_active(), "{c:?}");
    stage.heard.remove("c");
    stage.pass(600_000);
    let c = &stage.node.replicated().members["c"];
    assert!(!c.is_active(), "{c:?}");
}

/// 27: fencing is disabled and b's daemon is gone, but its host is up, so nobody stops r there.
#[test]
fn without_fencing_a_living_host_keeps_what_it_runs() {
    let mut stage = serving_on_b();
    stage.ask(fencing_off());
    stage.pass(1_000);
    let starts = stage.starts().len();
    stage.heard.remove("b");
    let peer = || "b".into();
    let host = |finding| Input::HostProbed {
        peer: peer(),
        finding,
    };
    stage.tell(Input::LinkClosed { peer: peer() });
    stage.tell(host(HostFinding::HostLives));
    stage.pass(60_000);
    assert_eq!(stage.starts().len(), starts);
    // Its power or only its network may have failed.
    stage.tell(host(HostFinding::Silent));
    stage.pass(10_000);
    assert_eq!(stage.starts().len(), starts);
    let (target, origin) = (peer(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(2_000);
    assert_eq!(stage.starts().len(), starts + 1);
}

/// 24: an operator wrongly declared this node down; its resources may be running elsewhere.
#[test]
fn who_is_declared_down_stops_everything_and_goes() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(option("no-quorum-policy", "freeze"));
    stage.ask(device());
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(1_000);
    assert_eq!(stage.starts().last(), Some(&"a"));
    stage.apply(Entry::FenceResult {
        intent: "i".to_owned(),
        target: "a".into(),
        life_number: 1,
        result: Ok(Grade::Human),
        device: String::new(),
        by: None,
        at_s: 1_800_000_000,
        proven: None,
        is_takeover: false,
    });
    stage.pass(10_000);
    assert_eq!(stage.ran.last().unwrap().1, "stop");
    assert!(stage.has_left);
}

/// 27: fencing is disabled, and b needs more time to stop its resources without a quorum than the default allows.
#[test]
fn without_fencing_a_lost_node_gets_the_time_that_it_said_it_needs() {
    let mut stage = serving_on_b();
    stage.ask(fencing_off());
    let starts = stage.starts().len();
    let mut lose = |says: &str, for_ms| {
        let status = stage.statuses.get_mut("b").unwrap();
        status.stamp.sequence += 1;
        let attribute = "private:systole-without-quorum".to_owned();
        status.attributes.insert(attribute, says.to_owned());
        stage.publish("b");
        stage.heard.remove("b");
        // The next coordinator does not know what happened before.
        stage.pass(5_000);
        stage.lead(stage.term + 1);
        stage.pass(for_ms);
        let peer = "b".into();
        let finding = HostFinding::Silent;
        stage.tell(Input::HostProbed { peer, finding });
        stage.pass(100);
        let after = stage.starts().len();
        stage.heard.insert("b");
        stage.pass(2_000);
        after
    };
    assert_eq!(lose("runs-on", 600_000), starts);
    assert_eq!(lose("90000", 80_000), starts);
    assert_eq!(lose("90000", 100_000), starts + 1);
}

/// 27: nothing could fence b when it was lost; then fencing is disabled to continue.
#[test]
fn switching_fencing_off_frees_what_waited() {
    let mut stage = serving_on_b();
    let device = r#"<primitive id="power"/>"#;
    stage.ask(change("delete", "resources", device));
    stage.pass(1_000);
    let starts = stage.starts().len();
    stage.heard.remove("b");
    stage.pass(60_000);
    assert_eq!((stage.starts().len(), stage.fenced.len()), (starts, 0));
    stage.ask(fencing_off());
    stage.pass(2_000);
    let peer = "b".into();
    let finding = HostFinding::Silent;
    stage.tell(Input::HostProbed { peer, finding });
    stage.pass(1_000);
    assert_eq!(stage.starts().len(), starts + 1);
}

/// The old name of the option says off and the new one says on: everyone must use the value the scheduler uses.
#[test]
fn both_spellings_of_an_option_are_read_alike() {
    let mut stage = serving_on_b();
    stage.ask(fencing_off());
    stage.ask(option("fencing-enabled", "true"));
    let starts = stage.starts().len();
    stage.heard.remove("b");
    stage.pass(60_000);
    assert_eq!(stage.fenced, ["b"], "the device does not answer");
    assert_eq!(stage.starts().len(), starts);
}

/// 27: all daemons are restarted while b is lost and fencing is disabled.
#[test]
fn what_a_lost_node_ran_is_known_after_a_restart() {
    let mut stage = serving_on_b();
    stage.ask(fencing_off());
    stage.heard.remove("b");
    stage.pass(5_000);
    let heard = stage.journal.iter().rev().find_map(|r| match r {
        JournalRecord::StatusOf { node, status } if &**node == "b" => Some(status),
        _ => None,
    });
    assert!(heard.unwrap().resources.contains_key("r"));
}

/// A calendar rule (`date_spec`) takes effect while nothing else happens.
#[test]
fn everything_is_decided_anew_now_and_then() {
    let mut stage = serving_on_b();
    stage.pass(10_000);
    let decided = stage.decisions;
    stage.pass(10 * 60_000);
    assert_eq!(stage.decisions, decided);
    stage.pass(10 * 60_000);
    assert_eq!(stage.decisions, decided + 1);
    stage.ask(option("cluster-recheck-interval", "30s"));
    stage.pass(10_000);
    let decided = stage.decisions;
    stage.pass(60_000);
    assert_eq!(stage.decisions, decided + 2);
}

/// Deleting a resource also deletes the time-out of its stop. If the stop were killed after the default time-out, the
/// node would be fenced.
#[test]
fn a_deleted_resource_keeps_its_time_to_stop() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    let slow = r#"<primitive id="r" class="ocf" provider="heartbeat" type="Dummy"><operations><op id="r-stop" name="stop" interval="0" timeout="90s"/></operations></primitive>"#;
    stage.ask(change("create", "resources", slow));
    stage.ask(prefers("a"));
    stage.pass(10_000);
    stage.ask(change("delete", "constraints", r#"<rsc_location id="l"/>"#));
    stage.ask(change("delete", "resources", r#"<primitive id="r"/>"#));
    stage.pass(1_000);
    assert_eq!(stage.stop_limit_ms, 90_000);
}

/// A database agent sets its promotion score while the daemon of its node is restarting.
#[test]
fn an_attribute_waits_for_a_node_that_comes_back() {
    let mut stage = Stage::serving();
    stage.heard.remove("c");
    let peer = || "c".into();
    stage.tell(Input::LinkClosed { peer: peer() });
    let finding = HostFinding::HostLives;
    stage.tell(Input::HostProbed {
        peer: peer(),
        finding,
    });
    stage.ask(Request::Attribute {
        node: "c".into(),
        name: "master-db".to_owned(),
        value: Some("100".to_owned()),
    });
    let is_set = |stage: &Stage| {
        let mut said = stage.said.iter().map(|(_, m)| format!("{m:?}"));
        said.any(|m| m.contains("SetAttribute") && m.contains("master-db"))
    };
    assert!(!is_set(&stage));
    stage.heard.insert("c");
    stage.pass(3_000);
    assert!(is_set(&stage));
}

/// A gateway is unreachable for a moment, and back before the delay has passed.
#[test]
fn what_flaps_within_its_delay_has_not_changed() {
    let mut stage = Stage::serving();
    let set_to = |value: &str| Request::DampenedAttribute {
        node: "B".into(),
        name: "pingd".to_owned(),
        value: Some(value.to_owned()),
        delay_ms: 5_000,
    };
    let said = |stage: &Stage| {
        let orders = stage.said.iter().map(|(to, m)| format!("{to} {m:?}"));
        let values = orders.filter(|m| m.contains("SetAttribute") && m.contains("pingd"));
        values.collect::<Vec<_>>()
    };
    stage.ask(set_to("0"));
    stage.pass(1_500);
    stage.ask(set_to("1"));
    stage.pass(4_000);
    assert_eq!(said(&stage), [""; 0]);
    stage.pass(2_000);
    let orders = said(&stage);
    assert!(!orders.is_empty());
    assert!(
        orders
            .iter()
            .all(|o| o.starts_with("b ") && o.contains(r#"Some("1")"#)),
        "{orders:?}"
    );
}

/// A monitor reports the same value every second, and the delay is longer than that.
#[test]
fn what_is_said_again_and_again_counts_after_its_delay() {
    let mut stage = Stage::serving();
    let request = || Request::DampenedAttribute {
        node: "b".into(),
        name: "pingd".to_owned(),
        value: Some("0".to_owned()),
        delay_ms: 5_000,
    };
    for _ in 0..7 {
        stage.ask(request());
        stage.pass(1_000);
    }
    let orders = stage.said.iter().map(|(_, m)| format!("{m:?}"));
    let updates = orders.filter(|m| m.contains("SetAttribute") && m.contains("pingd"));
    assert!(updates.count() > 0);
}
