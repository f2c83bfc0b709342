//! What follows when the quorum or a node is lost in the middle of something.

use super::*;
use crmd_core::message::PeerIdentity;
use protocol::request::Response;

/// r is starting here when nobody is heard any more.
fn alone_in_the_middle_of_a_start(policy: &str) -> Stage {
    let mut stage = Stage::coordinating();
    stage.ask(option("no-quorum-policy", policy));
    stage.hangs.insert("start");
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.hear("b", order(11, "r"));
    stage.heard.clear();
    stage.pass(30_000);
    stage
}

fn operations<'a>(stage: &'a Stage, resource: &str) -> Vec<&'a str> {
    let ran = stage.ran.iter().filter(|(r, _)| r == resource);
    ran.map(|(_, operation)| &**operation).collect()
}

/// A slow start would hold up every stop, while the resources are already being started elsewhere.
#[test]
fn every_policy_that_stops_resources_first_ends_what_is_starting() {
    for policy in ["stop", "demote", "suicide"] {
        let stage = alone_in_the_middle_of_a_start(policy);
        assert_eq!(operations(&stage, "r"), ["start", "stop"], "{policy}");
    }
    let stage = alone_in_the_middle_of_a_start("freeze");
    assert_eq!(operations(&stage, "r"), ["start"]);
}

/// The switch restarts while a starts r: with `on-fail=fence` a would be fenced, with `block` r would never be stopped.
#[test]
fn a_start_that_was_killed_for_lack_of_a_quorum_has_not_failed() {
    for on_fail in ["fence", "block"] {
        let mut stage = Stage::serving();
        stage.ask(options());
        stage.ask(device());
        stage.hangs.insert("start");
        let xml = format!(
            r#"<primitive id="r" class="ocf" provider="heartbeat" type="Dummy"><operations><op id="rs" name="start" interval="0" timeout="60s" on-fail="{on_fail}"/></operations></primitive>"#
        );
        stage.ask(change("create", "resources", &xml));
        stage.ask(prefers("a"));
        stage.pass(2_000);
        stage.heard.clear();
        let leader = None;
        stage.tell(Input::Leader {
            term: stage.term,
            leader,
        });
        stage.stalls = true;
        stage.pass(8_000);
        stage.hangs.clear();
        stage.heard.extend(["b", "c"]);
        (stage.stalls, stage.held) = (false, Vec::new());
        stage.lead(stage.term + 1);
        stage.pass(20_000);
        assert_eq!(stage.fenced, Vec::<String>::new(), "{on_fail}");
        assert_eq!(
            operations(&stage, "r"),
            ["start", "stop", "start"],
            "{on_fail}"
        );
    }
}

/// r runs on b, and probes are enabled.
fn serving() -> Stage {
    let mut stage = serving_on_b();
    let probes = r#"<nvpair id="p" value="true"/>"#;
    stage.ask(change("modify", "crm_config", probes));
    stage.pass(2_000);
    stage
}

fn another(role: &str) -> Request {
    let xml = format!(
        r#"<resources><primitive id="svc" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="svc-m"><nvpair id="svc-r" name="target-role" value="{role}"/></meta_attributes></primitive></resources>"#
    );
    change("modify", "resources", &xml)
}

/// b's daemon ends and cannot start again, but its host is up.
fn lose_the_daemon_of_b(stage: &mut Stage) {
    stage.heard.remove("b");
    stage.tell(Input::LinkClosed { peer: "b".into() });
    let (peer, finding) = ("b".into(), HostFinding::HostLives);
    stage.tell(Input::HostProbed { peer, finding });
    stage.pass(60_000);
}

/// How often svc was started, here or elsewhere.
fn starts(stage: &Stage) -> usize {
    let ordered = stage.said.iter().filter(|(_, message)| {
        let Message::Order { order, .. } = message else {
            return false;
        };
        matches!(&order.kind, OrderKind::Run { action, .. } if action.resource == "svc" && action.operation == "start")
    });
    let here = operations(stage, "svc").into_iter();
    ordered.count() + here.filter(|o| *o == "start").count()
}

/// Fencing is disabled, and b's daemon has been unable to start for a long time, but its host is up. Then another node
/// becomes the coordinator.
#[test]
fn a_node_lost_long_ago_is_no_reason_not_to_start_something() {
    let mut stage = serving();
    stage.ask(another("Started"));
    stage.pass(2_000);
    stage.ask(fencing_off());
    stage.ask(another("Stopped"));
    stage.pass(2_000);
    lose_the_daemon_of_b(&mut stage);
    stage.lead(stage.term + 1);
    stage.pass(60_000);
    let before = starts(&stage);
    stage.ask(another("Started"));
    stage.pass(60_000);
    assert_eq!(starts(&stage), before + 1);
}

/// This node coordinated, and an order may have started svc on b, whose daemon has just gone.
#[test]
fn a_doubt_outlives_the_term_until_there_is_another_coordinator() {
    let mut stage = Stage::coordinating();
    let journaled_doubts = |stage: &Stage| {
        let records = stage.journal.iter().rev();
        let mut doubts = records.filter_map(|record| match record {
            JournalRecord::Attribute { name, value } if name.ends_with("systole-doubts") => {
                Some(value.clone())
            }
            _ => None,
        });
        doubts.next().flatten()
    };
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.stamp.sequence += 1;
    let name = "private:systole-doubts".to_owned();
    status.attributes.insert(name, "b/svc".to_owned());
    stage.publish("c");
    stage.heard.remove("b");
    stage.tell(Input::LinkClosed { peer: "b".into() });
    stage.lead(stage.term + 1);
    stage.pass(500);
    assert_eq!(journaled_doubts(&stage).as_deref(), Some("b/svc"));
    let term = stage.term + 1;
    stage.tell(Input::Leader { term, leader: None });
    stage.pass(200);
    assert_eq!(journaled_doubts(&stage).as_deref(), Some("b/svc"));
    let next_order = 1;
    stage.hear("c", Message::Ask { term, next_order });
    assert_eq!(journaled_doubts(&stage), None);
}

/// An order may have started svc on b, which was lost then. The next coordinator does not know that order.
#[test]
fn the_next_coordinator_has_the_doubts_of_the_last() {
    let mut stage = serving();
    stage.ask(fencing_off());
    let doubts = "private:systole-doubts".to_owned();
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.stamp.sequence += 1;
    status.attributes.insert(doubts.clone(), "b/svc".to_owned());
    stage.publish("c");
    lose_the_daemon_of_b(&mut stage);
    stage.lead(stage.term + 1);
    stage.pass(60_000);
    stage.ask(another("Started"));
    stage.pass(60_000);
    assert_eq!(starts(&stage), 0);
    let journaled = stage.journal.iter().rev().find_map(|record| match record {
        JournalRecord::Attribute { name, value } if *name == doubts => Some(value.clone()),
        _ => None,
    });
    assert_eq!(journaled.flatten().as_deref(), Some("b/svc"));
}

/// The last coordinator had lost this node for a moment, just after it had ordered a start here.
#[test]
fn a_coordinator_has_no_doubts_about_itself() {
    let mut stage = serving();
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.stamp.sequence += 1;
    let name = "private:systole-doubts".to_owned();
    status.attributes.insert(name, "a/r".to_owned());
    stage.publish("c");
    stage.lead(stage.term + 1);
    stage.pass(1_000);
    stage.wishes_to_leave("b", true);
    stage.ask(change(
        "modify",
        "constraints",
        r#"<rsc_location id="l" node="c"/>"#,
    ));
    stage.pass(5_000);
    assert!(stage.was_ordered(0, "c", "start"));
}

/// The stop of r takes minutes, and its agent does nothing unless it is told that r is promotable.
#[test]
fn what_was_killed_is_stopped_as_an_order_would_stop_it() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.pass(10_000);
    stage.hangs.insert("start");
    let xml = r#"<clone id="db"><meta_attributes id="db-m"><nvpair id="db-p" name="promotable" value="true"/></meta_attributes><primitive id="r" class="ocf" provider="heartbeat" type="Dummy"><operations><op id="rs" name="stop" interval="0" timeout="300s"/></operations></primitive></clone>"#;
    stage.ask(change("create", "resources", xml));
    stage.heard.clear();
    stage.stalls = true;
    stage.pass(8_000);
    let stop = stage.journal.iter().find_map(|record| match record {
        JournalRecord::Began { action, .. }
            if action.resource == "r" && action.operation == "stop" =>
        {
            Some(action)
        }
        _ => None,
    });
    let stop = stop.unwrap();
    assert_eq!(stop.timeout_ms, 300_000);
    assert_eq!(stop.parameters["CRM_meta_promoted_max"], "1");
}

/// b may have started anything when it was lost with the last coordinator. The next one does not last until it can tell what.
#[test]
fn a_short_term_does_not_end_a_doubt() {
    let mut stage = serving();
    stage.ask(fencing_off());
    stage.ask(another("Stopped"));
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.finding = Some(HostFinding::HostLives);
    stage.lead(stage.term + 1);
    stage.pass(8_000);
    stage.lead(stage.term + 1);
    stage.pass(60_000);
    stage.ask(another("Started"));
    stage.pass(60_000);
    assert_eq!(starts(&stage), 0);
    assert!(stage.node.view(stage.moment()).doubts["b"].contains("svc"));
}

/// Otherwise the old life would seem to run on, and the device that has switched it off would be blamed (24).
#[test]
fn the_first_messages_after_a_boot_are_no_sign_of_the_life_before() {
    let mut stage = serving_on_b();
    stage.heard.remove("b");
    stage.cuts.push(["b", "c"]);
    stage.pass(1_200);
    stage.lives.insert("b", (2, "again", 1));
    let daemon = PeerIdentity {
        life: life(2, "again"),
        incarnation: 1,
    };
    stage.tell(Input::Greeted {
        from: "b".into(),
        daemon,
        member: None,
    });
    stage.publish("b");
    stage.heard.insert("b");
    stage.pass(600);
    assert_eq!(stage.node.replicated().members["b"].ended, 1);
}

/// It was restored from an image that is older than its first start, so it knows no peer and sends no heartbeat.
#[test]
fn a_member_that_has_left_gets_the_log_when_it_greets_after_a_boot() {
    let mut stage = Stage::pair();
    let admitted = stage.node.replicated().members["b"].admitted.clone();
    let admitted = admitted.unwrap();
    stage.wishes_to_leave("b", true);
    stage.pass(5_000);
    assert!(stage.node.replicated().members["b"].left);
    stage.heard.remove("b");
    stage.pass(10_000);
    for (life, gets_the_log) in [(admitted, false), (life(2, "restored"), true)] {
        stage.tell(Input::Greeted {
            from: "b".into(),
            daemon: PeerIdentity {
                life,
                incarnation: 1,
            },
            member: None,
        });
        stage.pass(20_000);
        assert!(!stage.voters.last().unwrap().contains(&2));
        assert_eq!(stage.learners.contains(&2), gets_the_log);
    }
}

/// Until then, the loss of one more member would end the quorum, although the others are a majority of those that remain.
#[test]
fn a_removal_is_answered_only_when_the_member_has_lost_its_vote() {
    let mut stage = serving_on_b();
    (stage.fences_with, stage.keeps_voters) = (Some(Grade::VerifiedOff), true);
    stage.heard.remove("c");
    stage.pass(20_000);
    stage.answers.clear();
    stage.ask(Request::RemoveMember { node: "c".into() });
    let mut voters_become = |voters| {
        let learners = BTreeSet::new();
        stage.tell(Input::RaftMembers { voters, learners });
        stage.pass(500);
        assert!(!stage.node.replicated().members.contains_key("c"));
        stage.answers.clone()
    };
    assert_eq!(voters_become(vec![[1, 2, 3].into(), [1, 2].into()]), []);
    assert_eq!(voters_become(vec![[1, 2].into()]), [Response::Done]);
}

/// No history shows the resource there yet, so it would be started elsewhere too.
#[test]
fn a_node_does_not_leave_while_a_migrated_resource_may_have_arrived_there() {
    let (mut stage, arriving) = (serving_on_b(), "private:systole-arriving");
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status
        .attributes
        .insert(arriving.to_owned(), "r".to_owned());
    stage.wishes_to_leave("c", true);
    stage.pass(5_000);
    assert!(stage.node.replicated().members["c"].is_active());
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.attributes.remove(arriving);
    stage.wishes_to_leave("c", true);
    stage.pass(5_000);
    assert!(!stage.node.replicated().members["c"].is_active());
}
