//! When the coordinator switches the lock managers to WireGuard, and whom it lets join a lockspace afterwards (safety.md, 57).

use crate::stage::*;
use crmd_core::entry::Entry;
use protocol::{
    lockspaces::{Change, Presence, Report},
    request::{Request, Response},
    settings::Settings,
    wire::End,
};

fn fenced(mut stage: Stage) -> Stage {
    stage.lead(TERM);
    stage.pass(1_000);
    stage.obey = true;
    for request in [options(), device()] {
        stage.ask(request);
    }
    stage.pass(1_000);
    stage
}

/// The daemon of a or b reports. Each node has its name as its key.
fn report(stage: &mut Stage, node: &str, reaches: Option<&str>, mounts: bool) {
    let end = End {
        address: String::new(),
        key: Ok(node.to_owned()),
        reached: reaches
            .into_iter()
            .map(|it| (it.into(), it.to_owned()))
            .collect(),
        is_used: has_switched(stage),
    };
    let presence = Presence {
        instance: 1,
        stop: None,
    };
    let report = Report {
        serial: stage.now_ms,
        spaces: mounts
            .then(|| ("fs".to_owned(), presence))
            .into_iter()
            .collect(),
        end: Some(end),
        ..Report::default()
    };
    if node == "a" {
        stage.ask(Request::Lockspaces {
            report: Some(report),
            seen: None,
        });
    } else {
        let (status, text) = (
            stage.statuses.entry(node.to_owned()).or_default(),
            serde_json::json!(report).to_string(),
        );
        status.stamp.sequence += 1;
        status
            .attributes
            .insert("private:systole-locks".to_owned(), text);
        stage.publish(node);
    }
    stage.pass(200);
}

fn has_switched(stage: &Stage) -> bool {
    stage.applied.contains(&Entry::LocksEncrypted)
}

fn joins(entries: &[Entry]) -> Vec<String> {
    let node = |entry: &Entry| match entry {
        Entry::Lockspace {
            node,
            change: Change::Joined { .. },
            ..
        } => Some(node.to_string()),
        _ => None,
    };
    entries.iter().filter_map(node).collect()
}

#[test]
fn the_switch_waits_for_both_directions() {
    let mut stage = fenced(Stage::new());
    report(&mut stage, "a", Some("b"), true);
    report(&mut stage, "b", None, true);
    assert_eq!(joins(&stage.applied), ["a", "b"]);
    assert!(!has_switched(&stage));
    report(&mut stage, "b", Some("a"), true);
    assert!(has_switched(&stage));
}

#[test]
fn the_switch_waits_for_the_feature_level() {
    let mut stage = Stage::at_level(life(1, "a"), Settings::default(), 7);
    let old = &mut stage.statuses.entry("c".to_owned()).or_default().attributes;
    old.insert(SUPPORTS.to_owned(), "7 1".to_owned());
    let mut stage = fenced(stage);
    report(&mut stage, "a", Some("b"), true);
    report(&mut stage, "b", Some("a"), true);
    assert_eq!(joins(&stage.applied), ["a", "b"]);
    assert!(!has_switched(&stage));
}

/// After a blackout, no node is in a lockspace, so both lock managers have started.
#[test]
fn of_two_nodes_without_a_tunnel_only_one_joins_and_the_other_learns_why() {
    let mut stage = fenced(Stage::new());
    stage.apply(Entry::LocksEncrypted);
    stage.stalls = true;
    report(&mut stage, "b", None, true);
    report(&mut stage, "a", None, true);
    assert_eq!(joins(&stage.held), ["b"]);

    stage.stalls = false;
    for entry in std::mem::take(&mut stage.held) {
        stage.apply(entry);
    }
    report(&mut stage, "a", None, true);
    assert_eq!(joins(&stage.applied), ["b"]);
    let refusal = stage.answers.iter().rev().find_map(|answer| match answer {
        Response::Lockspaces(view) => Some(view.refusal.clone()),
        _ => None,
    });
    assert!(refusal.flatten().unwrap().contains("a does not reach b"));
}
