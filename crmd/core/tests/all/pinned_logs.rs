//! Replays logs that pass through every feature level without a snapshot. After each entry, the state must be the one that
//! release 0.7.0 derives. `crmd/releases/README.md` describes the files, which are never edited.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crmd_core::{Identity, Node};
use protocol::{
    ids::{Life, Now},
    member::{Member, Ports},
    settings::Settings,
};
use serde_json::{Map, Value, json};
use std::{fs, path::Path};

const NOW: Now = Now {
    mono_ms: 0,
    wall_s: 0,
};

#[test]
fn every_pinned_log_replays_as_in_its_release() {
    for_each_log(|_| {});
}

#[test]
fn a_restart_from_a_snapshot_changes_no_replay() {
    for_each_log(|node| {
        let snapshot = node.snapshot();
        *node = newcomer();
        node.install_snapshot(&snapshot).unwrap();
    });
}

fn for_each_log(after_each_entry: impl Fn(&mut Node)) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../releases/ef5af59f/logs");
    for level in 1..=7 {
        let log = fs::read_to_string(folder.join(format!("from-level-{level}.jsonl"))).unwrap();
        let (mut node, mut before) = (newcomer(), Map::new());
        for (index, line) in (1..).zip(log.lines()) {
            let pinned: Value = serde_json::from_str(line).unwrap();
            let entry = serde_json::from_value(pinned["entry"].clone()).unwrap();
            node.take(NOW, crmd_core::input::Input::Applied { index, entry });
            after_each_entry(&mut node);
            let state = state_of(&node);
            assert_eq!(
                changes(&before, &state),
                pinned["changes"],
                "the log from level {level}, line {index}: {}",
                pinned["entry"]
            );
            before = state;
        }
        assert_eq!(before["/level"], 7);
    }
}

/// A node that follows the log, but is no member in it.
fn newcomer() -> Node {
    let member = Member {
        node: "newcomer".into(),
        raft_id: 1_000,
        addresses: Vec::new(),
        ports: Ports::default(),
    };
    let identity = Identity {
        node: member.node.clone(),
        life: Life::default(),
        incarnation: 1,
        version: String::new(),
        member,
        machine: None,
    };
    Node::create(identity, Settings::default(), NOW)
}

/// The snapshot, and what a node derives from it and the level, as values by their paths.
fn state_of(node: &Node) -> Map<String, Value> {
    let (mut state, view): (Value, _) = (
        serde_json::from_slice(&node.snapshot()).unwrap(),
        node.view(NOW),
    );
    state["positions"] = json!(view.positions);
    state["continues"] = json!(view.continues_without_voters);
    let mut leaves = Map::new();
    flatten(String::new(), state, &mut leaves);
    leaves
}

fn flatten(path: String, value: Value, leaves: &mut Map<String, Value>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, field) in fields {
                flatten(format!("{path}/{name}"), field, leaves);
            }
        }
        Value::Array(items) if items.first().is_some_and(Value::is_object) => {
            for (at, item) in items.into_iter().enumerate() {
                flatten(format!("{path}/{at}"), item, leaves);
            }
        }
        // The digest beside it stands for the configuration.
        _ if path == "/cib" => {}
        leaf => drop(leaves.insert(path, leaf)),
    }
}

/// The values that are new or different, and the paths that are gone.
fn changes(before: &Map<String, Value>, after: &Map<String, Value>) -> Value {
    let mut set = after.clone();
    set.retain(|path, value| before.get(path) != Some(value));
    let gone = Vec::from_iter(before.keys().filter(|path| !after.contains_key(*path)));
    json!({ "set": set, "gone": gone })
}
