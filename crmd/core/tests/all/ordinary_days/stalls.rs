//! Mere silence is ridden out for the stall tolerance; proof acts at once (safety.md, 31).

use super::stage::{Stage, TERM, device, life, option, options, prefers, resource};
use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    tolerance::Tolerance,
};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    settings::Settings,
};

const APPLIED: &str = "private:systole-tolerance";

/// r runs on this node of three, whose times follow the option.
fn serving(home: &str, settings: Settings) -> Stage {
    let mut stage = Stage::with(life(1, "a"), settings.following());
    stage.obey = true;
    stage.lead(TERM);
    stage.pass(1_000);
    for request in [options(), device(), resource(), prefers(home)] {
        stage.ask(request);
    }
    stage.fences_with = Some(Grade::VerifiedOff);
    settle(&mut stage);
    assert_eq!(stage.starts().last(), Some(&home));
    stage.ran.clear();
    stage
}

/// A member says that it has applied the same step as a.
fn confirm(stage: &mut Stage, node: &str) {
    stage.ask(Request::PrivateAttributes);
    let Some(Response::PrivateAttributes(all)) = stage.answers.pop() else {
        panic!("no attributes");
    };
    let mut own = all.into_iter().filter(|(of, ..)| &**of == "a");
    let (.., index) = own.find(|(_, name, _)| APPLIED.ends_with(name)).unwrap();
    let status = stage.statuses.entry(node.to_owned()).or_default();
    status.attributes.insert(APPLIED.to_owned(), index);
    status.stamp.sequence += 1;
    stage.publish(node);
}

fn settle(stage: &mut Stage) {
    for _ in 0..3 {
        stage.pass(400);
        stage.heard.clone().iter().for_each(|n| confirm(stage, n));
    }
    stage.pass(1_000);
}

fn tolerance(stage: &Stage) -> (u64, u64) {
    let Tolerance { ms, bound_ms } = stage.node.replicated().tolerance();
    (ms, bound_ms)
}

fn silence(stage: &mut Stage, nodes: &[&'static str], for_ms: u64) {
    stage.heard.retain(|node| !nodes.contains(node));
    stage.pass(for_ms);
    stage.heard.extend(nodes);
}

fn has_stopped(stage: &Stage) -> bool {
    stage.ran.iter().any(|(_, operation)| operation == "stop")
}

#[test]
fn six_seconds_of_silence_cost_nothing_and_are_shown() {
    let mut stage = serving("a", Settings::default());
    for nodes in [&["b"][..], &["b", "c"]] {
        silence(&mut stage, nodes, 6_000);
        stage.pass(2_000);
    }
    assert!(stage.fenced.is_empty() && !has_stopped(&stage));
    let members = stage.node.view(stage.moment()).members;
    let counts: Vec<_> = members.iter().map(|m| m.stalls.len()).collect();
    assert_eq!(counts, [0, 2, 1]);
    assert_eq!(
        members[2].stalls[0].to_string(),
        "stalled 6.1 s of 6 s allowed"
    );
}

#[test]
fn a_node_that_stood_still_blames_nobody_else() {
    let mut stage = serving("a", Settings::default());
    stage.now_ms += 4_000;
    stage.pass(2_000);
    let members = stage.node.view(stage.moment()).members;
    let counts: Vec<_> = members.iter().map(|m| m.stalls.len()).collect();
    assert_eq!(counts, [1, 0, 0]);
    assert!(stage.fenced.is_empty() && !has_stopped(&stage));
}

#[test]
fn a_longer_silence_is_a_loss_and_a_new_coordinator_does_not_count_anew() {
    let mut stage = serving("b", Settings::default());
    stage.heard.remove("b");
    stage.pass(2_000);
    stage.lead(TERM + 1);
    stage.pass(4_600);
    assert!(stage.fenced.is_empty());
    stage.pass(600);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn a_node_that_stays_cut_off_stops_its_resources() {
    let mut stage = serving("a", Settings::default());
    silence(&mut stage, &["b", "c"], 11_000);
    assert!(has_stopped(&stage));
}

#[test]
fn proof_does_not_wait() {
    let mut refused = serving("b", Settings::default());
    refused.heard.remove("b");
    refused.finding = Some(HostFinding::AllRefused);
    refused.tell(Input::LinkClosed { peer: "b".into() });
    assert_eq!(refused.fenced, ["b"]);

    let mut booted = serving("b", Settings::default());
    booted.cuts.push(["b", "c"]);
    booted.lives.insert("b", (2, "b2", 1));
    booted.pass(2_000);
    assert_eq!(booted.node.replicated().members["b"].ended, 1);
}

#[test]
fn the_option_changes_the_tolerance_live() {
    for (value, ms) in [("2min", 120_000), ("0.5s", 500), ("1.5", 1_500), ("0", 500)] {
        let mut stage = serving("b", Settings::default());
        stage.ask(option("stall-tolerance", value));
        settle(&mut stage);
        assert_eq!(tolerance(&stage), (ms, ms));
        stage.heard.remove("b");
        stage.pass(ms);
        assert!(stage.fenced.is_empty(), "{value}");
        stage.pass(1_100);
        assert_eq!(stage.fenced, ["b"], "{value}");
    }
}

#[test]
fn a_member_that_has_not_confirmed_keeps_the_bound_up() {
    let mut stage = serving("b", Settings::default());
    stage.ask(option("stall-tolerance", "1s"));
    stage.pass(2_000);
    confirm(&mut stage, "c");
    stage.pass(2_000);
    assert_eq!(tolerance(&stage), (1_000, 6_000));
    confirm(&mut stage, "b");
    stage.pass(200);
    assert_eq!(tolerance(&stage), (1_000, 1_000));

    let tolerance_of_old = stage.node.replicated().tolerance().towards(9_000);
    stage.apply(Entry::Tolerance {
        after: 1,
        tolerance: tolerance_of_old.unwrap(),
    });
    assert_eq!(
        tolerance(&stage),
        (1_000, 1_000),
        "a step out of turn is void"
    );
}

#[test]
fn without_fencing_the_others_wait_for_the_tolerance_too() {
    let waits_ms = |value: &str| {
        let mut stage = serving("b", Settings::default());
        stage.ask(option("stall-tolerance", value));
        stage.ask(option("fencing-enabled", "false"));
        settle(&mut stage);
        stage.finding = Some(HostFinding::Silent);
        stage.heard.remove("b");
        let (before, since_ms) = (stage.starts().len(), stage.now_ms);
        while stage.starts().len() == before && stage.now_ms < since_ms + 200_000 {
            stage.pass(100);
        }
        stage.now_ms - since_ms
    };
    assert_eq!(waits_ms("61s") - waits_ms("1s"), 60_000);
}

#[test]
fn a_watchdog_is_fed_and_waited_for_that_much_longer() {
    let settings = || Settings {
        watchdog_timeout_ms: 5_000,
        ..Settings::default()
    };
    let mut own = serving("a", settings());
    silence(&mut own, &["b", "c"], 9_000);
    assert!(own.now_ms < own.fed_ms.unwrap() + 1_000);

    let mut other = serving("b", settings());
    let b = other.statuses.get_mut("b").unwrap();
    let promise = "private:systole-watchdog".to_owned();
    b.attributes.insert(promise, "10000".to_owned());
    other.ask(option("fencing-watchdog-timeout", "1s"));
    other.ask(option("stall-tolerance", "60s"));
    settle(&mut other);
    // b never hears that the tolerance was lowered.
    other.heard.remove("b");
    other.ask(option("stall-tolerance", "1s"));
    other.fails_to_fence = true;
    let starts = other.starts().len();
    other.pass(69_000);
    assert_eq!(other.starts().len(), starts);
    other.pass(2_000);
    assert_eq!(other.starts().len(), starts + 1);
}

#[test]
fn a_grace_that_is_set_stays_as_it_is() {
    let settings = Settings {
        quorum_grace_ms: 1_000,
        ..Settings::default()
    };
    let mut stage = serving("a", settings);
    silence(&mut stage, &["b", "c"], 3_000);
    assert!(has_stopped(&stage));
}

#[test]
fn a_stall_behind_a_cut_does_not_renew_the_tolerance() {
    let mut stage = serving("a", Settings::default());
    stage.ask(option("stall-tolerance", "30s"));
    settle(&mut stage);
    stage.heard.clear();
    stage.pass(28_000);
    stage.now_ms += 2_000;
    stage.pass(5_000);
    assert!(has_stopped(&stage));
}

#[test]
fn a_preferred_node_that_stalled_behind_a_cut_lets_the_other_fire_first() {
    let mut stage = Stage::pair();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.lose_b();
    stage.pass(1_000);
    stage.now_ms += 6_000;
    stage.pass(15_000);
    assert!(stage.fenced.is_empty());
    stage.pass(15_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn a_stall_does_not_confirm_a_command_that_was_only_accepted() {
    let mut stage = serving("b", Settings::default());
    stage.fences_with = Some(Grade::AcknowledgedTrusted);
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    });
    silence(&mut stage, &["b"], 6_000);
    stage.pass(2_000);
    assert_eq!(stage.node.replicated().members["b"].ended, 0);
}

#[test]
fn a_change_that_waits_for_a_member_is_shown() {
    let mut stage = serving("a", Settings::default());
    stage.ask(option("stall-tolerance", "60s"));
    confirm(&mut stage, "b");
    stage.pass(7_000);
    let concerns = stage.node.view(stage.moment()).concerns;
    let said =
        "stall-tolerance is set to 60000 ms, but 6000 ms apply: c has not confirmed the change";
    assert_eq!(Vec::from_iter(concerns.iter().map(|c| &*c.what)), [said]);
}

#[test]
fn a_monitor_that_sets_an_attribute_does_not_wait_for_a_silent_coordinator() {
    let mut stage = serving("a", Settings::default());
    let (term, leader) = (stage.term + 1, Some("b".into()));
    stage.heard.remove("b");
    stage.tell(Input::Leader { term, leader });
    stage.answers.clear();
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: "master-r".to_owned(),
        value: Some("1000".to_owned()),
    });
    stage.pass(2_000);
    assert!(matches!(&stage.answers[..], [Response::Done]));
    let document = stage.node.document();
    assert!(
        document
            .descendants()
            .any(|e| e.attr("name") == Some("master-r"))
    );
}

/// If b had failed, nothing could be committed afterwards, not even its fencing.
#[test]
fn no_change_of_the_voters_begins_that_needs_a_silent_member() {
    let mut stage = serving("a", Settings::default());
    stage.voters.clear();
    stage.heard.remove("b");
    stage.pass(1_000);
    stage.wishes_to_leave("c", true);
    stage.pass(4_000);
    assert!(!stage.node.replicated().members["c"].is_active());
    assert!(stage.voters.is_empty(), "{:?}", stage.voters);
    stage.heard.insert("b");
    stage.pass(1_000);
    assert_eq!(stage.voters.last(), Some(&[1, 2].into()));
}
