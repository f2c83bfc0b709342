//! What a member believes of a remote node, and what it does for one (safety.md, 45).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage::{self, Stage, TERM, device, member, options};
use crmd_core::{
    entry::Entry,
    input::Input,
    journal::JournalRecord,
    message::{Message, Proof},
};
use protocol::{
    action::AgentAction,
    fencing::Grade,
    ids::RequestId,
    request::{CibChange, RefusalKind, Request, Response},
};

const REMOTE_ID: u64 = cib::remote::IDS_ABOVE + 1;

/// Members a, b and c, and the remote node x, which is admitted.
pub(crate) fn with_remote() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.ask(stage::option("last-man-standing", "false"));
    stage.apply(Entry::MemberAdded(member("x", REMOTE_ID)));
    stage.heard.insert("x");
    stage.pass(3_000);
    assert!(stage.node.replicated().members["x"].is_active());
    stage
}

/// Returns the answer to a request that a node forwards in the name of another, or its own.
fn forward(stage: &mut Stage, from: &str, as_whom: &str, request: Request) -> Option<Response> {
    let since = stage.said.len();
    let request_id = RequestId {
        node: as_whom.to_owned(),
        unique: since.to_string(),
    };
    stage.hear(
        from,
        Message::Forward {
            id: 1,
            request_id,
            request,
        },
    );
    stage.pass(500);
    stage.said[since..]
        .iter()
        .find_map(|(_, message)| match message {
            Message::ForwardReply { response, .. } => Some(response.clone()),
            _ => None,
        })
}

fn attribute(node: &str) -> Request {
    Request::Attribute {
        node: node.into(),
        name: "colour".to_owned(),
        value: Some("red".to_owned()),
    }
}

#[test]
fn a_remote_node_is_refused_whatever_concerns_others() {
    let mut stage = with_remote();
    let origin = || "root/test".to_owned();
    let forbidden = [
        stage::resource(),
        attribute("b"),
        Request::Fence {
            target: "b".into(),
            action: "off".to_owned(),
            timeout_ms: 1_000,
            origin: origin(),
        },
        Request::ConfirmDown {
            target: "b".into(),
            origin: origin(),
        },
        Request::Cleanup {
            resource: None,
            node: None,
            failed_only: false,
        },
        Request::MakeToken {
            digest: "mine".to_owned(),
            valid_s: 60,
        },
        Request::RemoveMember { node: "b".into() },
    ];
    let (index, orders) = (stage.index, stage.orders("b").0);
    for request in forbidden {
        let answer = forward(&mut stage, "x", "x", request.clone());
        let is_denied =
            matches!(&answer, Some(Response::Refused(r)) if r.kind == RefusalKind::Denied);
        assert!(is_denied, "{request:?}: {answer:?}");
        assert_eq!(
            forward(&mut stage, "x", "b", request),
            None,
            "in a member's name"
        );
    }
    assert_eq!((stage.index, stage.orders("b").0), (index, orders));
    assert_eq!(stage.fenced, [""; 0]);
}

#[test]
fn a_remote_node_sets_its_own_attribute() {
    let mut stage = with_remote();
    assert_eq!(
        forward(&mut stage, "x", "x", attribute("x")),
        Some(Response::Done)
    );
}

#[test]
fn a_remote_node_sets_only_its_own_harmless_permanent_attributes() {
    let mut stage = with_remote();
    let entry = |node: &str, id: &str, name: &str| {
        let kind = if node == "x" {
            r#"id="x" type="remote""#
        } else {
            r#"id="2""#
        };
        format!(
            r#"<node {kind} uname="{node}"><instance_attributes id="of-{node}"><nvpair id="{id}" name="{name}" value="false"/></instance_attributes></node>"#
        )
    };
    let change = |xml: &str| match stage::change("modify", "nodes", xml) {
        Request::Cib(it) => Request::Cib(CibChange {
            allow_create: true,
            ..it
        }),
        other => other,
    };
    stage.ask(change(&entry("x", "rests", "standby")));
    for (xml, is_allowed) in [
        (entry("x", "own", "broker"), true),
        (entry("b", "other", "broker"), false),
        (entry("x", "new", "maintenance"), false),
        (entry("x", "score", "master-db"), false),
        // This would rename the attribute standby.
        (entry("x", "rests", "colour"), false),
        (entry("x", "big", &"n".repeat(20_000)), false),
    ] {
        let answer = forward(&mut stage, "x", "x", change(&xml));
        let is_denied =
            matches!(&answer, Some(Response::Refused(r)) if r.kind == RefusalKind::Denied);
        assert_eq!(is_denied, !is_allowed, "{xml}: {answer:?}");
    }
    assert!(stage.node.document().find_id("own").is_some());
}

#[test]
fn a_remote_node_is_told_the_private_attributes_of_members_but_no_secret() {
    let mut stage = with_remote();
    for name in ["position", "password"] {
        stage.ask(Request::Attribute {
            node: "a".into(),
            name: format!("private:{name}"),
            value: Some("42".to_owned()),
        });
    }
    let Some(Response::PrivateAttributes(all)) =
        forward(&mut stage, "x", "x", Request::PrivateAttributes)
    else {
        panic!("no answer");
    };
    let value = |name: &str| all.iter().find(|it| it.1 == name).map(|it| it.2.as_str());
    assert_eq!(
        [value("position"), value("password")],
        [Some("42"), Some("****")]
    );
}

#[test]
fn only_a_member_gives_orders() {
    for (from, is_obeyed) in [("x", false), ("b", true)] {
        let mut stage = Stage::new();
        stage.apply(Entry::MemberAdded(member("x", REMOTE_ID)));
        stage.heard.insert("x");
        stage.leader = "b";
        let (term, leader, next_order) = (TERM, Some("b".into()), 1);
        stage.tell(Input::Leader { term, leader });
        stage.pass(1_000);
        stage.hear("b", Message::Ask { term, next_order });
        stage.hear(from, stage::order(1, "planted"));
        stage.pass(1_000);
        assert_eq!(stage.ran.len(), usize::from(is_obeyed), "from {from}");
    }
}

#[test]
fn only_a_member_announces_a_migration() {
    for (from, is_believed) in [("x", false), ("b", true)] {
        let mut stage = with_remote();
        let moves = AgentAction {
            resource: "planted".to_owned(),
            class: "ocf".to_owned(),
            provider: Some("heartbeat".to_owned()),
            kind: "Dummy".to_owned(),
            operation: "migrate_to".to_owned(),
            interval_ms: 0,
            timeout_ms: 20_000,
            parameters: [("CRM_meta_migrate_target".to_owned(), "a".to_owned())].into(),
        };
        let status = stage.statuses.entry(from.to_owned()).or_default();
        status.stamp.sequence += 1;
        status.moves.insert("planted".to_owned(), moves);
        stage.publish(from);
        let is_expected = stage.journal.iter().any(|record| matches!(record, JournalRecord::Arrives { resource, .. } if resource == "planted"));
        assert_eq!(is_expected, is_believed, "from {from}");
    }
}

#[test]
fn a_remote_node_neither_leads_nor_proves_a_member_down() {
    let mut stage = with_remote();
    stage.beat_as_leader("x", TERM + 1);
    let proof = Proof {
        node: "b".into(),
        life_number: 1,
        intent: String::new(),
        grade: Grade::VerifiedOff,
        device: "power".to_owned(),
        by: "x".into(),
    };
    stage.heard.remove("b");
    stage.hear("x", Message::Down(proof));
    stage.pass(10_000);
    assert!(stage.node.coordinates());
    assert!(stage.node.replicated().members["b"].is_active());
    assert!(
        stage
            .voters
            .iter()
            .all(|voters| !voters.contains(&REMOTE_ID))
    );
}

#[test]
fn remote_nodes_make_no_quorum() {
    let mut stage = with_remote();
    stage.heard = ["x"].into();
    stage.stalls = true;
    stage.pass(10_000);
    assert!(!stage.node.view(stage.moment()).quorate);
}
