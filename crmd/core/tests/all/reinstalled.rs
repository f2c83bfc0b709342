//! A machine with an empty disk asks for the place of node b, after everything was off (safety.md, 43).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage::{Stage, device, life, member, option, options};
use crmd_core::{Successor, entry::Entry, input::Input, message::PeerIdentity};
use protocol::{fencing::Grade, member::Ports, request::Request};
use std::collections::BTreeSet;

/// Node a has booted with the log of this cluster, in which these members vote. It hears nobody.
fn booted(before: &Stage, voters: &[u64]) -> Stage {
    let mut stage = Stage::in_life(life(2, "a2"));
    (stage.obey, stage.founds) = (true, true);
    stage.heard.clear();
    for entry in &before.applied {
        stage.apply(entry.clone());
    }
    let voters = vec![BTreeSet::from_iter(voters.iter().copied())];
    stage.tell(Input::VotersInLog {
        voters: voters.clone(),
    });
    let (learners, term) = (BTreeSet::new(), stage.term);
    stage.tell(Input::RaftMembers { voters, learners });
    stage.tell(Input::Leader { term, leader: None });
    stage
}

fn three() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage
}

/// The successor asks every second for half a minute. Returns whether it may join by then.
fn is_let_in(stage: &mut Stage, is_rebooted_hardware: bool, listed_nodes: usize) -> bool {
    (0..30).any(|_| {
        stage.pass(1_000);
        let successor = Successor::new("b".into(), is_rebooted_hardware, listed_nodes);
        stage.node.successor_asks(stage.moment(), successor).is_ok()
    })
}

#[track_caller]
fn waits_with_advice(stage: &Stage, words: &str) {
    assert!(stage.took_over.is_empty() && stage.fenced.is_empty());
    let concerns = stage.node.view(stage.moment()).concerns;
    assert!(
        concerns.iter().any(|c| c.next.contains(words)),
        "{concerns:?}"
    );
}

#[test]
fn a_pair_goes_on_for_the_same_hardware_without_fencing() {
    let mut stage = booted(&Stage::pair(), &[1, 2]);
    assert!(is_let_in(&mut stage, true, 2));
    assert_eq!((stage.took_over.len(), stage.fenced.len()), (1, 0));
    assert!(stage.applied.contains(&Entry::PromotionsHeld));
}

#[test]
fn other_hardware_needs_a_person_or_a_device_to_say_that_the_former_node_is_off() {
    let by_person = |stage: &mut Stage| {
        let (target, origin) = ("b".into(), "root".to_owned());
        stage.ask(Request::ConfirmDown { target, origin });
    };
    let by_device = |stage: &mut Stage| stage.power = Some(("power", false));
    for prove in [by_person, by_device] {
        let mut stage = booted(&Stage::pair(), &[1, 2]);
        stage.power = Some(("power", true));
        assert!(!is_let_in(&mut stage, false, 2));
        waits_with_advice(&stage, "stonith_admin --confirm b");
        prove(&mut stage);
        assert!(is_let_in(&mut stage, false, 2));
    }
}

#[test]
fn a_node_waits_if_the_other_ran_last_or_the_cluster_may_have_grown() {
    for (voters, listed_nodes) in [(&[2][..], 2), (&[1, 2], 3)] {
        let mut stage = booted(&Stage::pair(), voters);
        assert!(!is_let_in(&mut stage, true, listed_nodes));
        waits_with_advice(&stage, "systole cluster takeover");
    }
}

#[test]
fn an_empty_disk_gives_one_of_three_no_quorum() {
    let mut stage = booted(&three(), &[1, 2, 3]);
    assert!(!is_let_in(&mut stage, true, 3));
    waits_with_advice(&stage, "start the other members");
}

#[test]
fn a_quorum_fences_the_former_node_only_if_it_may_still_run() {
    for is_rebooted_hardware in [true, false] {
        let mut stage = booted(&three(), &[1, 2, 3]);
        stage.heard.insert("c");
        stage.lead(stage.term + 1);
        assert_eq!(
            is_let_in(&mut stage, is_rebooted_hardware, 3),
            is_rebooted_hardware
        );
        stage.pass(20_000);
        assert_eq!(stage.fenced.is_empty(), is_rebooted_hardware);
    }
}

#[test]
fn a_member_that_is_heard_is_not_replaced() {
    let mut stage = Stage::pair();
    assert!(!is_let_in(&mut stage, true, 2));
    assert!(stage.node.replicated().members["b"].is_active());
}

#[test]
fn three_members_do_not_become_a_pair_while_one_is_replaced() {
    let mut stage = three();
    stage.ask(option("last-man-standing", "false"));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("c");
    stage.apply(Entry::MemberAdded(member("c", 4)));
    stage.pass(2_000);
    stage.lose_b();
    stage.pass(60_000);
    assert!(stage.fenced.is_empty() && stage.took_over.is_empty());
}

#[test]
fn a_leader_that_was_reinstalled_unseen_is_no_rival() {
    let mut before = three();
    before.fences_with = Some(Grade::VerifiedOff);
    before.heard.remove("b");
    before.pass(20_000);
    assert_eq!(before.node.replicated().members["b"].ended, 1);

    let mut stage = booted(&before, &[1, 2, 3]);
    stage.tell(Input::Greeted {
        from: "b".into(),
        daemon: PeerIdentity {
            life: life(1, "b"),
            incarnation: 1,
        },
        member: Some(member("b", 4)),
    });
    stage.beat_as_leader("b", stage.term + 1);
    assert!(!stage.distrusts_log);
}

#[test]
fn a_voter_is_removed_only_by_a_majority_without_it() {
    let mut stage = three();
    stage.ask(option("last-man-standing", "false"));
    let voters = vec![[1, 2, 3].into()];
    stage.tell(Input::VotersInLog { voters });
    stage.fences_with = Some(Grade::VerifiedOff);
    for node in ["b", "c"] {
        stage.heard.remove(node);
        stage.pass(20_000);
    }
    stage.ask(Request::RemoveMember { node: "b".into() });
    let answer = format!("{:?}", stage.answers.last());
    assert!(answer.contains("no majority without b"), "{answer}");
}

/// If the disk of a was restored, b takes itself for the last of a pair. It would go on once a is off, beside the newcomer.
#[test]
fn no_third_node_joins_a_pair_that_has_gone_on_without_its_other_node() {
    let mut stage = Stage::pair();
    stage.wishes_to_leave("b", true);
    stage.pass(2_000);
    stage.heard.clear();
    stage.pass(20_000);
    let mut alone = booted(&stage, &[1]);
    alone.power = Some(("power", false));
    alone.pass(30_000);
    let mut entries = alone.applied.into_iter();
    stage.apply(entries.find(|e| matches!(e, Entry::Continued(_))).unwrap());
    stage.pass(2_000);
    let join = |stage: &mut Stage| {
        let (digest, valid_s) = ("token".to_owned(), 60);
        stage.ask(Request::MakeToken { digest, valid_s });
        stage.ask(Request::Join {
            digest: "token".to_owned(),
            key: "key".to_owned(),
            node: "d".into(),
            addresses: vec!["192.0.2.4".to_owned()],
            ports: Ports::default(),
            witness: false,
        });
        format!("{:?}", stage.answers.last())
    };
    let answer = join(&mut stage);
    assert!(
        answer.contains("no node can join while b is away"),
        "{answer}"
    );
    stage.ask(Request::RemoveMember { node: "b".into() });
    let answer = join(&mut stage);
    assert!(answer.contains("Joined"), "{answer}");
}
