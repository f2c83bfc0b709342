//! Members come back with other addresses (32).

use super::stage::{Stage, TERM, change, life, member};
use crmd_core::{
    entry::Entry,
    input::Input,
    message::{Message, PeerIdentity},
};
use protocol::{member::Member, view::ADDRESSES_WAIT};

const OLD: &str = "192.0.2.1";
const NEW: &str = "198.51.100.2";

/// A life's number and boot id, and an incarnation.
type Daemon = (u64, &'static str, u64);

const FIRST: Daemon = (1, "b", 1);
const RESTARTED: Daemon = (1, "b", 2);
const BOOTED: Daemon = (2, "other", 1);

fn at(name: &str, raft_id: u64, address: &str) -> Member {
    Member {
        addresses: vec![address.to_owned()],
        ..member(name, raft_id)
    }
}

fn b_greets(stage: &mut Stage, (number, boot, incarnation): Daemon, member: Member) {
    let life = life(number, boot);
    stage.tell(Input::Greeted {
        from: "b".into(),
        daemon: PeerIdentity { life, incarnation },
        member: Some(member),
    });
}

fn b_restarts_at(stage: &mut Stage, address: &str) {
    stage.hear("b", Message::Restarting { back_in_ms: 10_000 });
    stage.lives.insert("b", RESTARTED);
    b_greets(stage, RESTARTED, at("b", 2, address));
    stage.pass(2_000);
}

/// Where this member is called, and what the log says.
fn whereabouts(stage: &Stage, name: &str) -> [String; 2] {
    let called = stage.node.members().into_iter().find(|m| *m.node == *name);
    let recorded = &stage.node.replicated().members[name].member;
    [&called.unwrap(), recorded].map(|m| m.addresses.join(" "))
}

/// The advice of this node on its own addresses.
fn advice(stage: &Stage) -> Option<String> {
    let mut concerns = stage.node.view(stage.moment()).concerns.into_iter();
    concerns.find(|c| c.kind == ADDRESSES_WAIT).map(|c| c.next)
}

#[test]
fn a_restarted_daemon_is_called_and_recorded_at_its_new_address() {
    let mut stage = Stage::serving();
    b_restarts_at(&mut stage, NEW);
    assert_eq!(whereabouts(&stage, "b"), [NEW, NEW]);
    assert_eq!(stage.node.address_changes(), 1);
    assert!(stage.node.replicated().members["b"].is_active_in(&life(1, "b")));
}

#[test]
fn one_of_two_is_called_before_there_is_a_quorum() {
    let mut stage = Stage::pair();
    stage.hear("b", Message::Restarting { back_in_ms: 10_000 });
    stage.lose_b();
    b_greets(&mut stage, RESTARTED, at("b", 2, NEW));
    stage.pass(1_000);
    assert_eq!(whereabouts(&stage, "b"), [NEW, OLD]);
    assert!(stage.held.is_empty(), "it has only greeted so far");
}

#[test]
fn the_coordinator_records_its_own_address() {
    let mut stage = Stage::new();
    stage.apply(Entry::MemberMoved(at("a", 1, NEW)));
    stage.pass(2_000);
    assert!(advice(&stage).unwrap().contains("needs a quorum"));
    stage.lead(TERM);
    stage.pass(2_000);
    assert_eq!(whereabouts(&stage, "a"), [OLD, OLD]);
    assert_eq!(advice(&stage), None);
}

#[test]
fn a_clone_is_not_called_even_when_the_original_falls_silent() {
    for clone in [BOOTED, RESTARTED] {
        let mut stage = Stage::serving();
        b_greets(&mut stage, clone, at("b", 2, NEW));
        stage.pass(2_000);
        assert!(stage.logged.iter().any(|line| line.contains("a clone?")));
        stage.heard.remove("b");
        b_greets(&mut stage, clone, at("b", 2, NEW));
        stage.pass(20_000);
        assert_eq!(stage.node.address_changes(), 0);
        assert_eq!(whereabouts(&stage, "b"), [OLD, OLD]);
    }
}

#[test]
fn a_stalled_original_keeps_its_place() {
    let mut stage = Stage::serving();
    stage.heard.remove("b");
    b_greets(&mut stage, BOOTED, at("b", 2, NEW));
    stage.pass(1_000);
    assert_eq!(whereabouts(&stage, "b"), [OLD, OLD]);
}

#[test]
fn a_member_moves_only_itself() {
    for other in [at("c", 3, NEW), at("b", 3, NEW)] {
        let mut stage = Stage::serving();
        b_greets(&mut stage, FIRST, other);
        stage.pass(2_000);
        for name in ["b", "c"] {
            assert_eq!(whereabouts(&stage, name), [OLD, OLD]);
        }
    }
}

#[test]
fn an_address_of_a_resource_is_not_recorded() {
    let mut stage = Stage::serving();
    let xml = format!(
        r#"<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="vip-p">
           <nvpair id="vip-ip" name="ip" value="{NEW}"/></instance_attributes></primitive>"#
    );
    stage.ask(change("create", "resources", &xml));
    b_restarts_at(&mut stage, NEW);
    assert_eq!(whereabouts(&stage, "b"), [NEW, OLD]);
}

#[test]
fn a_late_entry_brings_no_member_back() {
    let mut stage = Stage::new();
    stage.apply(Entry::MemberRemoved { node: "b".into() });
    stage.apply(Entry::MemberMoved(at("b", 2, NEW)));
    assert!(!stage.node.replicated().members.contains_key("b"));
    stage.apply(Entry::MemberAdded(member("b", 4)));
    stage.apply(Entry::MemberMoved(at("b", 2, NEW)));
    assert_eq!(whereabouts(&stage, "b"), [OLD, OLD]);
}
