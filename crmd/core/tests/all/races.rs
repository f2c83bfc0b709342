//! Takeovers when something else goes wrong as well (safety.md, 18, 19 and 26). In a race, each side is played on a core of its
//! own, and the times at which they fence are compared.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::{FenceOutcome, HostFinding, Input},
    message::Message,
};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    settings::Settings,
    view::{Alone, TakeoverView},
};
use stage::{Stage, device, life, member, options, prefers, resource};
use std::collections::{BTreeMap, BTreeSet};

fn agree(stage: &mut Stage, nodes: &[&str]) {
    let index = stage.node.replicated().preferred.clone().unwrap().index;
    for node in nodes {
        let status = stage.statuses.entry((*node).to_owned()).or_default();
        let name = "private:systole-preference".to_owned();
        status.attributes.insert(name, index.to_string());
        status.stamp.sequence += 1;
        stage.publish(node);
    }
}

/// A pair whose devices report power; r runs on `home`, which is preferred.
fn pair(home: &str) -> Stage {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers(home));
    stage.power = Some(("ipmi", true));
    stage.pass(130_000);
    assert_eq!(
        &*stage.node.replicated().preferred.clone().unwrap().node,
        home
    );
    agree(&mut stage, &["b"]);
    stage.fenced.clear();
    stage
}

fn fires_at(stage: &mut Stage, from_ms: u64) -> u64 {
    while stage.fenced.is_empty() && stage.now_ms < from_ms + 120_000 {
        stage.pass(10);
    }
    stage.now_ms - from_ms
}

fn pause(for_ms: u64) -> Request {
    let (reason, origin) = ("switches".to_owned(), "root".to_owned());
    Request::PauseFencing {
        node: None,
        for_ms,
        refuses: false,
        reason,
        origin,
    }
}

fn confirm(node: &str) -> Request {
    Request::ConfirmDown {
        target: node.into(),
        origin: "root".to_owned(),
    }
}

/// When this node fences after a cut, if its first questions about the other's power time out.
fn fires_after_timeouts(home: &str, timeouts: usize) -> u64 {
    let mut stage = pair(home);
    let cut_ms = stage.now_ms;
    (stage.power_hangs, stage.asked_power) = (timeouts, Vec::new());
    stage.lose_b();
    for asked in 0..timeouts {
        while stage.asked_power.len() == asked && stage.now_ms < cut_ms + 60_000 {
            stage.pass(10);
        }
        stage.pass(stage.power_timeout_ms);
        let (peer, said) = ("b".into(), Vec::new());
        stage.tell(Input::PowerSaid { peer, said });
    }
    fires_at(&mut stage, cut_ms)
}

/// When this node fences after it has lost the other, if it is without its link for so long.
fn fires_unplugged(home: &str, unplugged_ms: Option<u64>) -> u64 {
    let mut stage = pair(home);
    stage.lacks_carriers(&[]);
    let cut_ms = stage.now_ms;
    stage.lose_b();
    if let Some(ms) = unplugged_ms {
        stage.lacks_carriers(&["eth0"]);
        stage.pass(ms.min(1_000));
        if ms <= 1_000 {
            stage.lacks_carriers(&[]);
        }
    }
    fires_at(&mut stage, cut_ms)
}

#[test]
fn a_node_without_a_link_leaves_the_first_shot_to_the_other() {
    let [first, second] = ["a", "b"].map(|home| fires_unplugged(home, None));
    // A switch may pass no packet for half a minute after the carrier is back.
    for unplugged_ms in [1_000, u64::MAX] {
        let [late_first, late_second] =
            ["a", "b"].map(|home| fires_unplugged(home, Some(unplugged_ms)));
        let order = [first, second, late_first, late_second];
        assert!(
            order.windows(2).all(|two| two[0] + 9_000 <= two[1]),
            "{order:?}"
        );
        assert!(late_second < 60_000, "each does fire: {order:?}");
    }
}

#[test]
fn devices_that_answer_late_do_not_make_both_fire() {
    // One side may miss one question more than the other, or only one side any.
    for (first, second) in [
        (1, 0),
        (2, 0),
        (0, 1),
        (1, 1),
        (2, 1),
        (1, 2),
        (3, 2),
        (2, 3),
    ] {
        let first_ms = fires_after_timeouts("a", first);
        let second_ms = fires_after_timeouts("b", second);
        assert!(second_ms.max(first_ms) < 90_000, "each does fire");
        assert!(
            first_ms.abs_diff(second_ms) >= 5_000,
            "after {first} and {second} time-outs they fire at {first_ms} and {second_ms}"
        );
    }
}

#[test]
fn nobody_is_shot_because_a_switch_is_away_when_a_pause_ends() {
    let mut shots = Vec::new();
    for (home, pauses) in [("a", false), ("a", true), ("b", true)] {
        let mut stage = pair(home);
        if pauses {
            stage.ask(pause(30_000));
        }
        stage.pass(1_000);
        stage.power = None;
        stage.lose_b();
        stage.pass(60_000);
        shots.push(stage.fenced.len());
    }
    assert_eq!(shots, [0, 0, 0], "no pause / preferred / not preferred");
}

#[test]
fn a_restart_behind_a_firewall_does_not_make_both_fire() {
    // The preferred node: a new run of its daemon has replayed the log and reaches nobody.
    let mut first = Stage::new();
    first.heard.clear();
    let snapshot = pair("a").node.replicated().snapshot();
    first.node.install_snapshot(&snapshot).unwrap();
    first.finding = Some(HostFinding::Silent);
    first.power = Some(("ipmi", true));
    let (voters, learners) = (vec![[1, 2].into()], BTreeSet::new());
    first.tell(Input::RaftMembers { voters, learners });
    first.tell(Input::Leader {
        term: 2,
        leader: None,
    });
    let start_ms = first.now_ms;
    let first_ms = fires_at(&mut first, start_ms);
    // The other node: it is told of the restart, and hears nothing more.
    let mut second = pair("b");
    let start_ms = second.now_ms;
    second.hear("b", Message::Restarting { back_in_ms: 10_000 });
    second.lose_b();
    let second_ms = fires_at(&mut second, start_ms);
    assert!(
        first_ms.abs_diff(second_ms) > 5_000,
        "restarted fires at {first_ms}, the other at {second_ms}"
    );
}

fn four(home: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.power = Some(("power", true));
    stage.heard.insert("d");
    stage.apply(Entry::MemberAdded(member("d", 4)));
    for request in [options(), device(), resource(), prefers(home)] {
        stage.ask(request);
    }
    stage.pass(20_000);
    assert_eq!(stage.starts().last(), Some(&home));
    agree(&mut stage, &["b", "c", "d"]);
    stage
}

fn b_publishes(stage: &mut Stage, name: &str, value: &str) {
    let b = stage.statuses.entry("b".to_owned()).or_default();
    let name = format!("private:systole-{name}");
    b.attributes.insert(name, value.to_owned());
    b.stamp.sequence += 1;
    stage.publish("b");
}

/// Four nodes, with r on `home`; c and d have just been cut off.
fn halved(home: &str) -> Stage {
    let mut stage = four(home);
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
    stage
}

/// Seed 70096586: a node that was catching up read of two ended lives, and took over before it read of the new ones.
#[test]
fn the_log_is_no_proof_while_the_rest_of_the_half_knows_better() {
    let mut stage = halved("c");
    stage.pass(3_000);
    for target in ["c", "d"] {
        stage.apply(Entry::FenceResult {
            intent: format!("life-of-{target}"),
            target: target.into(),
            life_number: 1,
            result: Ok(Grade::NewLife),
            device: String::new(),
            by: None,
            at_s: stage.moment().wall_s,
            proven: None,
            is_takeover: false,
        });
    }
    assert_eq!(stage.took_over.len(), 0);
    b_publishes(&mut stage, "half", "true");
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn a_half_that_agrees_late_lets_the_turn_of_the_other_pass() {
    let mut other = halved("c");
    let cut_ms = other.now_ms;
    b_publishes(&mut other, "half", "true");
    let other_ms = fires_at(&mut other, cut_ms);
    let mut preferred = halved("a");
    let cut_ms = preferred.now_ms;
    preferred.pass(11_000);
    b_publishes(&mut preferred, "half", "true");
    let late_ms = fires_at(&mut preferred, cut_ms);
    assert!(late_ms >= other_ms + 9_000, "{other_ms} {late_ms}");
}

#[test]
fn a_change_of_the_voters_holds_a_half_back_before_it_is_committed_and_people_are_told() {
    let mut stage = halved("a");
    let applied = stage.node.replicated().applied.to_string();
    b_publishes(&mut stage, "next-voters", "2 3 4");
    b_publishes(&mut stage, "applied", &applied);
    stage.pass(60_000);
    assert_eq!(stage.fenced, [""; 0]);
    let view = stage.node.view(stage.moment());
    assert_eq!(view.alone, Some(Alone::ForPerson));
    stage.ask(confirm("c"));
    stage.ask(confirm("d"));
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn only_a_pause_for_a_voter_holds_a_half_back() {
    for (paused, fenced) in [("e", 2), ("d e", 0)] {
        let mut stage = halved("a");
        b_publishes(&mut stage, "half", "true");
        b_publishes(&mut stage, "paused", paused);
        stage.pass(4_000);
        assert_eq!(stage.fenced.len(), fenced, "{paused}");
    }
}

/// After a power failure, only a and b of five nodes have come back.
#[test]
fn an_operators_takeover_waits_for_the_position_of_a_rebooted_survivor() {
    let mut stage = four("a");
    stage.heard.insert("e");
    stage.apply(Entry::MemberAdded(member("e", 5)));
    stage.pass(20_000);
    stage.heard.clear();
    stage.stalls = true;
    stage.pass(20_000);
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(5_000);
    let applied = stage.node.replicated().applied;
    let take_over = |stage: &mut Stage| {
        stage.answers.clear();
        let origin = "root".to_owned();
        stage.ask(Request::TakeOver { origin });
        format!("{:?}", stage.answers)
    };
    assert!(take_over(&mut stage).contains("b is up, but has not said"));
    b_publishes(&mut stage, "applied", &(applied + 1).to_string());
    assert!(take_over(&mut stage).contains("b has newer data"));
    b_publishes(&mut stage, "applied", &applied.to_string());
    take_over(&mut stage);
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn both_confirmations_of_a_half_count_during_a_pause() {
    let mut stage = four("c");
    stage.ask(pause(3_600_000));
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
    stage.pass(10_000);
    stage.answers.clear();
    stage.ask(confirm("c"));
    assert_eq!(stage.answers, [Response::Done]);
    stage.ask(confirm("d"));
    assert_eq!(stage.took_over.len(), 1);
    stage.pass(1_000);
    let members = &stage.node.replicated().members;
    assert!(!members["c"].is_active() && !members["d"].is_active());
    assert_eq!(stage.starts().last(), Some(&"b"));
}

#[test]
fn a_node_that_was_fenced_after_ending_a_pause_alone_is_recovered() {
    let mut stuck = Vec::new();
    for after_ms in (0..10_000).step_by(1_000) {
        let mut stage = pair("b");
        stage.fences_with = Some(Grade::VerifiedOff);
        stage.ask(pause(3_600_000));
        stage.pass(20_000 + after_ms);
        stage.lose_b();
        stage.pass(30_000);
        stage.ask(Request::ResumeFencing {
            node: None,
            origin: "root".to_owned(),
        });
        stage.pass(300_000);
        assert_eq!((stage.fenced.len(), stage.took_over.len()), (1, 1));
        if stage.starts().last() != Some(&"a") {
            stuck.push(after_ms);
        }
    }
    assert!(stuck.is_empty(), "b is shot, r is not recovered: {stuck:?}");
}

/// c and d were confirmed wrongly and had a and b fenced, which boot with the cable still cut.
#[test]
fn a_persons_word_ends_with_the_lives_of_the_half() {
    let mut before = four("c");
    before.fails_to_fence = true;
    before.heard.retain(|node| *node == "b");
    before.stalls = true;
    before.pass(20_000);
    before.ask(confirm("c"));
    before.ask(confirm("d"));
    before.pass(10_000);
    let state = before.node.replicated();
    assert!(state.members["c"].ended_by_word && state.members["d"].ended_by_word);

    let mut stage = Stage::in_life(life(2, "a2"));
    stage.node.install_snapshot(&state.snapshot()).unwrap();
    stage.index = state.applied;
    stage.obey = true;
    stage.heard = ["b"].into();
    stage.lives = BTreeMap::from([("b", (2, "b2", 1))]);
    let (voters, learners) = (vec![[1, 2].into()], [3, 4].into());
    stage.tell(Input::RaftMembers { voters, learners });
    stage.lead(100);
    stage.pass(60_000);
    assert!(
        stage.starts().is_empty(),
        "r starts on {:?}",
        stage.starts()
    );

    stage.ask(confirm("c"));
    stage.pass(10_000);
    assert_eq!(stage.starts().len(), 1, "without c, d cannot be leading");
}

/// The node has its vote back, is not admitted yet, and is lost again.
#[test]
fn a_device_that_was_deaf_in_an_earlier_life_is_asked_again() {
    let mut stage = pair("b");
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.power = None;
    stage.lose_b();
    stage.pass(30_000);
    stage.ask(confirm("b"));
    stage.pass(30_000);
    stage.power = Some(("ipmi", true));
    stage.lives.insert("b", (2, "b2", 1));
    stage.statuses.remove("b");
    stage.stalls = true;
    stage.heard.insert("b");
    stage.pass(400);
    stage.held.clear();
    let view = stage.node.view(stage.moment());
    assert_eq!(view.members.iter().filter(|m| m.votes).count(), 2);
    stage.lose_b();
    stage.pass(600_000);
    assert_eq!(stage.took_over.len(), 2, "never shot: {:?}", stage.fenced);
}

/// Seed 62000090 of `Halves`: the order named the life that had ended, so the fencing daemon refused it for ever.
#[test]
fn a_voter_that_has_booted_is_fenced_in_its_new_life() {
    let mut stage = pair("a");
    stage.stalls = true;
    stage.fails_to_fence = true;
    stage.lose_b();
    stage.pass(3_000);
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.pass(1_000);
    stage.lose_b();
    stage.pass(60_000);
    assert_eq!(stage.fenced_life, 2);
}

/// A pair in which this node is not preferred, and has given an order that takes long.
fn fences_b_slowly() -> Stage {
    let mut stage = pair("b");
    stage.fences_with = None;
    stage.lose_b();
    let lost_ms = stage.now_ms;
    fires_at(&mut stage, lost_ms);
    stage
}

/// How long this node takes to fence b again. b boots before the open order ends with this grade, and is heard for `heard_ms` after it.
fn fires_after_next_life(stage: &mut Stage, grade: Grade, heard_ms: u64) -> u64 {
    let number = stage.fenced_life + 1;
    let id = ["b2", "b3"][number as usize - 2];
    stage.lives.insert("b", (number, id, 1));
    stage.heard.insert("b");
    stage.stalls = false;
    stage.lead(stage.term + 1);
    stage.pass(3_000);
    let outcome = FenceOutcome::Confirmed {
        grade,
        device: "power".to_owned(),
        by: "a".into(),
        tried: String::new(),
    };
    let intent = stage.fenced_intent.clone();
    stage.tell(Input::FenceDone { intent, outcome });
    stage.pass(heard_ms);
    stage.fenced.clear();
    stage.lose_b();
    let lost_ms = stage.now_ms;
    let after_ms = fires_at(stage, lost_ms);
    assert_eq!(stage.fenced_life, number);
    after_ms
}

#[test]
fn no_turn_is_waited_for_a_node_that_the_last_order_has_switched_off_in_its_next_life() {
    let after = |grade, heard_ms| fires_after_next_life(&mut fences_b_slowly(), grade, heard_ms);
    let settings = Settings::default();
    let turn_ms = settings.failure_timeout_ms + settings.takeover_delay_ms - 500;
    assert!(after(Grade::VerifiedOff, 0) < settings.failure_timeout_ms + 500);
    assert!(after(Grade::VerifiedOff, 3_000) > turn_ms);
    assert!(after(Grade::Acknowledged, 0) > turn_ms);
}

#[test]
fn orders_that_keep_hitting_the_next_life_come_later() {
    let mut stage = fences_b_slowly();
    let first_ms = fires_after_next_life(&mut stage, Grade::VerifiedOff, 0);
    let second_ms = fires_after_next_life(&mut stage, Grade::VerifiedOff, 0);
    assert!(second_ms > first_ms + 4_000, "{first_ms} {second_ms}");
}

/// Seed 70009597 of three nodes and `Lasting`: the other survivor kept entries that the new leader overwrote.
#[test]
fn an_operator_cannot_take_over_on_a_node_that_is_behind_another_survivor() {
    let mut stage = four("a");
    stage.fails_to_fence = true;
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
    stage.pass(20_000);
    let applied = stage.node.replicated().applied;
    for (of_b, takeovers) in [(applied + 1, 0), (applied, 1)] {
        let b = stage.statuses.entry("b".to_owned()).or_default();
        b.attributes
            .insert("private:systole-applied".to_owned(), of_b.to_string());
        b.stamp.sequence += 1;
        stage.publish("b");
        stage.ask(Request::TakeOver {
            origin: "root".to_owned(),
        });
        assert_eq!(stage.took_over.len(), takeovers);
    }
    let answers = format!("{:?}", stage.answers);
    assert!(answers.contains("b has newer data"), "{answers}");
}

/// The operator's tool switches off the nodes that the view names, so no others may be declared down.
#[test]
fn an_operator_is_told_beforehand_which_members_a_takeover_removes() {
    for (has_diverged, names, ids) in [
        (false, &["c", "d"][..], &[3, 4][..]),
        (true, &["b", "c", "d"], &[2, 3, 4]),
    ] {
        let mut stage = four("a");
        assert_eq!(stage.node.view(stage.moment()).takeover, None);
        stage.fails_to_fence = true;
        stage.heard.retain(|node| *node == "b");
        stage.stalls = true;
        stage.pass(20_000);
        let applied = stage.node.replicated().applied;
        b_publishes(&mut stage, "applied", &applied.to_string());
        if has_diverged {
            stage.tell(Input::LogIsDistrusted);
        }
        let named = TakeoverView::Removes(names.iter().map(|&n| n.into()).collect());
        assert_eq!(stage.node.view(stage.moment()).takeover, Some(named));
        let origin = "root".to_owned();
        stage.ask(Request::TakeOver { origin });
        assert_eq!(stage.took_over, [ids.iter().copied().collect()]);
    }
}

#[test]
fn people_see_that_a_device_has_stopped_answering() {
    let mut stage = pair("a");
    for (power, is_silent) in [(None, true), (Some(("ipmi", true)), false)] {
        stage.power = power;
        stage.pass(70_000);
        let view = stage.node.view(stage.moment());
        assert_eq!(view.members[1].devices_silent, is_silent);
    }
}

/// Seed 70003770 of `Halves`: a node that had missed the loss of its vote, and the pause, fenced for its half.
#[test]
fn a_pause_is_published_also_by_an_odd_number_of_voters() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(pause(30_000));
    stage.pass(1_000);
    assert!(format!("{:?}", stage.node).contains("private:systole-paused"));
}

/// Seeds 70023737 and 70032504 of `Halves`: b knew of a pause, or that a had lost its vote, and a fenced all the same.
#[test]
fn a_half_fences_only_if_none_of_its_voters_knows_better() {
    let mut stage = four("a");
    stage.heard.retain(|node| *node == "b");
    stage.stalls = true;
    let further = stage.node.replicated().applied + 100;
    for (name, value) in [
        ("applied", further.to_string()),
        ("half", "true".to_owned()),
    ] {
        let b = stage.statuses.get_mut("b").unwrap();
        b.attributes
            .insert(format!("private:systole-{name}"), value);
        b.stamp.sequence += 1;
        stage.pass(2_000);
        assert_eq!(stage.fenced, [""; 0], "the status of b is on its way");
        stage.publish("b");
    }
    assert_eq!(stage.fenced, ["c", "d"]);
}

/// Seed 70089718: b was gone for good but not fenced yet, and c lost its vote while its daemon restarted.
#[test]
fn the_voters_never_become_a_set_that_has_no_majority_here() {
    let mut stage = Stage::serving();
    stage.power = Some(("power", true));
    stage.ask(options());
    stage.ask(device());
    stage.pass(20_000);
    stage.heard.remove("b");
    stage.pass(3_000);
    stage.apply(Entry::FenceResult {
        intent: "life-of-c".to_owned(),
        target: "c".into(),
        life_number: 1,
        result: Ok(Grade::VerifiedOff),
        device: "power".to_owned(),
        by: None,
        at_s: stage.moment().wall_s - 3_600,
        proven: None,
        is_takeover: false,
    });
    stage.pass(500);
    assert_eq!(stage.voters.last(), Some(&[1, 2, 3].into()));
}

#[test]
fn a_device_that_is_slower_than_the_usual_question_is_fired_in_the_end() {
    const DEVICE_MS: u64 = 12_000;
    let mut stage = pair("b");
    (stage.power_hangs, stage.asked_power) = (usize::MAX, Vec::new());
    stage.lose_b();
    let end_ms = stage.now_ms + 120_000;
    while stage.fenced.is_empty() && stage.now_ms < end_ms {
        stage.pass(100);
        if stage.asked_power.pop().is_some() {
            let answers = stage.power_timeout_ms >= DEVICE_MS;
            stage.pass(stage.power_timeout_ms.min(DEVICE_MS));
            let says = crmd_core::input::DeviceSays {
                device: "strip".to_owned(),
                config_hash: 1,
                is_on: true,
            };
            let (peer, said) = ("b".into(), Vec::from_iter(answers.then_some(says)));
            stage.tell(Input::PowerSaid { peer, said });
        }
    }
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn devices_that_stay_silent_cause_one_fencing_alert() {
    let mut stage = pair("a");
    let alerts = r#"<alerts><alert id="pager" path="/bin/true"/></alerts>"#;
    stage.ask(crate::stage::change("create", "configuration", alerts));
    stage.power = None;
    stage.lose_b();
    stage.pass(60_000);
    let is_meant =
        |alert: &&String| alert.starts_with("fencing b") && alert.contains("do not answer");
    assert_eq!(
        stage.alerts.iter().filter(is_meant).count(),
        1,
        "{:?}",
        stage.alerts
    );
}

/// Gives the device these parameters, and lets both nodes learn the preference that follows.
fn set_device(stage: &mut Stage, parameters: &[(&str, &str)]) {
    let pairs = parameters.iter().map(|(name, value)| {
        format!(r#"<nvpair id="power-{name}" name="{name}" value="{value}"/>"#)
    });
    let xml = format!(
        r#"<primitive id="power" class="stonith" type="lab"><instance_attributes id="power-i">{}</instance_attributes></primitive>"#,
        pairs.collect::<String>()
    );
    stage.ask(stage::change("replace", "resources", &xml));
    stage.pass(130_000);
    agree(stage, &["b"]);
}

/// How much later than a preferred node this one fences after a cut. r runs on `home`.
fn wait_with_delay(home: &str, delay: &str, prepare: impl Fn(&mut Stage)) -> u64 {
    let mut stage = pair(home);
    set_device(&mut stage, &[("pcmk_delay_base", delay)]);
    prepare(&mut stage);
    let cut_ms = stage.now_ms;
    stage.lose_b();
    fires_at(&mut stage, cut_ms).saturating_sub(fires_unplugged("a", None))
}

#[test]
fn the_node_whose_fencing_is_delayed_longer_has_that_head_start() {
    let wait_s = |home, delay| wait_with_delay(home, delay, |_| {}).div_ceil(500) / 2;
    assert_eq!(wait_s("b", "a:40s;b:10s"), 0, "although b runs more");
    assert_eq!(wait_s("a", "a:10s;b:40s"), 33);
    assert_eq!(wait_s("a", "b:1s"), 10, "the usual wait is not shortened");
    assert_eq!([wait_s("a", "30s"), wait_s("b", "30s")], [0, 10]);
}

#[test]
fn priorities_and_a_lost_link_count_for_more_than_a_delay() {
    let by_priority = |stage: &mut Stage| {
        stage.ask(stage::option("priority-fencing-delay", "15s"));
        stage.pass(5_000);
        agree(stage, &["b"]);
    };
    assert!(wait_with_delay("a", "b:30s", by_priority) < 500);
    assert!(wait_with_delay("b", "a:30s", by_priority) >= 30_000);

    let healthy_ms = wait_with_delay("a", "b:30s", |_| {});
    let unplugged_ms = wait_with_delay("a", "a:30s", |stage| stage.lacks_carriers(&["eth0"]));
    assert!(unplugged_ms >= healthy_ms + 30_000, "{unplugged_ms}");
}
