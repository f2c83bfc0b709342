//! What the success of each kind of fence device proves (safety.md, 24, 39 and 40).

#![allow(clippy::unwrap_used)] // nothing here but tests

use crate::stage::{Stage, change, option, options, prefers, resource};
use crmd_core::{
    entry::{Entry, SbdDaemon},
    input::{FenceOutcome, Input},
};
use protocol::{fencing::Grade, request::Request};

const WAIT_MS: u64 = 90_000;

/// Node a leads, r runs on b, and the only device always reports success.
fn fenced_by(agent: &str) -> Stage {
    let mut stage = Stage::coordinating();
    (stage.obey, stage.fences_with) = (true, Some(Grade::VerifiedOff));
    let device = format!(
        r#"<primitive id="power" class="stonith" type="{agent}"><instance_attributes id="i"><nvpair id="d" name="devices" value="/dev/a,/dev/b"/></instance_attributes></primitive>"#
    );
    for request in [
        options(),
        resource(),
        prefers("b"),
        change("create", "resources", &device),
    ] {
        stage.ask(request);
    }
    stage.pass(3_000);
    assert!(stage.starts().contains(&"b"));
    stage.said.clear();
    stage.ran.clear();
    stage
}

fn b_watches(stage: &mut Stage, disks: &[&str]) {
    let b = stage.statuses.get_mut("b").unwrap();
    let daemon = SbdDaemon::new(disks.iter().map(|disk| (*disk).to_owned()), WAIT_MS);
    b.attributes.insert(
        "private:systole-sbd".to_owned(),
        serde_json::to_string(&daemon).unwrap(),
    );
    b.attributes
        .retain(|name, _| !disks.is_empty() || !name.ends_with("sbd"));
    b.stamp.sequence += 1;
    stage.publish("b");
    stage.pass(2_000);
}

fn concerns(stage: &Stage) -> String {
    format!("{:?}", stage.node.view(stage.moment()).concerns)
}

fn ask(stage: &mut Stage, action: &str) {
    stage.ask(Request::Fence {
        target: "b".into(),
        action: action.to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    });
}

#[test]
fn a_message_counts_after_its_wait_even_if_that_exceeds_the_time_out() {
    let mut stage = fenced_by("fence_sbd");
    b_watches(&mut stage, &["/dev/b", "/dev/a"]);
    assert!(stage.applied.iter().any(|entry| matches!(
        entry,
        Entry::Sbd {
            daemon: Some(_),
            ..
        }
    )));
    stage.heard.remove("b");
    stage.pass(WAIT_MS);
    assert!(stage.starts().is_empty());
    stage.pass(15_000);
    assert_eq!(stage.fenced, ["b"]);
    assert!(!stage.starts().is_empty());
}

#[test]
fn a_message_that_nobody_would_read_is_not_written() {
    for (disks, why) in [
        (&[][..], "b is not known to run sbd"),
        (&["/dev/c"], "sbd on b watches other disks"),
    ] {
        let mut stage = fenced_by("fence_sbd");
        b_watches(&mut stage, &["/dev/a", "/dev/b"]);
        b_watches(&mut stage, disks);
        assert!(concerns(&stage).contains(why), "{}", concerns(&stage));
        stage.heard.remove("b");
        stage.pass(2 * WAIT_MS);
        assert!(stage.fenced.is_empty() && stage.starts().is_empty());
    }
}

#[test]
fn a_node_without_its_storage_may_still_be_heard_and_is_not_unfenced_meanwhile() {
    let mut stage = fenced_by("fence_scsi");
    ask(&mut stage, "reboot");
    stage.power = Some(("power", false));
    stage.pass(1_000);
    assert!(!stage.starts().is_empty() && !stage.starts().contains(&"b"));
    stage.pass(30_000);
    assert!(
        !concerns(&stage).contains("reported b as off"),
        "{}",
        concerns(&stage)
    );
    ask(&mut stage, "on");
    stage.pass(1_000);
    assert!(stage.opened.is_empty());
}

#[test]
fn a_device_that_has_called_a_running_node_off_proves_nothing() {
    for agent in ["fence_scsi", "fence_ipmilan"] {
        let mut stage = fenced_by(agent);
        stage.power = Some(("power", false));
        stage.pass(40_000);
        assert!(
            stage
                .applied
                .iter()
                .any(|entry| matches!(entry, Entry::Miswired(_)))
        );
        stage.heard.remove("b");
        stage.pass(60_000);
        assert!(stage.fenced.is_empty() && stage.starts().is_empty());
    }
}

/// The same with a disk on which a and b have been unfenced.
fn unfenced() -> Stage {
    let mut stage = fenced_by("fence_scsi");
    let device = r#"<primitive id="power" class="stonith" type="fence_scsi"><meta_attributes id="m"><nvpair id="u" name="provides" value="unfencing"/></meta_attributes></primitive>"#;
    stage.power = Some(("power", true));
    stage.ask(change("replace", "resources", device));
    ask(&mut stage, "on");
    stage.pass(70_000);
    assert_eq!(stage.opened, ["a", "b"]);
    assert!(stage.fenced.is_empty());
    stage
}

fn is_blamed(stage: &Stage) -> bool {
    let mut entries = stage.applied.iter();
    entries.any(|entry| matches!(entry, Entry::Miswired(_)))
}

#[test]
fn the_only_node_without_its_access_is_fenced_unless_the_cluster_is_in_maintenance() {
    let mut stage = unfenced();
    stage.ask(option("maintenance-mode", "true"));
    stage.is_cut_off = true;
    stage.pass(130_000);
    assert!(stage.fenced.is_empty());
    stage.ask(option("maintenance-mode", "false"));
    stage.pass(15_000);
    assert_eq!(stage.fenced, ["a"]);
    assert!(!is_blamed(&stage));
}

#[test]
fn a_disk_that_has_lost_all_keys_gets_nobody_fenced() {
    let mut stage = unfenced();
    stage.power = Some(("power", false));
    stage.pass(130_000);
    assert!(stage.fenced.is_empty() && is_blamed(&stage));
}

#[test]
fn a_single_off_about_the_access_of_a_node_gets_nobody_fenced() {
    let mut stage = unfenced();
    stage.is_cut_off = true;
    stage.asked_power.clear();
    let was_asked = (0..700).any(|_| {
        stage.pass(100);
        stage.asked_power.iter().any(|(node, _)| node == "a")
    });
    assert!(was_asked);
    stage.is_cut_off = false;
    stage.pass(130_000);
    assert!(stage.fenced.is_empty() && !is_blamed(&stage));
}

#[test]
fn the_status_of_an_outside_agent_is_no_proof() {
    for (agent, is_believed) in [("fence_ipmilan", true), ("fence_xvm", false)] {
        let mut stage = fenced_by(agent);
        stage.power = Some(("power", true));
        stage.pass(70_000);
        stage.power = Some(("power", false));
        stage.heard.remove("b");
        stage.pass(10_000);
        assert!(!stage.starts().is_empty(), "{agent}");
        assert_eq!(stage.fenced.is_empty(), is_believed, "{agent}");
    }
}

#[test]
fn an_outside_agent_that_does_not_have_a_running_node_is_not_blamed() {
    let mut stage = fenced_by("fence_xvm");
    stage.power = Some(("power", false));
    stage.pass(40_000);
    assert!(!concerns(&stage).contains("reported b as off"));
    stage.heard.remove("b");
    stage.pass(20_000);
    assert_eq!(stage.fenced, ["b"]);
    assert!(!stage.starts().is_empty());
}

#[test]
fn a_message_without_named_disks_needs_the_same_disks_on_both_nodes() {
    let mut stage = fenced_by("fence_sbd");
    let device = r#"<primitive id="power" class="stonith" type="fence_sbd"/>"#;
    stage.ask(change("replace", "resources", device));
    let own = SbdDaemon::new(["/dev/a".to_owned()], WAIT_MS);
    stage.tell(Input::Sbd(Some(own)));
    for (disk, is_unread) in [("/dev/a", false), ("/dev/c", true)] {
        b_watches(&mut stage, &[disk]);
        let said = concerns(&stage);
        assert_eq!(
            said.contains("sbd on b watches other disks"),
            is_unread,
            "{said}"
        );
    }
}

#[test]
fn a_coordinator_without_its_storage_hands_over_and_stops_all_that_it_can() {
    let mut stage = fenced_by("fence_scsi");
    let part =
        |id| format!(r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"/>"#);
    stage.ask(change(
        "create",
        "resources",
        &format!(
            r#"<group id="g">{}{}</group>"#,
            part("address"),
            part("disk")
        ),
    ));
    stage.ask(change(
        "create",
        "constraints",
        r#"<rsc_location id="g-a" rsc="g" node="a" score="INFINITY"/>"#,
    ));
    stage.pass(3_000);
    stage.ran.clear();
    stage.stuck.insert("disk");
    stage.ask(change(
        "modify",
        "constraints",
        r#"<rsc_location id="g-a" score="-INFINITY"/>"#,
    ));
    // Nobody takes the lead before the fencing, and it asks again after 5 s.
    stage.pass(6_000);
    assert_eq!(stage.fenced, ["a"]);
    assert_eq!(stage.handed_to, [2, 3]);
    assert!(
        stage
            .ran
            .contains(&("address".to_owned(), "stop".to_owned())),
        "{:?}",
        stage.ran
    );
}

/// A pair whose device has reported b as on. r runs on a.
fn pair_fenced_by(agent: &str, parameters: &str) -> Stage {
    let mut stage = Stage::pair();
    let device = format!(
        r#"<primitive id="power" class="stonith" type="{agent}"><instance_attributes id="i">{parameters}</instance_attributes></primitive>"#
    );
    for request in [
        change("replace", "resources", &device),
        resource(),
        prefers("a"),
    ] {
        stage.ask(request);
    }
    stage.power = Some(("power", true));
    stage.pass(130_000);
    stage.ran.clear();
    stage
}

#[test]
fn one_of_two_that_has_lost_its_access_stops_and_fences_nobody() {
    for is_cut_off in [false, true] {
        let mut stage = pair_fenced_by("fence_scsi", "");
        stage.is_cut_off = is_cut_off;
        stage.lose_b();
        stage.pass(50_000);
        assert_eq!(stage.fenced.is_empty(), is_cut_off);
        assert_eq!(
            stage.ran.contains(&("r".to_owned(), "stop".to_owned())),
            is_cut_off
        );
    }
}

#[test]
fn one_of_two_writes_a_message_although_the_controller_is_silent() {
    let mut stage = pair_fenced_by("fence_ipmilan", "");
    stage.ask(change(
        "create",
        "resources",
        r#"<primitive id="sbd" class="stonith" type="fence_sbd"/>"#,
    ));
    b_watches(&mut stage, &["/dev/a"]);
    stage.power = None;
    stage.lose_b();
    stage.pass(50_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn a_cycle_that_costs_the_quorum_is_followed_by_one_attempt_at_a_proof() {
    let mut stage = pair_fenced_by(
        "fence_ipmilan",
        r#"<nvpair id="m" name="method" value="cycle"/>"#,
    );
    stage.fences_with = Some(Grade::AcknowledgedTrusted);
    ask(&mut stage, "reboot");
    stage.pass(100);
    assert_eq!(stage.fenced, ["b"]);
    stage.lose_b();
    stage.pass(180_000);
    assert_eq!(stage.fenced, ["b", "b"]);
}

/// a orders b to be cut off, and loses the lead. The next coordinator repeats the order, and records that it has failed. Only then does the
/// first order succeed. The device is delegated, so nobody else can find that out.
#[test]
fn a_cut_that_succeeds_after_its_failure_was_recorded_is_repeated_unless_it_was_undone() {
    for is_undone in [false, true] {
        let mut stage = fenced_by("fence_ifmib");
        stage.fences_with = None;
        ask(&mut stage, "off");
        let (intent, leader) = (stage.fenced_intent.clone(), Some("c".into()));
        stage.tell(Input::Leader { term: 3, leader });
        stage.apply(Entry::FenceResult {
            intent: intent.clone(),
            target: "b".into(),
            life_number: 1,
            result: Err("it does not answer".to_owned()),
            device: String::new(),
            by: None,
            at_s: stage.moment().wall_s,
            proven: None,
            is_takeover: false,
        });
        let outcome = FenceOutcome::Confirmed {
            grade: Grade::VerifiedOff,
            device: "power".to_owned(),
            by: "a".into(),
            tried: String::new(),
        };
        stage.tell(Input::FenceDone { intent, outcome });
        (stage.term, stage.leader) = (3, "c");
        stage.pass(30_000);
        if is_undone {
            stage.apply(Entry::FenceIntent {
                intent: "unfencing".to_owned(),
                target: "b".into(),
                life_number: 1,
                action: "on".to_owned(),
                deadline_s: stage.moment().wall_s + 60,
                origin: "root".to_owned(),
            });
        }
        stage.fences_with = Some(Grade::VerifiedOff);
        stage.lead(4);
        stage.pass(5_000);
        assert_eq!(stage.node.replicated().members["b"].is_active(), is_undone);
    }
}
