//! Two nodes lose each other: one of them may lead alone, never both (safety.md, 15 to 20).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    message::Message,
};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    settings::Settings,
    view::Alone,
};
use stage::{Stage, life, option, prefers, resource};
use std::collections::{BTreeMap, BTreeSet};

/// r runs on b, and the fence device confirms that its target is off.
fn b_serves() -> Stage {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("b"));
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"b"));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage
}

fn prefer(stage: &mut Stage, node: &str) {
    let (node, slowest_ms) = (node.into(), 0);
    stage.apply(Entry::Preferred {
        node,
        slowest_ms,
        worth: BTreeMap::new(),
    });
    prefer_again(stage);
}

/// Loses b for a minute: this node must neither fence b nor lead alone.
fn loses_b_in_vain(stage: &mut Stage) {
    stage.lose_b();
    stage.pass(60_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert!(stage.took_over.is_empty());
}

/// Node b learns the current preference.
fn prefer_again(stage: &mut Stage) {
    let index = stage.node.replicated().preferred.clone().unwrap().index;
    let b = stage.statuses.entry("b".to_owned()).or_default();
    let name = "private:systole-preference".to_owned();
    b.attributes.insert(name, index.to_string());
    b.stamp.sequence += 1;
    stage.publish("b");
}

#[test]
fn who_survives_the_other_leads_alone_and_takes_its_resources() {
    let mut stage = b_serves();
    let database = r#"<primitive id="db" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m"><nvpair id="p10" name="priority" value="10"/></meta_attributes></primitive>"#;
    stage.ask(stage::change("create", "resources", database));
    stage.pass(10_000);
    let preferred = stage.node.replicated().preferred.clone();
    assert_eq!(preferred.unwrap().node, "a".into(), "it runs the database");
    prefer(&mut stage, "a");
    stage.fenced.clear();
    stage.lose_b();
    stage.pass(Settings::default().failure_timeout_ms + 1_000);
    assert_eq!(stage.took_over, [BTreeSet::from([2])]);
    assert_eq!(stage.fenced, ["b"], "fenced only once");
    stage.pass(1_000);
    assert_eq!(stage.starts().last(), Some(&"a"));
}

#[test]
fn who_is_not_preferred_lets_the_other_fire_first() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.lose_b();
    let settings = Settings::default();
    stage.pass(settings.failure_timeout_ms + settings.takeover_delay_ms - 500);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(1_000);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn a_node_that_waits_out_a_stall_says_when_it_will_fence() {
    for preferred in ["a", "b"] {
        let mut stage = b_serves();
        prefer(&mut stage, preferred);
        stage.lose_b();
        stage.pass(Settings::default().failure_timeout_ms - 100);
        let view = stage.node.view(stage.moment());
        assert_eq!((view.quorate, &*view.members[1].state), (false, "online"));
        let Some(Alone::FencesIn(ms)) = view.alone else {
            panic!("{:?}", view.alone);
        };
        stage.pass(ms.saturating_sub(500));
        assert_eq!(stage.fenced, Vec::<String>::new());
        stage.pass(1_000);
        assert_eq!(stage.fenced, ["b"]);
    }
}

#[test]
fn priority_fencing_delay_takes_the_place_of_the_usual_wait() {
    let mut stage = b_serves();
    stage.ask(option("priority-fencing-delay", "25s"));
    prefer(&mut stage, "b");
    stage.lose_b();
    stage.pass(Settings::default().failure_timeout_ms + 25_000 - 500);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(1_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn nobody_waits_for_a_host_on_which_nothing_answers() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.finding = Some(HostFinding::AllRefused);
    stage.lose_b();
    let peer = "b".into();
    stage.tell(Input::LinkClosed { peer });
    assert_eq!(stage.took_over.len(), 1);
}

/// A firewall between the two resets every connection: to each node it looks as if nothing runs on the other.
#[test]
fn what_a_firewall_can_say_is_no_news() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.finding = Some(HostFinding::Reset);
    stage.lose_b();
    let peer = "b".into();
    stage.tell(Input::LinkClosed { peer });
    stage.pass(Settings::default().takeover_delay_ms);
    assert_eq!(stage.fenced, Vec::<String>::new(), "b fires first");
}

#[test]
fn while_the_log_changes_its_mind_both_wait_and_not_equally_long() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    let (node, slowest_ms) = ("a".into(), 0);
    stage.apply(Entry::Preferred {
        node,
        slowest_ms,
        worth: BTreeMap::new(),
    });
    stage.lose_b();
    let settings = Settings::default();
    stage.pass(settings.failure_timeout_ms + 2 * settings.takeover_delay_ms - 500);
    assert_eq!(stage.fenced, Vec::<String>::new(), "b may not know it yet");
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn a_node_that_may_take_over_stops_nothing_meanwhile() {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(2_000);
    stage.lose_b();
    stage.pass(120_000);
    assert!(!stage.ran.iter().any(|(_, operation)| operation == "stop"));
    assert!(stage.took_over.is_empty(), "no device has answered");
}

#[test]
fn what_only_accepts_a_command_proves_too_little_and_a_person_may_say_more() {
    let mut stage = b_serves();
    stage.fences_with = Some(Grade::Acknowledged);
    stage.lose_b();
    stage.pass(60_000);
    assert!(stage.took_over.is_empty());
    assert_eq!(
        stage.fenced,
        ["b"],
        "a second command could hit it when it is back"
    );
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1);
    assert!(
        stage.answers.contains(&Response::Done),
        "{:?}",
        stage.answers
    );
    assert_eq!(stage.starts().last(), Some(&"a"));
}

#[test]
fn without_fencing_a_person_decides() {
    let mut stage = b_serves();
    stage.ask(option("s", "x"));
    stage.ask(option("stonith-enabled", "false"));
    loses_b_in_vain(&mut stage);
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    assert_eq!(stage.took_over.len(), 1);
}

#[test]
fn after_a_boot_a_node_waits_for_the_other() {
    let mut stage = b_serves();
    // The log has admitted this node in another life than its current one.
    let (node, life) = ("a".into(), life(1, "before"));
    let (left, detached) = ("a".into(), Vec::new());
    stage.apply(Entry::Left {
        node: left,
        life: stage::life(1, "a"),
        detached,
    });
    stage.apply(Entry::Admitted { node, life });
    loses_b_in_vain(&mut stage);
}

/// The log lists only a and b as members, and says that b was down once.
fn was_a_pair(stage: &mut Stage, by: Grade) {
    let node = "c".into();
    stage.apply(Entry::MemberRemoved { node });
    for name in ["a", "b"] {
        let (node, life) = (name.into(), life(1, name));
        stage.apply(Entry::Admitted { node, life });
    }
    stage.apply(Entry::FenceResult {
        intent: "before".to_owned(),
        target: "b".into(),
        life_number: 1,
        result: Ok(by),
        device: "power".to_owned(),
        by: None,
        at_s: 0,
        proven: None,
        is_takeover: false,
    });
}

/// b was declared down and a led alone; then a rebooted.
fn a_boots_after_b_ended(by: Grade, left: bool) -> Stage {
    let mut stage = Stage::in_life(life(2, "a2"));
    stage.obey = true;
    stage.heard.clear();
    was_a_pair(&mut stage, by);
    if left {
        let (node, life, detached) = ("a".into(), life(1, "a"), Vec::new());
        stage.apply(Entry::Left {
            node,
            life,
            detached,
        });
    }
    let (voters, learners) = (vec![[1].into()], BTreeSet::new());
    stage.tell(Input::RaftMembers { voters, learners });
    stage.lead(stage.term);
    stage.pass(15_000);
    stage
}

/// The declaration was wrong: b was up behind a cut cable, had a fenced, and leads.
#[test]
fn a_persons_word_ends_with_the_life_of_who_leads_alone_on_it() {
    let serves = |stage: &Stage| stage.node.replicated().members["a"].is_active_in(&life(2, "a2"));
    assert!(serves(&a_boots_after_b_ended(Grade::VerifiedOff, false)));

    let mut stage = a_boots_after_b_ended(Grade::Human, true);
    assert!(!serves(&stage));
    let view = stage.node.view(stage.moment());
    assert_eq!(view.alone, Some(Alone::ForPerson));
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(5_000);
    assert!(serves(&stage));

    let mut stage = a_boots_after_b_ended(Grade::Human, false);
    stage.heard.insert("b");
    stage.pass(5_000);
    assert!(
        !serves(&stage),
        "it was never down and may be running resources"
    );
    stage.lives.insert("b", (2, "b2", 1));
    stage.pass(5_000);
    assert!(serves(&stage), "b has booted");
}

/// The node that served all the time continues, whatever its term.
#[test]
fn who_has_only_booted_gives_way() {
    let mut stage = a_boots_after_b_ended(Grade::Human, false);
    stage.heard.insert("b");
    stage.beat_as_leader("b", 1);
    stage.pass(1_000);
    assert!(stage.distrusts_log);
}

#[test]
fn one_of_three_never_leads_alone() {
    let mut stage = Stage::serving();
    stage.ask(stage::options());
    stage.ask(stage::device());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(1_000);
    stage.heard.clear();
    stage.stalls = true;
    stage.pass(60_000);
    assert!(stage.took_over.is_empty());
    assert_eq!(stage.fenced, Vec::<String>::new());
}

/// The log says that b was fenced once. b is up again, but is heard only a moment after this daemon has started.
#[test]
fn what_the_log_tells_of_old_times_ends_nobody() {
    let mut stage = Stage::new();
    stage.fences_with = Some(Grade::VerifiedOff);
    let (voters, learners) = (vec![[1, 2].into()], BTreeSet::new());
    stage.tell(Input::RaftMembers { voters, learners });
    was_a_pair(&mut stage, Grade::VerifiedOff);
    stage.pass(100);
    let (term, leader) = (2, None);
    stage.tell(Input::Leader { term, leader });
    stage.lives.insert("b", (2, "b2", 1));
    stage.pass(5_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert!(stage.took_over.is_empty());
}

/// b was fenced, and another machine has joined under its name, which counts its lives from 1 again.
#[test]
fn a_device_is_asked_anew_of_another_machine() {
    let mut stage = Stage::serving();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(stage::options());
    stage.ask(stage::device());
    stage.pass(4_000);
    stage.heard.remove("b");
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["b"]);
    let node = "b".into();
    stage.apply(Entry::MemberRemoved { node });
    stage.apply(Entry::MemberAdded(stage::member("b", 4)));
    stage.lives.insert("b", (1, "other", 1));
    stage.heard.insert("b");
    stage.pass(4_000);
    assert!(stage.node.replicated().members["b"].is_active());
    stage.heard.remove("b");
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["b", "b"]);
}

#[test]
fn who_waits_does_so_for_longer_than_the_slowest_device_takes() {
    let mut stage = b_serves();
    let (node, slowest_ms) = ("b".into(), 20_000);
    stage.apply(Entry::Preferred {
        node,
        slowest_ms,
        worth: BTreeMap::new(),
    });
    prefer_again(&mut stage);
    stage.lose_b();
    stage.pass(Settings::default().failure_timeout_ms + 39_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(2_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn in_maintenance_nobody_is_fenced() {
    let mut stage = b_serves();
    stage.ask(option("maintenance-mode", "true"));
    loses_b_in_vain(&mut stage);
}

/// A node has no quorum between becoming the only voter and becoming the leader.
#[test]
fn who_is_about_to_lead_stops_nothing() {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(2_000);
    stage.lose_b();
    stage.pass(30_000);
    let (voters, learners) = (vec![[1].into()], BTreeSet::new());
    stage.leader = "nobody";
    let (term, leader) = (9, None);
    stage.tell(Input::Leader { term, leader });
    stage.tell(Input::RaftMembers { voters, learners });
    stage.pass(100);
    assert!(!stage.ran.iter().any(|(_, operation)| operation == "stop"));
}

/// r runs on b, which is preferred, and whose device reports it on.
fn b_has_power() -> Stage {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.power = Some(("ipmi", true));
    stage.pass(Settings::default().power_check_ms);
    stage
}

#[test]
fn who_has_no_power_is_down_without_a_shot_and_without_waiting() {
    let mut stage = b_has_power();
    stage.power = Some(("ipmi", false));
    stage.lose_b();
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1);
    assert_eq!(stage.asked_power.last(), Some(&("b".to_owned(), true)));
    stage.pass(100);
    assert_eq!(stage.starts().last(), Some(&"a"));
    assert_eq!(stage.opened, ["b"], "switched on again");
}

/// The device may watch another machine's outlet, or report "off" for whatever it cannot reach.
#[test]
fn who_never_said_on_proves_nothing_with_off() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.power = Some(("ipmi", false));
    stage.pass(Settings::default().power_check_ms);
    stage.lose_b();
    stage.pass(5_000);
    assert!(stage.took_over.is_empty());
}

#[test]
fn another_device_than_the_one_that_said_on_proves_nothing() {
    let mut stage = b_has_power();
    stage.power = Some(("pdu", false));
    stage.lose_b();
    stage.pass(5_000);
    assert!(stage.took_over.is_empty());
}

/// A device is added this long after a question. The fencing daemon uses it a moment later, and b loses power 3 s after that.
fn loses_power_behind_a_new_device(since_question_ms: u64) -> Stage {
    let mut stage = b_has_power();
    stage.asked_power.clear();
    while stage.asked_power.is_empty() {
        stage.pass(500);
    }
    stage.pass(since_question_ms);
    let pdu = r#"<primitive id="pdu" class="stonith" type="lab"/>"#;
    stage.ask(stage::change("create", "resources", pdu));
    stage.pass(100);
    stage.power = Some(("pdu", true));
    stage.pass(3_000);
    stage.power = Some(("pdu", false));
    stage.lose_b();
    stage.pass(1_000);
    stage
}

#[test]
fn a_new_device_is_asked_soon_although_another_has_just_answered() {
    assert_eq!(loses_power_behind_a_new_device(500).took_over.len(), 1);
}

#[test]
fn a_new_device_is_asked_soon_although_the_old_one_answers_once_more() {
    assert_eq!(loses_power_behind_a_new_device(20_000).took_over.len(), 1);
}

#[test]
fn on_before_a_boot_is_no_word_of_the_life_after_it() {
    let mut stage = b_has_power();
    stage.power = None;
    stage.lives.insert("b", (2, "b2", 1));
    stage.pass(5_000);
    stage.power = Some(("ipmi", false));
    stage.lose_b();
    stage.pass(5_000);
    assert!(stage.took_over.is_empty());
}

/// Both nodes lead alone, because an operator has declared each of them down.
fn both_lead() -> Stage {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(2_000);
    stage.lose_b();
    stage.pass(5_000);
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1);
    stage
}

fn stops(stage: &Stage) -> usize {
    let stops = stage.ran.iter().filter(|(r, o)| r == "r" && o == "stop");
    stops.count()
}

#[test]
fn of_two_clusters_under_one_name_the_earlier_one_gives_way() {
    let mut stage = both_lead();
    stage.beat_as_leader("b", stage.term + 100);
    stage.pass(5_000);
    assert_eq!(stops(&stage), 1);
    assert!(stage.distrusts_log && stage.has_left);
}

#[test]
fn the_later_one_stays_and_late_beats_of_the_dead_end_nobody() {
    let mut stage = both_lead();
    stage.beat_as_leader("b", 3);
    stage.pass(5_000);
    assert_eq!(stops(&stage), 0);
    assert!(!stage.distrusts_log);
}

/// This node was the last to be stopped and is the only voter; then the other node was ordered to continue without it.
#[test]
fn who_is_no_member_any_more_begins_nothing_alone() {
    let mut stage = b_serves();
    stage.heard.remove("b");
    stage.tell(Input::Disowned { by: "b".into() });
    let voters = vec![[1].into()];
    stage.tell(Input::VotersInLog {
        voters: voters.clone(),
    });
    let learners = BTreeSet::new();
    stage.tell(Input::RaftMembers { voters, learners });
    stage.pass(15_000);
    assert_eq!(stage.starts().last(), Some(&"b"));
    let node = "b".into();
    stage.apply(Entry::MemberRemoved { node });
    stage.pass(5_000);
    assert_eq!(
        stage.starts().last(),
        Some(&"a"),
        "b was removed, so a takes over"
    );
}

/// The fencing daemon or the device starts a moment later than the cluster.
#[test]
fn a_device_that_says_nothing_yet_is_asked_again_soon() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.pass(3_000);
    stage.power = Some(("ipmi", true));
    stage.pass(20_000);
    stage.power = Some(("ipmi", false));
    stage.lose_b();
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1);
}

/// A switch restarts: the link between the nodes and the path to the fence device fail together and come back together.
/// If both nodes fired then, both would be off.
#[test]
fn who_fires_second_must_have_seen_the_device_at_work() {
    let mut stage = b_has_power();
    stage.power = None;
    stage.fences_with = None;
    stage.lose_b();
    stage.pass(40_000);
    assert_eq!(stage.fenced, Vec::<String>::new(), "nothing answers");
    stage.power = Some(("ipmi", true));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.pass(Settings::default().takeover_delay_ms + 12_000);
    assert_eq!(stage.fenced, Vec::<String>::new(), "b fires first");
    stage.pass(7_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// The same on the node that fires at once: a command that waited for the device would hit a node that is back.
#[test]
fn nobody_is_shot_because_a_switch_restarts() {
    let mut stage = Stage::pair();
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.power = Some(("ipmi", true));
    stage.pass(2 * Settings::default().power_check_ms);
    prefer_again(&mut stage);
    stage.power = None;
    stage.lose_b();
    stage.pass(60_000);
    assert_eq!(stage.fenced, Vec::<String>::new(), "nothing answers");
    let alone = stage.node.view(stage.moment()).alone;
    assert_eq!(alone, Some(Alone::ForPerson));
    stage.power = Some(("ipmi", true));
    stage.pass(2_900);
    assert_eq!(stage.fenced, Vec::<String>::new(), "b may be back, too");
    stage.pass(6_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// A device accepts a reset but executes it only after the node has rebooted by itself. That must not count as another
/// loss that leads to another reset, and so on.
#[test]
fn a_reset_that_comes_late_does_not_call_for_the_next() {
    let mut stage = b_serves();
    prefer(&mut stage, "a");
    stage.fences_with = Some(Grade::Acknowledged);
    stage.lose_b();
    stage.pass(30_000);
    let before = stage.fenced.len();
    stage.lives.insert("b", (2, "b2", 1));
    stage.heard.insert("b");
    stage.stalls = false;
    stage.pass(5_000);
    stage.lose_b();
    stage.pass(4_000);
    assert_eq!(stage.fenced.len(), before, "the late reset");
    stage.pass(20_000);
    assert!(stage.fenced.len() > before, "it is gone");
}

/// b is off, and there is no quorum to commit that it be switched on.
#[test]
fn a_person_fences_and_switches_on_without_a_quorum() {
    let mut stage = b_serves();
    stage.ask(option("maintenance-mode", "true"));
    stage.lose_b();
    stage.pass(20_000);
    let wish = |action: &str| Request::Fence {
        target: "b".into(),
        action: action.to_owned(),
        timeout_ms: 20_000,
        origin: "root".to_owned(),
    };
    stage.answers.clear();
    stage.ask(wish("on"));
    assert_eq!(stage.opened, ["b"]);
    assert!(matches!(&stage.answers[..], [Response::Fenced { .. }]));
    assert!(stage.took_over.is_empty(), "switching on proves nothing");
    stage.ask(wish("off"));
    stage.pass(1_000);
    assert_eq!(stage.took_over.len(), 1, "and so maintenance can be ended");
}

/// The fencing itself ends the quorum, long before the device confirms it.
#[test]
fn a_requested_fencing_is_answered_although_its_device_is_slow() {
    let mut stage = b_serves();
    stage.fences_with = None;
    stage.answers.clear();
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 120_000,
        origin: "root".to_owned(),
    });
    stage.pass(500);
    assert_eq!(stage.fenced, ["b"]);
    let intent = stage.node.replicated().intents.keys().next().unwrap();
    let intent = intent.clone();
    stage.lose_b();
    stage.pass(90_000);
    assert!(stage.answers.is_empty(), "{:?}", stage.answers);
    let outcome = crmd_core::input::FenceOutcome::Confirmed {
        grade: Grade::VerifiedOff,
        device: "power".to_owned(),
        by: "a".into(),
        tried: String::new(),
    };
    stage.tell(Input::FenceDone { intent, outcome });
    stage.pass(10_000);
    let is_answered = matches!(&stage.answers[..], [Response::Fenced { .. }]);
    assert!(is_answered, "{:?}", stage.answers);
}

/// It would stay off, and so would everything else that it runs.
#[test]
fn the_last_node_does_not_fence_itself() {
    let mut stage = b_serves();
    prefer(&mut stage, "a");
    stage.lose_b();
    stage.pass(20_000);
    assert_eq!(stage.starts().last(), Some(&"a"));
    stage.fenced.clear();
    stage.stuck.insert("r");
    let stops = r#"<primitive id="r"><meta_attributes id="m"><nvpair id="t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#;
    stage.ask(stage::change("modify", "resources", stops));
    stage.pass(60_000);
    assert!(stage.ran.iter().any(|(_, operation)| operation == "stop"));
    assert!(!stage.fenced.iter().any(|node| node == "a"));
    let another = r#"<primitive id="mail" class="ocf" provider="heartbeat" type="Dummy"/>"#;
    stage.ask(stage::change("create", "resources", another));
    stage.pass(2_000);
    let started = ("mail".to_owned(), "start".to_owned());
    assert!(
        stage.ran.contains(&started),
        "a resource that does not stop must not block the others"
    );
    let (target, action) = ("a".into(), "reboot".to_owned());
    stage.ask(Request::Fence {
        target,
        action,
        timeout_ms: 20_000,
        origin: "root".to_owned(),
    });
    stage.pass(2_000);
    assert!(
        !stage.fenced.iter().any(|node| node == "a"),
        "nor on an operator's request"
    );
}

/// Monitors call tools and have time-outs of their own: if a tool waited for a quorum, a healthy service would fail.
#[test]
fn who_waits_for_a_person_answers_its_agents_at_once() {
    let mut stage = b_serves();
    stage.fails_to_fence = true;
    stage.lose_b();
    stage.pass(30_000);
    stage.answers.clear();
    let (name, value) = ("load".to_owned(), Some("3".to_owned()));
    stage.ask(Request::Attribute {
        node: "a".into(),
        name,
        value,
    });
    assert!(matches!(&stage.answers[..], [Response::Done]));
    stage.ask(option("maintenance-mode", "true"));
    stage.pass(2_000);
    assert!(matches!(&stage.answers[..], [_, Response::Refused(_)]));
}

/// DRBD's monitor sets its score every time. If it timed out here, the only copy of the data would be restarted, and DRBD
/// would not promote it until the other node is back.
#[test]
fn a_monitor_that_asks_as_the_coordinator_dies_does_not_wait_for_the_takeover() {
    let mut stage = b_serves();
    stage.fails_to_fence = true;
    stage.lose_b();
    let (term, leader) = (stage.term + 1, Some("b".into()));
    stage.tell(Input::Leader { term, leader });
    stage.answers.clear();
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: "master-r".to_owned(),
        value: Some("1000".to_owned()),
    });
    assert!(stage.answers.is_empty(), "b is not yet known to be lost");
    stage.pass(Settings::default().failure_timeout_ms + 2_000);
    assert!(stage.took_over.is_empty());
    assert!(matches!(&stage.answers[..], [Response::Done]));
}

/// The device is replaced by one that cannot report a node's power.
#[test]
fn a_device_that_is_gone_is_not_waited_for() {
    let mut stage = b_has_power();
    stage.power = None;
    stage.pass(2 * Settings::default().power_check_ms);
    stage.lose_b();
    stage.pass(15_000);
    assert_eq!(stage.fenced, ["b"]);
}

#[test]
fn a_device_that_answers_every_other_time_is_used() {
    let mut stage = b_has_power();
    stage.forgetful = true;
    stage.lose_b();
    stage.pass(40_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// The preferred node waits because its last reset may have come late. If the other node fired in the meantime, both
/// would be off.
#[test]
fn who_fires_second_waits_for_the_patience_of_the_first() {
    let mut stage = b_serves();
    let b = stage.statuses.entry("b".to_owned()).or_default();
    let name = "private:systole-patience".to_owned();
    b.attributes.insert(name, "20000".to_owned());
    prefer(&mut stage, "b");
    stage.lose_b();
    stage.pass(29_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    stage.pass(4_000);
    assert_eq!(stage.fenced, ["b"]);
}

/// A failed attempt from the last time the two lost each other must not make the next one start at once.
#[test]
fn each_silence_begins_anew() {
    let mut stage = b_serves();
    prefer(&mut stage, "b");
    stage.fails_to_fence = true;
    stage.lose_b();
    stage.pass(14_000);
    assert_eq!(stage.fenced.len(), 1);
    stage.heard.insert("b");
    stage.stalls = false;
    stage.pass(20_000);
    let before = stage.fenced.len();
    stage.fails_to_fence = false;
    stage.lose_b();
    stage.pass(Settings::default().takeover_delay_ms);
    assert_eq!(stage.fenced.len(), before);
}

/// A virtual machine is moved to another host: for a moment it is silent, and off at its old host.
#[test]
fn one_off_is_not_enough() {
    let mut stage = b_has_power();
    stage.heard.remove("b");
    stage.pass(600);
    stage.power = Some(("ipmi", false));
    stage.tell(Input::Tick);
    stage.pass(200);
    stage.heard.insert("b");
    stage.pass(3_000);
    assert!(stage.took_over.is_empty());
    assert_eq!(stage.fenced, Vec::<String>::new());
}

/// An operator made b continue without this node, which is up and does not know that.
#[test]
fn who_was_removed_shoots_nobody_and_stops() {
    let mut stage = Stage::pair();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(2_000);
    stage.lose_b();
    stage.tell(Input::Disowned { by: "b".into() });
    stage.pass(60_000);
    assert_eq!(stage.fenced, Vec::<String>::new());
    assert_eq!(stops(&stage), 1);
}

#[test]
fn a_leader_beside_the_only_voter_is_of_another_past() {
    let mut stage = both_lead();
    // It has rebooted since it was declared down.
    stage.lives.insert("b", (2, "b2", 1));
    stage.beat_as_leader("b", stage.term + 100);
    stage.pass(5_000);
    assert!(stage.distrusts_log && stage.has_left);
}

#[test]
fn a_log_that_loses_what_was_committed_is_of_another_past() {
    let mut stage = both_lead();
    stage.tell(Input::LogsDiverged);
    stage.pass(5_000);
    assert!(stage.distrusts_log && stage.has_left);
}

/// The node has given way, and its machine has rebooted.
#[test]
fn who_gave_way_decides_nothing_before_it_has_the_state_of_the_others() {
    let mut stage = b_serves();
    let whole = String::from_utf8(stage.node.snapshot()).unwrap();
    // The other cluster's log is longer.
    let whole = whole.replace(r#""applied":"#, r#""applied":9"#);
    // This node's own log declares b down.
    stage.apply(Entry::FenceResult {
        intent: "own".to_owned(),
        target: "b".into(),
        life_number: 1,
        result: Ok(Grade::Human),
        device: "root".to_owned(),
        by: None,
        at_s: 0,
        proven: None,
        is_takeover: false,
    });
    stage.distrusts_log = true;
    stage.tell(Input::LogIsDistrusted);
    stage.pass(2_000);
    assert!(stage.node.replicated().quarantined.is_some());
    stage.leader = "b";
    let (term, leader) = (9, Some("b".into()));
    stage.tell(Input::Leader { term, leader });
    stage.pass(2_000);
    let asks = stage
        .said
        .iter()
        .filter(|(_, m)| matches!(m, Message::StatePull));
    assert!(asks.count() > 0);
    stage.hear("b", Message::State { snapshot: whole });
    assert!(stage.node.replicated().quarantined.is_none() && !stage.distrusts_log);
    stage.pass(2_000);
    stage.publish("b");
    let seen = stage.node.document().find_id("r").is_some();
    let runs = stage.node.document();
    let runs = runs.child("status").unwrap().find_id("r");
    assert!(seen && runs.is_some(), "it knows what runs on b");
}

/// The survivor has switched a silent node off itself, so it cannot give a lack of power as its reason.
#[test]
fn a_node_is_said_to_have_no_power_only_if_a_device_found_it_so() {
    for (is_on, sign) in [(true, "silent for"), (false, "it has no power")] {
        let mut stage = b_serves();
        stage.power = Some(("power", true));
        prefer(&mut stage, "a");
        stage.pass(120_000);
        stage.power = Some(("power", is_on));
        stage.lose_b();
        stage.pass(60_000);
        let reason = stage.applied.iter().find_map(|entry| match entry {
            Entry::FenceIntent { origin, .. } => Some(origin),
            _ => None,
        });
        assert!(reason.is_some_and(|r| r.contains(sign)), "{reason:?}");
    }
}

#[test]
fn a_device_that_fails_against_a_hung_disk_is_tried_less_and_less_often() {
    let mut stage = b_serves();
    stage.ask(option("lost-voter-policy", "continue"));
    let voters = vec![[1, 2].into()];
    stage.tell(Input::VotersInLog { voters });
    (stage.other_disks_fail, stage.stalls) = (true, true);
    stage.fails_to_fence = true;
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "reboot".to_owned(),
        timeout_ms: 120_000,
        origin: "root".to_owned(),
    });
    stage.pass(60_000);
    let attempts = stage.fenced.len();
    assert!((3..=8).contains(&attempts), "{attempts} attempts");
    stage.fails_to_fence = false;
    stage.pass(31_000);
    assert_eq!(stage.fenced.len(), attempts + 1);
}

/// The pair, with r running on a, whose disk is in trouble when b is lost.
fn b_is_lost_beside_a_full_disk(is_log_writable: bool) -> Stage {
    let mut stage = Stage::pair();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.ask(stage::resource());
    stage.ask(stage::prefers("a"));
    stage.pass(2_000);
    assert_eq!(stage.starts().last(), Some(&"a"));
    stage.tell(Input::LogIsWritable(is_log_writable));
    let trouble = Some("the disk is full".to_owned());
    stage.tell(Input::Storage { trouble });
    stage.lose_b();
    stage.pass(60_000);
    assert!(!stage.ran.contains(&("r".into(), "stop".into())));
    stage
}

#[test]
fn a_survivor_with_a_full_disk_takes_over_with_its_reserve() {
    let stage = b_is_lost_beside_a_full_disk(true);
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.took_over, [[2].into()]);
}

#[test]
fn a_survivor_that_cannot_write_keeps_its_resources_and_does_not_take_over() {
    let stage = b_is_lost_beside_a_full_disk(false);
    assert!(stage.fenced.is_empty() && stage.took_over.is_empty());
}
