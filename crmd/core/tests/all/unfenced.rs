//! How soon a cluster without fencing takes over from a lost node (safety.md, 20, 27 and 33).

#![allow(clippy::unwrap_used, reason = "nothing here but tests")]

use crate::stage::{self, Stage, change, life, option, prefers};
use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    state::Replicated,
};
use protocol::{
    level::Level,
    member::{Keys, Ports},
    request::{Request, Response},
    settings::Settings,
};

const CHOICE: &str = "takeover-without-fencing";
const LIMIT: &str = "takeover-wait-limit";
const DISK: &str = r#"<primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem"/>"#;
const UNIT: &str = r#"<primitive id="unit" class="systemd" type="asterisk"/>"#;
const DEVICE: &str = r#"<primitive id="power" class="stonith" type="lab"/>"#;

/// r runs on b, which says that its stops may take 400 s.
fn b_serves(is_pair: bool, changes: Vec<Request>) -> Stage {
    let mut stage = Stage::founded(life(1, "a"), Settings::default(), Level::SUPPORTED.number());
    stage.obey = true;
    stage.lead(stage::TERM);
    stage.pass(2_000);
    if is_pair {
        stage.heard.remove("c");
        stage.apply(Entry::MemberRemoved { node: "c".into() });
    }
    stage.ask(change(
        "create",
        "crm_config",
        r#"<cluster_property_set id="o"/>"#,
    ));
    for name in ["stonith-enabled", "enable-startup-probes"] {
        stage.ask(option(name, "false"));
    }
    stage.ask(stage::resource());
    stage.ask(prefers("b"));
    changes.into_iter().for_each(|it| stage.ask(it));
    stage.pass(3_000);
    promises(&mut stage, "400000");
    (stage.finding, stage.founds) = (Some(HostFinding::Silent), true);
    stage
}

fn promises(stage: &mut Stage, value: &str) {
    let status = stage.statuses.entry("b".to_owned()).or_default();
    let name = "private:systole-without-quorum".to_owned();
    status.attributes.insert(name, value.to_owned());
    status.stamp.sequence += 1;
    stage.publish("b");
}

fn with(resource: &str) -> Request {
    change("create", "resources", resource)
}

/// Loses b. Returns the seconds until its resources count as stopped, unless that takes more than two minutes.
fn takeover_s(mut stage: Stage) -> Option<u64> {
    loses_b(&mut stage)
}

fn loses_b(stage: &mut Stage) -> Option<u64> {
    stage.stalls = stage.node.replicated().members.len() == 2;
    stage.heard.remove("b");
    if stage.stalls {
        let (term, leader) = (stage.term, None);
        stage.tell(Input::Leader { term, leader });
        let voters = vec![[1, 2].into()];
        stage.tell(Input::VotersInLog { voters });
    }
    seconds_until_takeover(stage, 120)
}

fn seconds_until_takeover(stage: &mut Stage, most_s: u64) -> Option<u64> {
    (1..=most_s).find(|_| {
        stage.pass(1_000);
        is_taken_over(stage)
    })
}

fn is_taken_over(stage: &Stage) -> bool {
    let view = stage.node.view(stage.moment());
    let b = view.members.iter().find(|it| &*it.node == "b").unwrap();
    view.quorate && b.state == "lost" && b.waits.is_none()
}

fn is_recorded(stage: &Stage) -> bool {
    let restored = Replicated::restore(&stage.node.snapshot()).unwrap();
    let snapshot = String::from_utf8(restored.snapshot()).unwrap();
    snapshot.contains(r#""unproven":{"b""#)
}

/// Sends `request` to the node under test. Returns the error message if the request is refused, and `None` otherwise.
fn refusal(stage: &mut Stage, request: Request) -> Option<String> {
    stage.answers.clear();
    stage.ask(request);
    stage.pass(1_000);
    match stage.answers.last().unwrap() {
        Response::Refused(refusal) => Some(refusal.text.clone()),
        _ => None,
    }
}

fn confirm_node_b_down_request() -> Request {
    let (target, origin) = ("b".into(), "root".to_owned());
    Request::ConfirmDown { target, origin }
}

/// Returns a two-node cluster in which node a has lost node b and has taken over without fencing, so b may still be running resources.
/// `choice` is the request that sets the option which allows the takeover.
fn partitioned_pair_after_takeover(choice: Request) -> Stage {
    let mut stage = b_serves(true, vec![choice]);
    stage.apply(Entry::TokenUsed {
        digest: String::new(),
        node: "a".into(),
        key: "old".to_owned(),
        raft_id: 0,
        witness: false,
    });
    assert!(loses_b(&mut stage).is_some());
    // The test harness never reports where its log ends, so the vote on a new generation cannot complete. Wait until that vote times out.
    stage.founds = false;
    stage.pass(8_000);
    stage
}

fn key_rotation_request() -> Request {
    let keys = |other: Option<&str>| Keys {
        key: "old".to_owned(),
        other: other.map(str::to_owned),
        generation: 0,
    };
    let (node, from, to) = ("a".into(), keys(None), keys(Some("new")));
    Request::ChangeKeys { node, from, to }
}

/// Tries to join a third node to the cluster. Returns the error message if the join is refused, and `None` otherwise.
fn try_join_and_get_refusal(stage: &mut Stage) -> Option<String> {
    let digest = format!("token-{}", stage.now_ms);
    let token = Request::MakeToken {
        digest: digest.clone(),
        valid_s: 600,
    };
    assert_eq!(refusal(stage, token), None);
    let join = Request::Join {
        digest,
        key: "key".to_owned(),
        node: "d".into(),
        addresses: vec!["192.0.2.4".to_owned()],
        ports: Ports::default(),
        witness: false,
    };
    refusal(stage, join)
}

#[test]
fn a_majority_waits_briefly_only_if_it_is_asked_to_and_has_little_to_lose() {
    let asked = || option(CHOICE, "majority");
    let is_brief = |changes| takeover_s(b_serves(false, changes)).is_some_and(|s| s > 20 && s < 35);
    assert!(is_brief(vec![asked()]));
    assert!(is_brief(vec![asked(), with(UNIT)]));
    let deleted = change(
        "delete",
        "crm_config",
        &format!(r#"<nvpair id="{CHOICE}"/>"#),
    );
    assert!(is_brief(vec![asked(), deleted]));
    for changes in [
        vec![],
        vec![asked(), option(CHOICE, "wait")],
        vec![asked(), with(DISK)],
        vec![asked(), with(DEVICE)],
        vec![asked(), option("stonith-watchdog-timeout", "10s")],
    ] {
        let shown = format!("{changes:?}");
        assert_eq!(takeover_s(b_serves(false, changes)), None, "{shown}");
    }
}

#[test]
fn the_configuration_shows_the_choice_that_is_in_force() {
    let shown = |stage: &Stage| {
        let mut all = stage.node.replicated().cib.descendants();
        let pair = all.find(|it| it.attr("name") == Some(CHOICE));
        pair?.attr("value").map(str::to_owned)
    };
    let mut stage = b_serves(true, vec![option(CHOICE, "two-node")]);
    for attempt in [
        change(
            "delete",
            "crm_config",
            &format!(r#"<nvpair id="{CHOICE}"/>"#),
        ),
        option(CHOICE, "off"),
        change("replace", "crm_config", "<crm_config/>"),
    ] {
        stage.ask(attempt);
        assert_eq!(shown(&stage).as_deref(), Some("two-node"));
    }

    // Simulate a coordinator of release 0.6.0, which commits the deletion of `takeover-without-fencing` without restoring the option.
    let mut new = stage.node.replicated().cib.clone();
    let configuration = new.child_or_insert("configuration");
    configuration
        .child_or_insert("crm_config")
        .nodes_mut()
        .clear();
    stage.apply(Entry::Cib {
        requests: vec![protocol::ids::RequestId {
            node: "b".into(),
            unique: "deletion".into(),
        }],
        patch: new.to_xml_compact(),
        digest: cib::digest::sha256(&new),
        origin: String::new(),
        records: Vec::new(),
    });
    stage.pass(1_000);
    let written = &stage.node.replicated().cib;
    assert!(written.find_id("o").is_none(), "the deletion was applied");
    assert_eq!(shown(&stage).as_deref(), Some("two-node"));
}

#[test]
fn a_limit_bounds_the_wait_of_a_majority() {
    let waited_s = takeover_s(b_serves(false, vec![option(LIMIT, "15s"), with(DISK)]));
    assert!(matches!(waited_s, Some(15..=17)), "{waited_s:?}");
}

#[test]
fn nothing_shortens_the_wait_for_a_node_that_may_serve_on() {
    for is_pair in [false, true] {
        let hurried = || {
            b_serves(
                is_pair,
                vec![option(CHOICE, "two-node"), option(LIMIT, "5s")],
            )
        };
        assert!(takeover_s(hurried()).is_some());
        let [mut frozen, mut unmanaged, mut answering] = [(); 3].map(|()| hurried());
        frozen.ask(option("no-quorum-policy", "freeze"));
        promises(&mut unmanaged, "runs-on");
        answering.finding = Some(HostFinding::AllRefused);
        assert_eq!([frozen, unmanaged, answering].map(takeover_s), [None; 3]);
    }
}

#[test]
fn one_of_a_pair_takes_over_only_if_it_is_asked_to_and_nothing_has_data() {
    let asked = || option(CHOICE, "two-node");
    let waived = || option("systole-fencing-waived", "unit=systemd:asterisk");
    for changes in [vec![asked()], vec![asked(), with(UNIT), waived()]] {
        let waited_s = takeover_s(b_serves(true, changes));
        assert!(waited_s.is_some_and(|s| s < 12), "{waited_s:?}");
    }
    for changes in [
        vec![option(CHOICE, "majority"), option(LIMIT, "5s")],
        vec![asked(), with(UNIT)],
        vec![asked(), with(DISK), waived()],
        vec![asked(), with(DEVICE)],
        vec![asked(), option("lost-voter-policy", "wait")],
    ] {
        let shown = format!("{changes:?}");
        assert_eq!(takeover_s(b_serves(true, changes)), None, "{shown}");
    }
}

#[test]
fn one_of_a_pair_that_has_booted_waits_for_the_other() {
    let mut stage = b_serves(true, vec![option(CHOICE, "two-node")]);
    stage.stalls = true;
    let (node, detached) = (|| "a".into(), Vec::new());
    stage.apply(Entry::Left {
        node: node(),
        life: life(1, "a"),
        detached,
    });
    stage.apply(Entry::Admitted {
        node: node(),
        life: life(1, "before"),
    });
    assert_eq!(takeover_s(stage), None);
}

#[test]
fn a_host_whose_daemon_has_hung_is_not_forgotten_when_it_falls_silent() {
    let mut stage = b_serves(false, vec![option(CHOICE, "majority")]);
    stage.finding = Some(HostFinding::DaemonBack);
    assert_eq!(loses_b(&mut stage), None);
    stage.finding = Some(HostFinding::Silent);
    assert_eq!(takeover_s(stage), None);
}

#[test]
fn a_limit_does_not_apply_while_the_cluster_could_fence() {
    let changes = vec![option(LIMIT, "15s"), with(DISK), with(DEVICE)];
    assert_eq!(takeover_s(b_serves(false, changes)), None);
}

#[test]
fn a_resource_that_is_deleted_during_a_cut_gets_the_whole_time_for_its_stop() {
    let mut stage = b_serves(false, vec![option(CHOICE, "majority"), with(DISK)]);
    let on_b = r#"<rsc_location id="disk-on-b" rsc="disk" node="b" score="INFINITY"/>"#;
    stage.ask(change("create", "constraints", on_b));
    stage.pass(3_000);
    stage.heard.remove("b");
    stage.ask(change("delete", "constraints", on_b));
    stage.ask(change("delete", "resources", DISK));
    assert!(stage.node.replicated().cib.find_id("disk").is_none());
    assert_eq!(takeover_s(stage), None);
}

#[test]
fn a_host_that_boots_without_the_cluster_is_taken_over_from_only_if_it_was_silent_first() {
    let waited_s = |changes, silent_ms| {
        let mut stage = b_serves(false, changes);
        stage.heard.remove("b");
        stage.pass(silent_ms);
        stage.finding = Some(HostFinding::Reset);
        seconds_until_takeover(&mut stage, 60)
    };
    let asked = || option(CHOICE, "majority");
    assert!(waited_s(vec![asked()], 15_000).is_some_and(|s| s < 20));
    assert_eq!(waited_s(vec![asked()], 1_000), None);
    let with_data = vec![asked(), with(DISK), option(LIMIT, "30s")];
    assert_eq!(waited_s(with_data, 15_000), None);
}

#[test]
fn a_takeover_outlasts_its_coordinator_its_options_and_the_silence_of_the_host() {
    let mut stage = b_serves(false, vec![option(CHOICE, "majority")]);
    assert!(loses_b(&mut stage).is_some() && is_recorded(&stage));
    stage.finding = Some(HostFinding::AllRefused);
    stage.ask(option(CHOICE, "wait"));
    stage.ask(with(DISK));
    let (term, leader) = (stage.term + 1, None);
    stage.tell(Input::Leader { term, leader });
    stage.lead(term + 1);
    assert!((0..60).all(|_| {
        stage.pass(1_000);
        is_taken_over(&stage)
    }));
    assert_eq!(refusal(&mut stage, confirm_node_b_down_request()), None);
    assert!(!is_recorded(&stage));
}

#[test]
fn a_node_that_has_come_back_is_waited_for_anew() {
    let mut stage = b_serves(false, vec![option(CHOICE, "majority")]);
    assert!(loses_b(&mut stage).is_some());
    stage.heard.insert("b");
    stage.pass(3_000);
    assert!(!is_recorded(&stage));
    assert!(loses_b(&mut stage).is_some_and(|s| s > 20));
}

#[test]
fn nothing_starts_on_a_node_before_the_log_says_that_it_is_back() {
    let mut stage = b_serves(false, vec![option(CHOICE, "majority")]);
    assert!(loses_b(&mut stage).is_some());
    stage.pass(1_000);
    let since = stage.said.len();
    stage.statuses.get_mut("b").unwrap().resources.clear();
    promises(&mut stage, "1000");
    stage.stalls = true;
    stage.heard.insert("b");
    stage.pass(3_000);
    assert!(!stage.was_ordered(since, "b", "start"));
    stage.stalls = false;
    stage.commit_held();
    stage.pass(1_000);
    assert!(stage.was_ordered(since, "b", "start"));
}

#[test]
fn one_of_a_pair_takes_nothing_that_may_have_data_until_the_other_is_known_to_be_off() {
    let mut stage = partitioned_pair_after_takeover(option(CHOICE, "two-node"));
    // Changing the options after the takeover must not lift the refusals below, which depend on the takeover recorded in the log.
    for (name, value) in [(CHOICE, "wait"), ("no-quorum-policy", "ignore")] {
        assert_eq!(refusal(&mut stage, option(name, value)), None);
    }
    for resource in [DISK, UNIT] {
        let text = refusal(&mut stage, with(resource)).unwrap();
        assert!(text.ends_with("stonith_admin --confirm b"), "{text}");
    }
    assert_eq!(refusal(&mut stage, confirm_node_b_down_request()), None);
    assert_eq!(refusal(&mut stage, with(DISK)), None);
}

#[test]
fn a_side_that_may_have_to_meet_another_keeps_its_keys_and_members_and_says_so() {
    for choice in [
        option(CHOICE, "two-node"),
        option("no-quorum-policy", "ignore"),
    ] {
        let mut stage = partitioned_pair_after_takeover(choice);
        let is_shown = |stage: &Stage| {
            let concerns = stage.node.view(stage.moment()).concerns;
            concerns.iter().any(|it| it.kind == "unproven")
        };
        let text = refusal(&mut stage, key_rotation_request()).unwrap();
        assert!(text.contains("b may be serving on its own"), "{text}");
        assert!(try_join_and_get_refusal(&mut stage).is_some());
        assert!(is_shown(&stage));

        // The network partition ends: node a hears node b again, and b has not rebooted in the meantime.
        stage.heard.insert("b");
        stage.pass(5_000);
        assert!(!is_shown(&stage));
        assert_eq!(refusal(&mut stage, key_rotation_request()), None);
        assert_eq!(try_join_and_get_refusal(&mut stage), None);
    }
}

#[test]
fn a_side_that_may_have_to_meet_another_can_still_fence_it() {
    let mut stage = partitioned_pair_after_takeover(option(CHOICE, "two-node"));
    for request in [with(DEVICE), option("stonith-enabled", "true")] {
        assert_eq!(refusal(&mut stage, request), None);
    }
    assert_eq!(stage.fenced, ["b"]);
}
