//! Running members leave for good, in a cluster with a plain majority that a coordinates (safety.md, 14).

use crate::stage::{Stage, device, member, option, options, prefers, resource};
use crmd_core::{
    entry::Entry,
    input::Input,
    message::{Message, OrderKind},
};
use protocol::{
    electorate::Rules,
    fencing::Grade,
    request::{Request, Response},
};
use std::collections::BTreeSet;

/// Nodes a, b, c and these further ones. The resource r runs on a.
fn cluster_with(further: &[&'static str]) -> Stage {
    let mut stage = Stage::serving();
    for (node, id) in further.iter().zip(4..) {
        stage.heard.insert(node);
        stage.apply(Entry::MemberAdded(member(node, id)));
    }
    stage.pass(2_000);
    let plain = option("last-man-standing", "false");
    for request in [options(), plain, device(), resource(), prefers("a")] {
        stage.ask(request);
        stage.pass(1_000);
    }
    stage.fences_with = Some(Grade::VerifiedOff);
    stage
}

/// Returns the refusal, if there is one by now.
fn asks_to_depart(stage: &mut Stage, node: &str) -> Option<String> {
    stage.answers.clear();
    stage.ask(Request::Depart { node: node.into() });
    stage.answers.iter().find_map(|answer| match answer {
        Response::Refused(refusal) => Some(refusal.text.clone()),
        _ => None,
    })
}

fn departs(stage: &mut Stage, node: &str) {
    assert_eq!(asks_to_depart(stage, node), None);
    assert_eq!(stage.answers, [Response::Done]);
    stage.wishes_to_leave(node, true);
}

fn is_dismissed(stage: &Stage, node: &str) -> bool {
    stage.said.iter().any(|(to, message)| {
        **to == *node
            && matches!(message, Message::Order { order, .. } if matches!(order.kind, OrderKind::Leave))
    })
}

fn has_stopped_r(stage: &Stage) -> bool {
    stage.ran.contains(&("r".to_owned(), "stop".to_owned()))
}

fn private_attributes(stage: &mut Stage) -> Vec<(protocol::ids::NodeName, String, String)> {
    stage.ask(Request::PrivateAttributes);
    match stage.answers.pop() {
        Some(Response::PrivateAttributes(all)) => all,
        _ => Vec::new(),
    }
}

#[test]
fn of_three_nodes_only_one_departs_at_a_time() {
    // b has not even learned yet that it may.
    let mut stage = cluster_with(&[]);
    stage.obey = false;
    assert_eq!(asks_to_depart(&mut stage, "b"), None);
    let refusal = asks_to_depart(&mut stage, "c").unwrap_or_default();
    assert!(refusal.contains("while b leaves too"), "{refusal}");

    // A later coordinator knows of it too.
    let mut stage = cluster_with(&[]);
    assert_eq!(asks_to_depart(&mut stage, "b"), None);
    stage.lead(stage.term + 1);
    stage.pass(1_000);
    assert!(asks_to_depart(&mut stage, "c").is_some());
}

#[test]
fn of_five_nodes_two_depart_at_once() {
    let mut stage = cluster_with(&["d", "e"]);
    departs(&mut stage, "d");
    departs(&mut stage, "e");
    assert!(asks_to_depart(&mut stage, "c").is_some());
    stage.pass(3_000);
    assert_eq!(stage.voters.last(), Some(&[1, 2, 3].into()));
    assert!(is_dismissed(&stage, "d") && is_dismissed(&stage, "e"));
}

/// d is off, so the four voters can commit nothing without c.
#[test]
fn a_departing_node_stays_until_it_has_lost_its_vote() {
    let mut stage = cluster_with(&["d"]);
    stage.heard.remove("d");
    stage.pass(20_000);
    stage.keeps_voters = true;
    departs(&mut stage, "c");
    stage.pass(3_000);
    let rest = BTreeSet::from([1, 2, 4]);
    assert_eq!(stage.voters.last(), Some(&rest));
    assert!(!is_dismissed(&stage, "c"));

    let (voters, learners) = (vec![rest], BTreeSet::new());
    stage.tell(Input::RaftMembers { voters, learners });
    stage.pass(2_000);
    assert!(is_dismissed(&stage, "c"));
    assert!(!has_stopped_r(&stage));
}

#[test]
fn a_stop_that_would_end_the_quorum_waits_for_the_removal() {
    let mut stage = cluster_with(&[]);
    departs(&mut stage, "b");
    stage.wishes_to_leave("c", true);
    stage.pass(3_000);
    assert!(is_dismissed(&stage, "b") && !is_dismissed(&stage, "c"));

    stage.heard.remove("b");
    for _ in 0..20 {
        stage.pass(500);
        stage.ask(Request::RemoveMember { node: "b".into() });
    }
    assert!(!stage.node.replicated().members.contains_key("b"));
    assert!(is_dismissed(&stage, "c"));
    assert!(!has_stopped_r(&stage));
}

#[test]
fn a_departure_is_cancelled_if_the_rest_loses_its_majority() {
    let mut stage = cluster_with(&[]);
    assert_eq!(asks_to_depart(&mut stage, "b"), None);
    stage.heard.remove("c");
    stage.pass(1_000);
    stage.wishes_to_leave("b", true);
    stage.pass(20_000);
    assert!(!stage.statuses["b"].attributes.contains_key("shutdown"));
    assert!(stage.node.replicated().members["b"].is_active());
    assert!(!is_dismissed(&stage, "b") && !has_stopped_r(&stage));
}

#[test]
fn a_departure_waits_while_a_member_that_it_needs_is_silent() {
    let mut stage = cluster_with(&[]);
    stage.heard.remove("c");
    stage.pass(1_000);
    assert_eq!(asks_to_depart(&mut stage, "b"), None);
    assert_eq!(stage.answers, []);
    stage.pass(20_000);
    let answers = format!("{:?}", stage.answers);
    assert!(answers.contains("2 of the 3 members must run"), "{answers}");
}

#[test]
fn a_consent_that_is_not_used_lapses() {
    let mut stage = cluster_with(&[]);
    assert_eq!(asks_to_depart(&mut stage, "a"), None);
    stage.pass(1_000);
    assert!(asks_to_depart(&mut stage, "b").is_some());
    stage.pass(10_000);
    departs(&mut stage, "b");
}

#[test]
fn the_tools_are_told_that_a_pair_has_become_more_only_when_the_newcomer_has_run() {
    let mut stage = Stage::pair();
    stage.ask(option("last-man-standing", "false"));
    stage.apply(Entry::MemberAdded(member("d", 4)));
    let keeps_votes = |stage: &mut Stage| {
        stage.pass(2_000);
        let rules = Rules::told_by("a", &private_attributes(stage));
        assert!(rules.has_plain_majority);
        rules.keeps_votes(&stage.node.view(stage.moment()))
    };
    assert!(!keeps_votes(&mut stage));
    stage.heard.insert("d");
    assert!(keeps_votes(&mut stage));
}
