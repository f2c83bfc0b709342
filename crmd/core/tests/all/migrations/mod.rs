//! A live migration begins only when its target has written down that the resource may arrive (docs/safety.md, 8).

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use crate::stage;
mod three_cores;

use crmd_core::{
    entry::Entry,
    input::Input,
    journal::JournalRecord,
    message::{Message, OrderKind},
};
use protocol::request::Request;
use stage::{Stage, ended, life, option, order, resource};

const EXPECTS: &str = "private:systole-expects";

/// Node a, with b as its coordinator.
fn member() -> Stage {
    let mut stage = Stage::new();
    stage.leader = "b";
    for node in ["a", "b", "c"] {
        let life = life(1, node);
        let node = node.into();
        stage.apply(Entry::Admitted { node, life });
    }
    stage.pass(500);
    stage
}

/// Node a runs r and is ordered to migrate it. Returns the stage and the order's transition key.
fn source(target: &str) -> (Stage, String) {
    source_of_order(2, target)
}

fn source_of_order(number: u64, target: &str) -> (Stage, String) {
    let mut stage = member();
    stage.hear("b", order(1, "r"));
    let mut message = ordered(number, "migrate_to");
    let Message::Order { order, .. } = &mut message else {
        panic!("no order")
    };
    if let OrderKind::Run { action, .. } = &mut order.kind {
        let name = "CRM_meta_migrate_target".to_owned();
        action.parameters.insert(name, target.to_owned());
        let name = "CRM_meta_timeout".to_owned();
        action.parameters.insert(name, "120000".to_owned());
    }
    let key = order.transition_key.clone();
    stage.hear("b", message);
    (stage, key)
}

fn expects(stage: &mut Stage, node: &str, key: &str) {
    let status = stage.statuses.entry(node.to_owned()).or_default();
    status.stamp.sequence += 1;
    status.attributes.insert(EXPECTS.to_owned(), key.to_owned());
    stage.publish(node);
}

fn migrations(stage: &Stage) -> usize {
    stage.ran.iter().filter(|(_, o)| o == "migrate_to").count()
}

fn status(stage: &Stage) -> String {
    let document = stage.node.document();
    document.child("status").unwrap().to_xml_compact()
}

/// Seed 50032488: the target heard nothing, then both other nodes lost their power, and r was started a second time.
#[test]
fn the_source_waits_for_its_target() {
    let (mut stage, key) = source("c");
    stage.pass(2_000);
    expects(&mut stage, "c", "2:7:0:an-earlier-migration");
    expects(&mut stage, "b", &key);
    assert_eq!(migrations(&stage), 0);
    expects(&mut stage, "c", &key);
    stage.pass(20_000);
    assert_eq!(migrations(&stage), 1);
}

/// Seed 105015 of three nodes and `Lasting`: r arrived on a node that was no member, and was restarted on its source.
#[test]
fn a_target_that_has_booted_must_be_admitted_first() {
    let (mut stage, key) = source("c");
    stage.heard.remove("c");
    stage.pass(2_000);
    stage.apply(Entry::FenceResult {
        intent: "i".to_owned(),
        target: "c".into(),
        life_number: 1,
        result: Ok(protocol::fencing::Grade::VerifiedOff),
        device: String::new(),
        by: None,
        at_s: 0,
        proven: None,
        is_takeover: false,
    });
    stage.heard.insert("c");
    stage.lives.insert("c", (2, "c2", 1));
    stage.statuses.remove("c");
    stage.pass(1_000);
    expects(&mut stage, "c", &key);
    stage.pass(1_000);
    assert_eq!(migrations(&stage), 0);
    let (node, life) = ("c".into(), life(2, "c2"));
    stage.apply(Entry::Admitted { node, life });
    stage.pass(1_000);
    assert_eq!(migrations(&stage), 1);
}

#[test]
fn a_migration_that_is_not_acknowledged_fails() {
    let (mut stage, key) = source("c");
    stage.pass(20_100);
    let status = status(&stage);
    assert!(status.contains("c has not acknowledged"), "{status}");
    expects(&mut stage, "c", &key);
    assert_eq!(migrations(&stage), 0);
}

#[test]
fn a_source_without_a_quorum_does_not_begin() {
    let (mut stage, key) = source("c");
    stage.heard.clear();
    stage.pass(2_000);
    expects(&mut stage, "c", &key);
    stage.pass(4_000);
    let status = status(&stage);
    assert!(status.contains("the node has no quorum"), "{status}");
    assert_eq!(migrations(&stage), 0);
}

/// Node c publishes that it is migrating r to a. Returns the transition key, which has this number.
fn c_migrates(stage: &mut Stage, number: u64) -> String {
    let (mut source, key) = source_of_order(number, "a");
    source.hear("b", Message::StatusPull);
    let Some((_, Message::StatusFull(mut published))) = source.said.pop() else {
        panic!("no status")
    };
    (published.member, published.stamp.sequence) = (None, 100 * number);
    stage.statuses.insert("c".to_owned(), published);
    stage.publish("c");
    key
}

fn ordered(number: u64, operation: &str) -> Message {
    let mut message = order(number, "r");
    if let Message::Order { order, .. } = &mut message
        && let OrderKind::Run { action, .. } = &mut order.kind
    {
        operation.clone_into(&mut action.operation);
    }
    message
}

fn private_attributes(stage: &mut Stage) -> String {
    stage.ask(Request::PrivateAttributes);
    format!("{:?}", stage.answers.last())
}

#[test]
fn the_target_journals_a_migration_before_it_acknowledges_it() {
    let mut stage = member();
    let key = c_migrates(&mut stage, 2);
    let place = |is: fn(&JournalRecord) -> bool| stage.journal.iter().position(is).unwrap();
    assert!(
        place(|r| matches!(r, JournalRecord::Arrives { .. }))
            < place(|r| matches!(r, JournalRecord::Attribute { name, .. } if name == EXPECTS))
    );
    assert!(private_attributes(&mut stage).contains(&key));
}

/// The first migration failed, and the target has missed what the source did in between.
#[test]
fn a_second_migration_like_the_first_is_acknowledged() {
    let mut stage = member();
    c_migrates(&mut stage, 2);
    stage.hear("b", ordered(1, "stop"));
    let key = c_migrates(&mut stage, 3);
    assert!(private_attributes(&mut stage).contains(&key));
}

#[test]
fn a_probe_that_began_before_the_source_gave_up_proves_nothing() {
    let mut stage = member();
    stage.publish("b");
    c_migrates(&mut stage, 2);
    stage.hangs.insert("monitor");
    stage.hear("b", ordered(1, "monitor"));
    let began = stage.journal.iter().find_map(|record| match record {
        JournalRecord::Began { exec, .. } => Some(*exec),
        _ => None,
    });
    let source = stage.statuses.get_mut("c").unwrap();
    source.moves.clear();
    source.stamp.sequence += 1;
    stage.publish("c");
    let (exec, outcome) = (began.unwrap(), ended(7));
    stage.tell(Input::AgentDone { exec, outcome });
    stage.pass(15_000);
    assert_eq!(stage.ran.len(), 2, "it is probed for again");
}

#[test]
fn a_restarted_target_still_knows_how_long_the_migration_may_take() {
    let mut before = member();
    c_migrates(&mut before, 2);
    let mut records = vec![JournalRecord::Life(life(1, "a"))];
    records.append(&mut before.journal);
    let mut lead = Stage::serving();
    lead.ask(option("stonith-enabled", "false"));
    lead.ask(resource());
    let mut stage = Stage::new();
    stage.node.recover(records);
    stage.node.install_snapshot(&lead.node.snapshot()).unwrap();
    stage.obey = true;
    stage.heard.clear();
    let probes = |stage: &Stage| stage.ran.iter().filter(|(_, o)| o == "monitor").count();
    stage.pass(100_000);
    assert_eq!(stage.ran, [("r".to_owned(), "stop".to_owned())]);
    stage.pass(60_000);
    assert_eq!(probes(&stage), 1);
}
