//! Regression tests for failures that the simulators found, replayed to one core so that they do not depend on random
//! seeds. The other members are simulated by the stage.

#![allow(clippy::expect_used)] // nothing here but tests

use crate::stage;

use crmd_core::{entry::Entry, input::Input, message::Message};
use protocol::fencing::Grade;
use stage::{Stage, TERM, device, options, order, resource};

/// sim-shell, seeds 3, 8 and 12 of its first version: a log that accepts nothing refuses at once, and the coordinator
/// kept proposing the same intent without a pause.
#[test]
fn an_intent_that_was_not_committed_is_tried_again_but_not_at_once() {
    let mut stage = Stage::coordinating();
    stage.refuses_intents = true;
    stage.ask(options());
    stage.ask(device());
    stage.pass(500);
    stage.heard.remove("b");
    stage.pass(5_000);
    let times: Vec<u64> = stage.intents.iter().map(|(at_ms, _)| *at_ms).collect();
    assert!(times.len() > 3, "it is tried again and again: {times:?}");
    let pauses: Vec<u64> = times.windows(2).map(|w| w[1] - w[0]).collect();
    assert!(pauses.iter().all(|p| *p >= 200), "pauses: {pauses:?}");
}

/// sim, seed 2592: a leader whose own life had ended according to the log removed its own vote, and failed while only
/// its own log had that entry. After that, nobody could be elected.
#[test]
fn a_leader_never_votes_itself_out() {
    let mut stage = Stage::coordinating();
    stage.apply(Entry::FenceResult {
        intent: "b-1-1".to_owned(),
        target: "a".into(),
        life_number: 1,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: Some("b".into()),
        at_s: 1_800_000_000,
        proven: None,
        is_takeover: false,
    });
    // Another node may lose its vote.
    stage.heard.remove("b");
    stage.pass(5_000);
    let without: Vec<_> = stage.voters.iter().filter(|v| !v.contains(&1)).collect();
    assert!(without.is_empty(), "voters without itself: {without:?}");
}

/// sim, seed 22760, on the coordinator: it abandons its orders to a member it has lost. When that member is back in the
/// same life, it must say so before it sends new orders.
#[test]
fn what_was_ordered_before_a_member_was_lost_is_void_when_it_is_back() {
    let mut stage = Stage::coordinating();
    stage.refuses_intents = true;
    stage.ask(resource());
    stage.pass(600);
    let (orders, _) = stage.orders("b");
    let last = *orders.last().expect("b is to probe the resource");
    stage.heard.remove("b");
    stage.pass(3_000);
    let (given, asked) = stage.orders("b");
    stage.heard.insert("b");
    stage.pass(1_000);
    let (orders, asks) = stage.orders("b");
    let question = asks.get(asked.len()).expect("it is queried first");
    assert!(*question > last, "{question} voids {last}");
    let new = orders.iter().skip(given.len());
    let older: Vec<&u64> = new.filter(|number| *number < question).collect();
    assert!(
        older.is_empty(),
        "ordered again under old numbers: {older:?}"
    );
}

/// sim, seed 22760, on the member: an order that arrives after the query that voided it must never start.
#[test]
fn a_void_order_that_comes_late_is_never_begun() {
    let mut stage = Stage::new();
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: TERM, leader });
    stage.pass(1_000);
    let ask = |next_order| Message::Ask {
        term: TERM,
        next_order,
    };
    stage.hear("b", ask(8));
    stage.hear("b", order(7, "late"));
    stage.pass(2_000);
    assert_eq!(stage.ran, [], "an order that b gave up was started");
    stage.hear("b", order(8, "next"));
    stage.pass(100);
    let next = ("next".to_owned(), "start".to_owned());
    assert_eq!(stage.ran, [next]);
}

#[test]
fn a_newcomer_gets_no_vote_that_would_cost_the_coordinator_its_quorum() {
    let mut stage = Stage::pair();
    stage.heard.remove("b");
    stage.apply(Entry::MemberRemoved { node: "b".into() });
    stage.tell(Input::RaftMembers {
        voters: vec![[1].into()],
        learners: [].into(),
    });
    stage.pass(2_000);

    stage.heard.insert("d");
    stage.deaf.insert("d");
    stage.apply(Entry::MemberAdded(stage::member("d", 4)));
    stage.pass(1_000);
    assert_eq!(stage.voters.last(), Some(&[1].into()));
    assert_eq!(stage.learners, [4].into());

    stage.deaf.clear();
    stage.pass(2_000);
    assert_eq!(stage.voters.last(), Some(&[1, 4].into()));
    assert!(stage.handed_to.is_empty());
}
