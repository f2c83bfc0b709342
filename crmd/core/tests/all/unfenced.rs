//! How soon a cluster without fencing takes over from a lost node (safety.md, 20, 27 and 33).

#![allow(clippy::unwrap_used, reason = "nothing here but tests")]

use crate::stage::{self, Stage, change, life, option, prefers};
use crmd_core::{
    entry::Entry,
    input::{HostFinding, Input},
    level::Level,
    request::Request,
    settings::Settings,
};

const CHOICE: &str = "takeover-without-fencing";
const LIMIT: &str = "takeover-wait-limit";
const DISK: &str = r#"<primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem"/>"#;
const UNIT: &str = r#"<primitive id="unit" class="systemd" type="asterisk"/>"#;
const DEVICE: &str = r#"<primitive id="power" class="stonith" type="lab"/>"#;

/// r runs on b, which says that its stops may take 400 s.
fn b_serves(is_pair: bool, changes: Vec<Request>) -> Stage {
    let mut stage = Stage::founded(life(1, "a"), Settings::default(), Some(Level::SUPPORTED));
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
    (1..=120).find(|_| {
        stage.pass(1_000);
        let view = stage.node.view(stage.moment());
        let b = view.members.iter().find(|it| &*it.node == "b").unwrap();
        view.quorate && b.state == "lost" && b.waits.is_none()
    })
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
fn one_of_a_pair_takes_no_data_until_the_other_is_known_to_be_off() {
    let mut stage = b_serves(true, vec![option(CHOICE, "two-node")]);
    assert!(loses_b(&mut stage).is_some());
    let has_disk = |stage: &mut Stage| {
        stage.ask(with(DISK));
        stage.pass(1_000);
        stage.node.replicated().cib.find_id("disk").is_some()
    };
    assert!(!has_disk(&mut stage));
    let (target, origin) = ("b".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(2_000);
    assert!(has_disk(&mut stage));
}
