//! The coordinator from outside: when it asks to be woken, what it answers from its own copy of the configuration, and
//! which changes it commits together.

use crmd_core::{
    Identity, Node,
    command::{Command, ProposalId},
    entry::Entry,
    input::{Input, ProposeError},
    message::{Beat, Message},
};
use protocol::{
    ids::{Life, NodeName, Now, Stamp},
    level::Level,
    member::{Member, Ports},
    request::{CibChange, Request, Response},
    settings::Settings,
};

fn member(name: &str, raft_id: u64) -> Member {
    Member {
        node: name.into(),
        raft_id,
        addresses: vec!["192.0.2.1".to_owned()],
        ports: Ports::default(),
    }
}

fn life(name: &str) -> Life {
    Life {
        number: 1,
        id: name.to_owned(),
    }
}

fn at(mono_ms: u64) -> Now {
    Now {
        mono_ms,
        wall_s: 1_800_000_000,
    }
}

fn beat(from: &str, sent_ms: u64) -> Input {
    let from: NodeName = from.into();
    let message = Message::Beat(Beat {
        term: 2,
        coordinator: Some("a".into()),
        stamp: Stamp {
            life: life(&from),
            incarnation: 1,
            sequence: 0,
        },
        heard: ["a".into()].into(),
        sent_ms,
        echo_ms: Some(sent_ms),
        lease_ms: 0,
        load: 0.0,
        storage_failing: false,
        machine: None,
    });
    Input::Received { from, message }
}

fn give(node: &mut Node, now: Now, input: Input) {
    node.take(now, input);
    while node.next_command().is_some() {}
}

/// How often the node asks to be woken between two points in time.
fn wakes(node: &mut Node, from_ms: u64, to_ms: u64) -> u32 {
    let mut count = 0;
    let mut now_ms = from_ms;
    while let Some(due_ms) = node.poll_timeout() {
        now_ms = due_ms.max(now_ms);
        if now_ms >= to_ms {
            break;
        }
        give(node, at(now_ms), Input::Tick);
        count += 1;
        assert!(count < 10_000, "at {now_ms} ms");
    }
    count
}

/// Node a as coordinator, just acknowledged by b and c.
fn coordinator() -> Node {
    let identity = Identity {
        node: "a".into(),
        life: life("a"),
        incarnation: 1,
        version: "test".to_owned(),
        member: member("a", 1),
        machine: None,
    };
    let mut node = Node::create(identity, Settings::default(), at(1_000));
    // It will want the third node to vote too, but never hear that this was done.
    let voters = vec![[1, 2].into()];
    let learners = [3].into();
    give(
        &mut node,
        at(1_000),
        Input::RaftMembers { voters, learners },
    );
    for (index, name) in (1..).zip(["a", "b", "c"]) {
        let entry = Entry::MemberAdded(member(name, index));
        give(&mut node, at(1_000), Input::Applied { index, entry });
    }
    let entry = Entry::FeatureLevel {
        level: Level::SUPPORTED,
    };
    give(&mut node, at(1_000), Input::Applied { index: 4, entry });
    let (term, leader) = (2, Some("a".into()));
    give(&mut node, at(1_000), Input::Leader { term, leader });
    give(&mut node, at(1_000), Input::LeaderReady { term });
    for name in ["b", "c"] {
        node.take(at(1_000), beat(name, 1_000));
    }
    commit_all(&mut node, at(1_000));
    node
}

#[test]
fn a_coordinator_that_lost_its_quorum_sleeps_between_its_beats() {
    let beats = 10_000 / Settings::default().heartbeat_interval_ms;
    let mut node = coordinator();
    wakes(&mut node, 1_000, 10_000);
    let count = wakes(&mut node, 10_000, 20_000);
    assert!(
        u64::from(count) <= 4 * beats,
        "{count} wakes in ten seconds"
    );
}

/// Commits everything the node proposes until it proposes nothing more.
fn commit_all(node: &mut Node, now: Now) {
    node.take(now, Input::Tick);
    let mut index = 4;
    while let Some(command) = node.next_command() {
        if let Command::Propose { proposal, entry } = command {
            index += 1;
            node.take(now, Input::Applied { index, entry });
            let result = Ok(index);
            node.take(now, Input::Proposed { proposal, result });
        }
    }
}

#[test]
fn what_changes_nothing_is_answered_only_when_it_still_leads() {
    let mut node = coordinator();
    let change = CibChange {
        action: "delete".to_owned(),
        section: Some("crm_config".to_owned()),
        xpath: None,
        xml: r#"<nvpair id="absent"/>"#.to_owned(),
        allow_create: false,
        origin: "root/test".to_owned(),
    };
    let (client, request) = (7, Request::Cib(change));
    node.take(at(1_100), Input::Client { client, request });
    let mut confirmation = None;
    while let Some(command) = node.next_command() {
        match command {
            Command::Propose {
                proposal,
                entry: Entry::Blank,
            } => confirmation = Some(proposal),
            Command::Reply { .. } => panic!("answered although another may lead: {command:?}"),
            _ => {}
        }
    }
    let proposal = confirmation.expect("it proposes a blank entry first");
    let result = Ok(9);
    node.take(at(1_150), Input::Proposed { proposal, result });
    let mut commands = std::iter::from_fn(|| node.next_command());
    assert!(commands.any(|c| matches!(c, Command::Reply { client: 7, .. })));
}

fn create(id: &str) -> Request {
    Request::Cib(CibChange {
        action: "create".to_owned(),
        section: Some("crm_config".to_owned()),
        xpath: None,
        xml: format!(r#"<cluster_property_set id="{id}"/>"#),
        allow_create: false,
        origin: "root/test".to_owned(),
    })
}

type Proposed = (ProposalId, Entry);

/// The node's proposals and its replies to clients.
fn done(node: &mut Node) -> (Vec<Proposed>, Vec<(u64, Response)>) {
    let (mut proposed, mut answered) = (Vec::new(), Vec::new());
    while let Some(command) = node.next_command() {
        match command {
            Command::Propose { proposal, entry } => proposed.push((proposal, entry)),
            Command::Reply { client, response } => answered.push((client, response)),
            _ => {}
        }
    }
    (proposed, answered)
}

fn commit(node: &mut Node, index: u64, (proposal, entry): &Proposed) {
    let (now, proposal, entry) = (at(1_200), *proposal, entry.clone());
    node.take(now, Input::Applied { index, entry });
    let result = Ok(index);
    node.take(now, Input::Proposed { proposal, result });
}

#[test]
fn changes_that_wait_are_committed_together_and_refusals_after_them() {
    let mut node = coordinator();
    for (client, id) in [(1, "first"), (2, "second"), (3, "third"), (4, "second")] {
        let request = create(id);
        node.take(at(1_100), Input::Client { client, request });
    }
    let (proposed, answered) = done(&mut node);
    assert_eq!(answered, [], "nothing is committed yet");
    let [first] = &proposed[..] else {
        panic!("one entry at a time: {proposed:?}");
    };
    commit(&mut node, 10, first);
    let (proposed, answered) = done(&mut node);
    let [(1, Response::Cib { version })] = answered[..] else {
        panic!("the first is committed: {answered:?}");
    };
    let [(_, Entry::Cib { requests, .. }), (_, Entry::Blank)] = &proposed[..] else {
        panic!("those that waited, then the proof for the refusal: {proposed:?}");
    };
    assert_eq!(requests.len(), 2);
    commit(&mut node, 11, &proposed[0]);
    let version = (version.0, version.1 + 2, 0);
    assert_eq!(
        done(&mut node).1,
        [2, 3].map(|client| (client, Response::Cib { version }))
    );
    commit(&mut node, 12, &proposed[1]);
    let (_, answered) = done(&mut node);
    assert!(matches!(answered[..], [(4, Response::Refused(_))]));
}

#[test]
fn those_whose_changes_are_not_committed_ask_the_next_coordinator() {
    let mut node = coordinator();
    for (client, id) in [(1, "first"), (2, "second")] {
        let request = create(id);
        node.take(at(1_100), Input::Client { client, request });
    }
    let (proposed, _) = done(&mut node);
    let proposal = proposed[0].0;
    let result = Err(ProposeError::NotLeader(Some("b".into())));
    node.take(at(1_150), Input::Proposed { proposal, result });
    assert_eq!(done(&mut node).1, [], "they are forwarded there");
}

/// Whether the node's document shows that it wants to leave.
fn wants_to_leave(node: &Node) -> bool {
    node.document().to_xml().contains(r#"name="shutdown""#)
}

#[test]
fn a_wish_to_leave_ends_with_the_last_who_had_it() {
    let mut node = coordinator();
    for client in [1, 2] {
        let request = Request::Leave;
        give(&mut node, at(1_100), Input::Client { client, request });
    }
    give(&mut node, at(1_110), Input::ClientGone { client: 1 });
    assert!(wants_to_leave(&node), "the second one still waits");
    give(&mut node, at(1_120), Input::ClientGone { client: 2 });
    assert!(!wants_to_leave(&node));
}

#[test]
fn who_is_told_to_stay_refuses_those_who_wait_for_its_leaving() {
    let mut node = coordinator();
    for (client, request) in [(1, Request::Leave), (2, Request::Stay)] {
        node.take(at(1_100), Input::Client { client, request });
    }
    let (_, answered) = done(&mut node);
    assert!(
        matches!(
            answered[..],
            [(2, Response::Done), (1, Response::Refused(_))]
        ),
        "{answered:?}"
    );
    assert!(!wants_to_leave(&node));
}

#[test]
fn a_planned_restart_is_announced_and_costs_nobody_anything_in_its_time() {
    let mut node = coordinator();
    node.take(at(1_100), Input::Restarting);
    let sent = std::iter::from_fn(|| node.next_command()).filter_map(|c| match c {
        Command::Send { to, message } => Some((to, message)),
        _ => None,
    });
    let sent: Vec<_> = sent
        .filter(|(_, m)| matches!(m, Message::Restarting { .. }))
        .collect();
    let to: Vec<&str> = sent.iter().map(|(to, _)| &**to).collect();
    assert_eq!(to, ["b", "c"]);

    let from: NodeName = "b".into();
    let (_, message) = sent[0].clone();
    let grace_ms = Settings::default().daemon_grace_ms;
    give(&mut node, at(1_150), Input::Received { from, message });
    let state = |node: &Node, now_ms| {
        let members = node.view(at(now_ms)).members;
        members.into_iter().find(|m| &*m.node == "b").unwrap().state
    };
    give(&mut node, at(1_150 + grace_ms - 1), Input::Tick);
    assert_eq!(state(&node, 1_150 + grace_ms - 1), "daemon-down");
}
