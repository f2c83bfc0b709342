//! The types of `v2` say the same as the released ones, and each feature level gets the forms that it can read.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crmd_core::{
    Identity, Node,
    entry::{self, Member, Ports},
    ids::{Life, Now},
    input,
    level::Level,
    request,
    settings::Settings,
    state::Replicated,
    v2::{Entry, LeftOff, Request, Response},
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
