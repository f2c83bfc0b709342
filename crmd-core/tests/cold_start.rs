//! Everything was off, and the nodes do not boot at the same moment (safety.md, 21).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod stage;

use crmd_core::{
    entry::{Entry, Grade},
    settings::Settings,
};
use stage::{Stage, device, life, options};

/// Nodes a and b have booted and a coordinates; c, which was a member before the outage, is not heard yet.
fn two_of_three_have_booted(before: Vec<Entry>) -> Stage {
    let mut stage = Stage::in_life(life(2, "a2"));
    stage.obey = true;
    stage.heard.remove("c");
    for entry in [admitted("a", 1), admitted("c", 1)]
        .into_iter()
        .chain(before)
    {
        stage.apply(entry);
    }
    stage.lead(stage.term);
    stage.pass(1_000);
    stage.ask(options());
    stage.ask(device());
    stage
}

fn admitted(node: &str, number: u64) -> Entry {
    let (node, life) = (node.into(), life(number, node));
    Entry::Admitted { node, life }
}

/// The first life of c ended long ago, and it was admitted again.
fn c_was_fenced_once() -> Vec<Entry> {
    let ended = Entry::FenceResult {
        intent: "long ago".to_owned(),
        target: "c".into(),
        life_number: 1,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: None,
        at_s: 0,
    };
    vec![ended, admitted("c", 2)]
}

fn pass_most_of_the_grace(stage: &mut Stage) {
    stage.pass(Settings::default().startup_grace_ms - 2_000);
}

#[test]
fn a_node_that_boots_late_is_not_fenced() {
    for before in [Vec::new(), c_was_fenced_once()] {
        let mut stage = two_of_three_have_booted(before);
        pass_most_of_the_grace(&mut stage);
        stage.lives.insert("c", (3, "c3", 1));
        stage.heard.insert("c");
        stage.pass(20_000);
        assert!(stage.fenced.is_empty(), "{:?}", stage.fenced);
        assert!(stage.node.replicated().members["c"].is_active());
    }
}

#[test]
fn a_node_that_stays_away_is_fenced_after_the_grace() {
    let mut stage = two_of_three_have_booted(c_was_fenced_once());
    pass_most_of_the_grace(&mut stage);
    assert!(stage.fenced.is_empty(), "{:?}", stage.fenced);
    stage.pass(3_000);
    assert_eq!(stage.fenced, ["c"]);
    let state = format!("{:?}", stage.node.replicated());
    assert!(state.contains("not heard since this node started"));
}
