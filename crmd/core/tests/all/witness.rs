//! Two nodes and a witness, which votes but runs no resources.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::entry::Entry;
use protocol::{fencing::Grade, settings::Settings};
use stage::{Stage, device, options, prefers, resource};

/// Nodes a and b; c is a witness.
fn witnessed() -> Stage {
    let mut stage = Stage::serving();
    stage.apply(Entry::TokenUsed {
        digest: String::new(),
        node: "c".into(),
        key: String::new(),
        raft_id: 3,
        witness: true,
    });
    stage.ask(options());
    stage.ask(device());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(2_000);
    stage
}

#[test]
fn a_witness_runs_nothing_and_is_no_node_to_the_tools() {
    let mut stage = witnessed();
    stage.ask(resource());
    stage.ask(prefers("c"));
    stage.pass(2_000);
    assert!(matches!(stage.starts().last(), Some(&"a" | &"b")));
    let document = stage.node.document();
    let states = document.child("status").unwrap().children();
    let shown: Vec<_> = states.filter_map(|s| s.attr("uname")).collect();
    assert_eq!(shown, ["a", "b"]);
    let view = stage.node.view(stage.moment());
    assert!(
        view.members
            .iter()
            .any(|m| m.witness && m.node == "c".into())
    );
}

#[test]
fn nobody_is_fenced_for_the_silence_of_a_witness_and_later_it_has_no_vote() {
    let mut stage = witnessed();
    let before = stage.voters.len();
    stage.heard.remove("c");
    stage.pass(Settings::default().failure_timeout_ms);
    assert_eq!(stage.voters.len(), before, "it may be back soon");
    stage.pass(10_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert_eq!(stage.voters.last(), Some(&[1, 2].into()));
    stage.heard.insert("c");
    stage.pass(10_000);
    assert_eq!(stage.voters.last(), Some(&[1, 2, 3].into()));
}

/// The witness is gone for good, and the two continue as a pair that survives the loss of one.
#[test]
fn without_its_witness_a_pair_is_one_again() {
    let mut stage = witnessed();
    stage.heard.remove("c");
    stage.pass(15_000);
    stage.heard.remove("b");
    stage.pass(25_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.took_over, [[2].into()]);
}

#[test]
fn with_a_witness_the_survivor_has_a_majority() {
    let mut stage = witnessed();
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.starts().last(), Some(&"a"));
    assert!(stage.took_over.is_empty());
    // b does not come back: the last node must not depend on the witness.
    stage.pass(2 * Settings::default().return_timeout_ms);
    assert_eq!(stage.voters.last(), Some(&[1].into()));
}

/// The witness is at a remote site, and its line is cut for a minute while b reboots.
#[test]
fn the_last_node_runs_on_without_the_witness() {
    let mut stage = witnessed();
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.starts().last(), Some(&"a"));
    stage.heard.clear();
    stage.stalls = true;
    stage.pass(60_000);
    assert!(!stage.ran.contains(&("r".to_owned(), "stop".to_owned())));
}

#[test]
fn a_witness_that_leads_has_a_node_lead() {
    let mut stage = Stage::new();
    stage.apply(Entry::TokenUsed {
        digest: String::new(),
        node: "a".into(),
        key: String::new(),
        raft_id: 1,
        witness: true,
    });
    stage.lead(stage::TERM);
    stage.pass(1_000);
    assert_eq!(stage.handed_to.first(), Some(&2));
}

/// If the witness kept its vote, the last node could not continue without it.
#[test]
fn who_is_left_after_an_orderly_stop_does_not_depend_on_the_witness() {
    let mut stage = witnessed();
    let b = stage.statuses.entry("b".to_owned()).or_default();
    b.attributes.insert("shutdown".to_owned(), "1".to_owned());
    b.stamp.sequence += 1;
    stage.publish("b");
    let (node, life, detached) = ("b".into(), stage::life(1, "b"), Vec::new());
    stage.apply(Entry::Left {
        node,
        life,
        detached,
    });
    stage.heard.remove("b");
    stage.pass(10_000);
    assert_eq!(stage.voters.last(), Some(&[1].into()));
}

#[test]
fn a_coordinator_that_does_not_hear_the_other_node_asks_the_witness_to_lead() {
    let mut stage = witnessed();
    stage.heard.remove("b");
    stage.elsewhere.insert("b");
    stage.pass(Settings::default().failure_timeout_ms + 500);
    assert_eq!(stage.handed_to, [3]);
    assert_eq!(stage.fenced, Vec::<String>::new());
}

#[test]
fn a_witness_leads_for_as_long_as_only_it_hears_both_nodes() {
    let mut stage = Stage::serving();
    stage.cuts.push(["b", "c"]);
    stage.pass(1_000);
    stage.apply(Entry::TokenUsed {
        digest: String::new(),
        node: "a".into(),
        key: String::new(),
        raft_id: 1,
        witness: true,
    });
    stage.pass(30_000);
    assert!(stage.handed_to.is_empty(), "{:?}", stage.handed_to);
    stage.cuts.clear();
    stage.pass(1_000);
    assert_eq!(stage.handed_to, [2]);
}
