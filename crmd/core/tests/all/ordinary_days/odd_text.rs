//! Agents, devices and users say anything, and other members may send what cannot be read. No failure is lost over it.

use super::stage::{Stage, change, device, options};
use cib::Element;
use proptest::{prelude::*, test_runner::RngSeed};
use protocol::request::{Request, Response};

const RED: &str = "\x1b[31mno disk\x1b[0m";

/// What the cluster does when r fails to start on a, and perhaps to stop, with this text as the reason and in an attribute.
fn recovery(text: &str, is_stuck: bool) -> (Vec<String>, Vec<String>, Vec<String>) {
    let mut stage = Stage::serving();
    stage.says = text.to_owned();
    stage.failing.insert("r");
    stage.stuck.extend(is_stuck.then_some("r"));
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: format!("note{text}"),
        value: Some(text.to_owned()),
    });
    for request in [options(), device(), resource_on("a")] {
        stage.ask(request);
    }
    // A coordinator that is to be fenced first waits for another node to lead.
    stage.pass(if is_stuck { 3_000 } else { 1_000 });
    let document = stage.node.document();
    assert_eq!(Element::parse(&document.to_xml()).as_ref(), Ok(&document));
    let ran = stage.ran.iter().filter(|(name, _)| name == "r");
    let ran = ran.map(|(_, operation)| operation.clone()).collect();
    let starts = stage.starts().into_iter().map(str::to_owned).collect();
    (ran, starts, stage.fenced)
}

/// Resource r with the wish to run on this node, in one change.
fn resource_on(node: &str) -> Request {
    let xml = format!(
        r#"<configuration>
        <resources><primitive id="r" class="ocf" provider="heartbeat" type="Dummy"/></resources>
        <constraints><rsc_location id="l" rsc="r" node="{node}" score="200"/></constraints>
    </configuration>"#
    );
    change("modify", "configuration", &xml)
}

#[test]
fn a_failure_in_red_is_recovered() {
    let (ran, starts, fenced) = recovery(RED, false);
    assert_eq!(ran, ["start", "stop"]);
    assert_eq!((starts.len(), fenced.len()), (2, 0), "{starts:?}");
    assert_eq!(recovery(RED, true).2, ["a"], "a failed stop is fenced");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_bytes_lead_to_the_same_recovery_as_plain_text(bytes: Vec<u8>, is_stuck: bool) {
        let text = String::from_utf8_lossy(&bytes);
        prop_assert_eq!(recovery(&text, is_stuck), recovery("no disk", is_stuck));
    }
}

/// Changes what b has published about r, and returns the stage a second later with the number of messages before.
fn b_publishes(edit: impl Fn(&str) -> String) -> (Stage, usize) {
    let mut stage = Stage::serving();
    for request in [options(), device(), resource_on("b")] {
        stage.ask(request);
    }
    stage.pass(1_000);
    assert_eq!(stage.starts(), ["b"]);
    stage.slow.insert("stop");
    let status = stage.statuses.get_mut("b").unwrap();
    status.stamp.sequence += 1;
    let history = status.resources.get_mut("r").unwrap();
    *history = edit(history);
    let before = stage.said.len();
    stage.publish("b");
    stage.pass(1_000);
    (stage, before)
}

#[test]
fn a_failure_that_an_older_member_reports_in_red_is_recovered() {
    let failed = format!(r#"rc-code="1" exit-reason="{RED}""#);
    let (stage, since) = b_publishes(|xml| xml.replace(r#"rc-code="0""#, &failed));
    assert!(stage.was_ordered(since, "b", "stop"));
    assert_eq!(stage.starts(), ["b"], "not before that has ended");
    assert!(stage.node.document().to_xml().contains("no disk"));
}

#[test]
fn a_history_that_cannot_be_read_is_unknown_and_reported() {
    let cut_off = |xml: &str| xml[..xml.len() - 40].to_owned();
    let garbage = |_: &str| "\0<<".to_owned();
    for (stage, since) in [b_publishes(cut_off), b_publishes(garbage)] {
        assert!(stage.was_ordered(since, "b", "stop"));
        assert_eq!(stage.starts(), ["b"], "it may still be running there");
        let shown = stage.node.document().to_xml();
        assert!(shown.contains("its history cannot be read"), "{shown}");
    }
}

#[test]
fn the_reason_for_a_pause_is_one_line_of_text() {
    let mut stage = Stage::serving();
    stage.ask(Request::PauseFencing {
        node: None,
        for_ms: 60_000,
        refuses: false,
        reason: format!("{RED}\nNothing is wrong"),
        origin: "root/test".to_owned(),
    });
    stage.pass(400);
    assert!(!matches!(stage.answers[..], [Response::Refused(_)]));
    let pauses = stage.node.view(stage.moment()).pauses;
    assert_eq!(pauses[0].reason, "no disk Nothing is wrong");
}
