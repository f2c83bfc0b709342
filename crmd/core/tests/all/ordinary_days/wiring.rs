//! Fence devices that control another machine (24), and devices that are slow or quick (19).

use super::{serving_on_b, stage::*};
use crmd_core::{
    entry::Entry,
    input::{FenceOutcome, Input},
};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    settings::Settings,
};
use std::collections::BTreeMap;

const MINUTES_MS: u64 = 120_000;

pub(crate) fn reboot_b() -> Request {
    Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    }
}

fn blames(stage: &Stage) -> bool {
    let concerns = stage.node.view(stage.moment()).concerns;
    let mut all = concerns.iter();
    all.any(|c| c.is_hidden && c.what.contains("Fence device power has reported b as off"))
}

fn b_still_serves(stage: &Stage) -> bool {
    stage.starts().last() == Some(&"b")
}

/// The device of b has reported "off" once, and b has kept running.
pub(crate) fn miswired() -> Stage {
    let mut stage = serving_on_b();
    stage.ask(pager());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(reboot_b());
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b"]);
    stage
}

fn only_c_hears_b(stage: &mut Stage) {
    stage.heard.remove("b");
    stage.elsewhere.insert("b");
}

#[test]
fn off_is_not_believed_while_another_member_hears_the_node() {
    for grade in [Grade::VerifiedOff, Grade::AcknowledgedTrusted] {
        let mut stage = serving_on_b();
        stage.fences_with = Some(grade);
        only_c_hears_b(&mut stage);
        stage.pass(MINUTES_MS);
        assert!(b_still_serves(&stage), "{grade:?}");
        assert_eq!(stage.fenced, ["b"], "{grade:?}");
        assert!(blames(&stage), "{grade:?}");
    }
}

#[test]
fn a_device_is_not_blamed_for_a_restored_machine_that_repeats_the_number_of_its_life() {
    let mut stage = Stage::pair();
    stage.fences_with = None;
    stage.heard.remove("b");
    stage.pass(1_000);
    stage.lives.insert("b", (2, "b2", 1));
    stage.beat("b");
    stage.pass(1_000);
    stage.beat("b");
    stage.lose_b();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(40_000);
    assert_eq!(stage.fenced_life, 2);
    stage.lives.insert("b", (2, "restored", 1));
    stage.heard.insert("b");
    stage.pass(20_000);
    assert!(!blames(&stage));
}

#[test]
fn nor_is_an_off_that_comes_without_a_shot() {
    let mut stage = serving_on_b();
    stage.power = Some(("power", true));
    stage.pass(70_000);
    stage.power = Some(("power", false));
    only_c_hears_b(&mut stage);
    stage.pass(MINUTES_MS);
    assert!(b_still_serves(&stage));
}

#[test]
fn a_device_is_believed_once_the_others_miss_the_node_too() {
    let mut stage = serving_on_b();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(reboot_b());
    only_c_hears_b(&mut stage);
    stage.pass(600);
    stage.elsewhere.clear();
    stage.pass(400);
    assert!(!b_still_serves(&stage));
    stage.pass(20_000);
    assert!(!blames(&stage));
}

#[test]
fn a_miswired_device_is_named_and_not_fired_again_by_anybody() {
    let mut stage = miswired();
    assert!(blames(&stage));
    let alerts = stage.alerts.iter();
    let told = alerts.filter(|a| a.contains("waiting for a person: Fence device power"));
    assert_eq!(told.count(), 1, "{:?}", stage.alerts);
    stage.ask(reboot_b());
    stage.pass(20_000);
    let Some(Response::Refused(refusal)) = stage.answers.last() else {
        panic!("{:?}", stage.answers);
    };
    assert!(refusal.text.contains("not fired again"), "{refusal:?}");
    // A daemon that knows only the replicated state becomes the coordinator, and loses b.
    let mut next = Stage::new();
    next.node.install_snapshot(&stage.node.snapshot()).unwrap();
    (next.index, next.statuses) = (stage.index, stage.statuses);
    (next.obey, next.fences_with) = (true, Some(Grade::VerifiedOff));
    next.lead(3);
    next.pass(2_000);
    next.heard.remove("b");
    next.pass(MINUTES_MS);
    assert_eq!(next.fenced, Vec::<String>::new());
    assert!(next.node.replicated().members["b"].is_active() && blames(&next));
}

#[test]
fn it_is_used_again_with_other_parameters_or_after_an_acknowledgement() {
    let map = r#"<primitive id="power" class="stonith" type="lab"><instance_attributes id="i">
        <nvpair id="m" name="pcmk_host_map" value="b:2"/></instance_attributes></primitive>"#;
    let target = Some("b".into());
    for repair in [
        change("replace", "resources", map),
        Request::ForgetFencing { target },
    ] {
        let mut stage = miswired();
        stage.heard.remove("b");
        stage.pass(60_000);
        assert!(b_still_serves(&stage));
        stage.ask(repair);
        stage.pass(40_000);
        assert!(!b_still_serves(&stage) && !blames(&stage));
    }
}

#[test]
fn a_node_that_returns_in_the_life_that_a_device_has_ended_gives_it_away() {
    let mut stage = serving_on_b();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("b");
    stage.pass(60_000);
    assert!(!b_still_serves(&stage) && !blames(&stage));
    stage.heard.insert("b");
    stage.pass(2_000);
    assert!(blames(&stage));
}

#[test]
fn a_device_that_guards_storage_leaves_its_node_running_and_is_not_blamed() {
    let mut stage = serving_on_b();
    let scsi = r#"<primitive id="power" class="stonith" type="fence_scsi"/>"#;
    stage.ask(change("replace", "resources", scsi));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(2_000);
    stage.ask(reboot_b());
    stage.pass(20_000);
    assert!(stage.fenced == ["b"] && !blames(&stage));
}

#[test]
fn a_device_that_reports_a_running_node_as_off_is_named() {
    let mut stage = serving_on_b();
    stage.power = Some(("power", false));
    stage.pass(90_000);
    assert!(blames(&stage));
    // The machine that it really controls may have been switched on.
    stage.power = Some(("power", true));
    stage.pass(20_000);
    assert!(blames(&stage));
    stage.ask(Request::ForgetFencing {
        target: Some("b".into()),
    });
    stage.pass(20_000);
    assert!(!blames(&stage));
}

/// Node b fires the device of a, which controls b's own outlet. So b can never report what the device has said.
#[test]
fn a_device_that_has_switched_off_the_node_that_fired_it_is_named() {
    for is_on in [false, true] {
        let mut stage = Stage::pair();
        (stage.term, stage.leader) = (stage.term + 1, "b");
        let (term, leader) = (stage.term, Some("b".into()));
        stage.tell(Input::Leader { term, leader });
        stage.pass(1_000);
        stage.apply(Entry::FenceIntent {
            intent: "asked-b-1".to_owned(),
            target: "a".into(),
            life_number: 1,
            action: "reboot".to_owned(),
            deadline_s: stage.moment().wall_s + 120,
            origin: "root".to_owned(),
        });
        stage.lose_b();
        (stage.power, stage.fences_with) = (Some(("power", is_on)), Some(Grade::VerifiedOff));
        stage.pass(60_000);
        assert_eq!(stage.took_over.len(), 1);
        let concerns = stage.node.view(stage.moment()).concerns;
        let is_named = concerns
            .iter()
            .any(|c| c.what.contains("power has reported a as off"));
        assert_eq!(is_named, !is_on);
    }
}

#[test]
fn what_a_device_said_of_a_machine_is_not_held_against_it_after_a_reinstallation() {
    let say_off_once = |stage: &mut Stage| {
        stage.power = Some(("power", false));
        stage.asked_power.clear();
        while !stage.asked_power.iter().any(|(node, _)| node == "b") {
            stage.pass(100);
        }
        stage.power = None;
    };
    let mut stage = serving_on_b();
    say_off_once(&mut stage);
    stage.apply(Entry::MemberAdded(member("b", 4)));
    stage.lives.insert("b", (1, "new", 1));
    stage.pass(10_000);
    say_off_once(&mut stage);
    stage.pass(10_000);
    assert!(!blames(&stage));
}

/// The log prefers this node, and b knows that.
fn prefer(stage: &mut Stage, node: &str) {
    let known = stage.node.replicated().preferred.clone();
    stage.stalls = true;
    stage.apply(Entry::Preferred {
        node: node.into(),
        slowest_ms: known.map_or(0, |p| p.slowest_ms),
        worth: BTreeMap::new(),
    });
    let index = stage.index.to_string();
    let b = stage.statuses.entry("b".to_owned()).or_default();
    b.attributes
        .insert("private:systole-preference".to_owned(), index);
    b.stamp.sequence += 1;
    stage.publish("b");
}

#[test]
fn one_of_two_does_not_fire_at_each_flap_of_a_link() {
    let mut stage = Stage::pair();
    // The device takes a moment, in which the link returns.
    for _ in 0..3 {
        prefer(&mut stage, "a");
        let before = stage.fenced.len();
        stage.heard.remove("b");
        for _ in 0..600 {
            if stage.fenced.len() == before {
                stage.pass(100);
            }
        }
        stage.heard.insert("b");
        stage.pass(400);
        answer(
            &mut stage,
            format!("a-{}-1-alone-{}", life(1, "a"), before + 1),
        );
        stage.pass(20_000);
    }
    assert_eq!(stage.fenced, ["b"]);
    assert!(stage.took_over.is_empty() && blames(&stage));
}

fn answer(stage: &mut Stage, intent: String) {
    let outcome = FenceOutcome::Confirmed {
        grade: Grade::VerifiedOff,
        device: "power".to_owned(),
        by: "a".into(),
        tried: String::new(),
    };
    stage.tell(Input::FenceDone { intent, outcome });
}

/// Node b coordinates and has itself fenced, which takes this long. Then a takes over, and b boots.
fn b_fences_itself(stage: &mut Stage, took_ms: u64) {
    (stage.term, stage.leader) = (stage.term + 1, "b");
    let (term, leader) = (stage.term, Some("b".into()));
    stage.tell(Input::Leader { term, leader });
    stage.pass(1_000);
    stage.apply(Entry::FenceIntent {
        intent: "asked-b-1".to_owned(),
        target: "b".into(),
        life_number: 1,
        action: "reboot".to_owned(),
        deadline_s: stage.moment().wall_s + 120,
        origin: "root".to_owned(),
    });
    stage.pass(took_ms);
    stage.lose_b();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(60_000);
    assert_eq!(stage.took_over.len(), 1);
    stage.lives.insert("b", (2, "second", 1));
    stage.heard.insert("b");
    stage.pass(30_000);
}

/// How long a waits for the preferred b, beyond what it takes if it is preferred itself.
fn wait_ms(cluster: impl Fn() -> Stage) -> u64 {
    let [first_ms, second_ms] = ["a", "b"].map(|preferred| {
        let mut stage = cluster();
        prefer(&mut stage, preferred);
        let (fired, lost_ms) = (stage.fenced.len(), stage.now_ms);
        stage.lose_b();
        while stage.fenced.len() == fired {
            assert!(stage.now_ms < lost_ms + MINUTES_MS);
            stage.pass(100);
        }
        stage.now_ms - lost_ms
    });
    second_ms - first_ms
}

#[test]
fn a_slow_device_is_known_although_the_coordinator_was_its_target() {
    let taught = || {
        let mut stage = Stage::pair();
        b_fences_itself(&mut stage, 15_000);
        stage
    };
    assert!(wait_ms(taught) >= 30_000);
}

#[test]
fn the_time_is_known_for_as_long_as_the_devices_stay_the_same() {
    let mut stage = serving_on_b();
    let time_ms = |stage: &Stage| stage.node.view(stage.moment()).members[1].fence_time_ms;
    assert_eq!(time_ms(&stage), None);
    stage.ask(reboot_b());
    stage.pass(15_000);
    stage.heard.remove("b");
    let intent = stage.node.replicated().fencing[0].intent.clone();
    answer(&mut stage, intent);
    stage.pass(5_000);
    assert!(matches!(time_ms(&stage), Some(15_000..=15_200)));
    for password in ["first", "second"] {
        let same = format!(
            r#"<primitive id="power"><instance_attributes id="i"><nvpair id="pw" name="password" value="{password}"/></instance_attributes></primitive>"#
        );
        stage.ask(change("modify", "resources", &same));
        assert!(
            stage
                .node
                .configuration()
                .to_xml_compact()
                .contains(password)
        );
        assert!(time_ms(&stage).is_some(), "only the password is another");
    }
    let other = r#"<primitive id="power" class="stonith" type="ipmi"/>"#;
    stage.ask(change("replace", "resources", other));
    assert_eq!(time_ms(&stage), None, "that was another device");
}

#[test]
fn a_machine_that_is_found_off_teaches_nothing() {
    let mut stage = serving_on_b();
    stage.power = Some(("power", true));
    stage.pass(70_000);
    stage.power = Some(("power", false));
    stage.heard.remove("b");
    stage.pass(20_000);
    assert!(!b_still_serves(&stage));
    let view = stage.node.view(stage.moment());
    assert_eq!(view.members[1].fence_time_ms, None);
}

#[test]
fn the_wait_is_shorter_once_both_nodes_have_been_fenced_quickly() {
    let taught = |of_a: bool, delay: &str| {
        let mut stage = Stage::pair();
        stage.ask(option("priority-fencing-delay", delay));
        b_fences_itself(&mut stage, 200);
        if of_a {
            // What b has measured in an earlier life of a.
            let entry = |e: &Entry| serde_json::to_string(e).unwrap();
            let mut all = stage.applied.iter().map(entry);
            let of_b = all.find(|json| json.contains("FenceTook")).unwrap();
            stage.apply(serde_json::from_str(&of_b.replace("\"b\"", "\"a\"")).unwrap());
        }
        stage
    };
    let whole_ms = Settings::default().takeover_delay_ms;
    assert!(wait_ms(|| taught(true, "0")) < whole_ms - 2_000);
    assert!(wait_ms(|| taught(false, "0")) >= whole_ms - 100);
    assert!(wait_ms(|| taught(true, "10s")) >= 9_900);
}
