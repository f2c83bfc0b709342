//! Four nodes are parted into two halves: one of them may take over, never both (safety.md, 15 to 20).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::Input,
    message::{Message, Proof},
};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    settings::Settings,
    view::Alone,
};
use stage::{Stage, device, member, option, options, prefers, resource};
use std::collections::BTreeSet;

const NOBODY: [&str; 0] = [];

/// Nodes a to d, with r on `home`. `power`: whether the device reports that nodes are on.
fn four(home: &str, power: bool) -> Stage {
    let mut stage = Stage::serving();
    stage.power = power.then_some(("power", true));
    stage.heard.insert("d");
    stage.apply(Entry::MemberAdded(member("d", 4)));
    for request in [options(), device(), resource(), prefers(home)] {
        stage.ask(request);
    }
    stage.pass(20_000);
    let index = stage.node.replicated().preferred.as_ref().map(|p| p.index);
    for node in ["b", "c", "d"] {
        publishes(
            &mut stage,
            node,
            "preference",
            &index.unwrap_or(0).to_string(),
        );
    }
    publishes(&mut stage, "b", "half", "true");
    stage.fences_with = Some(Grade::VerifiedOff);
    stage
}

fn publishes(stage: &mut Stage, node: &str, name: &str, value: &str) {
    let status = stage.statuses.entry(node.to_owned()).or_default();
    status
        .attributes
        .insert(format!("private:systole-{name}"), value.to_owned());
    status.stamp.sequence += 1;
    stage.publish(node);
}

/// Nodes c and d fall silent, and the log can commit nothing.
fn part(stage: &mut Stage) {
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
}

fn voters(stage: &Stage) -> usize {
    let view = stage.node.view(stage.moment());
    view.members.iter().filter(|m| m.votes).count()
}

#[test]
fn four_vote_only_if_the_devices_can_prove_them_off() {
    assert_eq!(voters(&four("a", false)), 3);
    let mut stage = four("a", true);
    assert_eq!(voters(&stage), 4);
    stage.ask(option("stonith-watchdog-timeout", "10s"));
    stage.pass(1_000);
    assert_eq!(
        voters(&stage),
        3,
        "a watchdog's time counts only for a majority"
    );
}

#[test]
fn the_half_that_runs_more_fires_at_once() {
    let mut stage = four("b", true);
    part(&mut stage);
    stage.pass(2_000);
    assert_eq!(stage.fenced, ["c", "d"]);
    assert_eq!(stage.took_over, [BTreeSet::from([3, 4])]);
    let announcements = stage
        .said
        .iter()
        .filter(|(to, m)| &**to == "b" && matches!(m, Message::Down(_)));
    assert!(announcements.count() >= 2, "b may have the longer log");
}

#[test]
fn the_other_half_waits_then_takes_over_and_fences_nobody_twice() {
    let mut stage = four("d", true);
    part(&mut stage);
    stage.pass(Settings::default().takeover_delay_ms);
    assert_eq!(stage.fenced, NOBODY);
    let starts = stage.starts().len();
    stage.pass(10_000);
    assert_eq!(stage.fenced, ["c", "d"]);
    assert_eq!(stage.starts().len(), starts + 1, "r is recovered");
}

#[test]
fn who_fires_second_allows_for_the_late_heartbeats_of_the_first() {
    let mut stage = four("d", true);
    publishes(&mut stage, "c", "patience", "4500");
    part(&mut stage);
    stage.pass(15_000);
    assert_eq!(stage.fenced, NOBODY);
    stage.pass(2_000);
    assert_eq!(stage.fenced, ["c", "d"]);
}

#[test]
fn a_room_without_power_is_not_shot_and_not_waited_for() {
    let mut stage = four("d", true);
    part(&mut stage);
    stage.power = Some(("power", false));
    stage.pass(600);
    assert_eq!((stage.took_over.len(), stage.fenced.len()), (1, 0));
}

#[test]
fn a_waiting_half_stops_nothing_and_a_person_confirms_each_node() {
    let mut stage = four("a", true);
    stage.fails_to_fence = true;
    part(&mut stage);
    stage.pass(60_000);
    assert!(!stage.ran.contains(&("r".into(), "stop".into())));
    assert_eq!(
        stage.node.view(stage.moment()).alone,
        Some(Alone::ForPerson)
    );
    let confirm = |node: &str| Request::ConfirmDown {
        target: node.into(),
        origin: "root".to_owned(),
    };
    stage.answers.clear();
    stage.ask(confirm("c"));
    assert_eq!(
        (&stage.answers[..], stage.took_over.len()),
        (&[Response::Done][..], 0)
    );
    stage.ask(confirm("d"));
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn nothing_is_stopped_between_the_end_of_the_waiting_and_the_new_lease() {
    let mut stage = four("a", true);
    stage.fails_to_fence = true;
    part(&mut stage);
    stage.pass(20_000);
    // b has taken over, and has not reached a as its coordinator yet.
    let leader = Some("b".into());
    stage.tell(Input::Leader {
        term: 1_000,
        leader,
    });
    let (voters, learners) = (vec![[1, 2].into()], BTreeSet::new());
    stage.tell(Input::RaftMembers { voters, learners });
    stage.pass(1_000);
    assert!(!stage.ran.contains(&("r".into(), "stop".into())));
}

fn takes_nothing_over(mut stage: Stage) {
    stage.pass(60_000);
    assert_eq!((stage.fenced, stage.took_over.len()), (Vec::new(), 0));
}

#[test]
fn one_of_four_shoots_nobody() {
    let mut stage = four("a", true);
    part(&mut stage);
    stage.heard.clear();
    takes_nothing_over(stage);
}

#[test]
fn a_node_that_hears_both_sides_is_in_no_half() {
    let mut stage = four("a", true);
    part(&mut stage);
    stage.elsewhere.insert("c");
    takes_nothing_over(stage);
}

#[test]
fn a_node_that_has_booted_is_in_no_half() {
    let mut stage = four("a", true);
    part(&mut stage);
    stage.lives.insert("b", (2, "b again", 1));
    takes_nothing_over(stage);
}

#[test]
fn a_pause_that_one_of_the_half_knows_of_holds() {
    let mut stage = four("a", true);
    publishes(&mut stage, "b", "paused", "a b c d");
    part(&mut stage);
    takes_nothing_over(stage);
}

#[test]
fn the_proofs_of_the_half_count_unless_they_are_of_an_earlier_life() {
    for (life_number, takeovers) in [(0, 0), (1, 1)] {
        let mut stage = four("d", true);
        part(&mut stage);
        stage.pass(3_000);
        for node in ["c", "d"] {
            let proof = Proof {
                node: node.into(),
                life_number,
                intent: format!("b-{node}"),
                grade: Grade::VerifiedOff,
                device: "power".to_owned(),
                by: "b".into(),
            };
            stage.hear("b", Message::Down(proof));
        }
        assert_eq!(
            (stage.took_over.len(), stage.fenced.len()),
            (takeovers, takeovers),
            "without c, d is no half and is fenced at once"
        );
    }
}

#[test]
fn voters_shrink_at_once_to_those_that_can_prove_each_other_off() {
    let mut stage = four("a", true);
    for (node, left) in [("d", 3), ("c", 2)] {
        stage.heard.remove(node);
        stage.pass(7_000);
        assert_eq!(voters(&stage), left);
    }
}
