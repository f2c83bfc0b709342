//! Thousands of resources: what a member does for one change must not grow with them.

use super::*;
use protocol::level::Level;

const RESOURCES: usize = 2_000;

/// b has a history for every resource.
fn large() -> Stage {
    let mut stage = Stage::new();
    let histories = (0..RESOURCES).map(|n| (format!("r{n}"), format!("<lrm_resource id='r{n}'/>")));
    let status = stage.statuses.entry("b".to_owned()).or_default();
    status.resources.extend(histories);
    stage.publish("b");
    stage.pass(1_000);
    stage
}

/// b tells the change with this number.
fn tell_change(stage: &mut Stage, sequence: u64) {
    let stamp = |sequence| Stamp {
        life: life(1, "b"),
        incarnation: 1,
        sequence,
    };
    let (name, value) = ("load".to_owned(), Some(sequence.to_string()));
    let change = Message::StatusDelta {
        from: stamp(sequence - 1),
        to: stamp(sequence),
        changes: vec![JournalRecord::Attribute { name, value }],
    };
    stage.hear("b", change);
}

#[test]
fn many_changes_make_few_documents_and_the_last_has_them_all() {
    let mut stage = large();
    stage.documents.clear();
    (1..=100).for_each(|sequence| tell_change(&mut stage, sequence));
    stage.pass(100);
    assert!(stage.documents.len() <= 3, "{}", stage.documents.len());
    let load = stage.documents.last().unwrap().find_id("status-2-load");
    assert_eq!(load.unwrap().attr("value"), Some("100"));
}

#[test]
fn entries_of_the_log_are_shown_together() {
    let mut stage = large();
    stage.documents.clear();
    for _ in 0..20 {
        stage.apply(Entry::FeatureLevel { level: Level::ONE });
    }
    assert!(stage.documents.len() <= 1, "{}", stage.documents.len());
    stage.documents.clear();
    stage.pass(100);
    assert_eq!(stage.documents.len(), 1);
}

#[test]
fn a_lost_change_makes_one_request_for_the_status_until_that_is_overdue() {
    let mut stage = large();
    let pulls = |stage: &Stage| {
        let said = stage.said.iter();
        said.filter(|(to, message)| &**to == "b" && matches!(message, Message::StatusPull))
            .count()
    };
    (2..=100).for_each(|sequence| tell_change(&mut stage, sequence));
    assert_eq!(pulls(&stage), 1);
    stage.pass(1_000);
    tell_change(&mut stage, 101);
    assert_eq!(pulls(&stage), 2);
}
