//! What a node runs that it has forgotten, or that has just arrived there.

use super::*;

/// A daemon is stopped right after its start. The coordinator is giving it a vote, and would wait for it.
#[test]
fn who_is_not_admitted_yet_waits_to_be_let_go() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(500);
    stage.ask(Request::Leave);
    stage.pass(5_000);
    assert!(!stage.has_left);
    stage.hear("b", order_from_b(1, OrderKind::Leave));
    assert!(stage.has_left);

    let mut alone = Stage::new();
    alone.heard.clear();
    alone.ask(Request::Leave);
    assert!(!alone.has_left, "a coordinator may still be heard");
    alone.pass(3_000);
    assert!(alone.has_left);
}

/// An order from b to a.
fn order_from_b(number: u64, kind: OrderKind) -> Message {
    let Message::Order { term, life, order } = order(number, "r") else {
        panic!("no order");
    };
    let order = Order { kind, ..order };
    Message::Order { term, life, order }
}

/// Status of b while it migrates r, which runs there with the address `old`, to a.
fn on_its_way_from_b() -> NodeStatus {
    let Message::Order { order, .. } = order(1, "r") else {
        panic!("no order");
    };
    let OrderKind::Run { mut action, .. } = order.kind else {
        panic!("no action");
    };
    "migrate_to".clone_into(&mut action.operation);
    let parameters = [("address", "old"), ("CRM_meta_migrate_target", "a")];
    let parameters = parameters.map(|(name, value)| (name.to_owned(), value.to_owned()));
    action.parameters = parameters.into();
    let history = r#"<lrm_resource id="r"><lrm_rsc_op id="r_last_0" operation="migrate_to" call-id="5"
        migrate_source="b" migrate_target="a" rc-code="193" op-status="-1"/></lrm_resource>"#;
    NodeStatus {
        stamp: Stamp {
            life: life(1, "b"),
            incarnation: 1,
            sequence: 5,
        },
        resources: [("r".to_owned(), history.to_owned())].into(),
        moves: [("r".to_owned(), action)].into(),
        ..NodeStatus::default()
    }
}

/// 13a: a parameter is changed during a migration.
#[test]
fn what_arrives_runs_with_what_it_left_with() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(500);
    stage.hear("b", Message::StatusFull(on_its_way_from_b()));
    let with = stage.journal.iter().rev().find_map(|r| match r {
        JournalRecord::Started { with, .. } => with.as_ref(),
        _ => None,
    });
    assert_eq!(with.unwrap().parameters["address"], "old");
}

/// a is cut off before it learns more about the migration: without a quorum it stops everything.
#[test]
fn what_has_just_arrived_is_stopped_without_a_quorum() {
    let mut stage = Stage::coordinating();
    stage.ask(option("stonith-enabled", "false"));
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.obey = true;
    stage.pass(500);
    stage.hear("b", probe(1));
    stage.hear("b", Message::StatusFull(on_its_way_from_b()));
    stage.hear("b", probe(2));
    stage.heard.clear();
    stage.pass(20_000);
    assert!(
        stage.ran.contains(&("r".to_owned(), "stop".to_owned())),
        "{:?}",
        stage.ran
    );
}

/// The same after a probe has found r: from then on, it is stopped only if the scheduler says so.
#[test]
fn what_has_arrived_and_was_found_is_not_stopped_blindly() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(500);
    stage.hear("b", Message::StatusFull(on_its_way_from_b()));
    stage.hear("b", probe(1));
    stage.heard.clear();
    stage.pass(20_000);
    assert!(
        stage.ran.iter().all(|(_, o)| o == "monitor"),
        "{:?}",
        stage.ran
    );
}

/// b leads, starts r on a, and cleans up its history there.
fn start_and_forget(stage: &mut Stage) {
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.hear("b", order(11, "r"));
    let resource = "r".to_owned();
    stage.hear("b", order_from_b(12, OrderKind::Forget { resource }));
}

/// a is cut off right after a clean-up: no history shows that r runs there.
#[test]
fn what_was_forgotten_is_looked_for_without_a_quorum() {
    let mut stage = Stage::coordinating();
    stage.ask(option("stonith-enabled", "false"));
    start_and_forget(&mut stage);
    stage.heard.clear();
    stage.pass(20_000);
    let ran: Vec<&str> = stage.ran.iter().map(|(_, o)| o.as_str()).collect();
    assert_eq!(ran, ["start", "monitor", "stop"]);
}

/// r was unmanaged when it was cleaned up, and then deleted: no coordinator looks for a resource that is not
/// configured.
#[test]
fn what_was_deleted_and_forgotten_is_looked_for() {
    let mut stage = Stage::coordinating();
    start_and_forget(&mut stage);
    stage.pass(2_000);
    let ran: Vec<&str> = stage.ran.iter().map(|(_, o)| o.as_str()).collect();
    assert_eq!(
        ran,
        ["start", "monitor"],
        "probed once, then it has a history again"
    );
}

/// Three of four nodes vote, and two of the four do not hear each other. If both of these voted, losing one more node
/// would leave no majority.
#[test]
fn who_has_a_broken_path_is_the_one_that_does_not_vote() {
    let mut stage = Stage::coordinating();
    stage.apply(Entry::MemberAdded(member("d", 4)));
    stage.heard.insert("d");
    stage.pass(3_000);
    let three = BTreeSet::from([1, 2, 3]);
    assert_eq!(
        stage.voters.last(),
        Some(&three),
        "the fourth waits for a fifth"
    );
    stage.cuts = vec![["b", "c"]];
    stage.pass(1_000);
    assert_eq!(
        stage.voters.last(),
        Some(&three),
        "it may be only a moment of silence"
    );
    stage.pass(3_000);
    let asked: Vec<_> = stage.voters.iter().rev().take(2).collect();
    assert_eq!(
        asked,
        [&[1, 2, 4].into(), &[1, 2, 3, 4].into()],
        "first the fourth has to catch up"
    );
    let asked = stage.voters.len();
    stage.cuts.clear();
    stage.pass(5_000);
    assert_eq!(stage.voters.len(), asked, "one change is enough");
}

/// c hears only a: the others leave it without a vote.
#[test]
fn who_has_the_most_broken_paths_does_not_vote() {
    let mut stage = Stage::coordinating();
    stage.apply(Entry::MemberAdded(member("d", 4)));
    stage.heard.insert("d");
    stage.cuts = vec![["b", "c"], ["c", "d"]];
    stage.pass(6_000);
    assert_eq!(stage.voters.last(), Some(&[1, 2, 4].into()));
}

/// c was about to get a vote when it leaves: it must not exit while it may still get it.
#[test]
fn nobody_goes_while_a_vote_is_on_its_way_to_it() {
    let mut stage = Stage::coordinating();
    stage.keeps_voters = true;
    stage.tell(Input::RaftMembers {
        voters: vec![[1, 2].into()],
        learners: [3].into(),
    });
    stage.pass(1_100);
    assert_eq!(stage.voters.last(), Some(&[1, 2, 3].into()));
    let let_go = |stage: &Stage| {
        let mut said = stage.said.iter().filter(|(to, _)| &**to == "c");
        said.any(|(_, m)| matches!(m, Message::Order { order, .. } if matches!(order.kind, OrderKind::Leave)))
    };
    let since = "1800000001".to_owned();
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.stamp.sequence += 1;
    status.attributes.insert("shutdown".to_owned(), since);
    stage.publish("c");
    stage.pass(300);
    assert!(!let_go(&stage));
    stage.tell(Input::RaftMembers {
        voters: vec![[1, 2].into()],
        learners: BTreeSet::new(),
    });
    stage.pass(1_100);
    assert!(let_go(&stage));
}

/// b is lost while it migrates r to a, where an earlier probe had found nothing.
#[test]
fn what_a_lost_node_was_moving_is_looked_for_where_it_went() {
    let mut stage = Stage::new();
    stage.leader = "b";
    stage.pass(500);
    for node in ["a", "b"] {
        stage.apply(Entry::Admitted {
            node: node.into(),
            life: life(1, node),
        });
    }
    stage.obey = true;
    stage.hear("b", probe(1));
    stage.hear("b", Message::StatusFull(on_its_way_from_b()));
    let forgotten = |stage: &Stage| {
        let gone = |r: &JournalRecord| matches!(r, JournalRecord::Resource { xml: None, .. });
        stage.journal.iter().any(gone)
    };
    assert!(!forgotten(&stage));
    stage.apply(Entry::FenceResult {
        intent: "i".to_owned(),
        target: "b".into(),
        life_number: 1,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: None,
        at_s: 1_800_000_001,
        proven: None,
        is_takeover: false,
    });
    assert!(forgotten(&stage));
}

fn probe(number: u64) -> Message {
    let mut message = order(number, "r");
    if let Message::Order { order, .. } = &mut message
        && let OrderKind::Run {
            action, target_rc, ..
        } = &mut order.kind
    {
        "monitor".clone_into(&mut action.operation);
        *target_rc = 7;
    }
    message
}

/// c was replaced by another machine while this daemon was down. The journal describes the old one, which was leaving.
#[test]
fn a_journal_does_not_speak_for_another_machine() {
    journal_tells_of_c(life(7, "old"), 1);
}

/// c was removed and has joined again without a reboot, so it counts its daemon runs from 1 again.
#[test]
fn a_journal_does_not_speak_for_an_earlier_membership() {
    journal_tells_of_c(life(1, "c"), 5);
}

fn journal_tells_of_c(life_of_c: Life, incarnation: u64) {
    let mut stage = Stage::new();
    let status = NodeStatus {
        stamp: Stamp {
            life: life_of_c,
            incarnation,
            sequence: 9,
        },
        attributes: [("shutdown".to_owned(), "1800000000".to_owned())].into(),
        ..NodeStatus::default()
    };
    let (node, life) = ("c".into(), life(1, "a"));
    let records = vec![
        JournalRecord::Life(life),
        JournalRecord::StatusOf { node, status },
    ];
    stage.node.recover(records);
    stage.obey = true;
    stage.lead(TERM);
    stage.pass(3_000);
    let members = &stage.node.replicated().members;
    assert!(members["c"].is_active(), "{:?}", members["c"]);
    let status = stage
        .node
        .document()
        .child("status")
        .unwrap()
        .to_xml_compact();
    assert!(!status.contains("shutdown"), "{status}");
}

/// Storage that admits only unfenced nodes: no node may be fenced because it still has to be unfenced.
#[test]
fn a_device_opens_what_it_guards_once_where_it_is_needed() {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(stage::options());
    let device = r#"<primitive id="power" class="stonith" type="lab"><meta_attributes id="power-m"><nvpair id="power-u" name="provides" value="unfencing"/></meta_attributes></primitive>"#;
    stage.ask(change("create", "resources", device));
    stage.ask(resource());
    stage.pass(5_000);
    assert_eq!(stage.opened, ["a", "b"], "nothing is to run on c");
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert_eq!(stage.starts().len(), 1);
}

#[test]
fn who_is_to_stay_off_is_not_told_to_boot() {
    let mut stage = Stage::serving();
    stage.ask(stage::options());
    stage.ask(stage::device());
    stage.ask(stage::option("stonith-action", "off"));
    stage.pass(2_000);
    stage.heard.remove("b");
    stage.pass(5_000);
    let intents = &stage.node.replicated().intents;
    let actions: Vec<&str> = intents.values().map(|i| &*i.action).collect();
    assert_eq!(actions, ["off"]);
}

/// c has joined again without a reboot, and is in the same run of its daemon as when it left. This daemon starts from a
/// snapshot, which does not tell of the removal.
#[test]
fn a_status_is_that_of_one_membership() {
    let mut before = Stage::coordinating();
    before.apply(Entry::MemberAdded(stage::member("c", 4)));
    let status = NodeStatus {
        member: Some(3),
        stamp: Stamp {
            life: life(1, "c"),
            incarnation: 1,
            sequence: 9,
        },
        attributes: [("old".to_owned(), "1".to_owned())].into(),
        ..NodeStatus::default()
    };
    let identity = crmd_core::Identity {
        node: "a".into(),
        life: life(1, "a"),
        incarnation: 2,
        version: String::new(),
        member: stage::member("a", 1),
        machine: None,
    };
    let mut stage = Stage::new();
    stage.node = crmd_core::Node::create(identity, Default::default(), stage.moment());
    let node = "c".into();
    stage.node.recover(vec![
        JournalRecord::Life(life(1, "a")),
        JournalRecord::StatusOf {
            node,
            status: status.clone(),
        },
    ]);
    stage
        .node
        .install_snapshot(&before.node.snapshot())
        .unwrap();
    stage.pass(1_000);
    let now = stage.statuses.entry("c".to_owned()).or_default();
    now.member = Some(4);
    now.attributes.insert("new".to_owned(), "1".to_owned());
    stage.publish("c");
    stage.hear("c", Message::StatusFull(status));
    let shown = stage.node.document().to_xml();
    assert!(
        shown.contains(r#""new""#) && !shown.contains(r#""old""#),
        "{shown}"
    );
}

/// r is stopped, and waits for b to come back.
fn locked_to_b() -> Stage {
    let mut stage = serving_on_b();
    stage.ask(option("shutdown-lock", "true"));
    stage.heard.remove("b");
    stage.wishes_to_leave("b", true);
    let locked = r#"<lrm_resource id="r" class="ocf" provider="heartbeat" type="Dummy" shutdown-lock="1800000001"><lrm_rsc_op id="r_last_0" operation="stop" interval="0" call-id="9" rc-code="0" op-status="0" transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x"/></lrm_resource>"#;
    stage.apply(Entry::Left {
        node: "b".into(),
        life: life(1, "b"),
        detached: vec![locked.to_owned()],
    });
    stage.pass(5_000);
    stage
}

#[test]
fn a_lock_ends_only_if_resource_and_node_are_named() {
    let mut stage = locked_to_b();
    let mut is_locked_after = |resource: Option<&str>, node: Option<&str>| {
        stage.ask(Request::Cleanup {
            resource: resource.map(Into::into),
            node: node.map(Into::into),
            failed_only: false,
        });
        !stage.node.replicated().members["b"].detached.is_empty()
    };
    assert!(is_locked_after(None, None));
    assert!(is_locked_after(Some("r"), None));
    assert!(!is_locked_after(Some("r"), Some("b")));
}

#[test]
fn a_lock_does_not_keep_a_node_from_being_removed() {
    let mut stage = locked_to_b();
    let starts = stage.starts().len();
    stage.ask(Request::RemoveMember { node: "b".into() });
    stage.pass(2_000);
    assert!(!stage.node.replicated().members.contains_key("b"));
    assert_eq!(stage.starts().len(), starts + 1);
}

/// b has no quorum for a moment and stops r, which it has just sent here. Nobody orders the second half of the migration.
#[test]
fn what_was_sent_here_and_given_up_is_looked_for() {
    let mut stage = Stage::coordinating();
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    let mut status = on_its_way_from_b();
    stage.hear("b", Message::StatusFull(status.clone()));
    stage.pass(15_000);
    assert_eq!(stage.ran, []);
    status.stamp.sequence += 1;
    status.moves.clear();
    stage.hear("b", Message::StatusFull(status));
    stage.pass(15_000);
    assert_eq!(stage.ran, [("r".to_owned(), "monitor".to_owned())]);
}
