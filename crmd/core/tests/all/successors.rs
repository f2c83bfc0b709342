//! The types of `v2` say the same as the released ones, and each feature level gets the forms that it can read.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crate::stage::{self, Stage};
use cib::fencing::Purpose;
use crmd_core::{
    Identity, Node,
    entry::{self, Member, Ports},
    ids::{Life, Now},
    input,
    level::Level,
    request,
    settings::Settings,
    state::Replicated,
    v2::{self, Entry, LeftOff, Request, Response, calls::ToFencer},
};
use serde_json::{Value, json};

fn entry(json: &Value) -> Entry {
    serde_json::from_value(json.clone()).unwrap()
}

fn member(node: &str, raft_id: u64) -> Member {
    Member {
        node: node.into(),
        raft_id,
        addresses: vec![format!("192.0.2.{raft_id}")],
        ports: Ports::default(),
    }
}

fn result(intent: &str, grade: &str) -> Value {
    json!({"FenceResult": {"intent": intent, "target": "b", "life_number": 1, "result": {"Ok": grade}, "device": "d", "by": null, "at_s": 9}})
}

/// A reboot of b, a takeover that removes it, and the end of the wait for it: each entry with its form in release 0.5.0.
fn story() -> Vec<(Value, Value)> {
    let same = |entry: Value| (entry.clone(), entry);
    let intent = |id, action| json!({"FenceIntent": {"intent": id, "target": "b", "life_number": 1, "action": action, "deadline_s": 9, "origin": "o"}});
    let mut takeover = result("taken-over-2-1", "human");
    takeover["FenceResult"]["is_takeover"] = json!(true);
    vec![
        same(json!({"MemberAdded": member("a", 1)})),
        same(json!({"MemberAdded": member("b", 2)})),
        same(intent("i", "reboot")),
        (
            json!({"RebootOpened": {"intent": "i", "target": "b", "life_number": 1, "origin": "o", "at_s": 9}}),
            intent("i-on", "on"),
        ),
        same(result("i", "verified-off")),
        (
            json!({"RebootEnded": {"intent": "i", "target": "b", "reason": "r"}}),
            json!({"FenceCalledOff": {"intent": "i-on", "target": "b", "reason": "r"}}),
        ),
        (takeover, result("taken-over-2-1", "human")),
        same(json!({"MemberRemoved": {"node": "b"}})),
        (
            json!({"TakeoverForgotten": {"node": "b"}}),
            json!({"MemberRemoved": {"node": "b"}}),
        ),
    ]
}

fn stored(state: &Replicated) -> Value {
    serde_json::from_slice(&state.snapshot()).unwrap()
}

#[test]
fn each_level_gets_the_entries_that_it_can_read() {
    for (new, old) in story() {
        assert_eq!(json!(entry(&new).written_for(Level::SIX)), new);
        assert_eq!(json!(entry(&new).written_for(Level::FIVE)), old);
        assert_eq!(json!(entry(&new).released()), old);
    }
}

#[test]
fn both_forms_of_an_entry_have_the_same_effect() {
    let (mut by_new, mut by_old) = (Replicated::default(), Replicated::default());
    let mut open = Vec::new();
    for (index, (new, old)) in (1..).zip(story()) {
        by_new.apply_entry(index, &entry(&new));
        by_old.apply(index, &serde_json::from_value::<entry::Entry>(old).unwrap());
        let state = stored(&by_new);
        assert_eq!(state, stored(&by_old), "after {new}");
        open.push(
            ["reboots", "takeovers"]
                .into_iter()
                .find(|part| state.get(part).is_some()),
        );
    }
    let (reboot, takeover) = (Some("reboots"), Some("takeovers"));
    assert_eq!(
        open,
        [
            None, None, None, reboot, reboot, None, takeover, takeover, takeover
        ]
    );
    let takeovers = &stored(&by_new)["takeovers"];
    assert!(takeovers["removed"].get("b").is_none() && takeovers["forgotten"].get("b").is_some());
}

#[test]
fn a_node_that_has_rejoined_stays_when_its_takeover_is_forgotten_late() {
    let mut entries = Vec::from_iter(story().iter().map(|(new, _)| entry(new)));
    entries.insert(entries.len() - 1, Entry::MemberAdded(member("b", 3)));
    let mut state = Replicated::default();
    for (index, entry) in (1..).zip(&entries) {
        state.apply_entry(index, entry);
    }
    assert_eq!(state.members["b"].member.raft_id, 3);
}

#[test]
fn requests_have_their_earlier_forms_below_level_six() {
    let depart = Request::depart("a".into());
    assert_eq!(depart.clone().written_for(Level::SIX), depart);
    assert_eq!(
        depart.written_for(Level::FIVE),
        request::Request::departure("a".into()).into()
    );
    let failure = LeftOff::new(7, true, "bmc: no answer".to_owned());
    let report = Request::report_left_off("a".into(), "b".into(), Some(failure.clone()));
    let (name, value) = ("systole-left-off-b", "7 true bmc: no answer");
    assert_eq!(
        json!(report.written_for(Level::FIVE)),
        json!({"Attribute": {"node": "a", "name": format!("private:{name}"), "value": value}})
    );
    assert_eq!(
        Request::LeftOff.written_for(Level::FIVE),
        Request::PrivateAttributes
    );
    let answer = Response::PrivateAttributes(vec![("a".into(), name.to_owned(), value.to_owned())]);
    assert_eq!(answer.into_left_off(), [("b".into(), failure)]);
}

#[test]
fn a_shell_of_the_released_types_founds_a_cluster_of_their_level() {
    let identity = Identity {
        node: "a".into(),
        life: Life {
            number: 1,
            id: "boot".to_owned(),
        },
        incarnation: 1,
        version: "test".to_owned(),
        member: member("a", 1),
    };
    let now = Now {
        mono_ms: 1_000,
        wall_s: 1_800_000_000,
    };
    let mut node = Node::new(identity, Settings::default(), now);
    let (term, leader) = (1, Some("a".into()));
    node.handle(now, input::Input::Leader { term, leader });
    node.handle(now, input::Input::LeaderReady { term });
    let mut commands = std::iter::from_fn(|| node.poll_command());
    let level = commands.find_map(|command| match command {
        crmd_core::command::Command::Propose {
            entry: entry::Entry::FeatureLevel { level },
            ..
        } => Some(level),
        _ => None,
    });
    assert_eq!(level, Some(Level::FIVE));
}

#[test]
fn a_member_is_read_with_a_later_field_and_written_in_the_released_form() {
    let mut later = json!(member("a", 1));
    later["room"] = json!("cellar");
    let joined = entry(&json!({"MemberJoined": later}));
    let mut state = Replicated::default();
    state.apply_entry(1, &joined);
    assert_eq!(state.members["a"].member, member("a", 1));
    let released = Entry::MemberAdded(member("a", 1));
    assert_eq!(joined.written_for(Level::SUPPORTED), released);
}

#[test]
fn a_heartbeat_is_heard_with_a_later_field() {
    let mut stage = Stage::coordinating();
    stage.heard.remove("b");
    stage.pass(600);
    let silence = |stage: &Stage| stage.node.view(stage.moment()).members[1].silent_ms;
    assert!(silence(&stage) > 0);
    let stamp = json!({"life": stage::life(1, "b"), "incarnation": 1, "sequence": 0});
    let beat = json!({"Heartbeat": {
        "term": stage.term, "stamp": stamp, "heard": [], "sent_ms": stage.moment().mono_ms, "lease_ms": 0, "load": 0.0, "fans": 2,
    }});
    let input = v2::Input::received("b".into(), serde_json::from_value(beat).unwrap());
    stage.node.take(stage.moment(), input);
    assert_eq!(silence(&stage), 0);
}

#[test]
fn the_purpose_of_an_order_is_read_from_its_id_only_if_the_sender_names_none() {
    let purpose_of = |extension: Option<Value>| {
        let order = json!({
            "intent": "i-on", "target": "b", "life_number": 1, "action": "on", "timeout_ms": 1, "delay_ms": 0, "at_once": true,
            "term": 1, "origin": "root",
        });
        let mut call = json!({"Execute": {"order": order, "without": [], "is_resumed": false}});
        if let Some(extension) = extension {
            call["Execute"]["extension"] = extension;
        }
        let ToFencer::Execute {
            order, extension, ..
        } = serde_json::from_value(call).unwrap()
        else {
            panic!("the call is no order");
        };
        let order = v2::FenceOrder::joined(order, extension);
        (order.purpose, order.ends_reboot)
    };
    assert_eq!(
        purpose_of(None),
        (Purpose::EndOfReboot, Some("i".to_owned()))
    );
    assert_eq!(
        purpose_of(Some(json!({"purpose": "request"}))),
        (Purpose::Request, None)
    );
    assert_eq!(
        purpose_of(Some(json!({"purpose": "cooling"}))),
        (Purpose::Unknown, None)
    );
}

#[test]
fn the_view_has_in_fields_what_earlier_tools_read_from_attributes() {
    let mut stage = Stage::coordinating();
    stage.ask(stage::option("stonith-enabled", "false"));
    let failure = LeftOff::new(7, true, "bmc: no answer".to_owned());
    let request = Request::report_left_off("a".into(), "b".into(), Some(failure.clone()));
    stage
        .node
        .take(stage.moment(), v2::Input::client(99, request));
    stage.pass(1_000);

    let view = stage.node.view_with_reports(stage.moment());
    let reports = view.reports.clone().unwrap();
    assert_eq!(reports.left_off, [("b".into(), failure)]);
    assert!(reports.rules.unfenced.is_some());

    stage.ask(request::Request::PrivateAttributes);
    let Some(request::Response::PrivateAttributes(all)) = stage.answers.pop() else {
        panic!("the attributes are not listed");
    };
    assert_eq!(v2::Reports::from_private_attributes(&view, &all), reports);

    let json = json!(view);
    assert_eq!(
        serde_json::from_value::<v2::NodeView>(json.clone()).unwrap(),
        view
    );
    assert_eq!(
        serde_json::from_value::<crmd_core::view::NodeView>(json).unwrap(),
        *view
    );
}
